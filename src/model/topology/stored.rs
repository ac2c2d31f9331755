//! A topology as plans store it, and the digests of it that stored ids are computed from.
//!
//! Open pull requests, saved plans and the clusters' records all hold these ids. So the names and the order of the
//! fields here are frozen, and a new field must be left out at its default. What these views omit, a plan has in
//! `requires`.

use serde::{Serialize, Serializer};

use crate::base::amount::{Size, TimeSpan};
use crate::base::json::{self, is_default};
use crate::base::text::sha256;
use crate::base::url::Urls;
use crate::model::topology::{
    Client, ClientFiles, Cluster, Connect, Driver, DriverKind, Exec, HostDefaults, Install,
    MemberSpec, MinCanLose, OnFailedJoin, Policy, Process, Ssh, Tls, Topology, TopologyFile,
    ZoneSpread,
};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StoredTopology<'a> {
    api_version: &'a str,
    cluster: &'a Cluster,
    connect: StoredConnect<'a>,
    driver: StoredDriver<'a>,
    host: &'a HostDefaults,
    members: &'a [MemberSpec],
    policy: StoredPolicy<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    install: Option<&'a Install>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls: Option<&'a Tls>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StoredConnect<'a> {
    endpoints: &'a Urls,
    ca_file: Option<&'a str>,
    cert_file: Option<&'a str>,
    key_file: Option<&'a str>,
    user: Option<&'a str>,
    password_file: Option<&'a str>,
}

#[derive(Serialize)]
struct StoredDriver<'a> {
    kind: DriverKind,
    ssh: Option<&'a Ssh>,
    exec: Option<StoredExec<'a>>,
    process: Option<&'a Process>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StoredExec<'a> {
    start: Option<&'a [String]>,
    stop: Option<&'a [String]>,
    restart: Option<&'a [String]>,
    move_data: Option<&'a [String]>,
    wipe: Option<&'a [String]>,
    check: Option<&'a [String]>,
    put_aside: Option<&'a [String]>,
    restore: Option<&'a [String]>,
    timeout: TimeSpan,
    move_data_timeout: TimeSpan,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StoredPolicy<'a> {
    min_can_lose: MinCanLose,
    copy_data_above: Size,
    max_learner_lag: u64,
    backup_dir: Option<&'a str>,
    wipe_removed: bool,
    allow_even_voters: bool,
    zone_spread: ZoneSpread,
    step_timeout: TimeSpan,
}

/// The other policies and the clients, as the digest of a file with `extends` covers them.
#[derive(Serialize)]
struct OtherPolicies<'a> {
    removes_failed_joins: bool,
    #[serde(skip_serializing_if = "is_default")]
    refreshes: bool,
    #[serde(skip_serializing_if = "is_default")]
    allows_restart_outage: bool,
    #[serde(skip_serializing_if = "is_default")]
    allows_weaker_tls: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    min_healthy_time: Option<TimeSpan>,
    backup_dir: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reboot_program: Option<Vec<String>>,
    #[serde(skip_serializing_if = "is_default")]
    clients: Vec<(&'a Client, &'a ClientFiles)>,
}

impl Topology {
    pub(crate) fn serialize_stored<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.stored().serialize(serializer)
    }

    /// Returns the digest by which an unfinished apply remembers its topology.
    pub(crate) fn digest(&self) -> String {
        json::digest(&self.stored())
    }

    /// Returns the digest that identifies a file in a change id and in the cluster's record. `extras` is the file's
    /// [`TopologyFile::extras_digest`].
    pub(crate) fn file_digest(&self, extras: Option<&str>) -> String {
        match self.secrets_digest() {
            Some(secrets) => sha256_of(&(self.stored(), extras, secrets)),
            None => sha256_of(&(self.stored(), extras)),
        }
    }

    /// Returns this topology for any cluster and any members.
    pub(crate) fn without_ids(&self) -> Self {
        let mut any = self.clone();
        any.cluster.id = None;
        any.members.iter_mut().for_each(|member| member.id = None);
        any
    }

    /// Returns a digest of the secrets' digests, or `None` if there are no secrets.
    pub(crate) fn secrets_digest(&self) -> Option<String> {
        let digests = self.secret_digests();
        (!digests.is_empty()).then(|| json::digest(&digests))
    }

    /// Returns the `source.sha256` of a file with secrets. The digest of its text could be used to verify guesses.
    pub(crate) fn digest_without_secrets(&self) -> String {
        sha256_of(&self.stored())
    }

    /// Returns the `source.sha256` of a file with `extends`, `tls` or `clients`: a digest of the merged result.
    pub(crate) fn merged_digest(&self) -> String {
        let policy = &self.policy;
        let others = OtherPolicies {
            removes_failed_joins: policy.on_failed_join == OnFailedJoin::Remove,
            refreshes: self.refreshes(),
            allows_restart_outage: policy.allow_outage,
            allows_weaker_tls: policy.allow_weaker_tls,
            min_healthy_time: policy.min_healthy_time,
            backup_dir: policy.backup_dir.as_deref(),
            reboot_program: self.driver.reboot_program(),
            clients: self.clients.iter().map(|client| (client, &client.files)).collect(),
        };
        match &self.tls {
            Some(tls) => sha256_of(&(self.stored(), others, &self.hooks, &tls.certificates)),
            None => sha256_of(&(self.stored(), others, &self.hooks)),
        }
    }

    fn stored(&self) -> StoredTopology<'_> {
        StoredTopology {
            api_version: &self.api_version,
            cluster: &self.cluster,
            connect: (&self.connect).into(),
            driver: (&self.driver).into(),
            host: &self.host,
            members: &self.members,
            policy: (&self.policy).into(),
            install: self.install.as_ref(),
            tls: self.tls.as_ref(),
        }
    }
}

impl TopologyFile {
    /// Returns the digest that identifies this file in a change id and in the cluster's record.
    pub(crate) fn digest_in_ids(&self) -> String {
        self.file_digest(self.extras_digest().as_deref())
    }

    /// Returns a digest of the hooks, `onFailedJoin`, ssh access and the CAs, and of whether the file has ever compared
    /// its settings. Returns `None` for a v1 file with none of these.
    pub(crate) fn extras_digest(&self) -> Option<String> {
        let removes_failed_joins = self.policy.on_failed_join == OnFailedJoin::Remove;
        let extras = (self.hooks.clone(), removes_failed_joins, !self.has_never_compared());
        let access = self.connect.ssh_access();
        if let Some(tls) = &self.tls {
            return Some(sha256_of(&(extras, access, &tls.certificates)));
        }
        if access.is_needed() {
            return Some(sha256_of(&(extras, access)));
        }
        (!is_default(&extras)).then(|| sha256_of(&extras))
    }
}

fn sha256_of(value: &impl Serialize) -> String {
    sha256(json::write(value).as_bytes())
}

impl<'a> From<&'a Connect> for StoredConnect<'a> {
    fn from(connect: &'a Connect) -> Self {
        Self {
            endpoints: &connect.endpoints,
            ca_file: connect.ca_file.as_deref(),
            cert_file: connect.cert_file.as_deref(),
            key_file: connect.key_file.as_deref(),
            user: connect.user.as_deref(),
            password_file: connect.password_file.as_deref(),
        }
    }
}

impl<'a> From<&'a Driver> for StoredDriver<'a> {
    fn from(Driver { kind, ssh, exec, process }: &'a Driver) -> Self {
        let exec = exec.as_ref().map(StoredExec::from);
        Self { kind: *kind, ssh: ssh.as_ref(), exec, process: process.as_ref() }
    }
}

impl<'a> From<&'a Exec> for StoredExec<'a> {
    fn from(exec: &'a Exec) -> Self {
        Self {
            start: exec.start.as_deref(),
            stop: exec.stop.as_deref(),
            restart: exec.restart.as_deref(),
            move_data: exec.move_data.as_deref(),
            wipe: exec.wipe.as_deref(),
            check: exec.check.as_deref(),
            put_aside: exec.put_aside.as_deref(),
            restore: exec.restore.as_deref(),
            timeout: exec.timeout,
            move_data_timeout: exec.move_data_timeout,
        }
    }
}

impl<'a> From<&'a Policy> for StoredPolicy<'a> {
    fn from(policy: &'a Policy) -> Self {
        Self {
            min_can_lose: policy.min_can_lose,
            copy_data_above: policy.copy_data_above,
            max_learner_lag: policy.max_learner_lag,
            backup_dir: policy.backup_before_apply(),
            wipe_removed: policy.wipe_removed,
            allow_even_voters: policy.allow_even_voters,
            zone_spread: policy.zone_spread,
            step_timeout: policy.step_timeout,
        }
    }
}
