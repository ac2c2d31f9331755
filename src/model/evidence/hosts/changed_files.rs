//! Keys and certificates that have changed on a host since its etcd read them.
//!
//! etcd reads its certificates, their keys and its revocation lists at each handshake. It reads its CA files and the
//! keys for JSON web tokens only at its start. A process does not show what it has loaded, so dates are the evidence.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::text::listed;
use crate::model::cluster::member::Name;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::api_server::restart_pods;
use crate::model::evidence::hosts::{
    Certificate, ChangedFile, EtcdStarter, FileChange, HostFacts, Supervisor,
};

const CLIENT_CA: &str = "ETCD_TRUSTED_CA_FILE";
const PEER_CA: &str = "ETCD_PEER_TRUSTED_CA_FILE";

/// A file whose present content the running etcd has not loaded, or may not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnloadedFile {
    path: String,
    is_ca: bool,
    evidence: UnloadedEvidence,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum UnloadedEvidence {
    Written,
    OldCopy,
    /// The file has a CA of this name that is younger than the process.
    NewAuthority(String),
}

/// A CA that has signed certificates in use, and that the running etcd does not trust yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UntrustedAuthority {
    /// The CA file.
    pub path: String,
    pub name: String,
}

/// The client certificate that a member has rejected, although it is valid.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RejectedClient {
    Own(Box<Certificate>),
    /// Every certificate on the hosts that a client can use.
    OfHosts,
}

/// Returns the paths in these settings that etcd reads only at its start.
pub(crate) fn read_only_at_start(values: &SettingValues) -> impl Iterator<Item = &str> {
    let authorities = [CLIENT_CA, PEER_CA].into_iter().filter_map(|key| values.get(key));
    let options = values.get("ETCD_AUTH_TOKEN").into_iter().flat_map(|token| token.split(','));
    let keys = options
        .filter_map(|option| option.strip_prefix("pub-key=").or(option.strip_prefix("priv-key=")));
    authorities.map(String::as_str).chain(keys)
}

impl HostFacts {
    /// Returns the settings of the process, or else the stored ones.
    pub(crate) fn settings_in_use(&self) -> Option<SettingValues> {
        self.running().cloned().or_else(|| self.settings())
    }

    pub(super) fn unloaded_files(&self) -> Vec<UnloadedFile> {
        let authorities = [CLIENT_CA, PEER_CA].map(|key| self.file_in_use(key));
        let files = self.readiness.changed_files.iter().filter_map(|(path, changed)| {
            let is_ca = authorities.iter().flatten().any(|ca| ca == path);
            let is_bundle = self.certificate_at(path).is_some_and(|it| it.all().count() > 1);
            let mut all = self.certificate_at(path).into_iter().flat_map(Certificate::all);
            let evidence = match (all.find(|it| it.begins > changed.process_start), changed.change)
            {
                (_, FileChange::OldCopy) => UnloadedEvidence::OldCopy,
                (Some(new), _) => UnloadedEvidence::NewAuthority(new.subject.name.clone()),
                (None, FileChange::Written) => UnloadedEvidence::Written,
                // `rsync -a` keeps the dates, also of a bundle that has gained a CA.
                (None, FileChange::Inode) if is_ca && is_bundle => UnloadedEvidence::Written,
                (None, FileChange::Inode) => return None,
            };
            Some(UnloadedFile { path: path.clone(), is_ca, evidence })
        });
        files.collect()
    }

    /// Whether the process reads a copy of a TLS file that has changed since.
    pub(crate) fn has_old_copy(&self) -> bool {
        self.readiness.changed_files.values().any(|changed| changed.change == FileChange::OldCopy)
    }

    /// Returns the path of a CA file that has changed since the process read it.
    pub(crate) fn unloaded_authority(&self) -> Option<String> {
        self.unloaded_files().into_iter().find(|file| file.is_ca).map(|file| file.path)
    }

    /// Returns the paths of the CA files that the running etcd has read at its start.
    pub(crate) fn ca_files_of_process(&self) -> BTreeSet<String> {
        let keys = [CLIENT_CA, PEER_CA].into_iter().filter(|_| self.process.is_some());
        keys.filter_map(|key| self.file_in_use(key)).collect()
    }

    /// Notes what the process has loaded from each CA file that has changed since. `previous` returns the PEM that a
    /// file had before etcdplan replaced it.
    pub(crate) fn add_loaded_cas<'p>(&mut self, previous: impl Fn(&str) -> &'p String) {
        let unloaded = self.unloaded_files().into_iter().filter(|file| file.is_ca);
        let loaded = unloaded.filter_map(|file| {
            Some((file.path.clone(), Certificate::from_pem(previous(&file.path))?))
        });
        self.readiness.loaded_cas = loaded.collect();
    }

    /// Returns the CA of the member's peer certificate, if both are younger than the process. The member then shows a
    /// certificate that it would itself reject.
    ///
    /// A CA that was renewed with its old key also fits the certificates from before the start, so those prove nothing.
    pub(crate) fn untrusted_peer_authority(&self) -> Option<UntrustedAuthority> {
        let (path, changed, authorities) = self.changed_authorities(PEER_CA)?;
        let own = self.certificate_at(&self.file_in_use("ETCD_PEER_CERT_FILE")?)?;
        let is_new = |it: &Certificate| it.begins > changed.process_start;
        let oldest = own.issuers_in(authorities).min_by_key(|ca| ca.begins)?;
        (is_new(own) && is_new(oldest))
            .then(|| UntrustedAuthority { path, name: oldest.subject.name.clone() })
    }

    /// Returns the CA in a changed file that has signed a `rejected` client certificate, if nothing else can explain
    /// the rejection.
    pub(crate) fn untrusted_client_authority(
        &self,
        rejected: &RejectedClient,
    ) -> Option<UntrustedAuthority> {
        let (path, _, authorities) = self.changed_authorities(CLIENT_CA)?;
        let (values, now) = (self.settings_in_use()?, self.readiness.time?);
        let is_valid = |it: &Certificate| it.is_valid_at(now);
        let has_other_rules = values.contains_key("ETCD_CLIENT_CRL_FILE")
            || values.contains_key("ETCD_CLIENT_CERT_ALLOWED_HOSTNAME");

        let certificates: Vec<&Certificate> = match rejected {
            RejectedClient::Own(own) => vec![own.as_ref()],
            RejectedClient::OfHosts => {
                let files = self.readiness.files.keys().filter(|other| **other != path);
                files.filter_map(|other| self.certificate_at(other)).collect()
            }
        };
        let fit = certificates.into_iter().filter(|it| it.is_for_clients && it.all().all(is_valid));
        let issuer = fit.flat_map(|it| it.issuers_in(authorities)).find(|ca| is_valid(ca))?;
        let name = issuer.subject.name.clone();
        (!has_other_rules).then_some(UntrustedAuthority { path, name })
    }

    /// Returns the path, the change and the content of a CA file that has changed.
    fn changed_authorities(&self, setting: &str) -> Option<(String, ChangedFile, &Certificate)> {
        let path = self.file_in_use(setting)?;
        let (changed, content) =
            (self.readiness.changed_files.get(&path)?, self.certificate_at(&path)?);
        Some((path, *changed, content))
    }

    pub(super) fn file_in_use(&self, setting: &str) -> Option<String> {
        self.supervisor.host_path(self.settings_in_use()?.get(setting)?)
    }
}

impl Supervisor {
    /// Returns the command with which the operator restarts etcd. It does not wait for a quorum.
    pub(crate) fn restart_command(&self) -> Option<String> {
        Some(match self.starter()? {
            EtcdStarter::Unit(unit) => {
                shell_words::join(["sudo", "systemctl", "restart", "--no-block", &unit])
            }
            EtcdStarter::Manifest(path) => {
                restart_pods(&path, &shell_words::quote(path.rsplit('/').next()?))
            }
            EtcdStarter::Container(engine, name) => format!("sudo {engine} restart {name}"),
        })
    }
}

impl UnloadedFile {
    pub(crate) fn is_at(&self, path: &str) -> bool {
        self.path == path
    }

    pub(super) fn warning(&self, members: &[Name]) -> Finding {
        let kind = if self.is_ca { "the CA file " } else { "" };
        let message =
            format!("{kind}`{}` was changed after {} started", self.path, listed(members));
        let finding = Code::FileNotLoaded.warning(message);
        let at_start = "etcd reads that file only at its start";
        match &self.evidence {
            UnloadedEvidence::Written => finding
                .detail(at_start)
                .detail("only the dates were compared: if the content is the same, no restart is needed"),
            UnloadedEvidence::NewAuthority(name) => {
                finding.detail(format!("it has `{name}`, which was issued later")).detail(at_start)
            }
            UnloadedEvidence::OldCopy => finding.detail(
                "etcd sees an older copy until it restarts, because the file is a credential or is mounted by itself",
            ),
        }
    }
}
