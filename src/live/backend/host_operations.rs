//! The part of the boundary that reaches the members' hosts.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::finding::Finding;
use crate::base::text::{Say, Text};
use crate::live::drivers::{CopyProgress, Script};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::disks::DiskInspections;
use crate::model::evidence::hosts;
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::model::evidence::lost_members::{HostWait, OldHost};
use crate::model::evidence::originals::{HostSettings, StartOriginals};
use crate::model::evidence::process::ProcessIds;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::record::reboots::BootId;
use crate::model::topology::Topology;
use crate::plan::Plan;
use crate::plan::hooks::HookCall;
use crate::plan::host_facts::{OldData, PlanFacts};
use crate::plan::job::Job;
use crate::plan::provisioning::{InstallationAnswer, InstallationQuery, Provided, Provision};

/// A callback that receives the progress of a data copy.
pub type OnCopy<'a> = dyn FnMut(&CopyProgress) + Send + 'a;

/// Operations on the members' hosts, performed by the driver that the topology file names.
pub trait HostOperations {
    /// Starts logging in to the hosts of these members in the background, to speed up the probes that follow.
    fn log_in_ahead_for(&self, _members: Vec<LiveMember>) {}

    /// Probes the hosts of all live members and all entries, including their `recorded` settings. Returns `None` if
    /// this driver does not probe hosts.
    fn facts(
        &self,
        live: &Observation,
        recorded: &SettingsBase,
        scope: &hosts::ProbeScope,
    ) -> impl Future<Output = Option<hosts::MemberSites>>;

    /// Returns the settings of a job's member, or `None` unless the driver is `process`.
    fn local_settings(&self, job: &Job) -> Option<HostSettings>;

    /// Returns the original setting values that a start will save on its host. Empty if the driver saves none.
    fn originals(&self, start: &Job) -> StartOriginals;

    /// Deletes the original setting values saved on a job's host that no revert needs any more.
    fn forget_obsolete_originals(&self, job: &Job) -> impl Future<Output = Result<(), Finding>>;

    /// Inspects the data directory of each member in the file.
    fn inspect_disks(&self, topology: &Topology) -> impl Future<Output = DiskInspections>;

    /// Looks for an etcd with the ids of a job's member on the job's host, which the file may not name. Changes nothing
    /// there.
    fn find_lost_member(&self, job: &Job, wait: HostWait) -> impl Future<Output = OldHost>;

    /// Reads every host that a plan touches.
    fn read_for(&mut self, plan: &Plan) -> impl Future<Output = PlanFacts>;

    /// Reads what is installed on a host, and who else uses the files that a run would replace there.
    fn read_installation(
        &self,
        query: &InstallationQuery,
    ) -> impl Future<Output = Result<InstallationAnswer, Finding>>;

    /// Fetches and checks the release and the CA keys that a provision needs. Returns a refusal for each that is
    /// unusable.
    fn fetch_supplies(&self, provision: &Provision) -> impl Future<Output = Vec<Finding>>;

    /// Puts binaries, certificates and a unit on a host. Each file is replaced atomically, and this is safe to repeat.
    fn provide(&self, provision: &Provision) -> impl Future<Output = Result<Provided, Finding>>;

    /// Deletes the keys of a member that has left a host. Returns those that must stay, each with the reason. This is
    /// safe to repeat.
    fn delete_keys(
        &self,
        deletion: &KeyDeletion,
        live: &Observation,
    ) -> impl Future<Output = Result<BTreeMap<String, String>, Finding>>;

    /// Reads the hosts of a plan's reboots afresh.
    fn read_for_reboots(&self, plan: &Plan) -> impl Future<Output = PlanFacts>;

    /// Returns the data directory of a job's member, as far as the driver knows it after `read_for`.
    fn data_directory(&self, job: &Job) -> Option<String>;

    /// Reads the data that a `wipe` job would have to keep.
    fn old_data(&self, wipe: &Job) -> impl Future<Output = OldData>;

    /// Asks the API server on a host whether it is ready.
    fn ask_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = hosts::ApiReadiness>;

    /// Stops an API server so that it stays stopped after a reboot. This is safe to repeat.
    fn stop_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Starts an API server that `stop_api_server` stopped. Returns whether it had been stopped.
    fn start_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = Result<bool, Finding>>;

    /// Checks the etcd that was installed for a job.
    fn check_installed(&self, job: &Job) -> impl Future<Output = Result<(), Finding>>;

    /// Returns the script that the operator must run for this job, or `None` if the driver performs the job itself.
    fn by_hand(&self, job: &Job) -> Option<Script>;

    /// Performs a job on its host.
    ///
    /// This is safe to repeat. After a *not yet* error, the job may still take effect. Before a member joins, the `ssh`
    /// and `process` drivers rename leftover data of a member that `live` no longer lists.
    fn perform(
        &self,
        job: &Job,
        live: &Observation,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Checks that the process that a job started has the file's settings.
    ///
    /// If so, the host forgets the original values that the job restored. Fails with a *not yet* error while the
    /// process may still be starting, and with a warning if its settings cannot be read. The `manual` and `exec`
    /// drivers check nothing.
    fn check_started(&self, start: &Job) -> impl Future<Output = Result<(), Finding>>;

    /// Takes the running process of a member in place of this restart, if it has the restart's settings, and so would
    /// the member's next start. Returns false if a setting differs, or cannot be read.
    ///
    /// A host that stores no settings saves their originals, as it does for a start.
    fn adopt_process(&self, restart: &Job) -> impl Future<Output = bool>;

    /// The processes that have the data of a job's member open. `None`: the driver cannot see them.
    fn process_ids(&self, start: &Job) -> impl Future<Output = Option<ProcessIds>>;

    /// Whether the learner that a job has started has installed a snapshot. `None`: that is unknown, or its supervisor
    /// cannot restart it quickly.
    fn has_installed_snapshot(&self, start: &Job) -> impl Future<Output = Option<bool>>;

    /// Whether the host shows that every running peer has connected to the member that a job has started.
    fn peers_have_connected(&self, start: &Job, live: &Observation) -> impl Future<Output = bool>;

    /// Probes the host of the member that a job started. Returns `None` if the driver cannot inspect hosts, or the
    /// probe fails.
    fn report(
        &self,
        start: &Job,
        live: &Observation,
    ) -> impl Future<Output = Option<hosts::HostReport>>;

    /// Runs one of the plan's hooks with the timeout `limit`, and passes its output to `say`.
    fn run_hook(
        &self,
        plan: &Plan,
        call: &HookCall,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Returns the current boot id of a job's host, or `None` if this driver cannot tell. Fails if the host is
    /// unreachable or shutting down.
    fn boot_id(&self, job: &Job) -> impl Future<Output = Result<Option<BootId>, Finding>>;

    /// Requests a reboot of a job's host, unless it has rebooted since `boot`. A program may take up to `limit` for the
    /// request.
    fn reboot(
        &self,
        plan: &Plan,
        job: &Job,
        boot: Option<&BootId>,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Copies the data of a running member, ahead of the job that moves it. Returns a line for the operator.
    fn copy_ahead(
        &self,
        job: &Job,
        on: &mut OnCopy<'_>,
    ) -> impl Future<Output = Result<Text, Finding>>;

    /// Streams the data of a stopped member to its new host. Returns a line for the operator.
    fn move_data(
        &self,
        job: &Job,
        on: &mut OnCopy<'_>,
    ) -> impl Future<Output = Result<Text, Finding>>;

    /// Stores the last observation on the new host of the only voter, or deletes it there if `last` is `None`.
    fn record_outage(&self, last: Option<&Recording>) -> impl Future<Output = Result<(), Finding>>;

    /// Reads the observation that `record_outage` stored, if there is one.
    fn recorded_outage(&self) -> impl Future<Output = Result<Option<Recording>, Finding>>;

    /// Provides the files that the plan's restore needs on its host, such as the backup. Fails if one is unavailable.
    fn prepare_restore(
        &self,
        plan: &Plan,
        restore: &Job,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Deletes the backup that was uploaded for the plan's restore.
    fn delete_uploaded_backup(&self, plan: &Plan) -> impl Future<Output = Result<(), Finding>>;
}
