//! Asks a running member through its host's `etcdctl` which cluster it belongs to, and whether it serves.

use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;

use crate::base::finding::{Code, Finding};
use crate::live::drivers::script::quote;
use crate::live::drivers::ssh::probe::credentials::{CredentialProbe, EtcdOnHost};
use crate::live::drivers::ssh::probe::parse;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, question};
use crate::live::etcd::{Settings, is_auth_error};
use crate::model::cluster::member::ClusterId;
use crate::model::record::intent::LAST_APPLY_KEY;

const FUNCTIONS: &str = include_str!("../../shell/etcdctl/greet.sh");

/// Which cluster a member belongs to.
pub(crate) struct ClusterIdentity {
    pub id: ClusterId,
    /// The member's copy of the last-apply key, if it has one that may be read.
    pub record: Option<Vec<u8>>,
}

/// What a member can serve, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::live::drivers::ssh) enum Service {
    /// It is a learner, or has no leader.
    OnlyItsOwnData,
    Voter,
    Leader,
}

/// A member's answer.
pub(in crate::live::drivers::ssh) struct Greeting {
    /// The path of etcdctl on the host.
    pub program: String,
    /// Whether sudo writes a script's input to its I/O log.
    pub is_logged: bool,
    pub identity: ClusterIdentity,
    pub service: Service,
    pub lacks_rights: bool,
}

impl CredentialProbe<'_> {
    /// Asks the member at the endpoint in `settings`, with the files that they name on the host.
    pub(in crate::live::drivers::ssh) async fn greet(
        &self,
        etcd: &EtcdOnHost,
        settings: &Settings,
    ) -> Result<Greeting, Finding> {
        let host = &self.session.host;
        let answer =
            self.session.ask_of_credentials(self.greeting_question(etcd, settings).await?).await?;
        let program = answer.get("program").ok_or_else(|| {
            Code::CannotRunEtcdctl
                .error(format!("`{host}` has no `etcdctl`"))
                .help("install it there, beside etcd or on root's PATH")
        })?;

        let (status, record) = (json_in(&answer, "status"), json_in(&answer, "record"));
        let status = status.pointer("/0/Status").unwrap_or_default();
        let lacks_rights = record.is_null() && answer.all("record").any(is_auth_error);
        let id = [status, &record].iter().find_map(|it| it.pointer("/header/cluster_id")?.as_u64());
        let id = match id.map(ClusterId::new) {
            None if lacks_rights => {
                self.stored_members(etcd).await?.owner.map(|owner| owner.cluster)
            }
            id => id,
        };
        let id = id.ok_or_else(|| {
            Code::EndpointUnreachable
                .error(format!("`{}` does not answer etcdctl on `{host}`", settings.endpoints))
                .details(answer.all("record").last())
        })?;

        let value = record.pointer("/kvs/0/value").and_then(Value::as_str);
        Ok(Greeting {
            program: program.to_owned(),
            is_logged: answer.get("logged").is_some(),
            identity: ClusterIdentity {
                id,
                record: value.and_then(|it| BASE64_STANDARD.decode(it).ok()),
            },
            service: service(status),
            lacks_rights,
        })
    }

    async fn greeting_question(
        &self,
        etcd: &EtcdOnHost,
        settings: &Settings,
    ) -> Result<String, Finding> {
        // The process of a member with a configuration file is not known, so any etcd's program will do.
        let pids = match etcd.pid() {
            Some(pid) => vec![pid],
            None => {
                parse::processes(self.databases().await?, None).iter().map(|it| it.pid).collect()
            }
        };
        let path = |path: &Option<PathBuf>| {
            path.as_ref().map_or_default(|path| path.display().to_string())
        };
        let variables = [
            ("ENDPOINTS", settings.endpoints.to_string()),
            ("CACERT", path(&settings.ca_file)),
            ("CERT", path(&settings.cert_file)),
            ("KEY", path(&settings.key_file)),
            ("API", String::new()),
            ("USER", String::new()),
        ];
        let variables = variables
            .map(|(name, value)| format!("export ETCDCTL_{name}={}\n", quote(&value)))
            .concat();
        let call = question(
            "greet",
            [LAST_APPLY_KEY.to_owned()].into_iter().chain(pids.iter().map(u32::to_string)),
        );
        Ok(format!("({FUNCTIONS}\n{variables}{call})"))
    }
}

/// Returns what one call of etcdctl has printed as its result. Its log lines are JSON too.
fn json_in(answer: &ProbeAnswer, name: &str) -> Value {
    let mut all = answer.all(name).filter_map(|line| serde_json::from_str::<Value>(line).ok());
    all.find(|value| value.get("level").is_none()).unwrap_or_default()
}

/// A member that may not be asked for its status is taken for a voter.
fn service(status: &Value) -> Service {
    let leader = status.get("leader").filter(|id| **id != 0);
    if status.is_null() {
        Service::Voter
    } else if leader.is_none() || status.get("isLearner") == Some(&Value::Bool(true)) {
        Service::OnlyItsOwnData
    } else if leader == status.pointer("/header/member_id") {
        Service::Leader
    } else {
        Service::Voter
    }
}
