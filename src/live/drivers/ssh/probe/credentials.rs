//! Finds the members on a host, and the certificates that a client could use. This is the only code that fetches a
//! private key.

use tokio::sync::OnceCell;

use crate::base::finding::{Code, Finding};
use crate::base::url::Urls;
use crate::live::drivers::ssh::probe::find_supervisor_and_data::USUAL_DATA_DIR;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::parse;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession, question};
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::storage::ExcerptQuery;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::{
    CertificateFile, StoredMembers, Supervisor, TlsFiles, advertised_client_urls,
};
use crate::plan::start_settings::tls_defaults::ADMIN_FILES;

/// The settings of one etcd on a host.
pub(in crate::live::drivers::ssh) struct EtcdOnHost {
    settings: SettingValues,
    paths: PathResolution,
}

/// How to translate the paths in etcd's settings into host paths.
#[derive(Clone)]
enum PathResolution {
    /// Paths are resolved through `/proc/PID` of this process, which also works if it is in a container.
    OfProcess(u32),
    OfSupervisor(Box<Supervisor>),
}

/// Reads the etcd settings, certificates and keys on one host, as root.
pub(in crate::live::drivers::ssh) struct CredentialProbe<'a> {
    pub(super) session: ProbeSession<'a>,
    databases: OnceCell<ProbeAnswer>,
}

impl<'a> CredentialProbe<'a> {
    pub(in crate::live::drivers::ssh) fn new(ssh: &'a SshClient, host: &str) -> Self {
        Self { session: ProbeSession::new(ssh, host), databases: OnceCell::new() }
    }

    /// Returns the host's answer about the processes that have a database open.
    pub(super) async fn databases(&self) -> Result<&ProbeAnswer, Finding> {
        self.databases.get_or_try_init(|| self.session.ask_of_credentials("databases".into())).await
    }

    /// Lists the running members whose settings are in flags or variables, in one round trip.
    pub(in crate::live::drivers::ssh) async fn running(&self) -> Result<Vec<EtcdOnHost>, Finding> {
        let databases = self.databases().await?;
        let all = parse::processes(databases, None).into_iter().map(|process| EtcdOnHost {
            settings: process.settings(),
            paths: PathResolution::OfProcess(process.pid),
        });
        Ok(all.filter(|etcd| !etcd.client_urls().is_empty()).collect())
    }

    /// Whether any etcd runs on the host.
    pub(in crate::live::drivers::ssh) async fn has_process(&self) -> Result<bool, Finding> {
        Ok(self.databases().await?.get("pid").is_some())
    }

    /// Lists the members that a supervisor has settings for. With `only_in_use`, those that are stopped and disabled
    /// are left out.
    pub(in crate::live::drivers::ssh) async fn installed(
        &self,
        only_in_use: bool,
    ) -> Result<Vec<EtcdOnHost>, Finding> {
        let inventory = Box::pin(HostInventory::take(self.session.clone(), &[])).await?;
        let all = inventory.installations.iter().filter(|own| own.is_in_use() || !only_in_use);
        let all = all.filter_map(|own| {
            let paths = PathResolution::OfSupervisor(own.supervisor().into());
            Some(EtcdOnHost { settings: own.settings()?.values(), paths })
        });
        Ok(all.collect())
    }

    /// Reads the member lists in a member's data and settings. Only a few pages of its database are fetched.
    pub(in crate::live::drivers::ssh) async fn stored_members(
        &self,
        etcd: &EtcdOnHost,
    ) -> Result<StoredMembers, Finding> {
        let on_host = |key: SettingName| etcd.on_host(etcd.settings.get(&key)?);
        let mut path = on_host(SettingName::DATA_DIR).unwrap_or_else(|| USUAL_DATA_DIR.to_owned());
        let wal = on_host(SettingName::WAL_DIR).unwrap_or_default();
        let mut answer = self.session.ask_one(question("directory", [&path, &wal])).await?;
        if answer.get("file").is_none() && etcd.settings.is_empty() {
            let others = self.session.ask_one(question("other_data", [&path])).await?;
            answer = others.records("path").pop().unwrap_or_default();
            path = answer.get("path").unwrap_or(&path).to_owned();
        }

        let database =
            self.session.database(&format!("{path}/member"), ExcerptQuery::Members).await?;
        Ok(StoredMembers {
            host: self.session.host.clone(),
            settings: etcd.settings.clone(),
            owner: parse::directory(&answer, &path, None).data.owner,
            ..database.and_then(|database| database.members()).unwrap_or_default()
        })
    }

    /// Reads the certificates that a member's settings name, the others in the same directories, and those of
    /// `tls.admin`.
    pub(in crate::live::drivers::ssh) async fn certificates(
        &self,
        etcd: &EtcdOnHost,
    ) -> Result<TlsFiles, Finding> {
        let mut files = TlsFiles::named_in(&etcd.settings, |path| etcd.on_host(path));
        let both =
            [question("certificates_beside", files.named()), question("pairs_at", [ADMIN_FILES])];
        let answer = self.session.ask_of_credentials(both.join("\n")).await?;
        for record in answer.records("path") {
            let (path, key) = (record.get("path").unwrap_or_default(), record.get("key"));
            let text = record.all("pem").flat_map(|line| [line, "\n"]).collect();
            files.found.extend(CertificateFile::new(path, key, text));
        }
        Ok(files)
    }

    pub(in crate::live::drivers::ssh) async fn private_key(
        &self,
        path: &str,
    ) -> Result<Vec<u8>, Finding> {
        let answer = self.session.ask_of_credentials(question("private_key", [path])).await?;
        if answer.get("logged").is_some() {
            let message = format!(
                "no key is read from `{}`, because sudo would write it to its I/O log",
                self.session.host
            );
            return Err(Code::NoCertificateFromHost.error(message));
        }

        Ok(answer.bytes("text").unwrap_or_default())
    }
}

impl EtcdOnHost {
    /// Describes a member that is not installed yet, and will get these settings.
    pub(in crate::live::drivers::ssh) fn planned(settings: SettingValues) -> Self {
        Self { settings, paths: PathResolution::OfSupervisor(Box::default()) }
    }

    pub(in crate::live::drivers::ssh) fn name(&self) -> &str {
        self.settings.get(&SettingName::NAME).map_or("default", String::as_str)
    }

    pub(in crate::live::drivers::ssh) fn client_urls(&self) -> Urls {
        advertised_client_urls(&self.settings)
    }

    /// Returns the process from which these settings were read, if any.
    pub(super) const fn pid(&self) -> Option<u32> {
        if let PathResolution::OfProcess(pid) = self.paths { Some(pid) } else { None }
    }

    /// Whether this etcd does not run, and its settings lack a certificate or a CA for the client port.
    pub(in crate::live::drivers::ssh) fn awaits_tls(&self) -> bool {
        let lacks = |name: &str| self.settings.get(name).is_none_or(String::is_empty);
        matches!(self.paths, PathResolution::OfSupervisor(_))
            && (lacks("ETCD_CERT_FILE") || lacks("ETCD_TRUSTED_CA_FILE"))
    }

    /// Returns this etcd with the `defaults` that it lacks, and with the `named` settings in place of its own.
    pub(in crate::live::drivers::ssh) fn completed(
        &self,
        defaults: SettingValues,
        named: SettingValues,
    ) -> Self {
        let mut settings = defaults;
        settings.extend(self.settings.clone().into_iter().filter(|(_, value)| !value.is_empty()));
        settings.extend(named);
        Self { settings, paths: self.paths.clone() }
    }

    /// Whether this etcd has the address and port of one of these peer URLs.
    pub(in crate::live::drivers::ssh) fn is_peer_at(&self, urls: &Urls) -> bool {
        let lists = ["ETCD_INITIAL_ADVERTISE_PEER_URLS", "ETCD_LISTEN_PEER_URLS"];
        let mut own = lists.iter().filter_map(|name| self.settings.get(*name));
        own.any(|list| {
            Urls::from_setting(list).iter().any(|own| urls.iter().any(|url| url.is_at(own)))
        })
    }

    /// Strips `/proc/PID/root` from a path of [`CredentialProbe::certificates`], for display.
    pub(in crate::live::drivers::ssh) fn shown<'p>(&self, path: &'p str) -> &'p str {
        let PathResolution::OfProcess(pid) = self.paths else { return path };
        path.strip_prefix(&format!("/proc/{pid}/root")).unwrap_or(path)
    }

    fn on_host(&self, path: &str) -> Option<String> {
        match &self.paths {
            PathResolution::OfProcess(pid) if path.starts_with('/') => {
                Some(format!("/proc/{pid}/root{path}"))
            }
            PathResolution::OfProcess(pid) => Some(format!("/proc/{pid}/cwd/{path}")),
            PathResolution::OfSupervisor(supervisor) => supervisor.host_path(path),
        }
    }
}

/// Returns settings with kubeadm's certificate paths, for a host that has no manifest yet.
pub(in crate::live::drivers::ssh) fn kubeadm_certificates() -> SettingValues {
    let files = [
        ("ETCD_TRUSTED_CA_FILE", "ca.crt"),
        ("ETCD_CERT_FILE", "server.crt"),
        ("ETCD_KEY_FILE", "server.key"),
    ];
    files
        .map(|(key, file)| (SettingName::named(key), format!("/etc/kubernetes/pki/etcd/{file}")))
        .into()
}
