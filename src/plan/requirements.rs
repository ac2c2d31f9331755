//! What a plan requires of the program that performs it, besides its steps.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Severity;
use crate::base::json;
use crate::model::cluster::member::Name;
use crate::model::evidence::comparison::Divergence;
use crate::model::evidence::hosts::{ApiServer, MemberChanges, MemberSites};
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::evidence::silence::Silence;
use crate::model::record::pending::{BegunMove, CleanUp};
use crate::model::topology::{
    Client, ClientFiles, Hooks, OnFailedJoin, Policy, SecretDigests, SshAccess,
};
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::plan::continuation::{Continuation, Pause};
use crate::plan::purpose::PlanPurpose;

/// The features that a program must support to apply the plan. It must refuse a plan with a requirement that it does
/// not know.
// Each field is left out at its default, so that a new one changes no other plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Requirements {
    /// Stop and remove a learner that does not start or catch up in time: `policy.onFailedJoin: remove`.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) remove_failed_joins: bool,
    /// The members whose data differs, and the members whose data is trusted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) divergence: Option<Divergence>,
    /// The step `restore` works in place, by one isolated start with etcd's `--force-new-cluster`.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) force_new_cluster: bool,
    /// The cluster has a quorum, and is stopped so that a backup takes its place.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) roll_back: bool,
    /// The first step starts a new cluster, and only if all hosts are still empty.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) bootstrap: bool,
    /// The members get the defaults of a new cluster: auto-compaction, and with `tls`, ports that demand certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) new_cluster_defaults: Option<DefaultsScope>,
    /// `apply` must write exactly the settings listed in `hosts`, because the plan was made by comparing the hosts with
    /// the file.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) exact_settings: bool,
    /// `policy.allowOutage`: a restart stops all writes, because the cluster has fewer than three voters.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) restart_outage: bool,
    /// `policy.allowWeakerTLS`: a member may start with weaker TLS than it or its peers have.
    #[serde(rename = "weakerTLS", skip_serializing_if = "json::is_default")]
    pub(crate) weaker_tls: bool,
    /// The plan has a step that compacts, defragments, disarms an alarm, or enables or cancels a downgrade.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) maintenance: bool,
    /// `topology` has `(withheld)` for values that look secret. They are read from the topology file.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) withheld_values: bool,
    /// The salted bcrypt digests of the secrets in `host.env`, by member. The topology file must still have these
    /// values.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) secret_digests: SecretDigests,
    /// A step enables or cancels a downgrade.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) downgrade: bool,
    /// The steps stop the whole cluster permanently. The operator confirms this with the cluster's name.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) destroy: bool,
    /// How ssh is used to reach the members: `connect.via`, `connect.credentials` and `connect.sshLike`.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) ssh_access: SshAccess,
    /// The operator's programs that run around the steps.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) hooks: Hooks,
    /// The hosts of these members are prepared: by the `prepare` hook, or else from `install` and `tls`. With the `ssh`
    /// driver, a host that is ready is skipped.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) prepare: BTreeSet<Name>,
    /// etcd is also installed before these members start, because their hosts may have another version.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) reinstall: BTreeSet<Name>,
    /// Record the settings that each member is started with, and revert those that the file no
    /// longer sets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sync_settings: Option<SettingsBase>,
    /// The listen URLs in `topology` that equal the default, and that the file lists all the same: their variables, by
    /// member.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) listed_defaults: BTreeMap<Name, BTreeSet<String>>,
    /// `--reboot`: each step of the kind `restart` reboots the host of its member, and writes no settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reboot: Option<RebootMethod>,
    /// The API servers on the hosts of these members are stopped first. Each is started once its member serves.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) api_servers: BTreeMap<Name, ApiServer>,
    /// An unfinished recovery stopped the API servers on the hosts of these members. Each is started once its member
    /// serves with a quorum, unless a host serves a different cluster.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) start_api_servers: BTreeMap<Name, ApiServer>,
    /// The lost members whose peer ports may accept connections, because a proxy or another machine has the address.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) unrelated_peer_ports: BTreeSet<Name>,
    /// The certificates in each CA file that `tls` names, as PEM.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) ca_certificates: BTreeMap<String, String>,
    /// The applications that must keep their access.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) clients: Vec<Client>,
    /// The public files of those applications, by name.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) client_files: BTreeMap<String, ClientFiles>,
    /// A certificate is also renewed if only time has made that due.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) renews_by_age: bool,
    /// The plan only replaces rejected certificates or an expired CA, and needs no answer from the cluster.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) only_renews: bool,
    /// After the last step, these private keys are deleted on the hosts that members have left.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) delete_keys: Vec<KeyDeletion>,
    /// The plan is the rest of a change that an earlier apply has begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) continues: Option<Continuation>,
    /// The members that an earlier apply has removed, and whose hosts the steps clean up.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) clean_ups: Vec<CleanUp>,
    /// The move that an earlier apply has begun, and that the steps finish.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) moving: Option<BegunMove>,
    /// Where the `--until` of an earlier apply stops, if it is given again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pause: Option<Pause>,
}

/// On which hosts the defaults of a new cluster apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum DefaultsScope {
    /// Whatever the hosts had before: in a bootstrap, or in a copy of another cluster.
    AnyHosts,
    /// Only if no host has a member's settings. Otherwise a restore continues their cluster, whose clients must still
    /// get in.
    BareHosts,
}

/// What decides the defaults of a new cluster, besides a member's entry and its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewCluster {
    pub(crate) scope: DefaultsScope,
    /// Whether etcdplan issues the first certificates. Those from a `prepare` hook may lack the members' marker.
    pub(crate) issues_certificates: bool,
}

/// How the hosts are rebooted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct RebootMethod {
    /// The program that reboots a host: `driver.exec.reboot`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<Vec<String>>,
}

impl Plan {
    /// Gives the topology only the hooks and permissions that this plan uses. A plan stores no others, and must mean
    /// the same when it is read back.
    pub(crate) fn limit_topology_to_requirements(&mut self) {
        let Self { topology, requires, .. } = self;
        topology.hooks.clone_from(&requires.hooks);
        topology.connect.set_ssh_access(&requires.ssh_access);
        if let Some(exec) = &mut topology.driver.exec {
            exec.reboot = requires.reboot.as_ref().and_then(|method| method.program.clone());
        }

        let removes = requires.remove_failed_joins;
        topology.policy = Policy {
            backup_dir: topology.policy.backup_before_apply().map(str::to_owned),
            backup: None,
            on_failed_join: if removes { OnFailedJoin::Remove } else { OnFailedJoin::Keep },
            allow_outage: requires.restart_outage,
            allow_weaker_tls: requires.weaker_tls,
            allow_reverts: true,
            min_healthy_time: self.min_healthy_time,
            refresh: Some(false),
            sync_settings: None,
            ..topology.policy.clone()
        };
    }

    /// Returns the kind of plan, such as a change or a recovery.
    pub const fn purpose(&self) -> PlanPurpose {
        self.purpose
    }

    /// Whether the plan recovers a cluster that has lost its quorum, or rolls a running cluster back to a backup.
    pub(crate) const fn is_recovery(&self) -> bool {
        matches!(self.purpose, PlanPurpose::Recovery | PlanPurpose::RollBack)
    }

    /// Whether a finding blocks `apply`. Unlike `applyable`, this is also correct for a draft.
    pub(crate) fn is_refused(&self) -> bool {
        self.findings.iter().any(|finding| finding.severity > Severity::Warning)
    }

    /// Whether `apply` has steps to perform, certificates to write, keys to delete, hooks to run or API servers to
    /// start. A plan without steps has hooks only if a member is still out of service.
    pub fn needs_run(&self) -> bool {
        !self.steps.is_empty()
            || self.changes_tls_files()
            || !self.key_deletions().is_empty()
            || self.hooks().programs().next().is_some()
            || !self.requires.start_api_servers.is_empty()
    }

    pub(crate) fn has(&self, caveat: Caveat) -> bool {
        self.caveats.contains(&caveat)
    }

    /// Returns the path of the backup that the plan restores, if the restore loses writes.
    pub(crate) fn lossy_backup(&self) -> Option<&str> {
        self.restored_backup().filter(|_| self.has(Caveat::DiscardsWrites))
    }

    /// Sets the plan's id to the digest of all other fields but the connected clients.
    pub(crate) fn with_id(mut self) -> Self {
        self.plan_id.clear();
        let connected = self.hosts.as_mut().map(|hosts| mem::take(&mut hosts.connected));
        self.plan_id = json::digest(&self);
        if let Some((hosts, connected)) = self.hosts.as_mut().zip(connected) {
            hosts.connected = connected;
        }
        self
    }

    /// The settings that `apply` writes. `None`: the plan was made without inspecting the hosts.
    pub(crate) fn settings(&self) -> Option<&[MemberChanges]> {
        Some(&self.hosts.as_ref()?.settings)
    }

    /// Returns the facts of the hosts, or `None` if the hosts were not read.
    pub(crate) fn sites(&self) -> Option<&MemberSites> {
        Some(&self.hosts.as_ref()?.sites)
    }

    /// Returns the plan's requirements: the features that `apply` must support besides the steps.
    pub(crate) const fn requires(&self) -> &Requirements {
        &self.requires
    }

    /// Whether `--allow-outage` or `policy.allowOutage` lets a step suspend the quorum.
    pub fn allows_outage(&self) -> bool {
        self.limits.allow_outage || self.limits.allow_restart_outage
    }

    /// Returns the peer traffic that `recover` saw at the survivors. If it is unchanged, `apply` need not wait again to
    /// confirm that the lost members are silent.
    pub(crate) const fn silence(&self) -> &Silence {
        &self.silence
    }
}
