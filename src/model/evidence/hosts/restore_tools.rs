//! Whether a host has the programs that a recovery runs there.

use std::env::consts::{ARCH, OS};

use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::model::cluster::op::{Op, Origin};
use crate::model::evidence::hosts::{
    DataDirectory, DataState, EtcdTool, EtcdTools, HostFacts, Supervisor, WalOwner,
};

/// The first version whose etcdctl cannot restore a snapshot.
const ONLY_ETCDUTL: Version = Version::new(3, 6, 0);

/// The programs that the first step of a recovered cluster runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RestoreNeeds {
    /// Whether a snapshot is restored.
    pub restorer: bool,
    /// Whether etcd replays the member's log.
    pub etcd: bool,
}

/// The paths of the programs in [`RestoreNeeds`].
pub(crate) struct RestorePrograms {
    pub restorer: Option<String>,
    pub etcd: Option<String>,
}

impl RestoreNeeds {
    /// Returns what a step needs on this data. Returns `None` for other kinds of step, and for a restore that is done.
    pub(crate) fn of(op: &Op, data: &DataDirectory) -> Option<Self> {
        match op {
            Op::Restore { cluster, new_member: member, from, .. } => {
                let is_done = data.state == DataState::Whole
                    && data.owner == Some(WalOwner { member: *member, cluster: *cluster });
                (!is_done).then_some(Self { restorer: true, etcd: *from == Origin::Log })
            }
            Op::ForceNewCluster { .. } => Some(Self { restorer: false, etcd: true }),
            _ => None,
        }
    }
}

impl EtcdTools {
    /// Chooses the programs for a restore, or refuses it.
    pub(crate) fn select(
        &self,
        needs: RestoreNeeds,
        host: &str,
        supervisor: &Supervisor,
    ) -> Result<RestorePrograms, Finding> {
        let path = |is_needed: bool, found: Option<&EtcdTool>, name| match found {
            _ if !is_needed => Ok(None),
            Some(tool) => Ok(Some(tool.path.clone())),
            None => Err(self.refusal(name, host, supervisor)),
        };
        Ok(RestorePrograms {
            restorer: path(needs.restorer, self.restorer(), self.name_of_restorer())?,
            etcd: path(needs.etcd, self.etcd(), "etcd")?,
        })
    }

    pub(crate) fn etcd_version(&self) -> Option<Version> {
        self.etcd()?.version
    }

    fn etcd(&self) -> Option<&EtcdTool> {
        self.0.iter().find(|tool| tool.name == "etcd" && tool.version.is_some())
    }

    /// Chooses the program that restores a snapshot for this etcd: etcdctl up to 3.5, and etcdutl from 3.5 on. The
    /// programs of 3.4 and 3.5 write the same format.
    fn restorer(&self) -> Option<&EtcdTool> {
        let format = |version: Version| (version.major, version.minor.max(5));
        let wanted = self.etcd_version();
        let fits = |tool: &&EtcdTool| {
            let Some(version) = tool.version else { return false };
            let restores =
                tool.name == "etcdutl" || (tool.name == "etcdctl" && format(version) == (3, 5));
            restores && wanted.is_none_or(|wanted| format(wanted) == format(version))
        };

        let is_other = |tool: &EtcdTool| {
            tool.version.map(|version| version.minor) != wanted.map(|version| version.minor)
        };
        self.0.iter().filter(fits).min_by_key(|tool| is_other(tool))
    }

    /// Returns the program to install for a restore. etcd 3.4 has no etcdutl.
    fn name_of_restorer(&self) -> &'static str {
        if self.etcd_version().is_some_and(|it| it.minor < 5) { "etcdctl" } else { "etcdutl" }
    }

    fn refusal(&self, program: &str, host: &str, supervisor: &Supervisor) -> Finding {
        let found = self.0.iter().map(|EtcdTool { path, version, .. }| match version {
            Some(version) => format!("found: `{path}`, version {version}"),
            None => format!("found: `{path}`, which is a script or does not run"),
        });
        let mut found: Vec<_> = found.collect();
        found.dedup();

        let places = match supervisor {
            Supervisor::Kubelet(_) => "in its running container, in its image with `ctr`",
            _ if supervisor.container().is_some() => "in its image",
            _ => "beside its etcd",
        };
        Code::NotReadyForRestore
            .refusal(format!("`{host}` has no `{program}` for the restore"))
            .detail(format!("searched {places}, on `PATH` and in `/usr/local/bin`"))
            .details(found)
            .help(self.how_to_install(program, host))
    }

    fn how_to_install(&self, program: &str, host: &str) -> String {
        // A wrapper of that name must stay where it is.
        let usual = format!("/usr/local/bin/{program}");
        let is_taken = self.0.iter().any(|tool| tool.version.is_none() && tool.path == usual);
        let folder = if is_taken { "/opt/bin" } else { "/usr/local/bin" };
        format!("install `{program}` in `{folder}` on `{host}`, in the same version as etcd")
    }
}

impl HostFacts {
    /// Refuses a restore for which this host lacks a program. Warns if that cannot be told without unpacking an image.
    pub(crate) fn check_restore(&self, needs: RestoreNeeds, host: &str) -> Option<Finding> {
        if let Some(tools) = &self.readiness.tools {
            return tools.select(needs, host, &self.supervisor).err();
        }
        if !needs.restorer || self.readiness.version < Some(ONLY_ETCDUTL) {
            return None;
        }
        if self.readiness.lacks_etcdutl {
            return Some(EtcdTools::default().refusal("etcdutl", host, &self.supervisor));
        }

        (self.process.is_none() && self.supervisor.mounts().is_some()).then(|| {
            Code::CheckSkipped
                .warning(format!("not checked on `{host}`: whether etcd's image has `etcdutl`"))
                .detail("the restore needs that program, and `apply` looks for it before the first step")
        })
    }

    /// Warns before an outage that the host has no program that can restore a snapshot.
    pub(crate) fn lacks_restorer(&self, host: &str) -> Option<Finding> {
        let version = self.readiness.version?;
        let tools = match &self.readiness.tools {
            Some(tools) if tools.restorer().is_none() => tools,
            None if self.readiness.lacks_etcdutl && version >= ONLY_ETCDUTL => {
                &EtcdTools::default()
            }
            _ => return None,
        };

        let program = tools.name_of_restorer();
        Code::HostLacksEtcdutl
            .warning(format!("`{host}` has no `{program}`, which a recovery needs"))
            .help(tools.how_to_install(program, host))
            .into()
    }

    /// Warns that a recovery could not run this etcdplan on the host.
    pub(crate) fn lacks_host_program(&self, host: &str) -> Option<Finding> {
        let needed = self.readiness.helper_architecture.as_deref()?;
        (OS != "linux" || ARCH != needed).then(|| {
            let message = format!("this etcdplan cannot run on `{host}`, which a recovery needs");
            Code::HostCannotRunEtcdplan
                .warning(message)
                .detail(format!(
                    "it was built for {OS} on {ARCH}, and the host runs linux on {needed}"
                ))
                .help(
                    "get a build for that host before an outage, and name it in \
                     `ETCDPLAN_HOST_PROGRAM` or with `--host-program FILE`",
                )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FROM_BACKUP: RestoreNeeds = RestoreNeeds { restorer: true, etcd: false };

    fn tools(found: &str) -> EtcdTools {
        let tools = found.split(' ').map(|word| {
            let (name, version) = word.split_once('@').unwrap();
            EtcdTool { name: name.into(), path: word.into(), version: version.parse().ok() }
        });
        EtcdTools(tools.collect())
    }

    #[test]
    fn the_restorer_fits_etcd() {
        let chosen = |found| tools(found).restorer().map_or_default(|it| it.path.clone());
        assert_eq!(chosen("etcd@3.4.23 etcdutl@3.5.30 etcdctl@3.4.23"), "etcdctl@3.4.23");
        assert_eq!(chosen("etcd@3.5.30 etcdutl@3.5.16 etcdctl@3.5.30"), "etcdutl@3.5.16");
        assert_eq!(chosen("etcd@3.5.30 etcdutl@3.6.16 etcdctl@3.5.30"), "etcdctl@3.5.30");
        assert_eq!(chosen("etcd@3.6.16 etcdutl@broken etcdutl@3.5.30 etcdctl@3.6.16"), "");
    }

    #[test]
    fn the_warning_predicts_the_refusal() {
        for (found, lacks) in [
            ("etcd@3.5.30 etcdctl@3.5.30", false),
            ("etcd@3.6.16 etcdutl@3.6.16", false),
            ("etcd@3.5.30", true),
            ("etcd@3.6.16 etcdctl@3.6.16", true),
            ("etcd@3.6.16 etcdutl@3.5.30", true),
        ] {
            let mut facts = HostFacts::default();
            facts.readiness.version = tools(found).etcd_version();
            facts.readiness.tools = Some(tools(found));
            assert_eq!(facts.lacks_restorer("h1").is_some(), lacks, "{found}");
            assert_eq!(facts.check_restore(FROM_BACKUP, "h1").is_some(), lacks, "{found}");
        }
    }
}
