//! One interface for a systemd unit, a static pod and a container that may run etcd.

use crate::live::drivers::ssh::probe::containers::{
    ComposeTemplate, MemberContainers, StandaloneInstallation,
};
use crate::live::drivers::ssh::probe::parse::{DataAndWalDirs, RawProcess, UnitState};
use crate::model::etcd_config::{
    EtcdPod, FetchedFiles, FileEdit, HostConfigError, SettingName, SettingWrite, StoredSettings,
    SystemdManager, SystemdService,
};
use crate::model::evidence::hosts::{
    EtcdStarter, Kubelet, ManifestState, SupervisingUnit, Supervisor,
};
use crate::plan::start_settings::{data_dir, wal_dir};

/// A pod manifest or compose file for a host that has none, usually copied from a peer. It may hold secrets.
#[derive(Clone)]
pub(in crate::live::drivers::ssh) enum InstallationTemplate {
    Pod {
        /// The path of the manifest.
        manifest: String,
        text: String,
    },
    Compose(ComposeTemplate),
}

impl InstallationTemplate {
    pub(super) const fn compose(&self) -> Option<&ComposeTemplate> {
        if let Self::Compose(compose) = self { Some(compose) } else { None }
    }
}

/// A systemd unit, static pod or container that may run etcd.
#[derive(Clone)]
pub(super) enum Installation {
    Unit {
        state: UnitState,
        /// The parsed unit files, or `None` if the unit is masked and is not a Quadlet.
        service: Option<Box<SystemdService>>,
        lacks_program: bool,
        container: Option<Box<MemberContainers>>,
    },
    Pod {
        manifest: String,
        text: String,
        state: ManifestState,
        /// Whether another program, such as k3s or RKE2, rewrites the manifest.
        is_managed: bool,
        pod: EtcdPod,
    },
    Container(Box<StandaloneInstallation>),
}

impl Installation {
    pub(super) fn unit(
        state: &UnitState,
        manager: &SystemdManager,
        files: &FetchedFiles,
    ) -> Option<Self> {
        let service = SystemdService::read(&state.names, manager, files).map(Box::new);
        let etcd = service.as_ref().and_then(|service| service.etcd.as_ref().ok());
        let lacks_program = etcd.is_some_and(|etcd| files.get(&etcd.program).is_none());
        (service.is_some() || state.is_masked).then(|| Self::Unit {
            state: state.clone(),
            service,
            lacks_program,
            container: None,
        })
    }

    /// The name of the unit or container, or the path of the manifest.
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Unit { state, .. } => state.names.first().map_or("", String::as_str),
            Self::Pod { manifest, .. } => manifest,
            Self::Container(own) => &own.name,
        }
    }

    /// Whether the installation has this name. A unit also matches by an alias, or without `.service`.
    pub(super) fn is_called(&self, name: &str) -> bool {
        match self {
            Self::Unit { state, .. } => state.is_called(name),
            Self::Pod { .. } | Self::Container(_) => self.name() == name,
        }
    }

    /// Returns the stored settings, or why they are not understood. Returns `None` for a masked unit, except a Quadlet.
    pub(super) fn stored(&self) -> Option<Result<&StoredSettings, &HostConfigError>> {
        match self {
            Self::Unit { service, .. } => {
                Some(service.as_ref()?.etcd.as_ref().map(|etcd| &etcd.stored))
            }
            Self::Pod { pod, .. } => Some(pod.stored.as_ref()),
            Self::Container(own) => Some(own.stored.as_ref()),
        }
    }

    /// Returns the stored settings, if they are understood.
    pub(super) fn settings(&self) -> Option<&StoredSettings> {
        self.stored()?.ok()
    }

    pub(super) fn is_understood(&self) -> bool {
        self.settings().is_some()
    }

    /// The member name in the settings. A package's default name does not count.
    pub(super) fn member_name(&self) -> Option<&str> {
        let name = self.settings()?.settings.get(&SettingName::NAME)?;
        (name.file == name.place.file).then_some(&name.value)
    }

    /// Whether the unit, its variables or its wrapper script mention this path.
    pub(super) fn names(&self, path: &str) -> bool {
        let Self::Unit { service: Some(service), .. } = self else { return false };
        service
            .named_paths
            .iter()
            .any(|named| SettingName::DATA_DIR.is_same(Some(named), Some(path)))
    }

    /// Whether the installation starts etcd, now or at boot.
    pub(super) fn is_in_use(&self) -> bool {
        match self {
            Self::Unit { state, .. } if state.is_in_use => true,
            Self::Unit { .. } | Self::Container(_) => {
                self.contained().is_some_and(MemberContainers::is_in_use)
            }
            Self::Pod { state, .. } => *state == ManifestState::Active,
        }
    }

    /// Whether this unit or container runs the process. Being in the unit's cgroup is not enough: an etcd that was
    /// started from a login shell or by cron is in the cgroup of sshd or cron.
    pub(super) fn has(&self, process: &RawProcess) -> bool {
        if self.contained().is_some_and(|container| container.has(process)) {
            return true;
        }

        let Self::Unit { state, .. } = self else { return false };
        process.unit.as_ref().is_some_and(|unit| state.names.contains(unit))
            && (state.main_pid == Some(process.pid) || self.is_for_etcd())
    }

    /// Whether this installation runs a process that is known to have its data open.
    ///
    /// This is less strict than `has`: no cgroup names a manifest, and a wrapper may run etcd in a container, outside
    /// of its unit.
    pub(super) fn supervises(&self, process: &RawProcess) -> bool {
        match self {
            Self::Unit { .. } => {
                self.has(process) || (process.is_contained && !self.is_understood())
            }
            Self::Pod { .. } => process.is_contained,
            Self::Container(_) => self.has(process),
        }
    }

    /// Whether the installation is meant to run a member, rather than a backup or a proxy.
    pub(super) fn is_for_etcd(&self) -> bool {
        match self {
            Self::Unit { service, .. } => {
                self.is_understood()
                    || self.is_called("etcd.service")
                    || (self.name().contains("etcd")
                        && service.as_ref().is_some_and(|service| service.may_run_etcd))
            }
            Self::Pod { is_managed, .. } => !is_managed,
            Self::Container(_) => true,
        }
    }

    /// Returns the data and WAL directories that the settings name. If the settings are not understood, returns each
    /// mount as a candidate.
    pub(super) fn directories(&self) -> Vec<DataAndWalDirs> {
        let supervisor = self.supervisor();
        let Some(stored) = self.settings() else {
            let mounts = supervisor.mounts().unwrap_or_default().iter();
            return mounts
                .map(|mount| DataAndWalDirs { data: mount.host.clone(), wal: None })
                .collect();
        };

        let values = stored.values();
        let wal = wal_dir(&values, &supervisor);
        Vec::from_iter(data_dir(&values, &supervisor).map(|data| DataAndWalDirs { data, wal }))
    }

    /// Returns the data directories of the existing containers, which may differ from those of a recreated one.
    pub(super) fn present_directories(&self) -> Vec<DataAndWalDirs> {
        let present = self.contained().into_iter().flat_map(MemberContainers::present_data);
        present.map(|data| DataAndWalDirs { data, wal: None }).collect()
    }

    pub(super) fn contained(&self) -> Option<&MemberContainers> {
        match self {
            Self::Unit { container, .. } => container.as_deref(),
            Self::Container(own) => Some(&own.contained),
            Self::Pod { .. } => None,
        }
    }

    /// Whether the installation is only a template that has not been written to the host yet.
    pub(super) fn is_absent(&self) -> bool {
        match self {
            Self::Unit { .. } => false,
            Self::Pod { state, .. } => *state == ManifestState::Absent,
            Self::Container(own) => own.is_absent,
        }
    }

    /// Returns the manifest or compose file as a template for other hosts. A unit has none.
    pub(super) fn template(&self, files: &FetchedFiles) -> Option<InstallationTemplate> {
        match self {
            Self::Unit { .. } => None,
            Self::Pod { manifest, text, .. } => {
                Some(InstallationTemplate::Pod { manifest: manifest.clone(), text: text.clone() })
            }
            Self::Container(own) => {
                ComposeTemplate::of(own, files).map(InstallationTemplate::Compose)
            }
        }
    }

    /// Whether this unit is a symlink to a masked unit's file. Debian's `etcd2.service` stays when `etcd.service` is
    /// masked.
    pub(super) fn is_alias_of_masked(&self, units: &[UnitState], files: &FetchedFiles) -> bool {
        let Self::Unit { state, service: Some(service), .. } = self else { return false };
        let file = service.files.first().and_then(|path| files.get(path));
        let target = file.as_ref().and_then(|file| file.real_path.rsplit('/').next());
        let is_target =
            |unit: &UnitState| unit.names.iter().any(|name| Some(name.as_str()) == target);

        state.main_pid.is_none_or(|pid| pid == 0)
            && !is_target(state)
            && units.iter().any(|unit| unit.is_masked && is_target(unit))
    }

    /// This installation as a supervisor. The caller fills in the fields that depend on the member.
    pub(super) fn supervisor(&self) -> Supervisor {
        match self {
            Self::Container(own) => Supervisor::Engine(own.supervisor()),
            Self::Unit { state, service, lacks_program, container } => {
                let service = service.as_deref();
                let is_quadlet = service.is_some_and(|service| service.quadlet.is_some());
                let etcd = service.and_then(|service| service.etcd.as_ref().ok());
                let user = service.and_then(|service| service.user.as_deref());
                Supervisor::Unit(SupervisingUnit {
                    name: self.name().to_owned(),
                    is_masked: (state.is_masked && !is_quadlet) || service.is_none(),
                    is_rejected: state.is_rejected,
                    needs_reload: false,
                    missing_file: service.and_then(|service| service.missing_file.clone()),
                    is_quadlet,
                    container: container.as_ref().map(|container| container.facts.clone().into()),
                    user: user.unwrap_or("root").to_owned(),
                    working_directory: service
                        .map_or_default(|service| service.working_directory.clone()),
                    sandbox: service.map_or_default(|service| service.sandbox.clone()),
                    program: etcd.map(|etcd| etcd.program.clone()),
                    lacks_program: *lacks_program,
                    owns_data: false,
                })
            }
            Self::Pod { manifest, state, pod, .. } => Supervisor::Kubelet(Kubelet {
                runs: false,
                manifest: manifest.clone(),
                state: *state,
                copies: Vec::new(),
                mounts: pod.mounts.clone(),
                probes: pod.probes.clone(),
                owns_data: false,
            }),
        }
    }

    pub(super) fn starter(&self) -> EtcdStarter {
        let container =
            self.contained().and_then(|own| Some((own.facts.engine, own.facts.names.last()?)));
        match (self, container) {
            (Self::Pod { manifest, .. }, _) => EtcdStarter::Manifest(manifest.clone()),
            (Self::Unit { state: UnitState { is_in_use: true, .. }, .. }, _) | (_, None) => {
                EtcdStarter::Unit(self.name().to_owned())
            }
            (_, Some((engine, name))) => EtcdStarter::Container(engine, name.clone()),
        }
    }

    /// Computes the edits that write these settings into the installation's files.
    pub(super) fn edit(
        &self,
        manager: &SystemdManager,
        files: &FetchedFiles,
        writes: &[SettingWrite],
    ) -> Result<Vec<FileEdit>, HostConfigError> {
        match self {
            Self::Unit { state, .. } => SystemdService::edit(&state.names, manager, files, writes),
            Self::Pod { manifest, text, .. } => EtcdPod::edit(manifest, text, files, writes),
            Self::Container(own) => own.edit(files, writes),
        }
    }
}
