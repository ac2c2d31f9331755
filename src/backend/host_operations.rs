//! The part of the boundary that reaches the members' hosts.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::amount::Size;
use crate::base::finding::Finding;
use crate::base::text::{Say, Text};
use crate::cluster::member::{MemberId, Name};
use crate::cluster::observation::Observation;
use crate::evidence::disks::DiskInspections;
use crate::evidence::hosts;
use crate::evidence::originals::{HostSettings, StartOriginals};
use crate::evidence::process::ProcessIds;
use crate::evidence::reboots::BootId;
use crate::evidence::recording::Recording;
use crate::evidence::settings_record::SettingsBase;
use crate::machines::{CopyProgress, Script};
use crate::plan::document::Document;
use crate::plan::hooks::HookCall;
use crate::plan::job::Job;
use crate::topology::Topology;

/// Takes the progress of a copy.
pub type OnCopy<'a> = dyn FnMut(&CopyProgress) + Send + 'a;

/// The members' hosts, through the driver that the topology file names.
pub trait HostOperations {
    /// Begins to log in to the hosts of the file, which are about to be read.
    fn log_in_ahead(&self) -> impl Future<Output = ()>;

    /// The facts of the hosts of all live members and all entries, also about their `recorded` settings.
    /// `None`: this driver does not probe hosts.
    fn facts(
        &self,
        live: &Observation,
        recorded: &SettingsBase,
    ) -> impl Future<Output = Option<hosts::Sites>>;

    /// The settings of a job's member, if it runs on this machine.
    fn local_settings(&self, job: &Job) -> Option<HostSettings>;

    /// The originals that a start will keep on its host. Empty if the driver keeps none.
    fn originals(&self, start: &Job) -> StartOriginals;

    /// Deletes the originals on a job's host that no revert needs any more.
    fn forget_obsolete_originals(&self, job: &Job) -> impl Future<Output = Result<(), Finding>>;

    /// Inspects the data directory of each member in the file.
    fn inspect_disks(&self, topology: &Topology) -> impl Future<Output = DiskInspections>;

    /// Checks every host that a plan touches. `Ok` has warnings. If the plan has settings, only those are written later.
    fn check(
        &mut self,
        plan: &Document,
    ) -> impl Future<Output = Result<Vec<Finding>, Vec<Finding>>>;

    /// What that check has seen, and the settings that it has approved. `None`: this driver does not probe hosts.
    fn checked(&self) -> Option<hosts::HostSection>;

    /// The quota that each start will run with, as far as that check has found it in the hosts' settings.
    fn next_quotas(&self) -> BTreeMap<Name, Size>;

    /// Whether that check has found no room to keep the data of this member beside that of its successor.
    fn lacks_room_to_keep(&self, member: MemberId) -> bool;

    /// What that check has found of Kubernetes.
    fn control_plane(&self) -> hosts::ControlPlane;

    /// Asks the API server on a host whether it is ready.
    fn ask_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = hosts::ApiReadiness>;

    /// Stops an API server, also beyond a reboot. This is safe to repeat.
    fn stop_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Undoes that. Returns whether there was anything to undo.
    fn start_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = Result<bool, Finding>>;

    /// Checks the etcd that the hook `install` has provided for a job.
    fn check_installed(&self, job: &Job) -> impl Future<Output = Result<(), Finding>>;

    /// What was uploaded to the hosts since the last call.
    fn drain_notices(&self) -> Vec<Text>;

    /// The script that the operator must run for this job. `None`: the driver does the job.
    fn by_hand(&self, job: &Job) -> Option<Script>;

    /// Does a job, which is safe to repeat. After *not yet* it may still take effect. A member that joins first has the
    /// data renamed of any member that `live` no longer lists.
    fn perform(
        &self,
        job: &Job,
        live: &Observation,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Compares the process that a job has started with the file's settings. *Not yet*: there is no process.
    /// If they match, the host forgets the originals that the job has restored.
    fn check_started(&self, start: &Job) -> impl Future<Output = Result<(), Finding>>;

    /// The processes that have the data of a job's member open. `None`: the driver cannot see them.
    fn process_ids(&self, start: &Job) -> impl Future<Output = Option<ProcessIds>>;

    /// Whether the learner that a job has started has installed a snapshot. `None`: that is unknown, or its supervisor
    /// cannot restart it quickly.
    fn has_installed_snapshot(&self, start: &Job) -> impl Future<Output = Option<bool>>;

    /// Whether the host shows that every running peer has connected to the member that a job has started.
    fn peers_have_connected(&self, start: &Job, live: &Observation) -> impl Future<Output = bool>;

    /// The host of the member that a job has started, as it is now. `None`: the driver cannot see it.
    fn report(
        &self,
        start: &Job,
        live: &Observation,
    ) -> impl Future<Output = Option<hosts::HostReport>>;

    /// Runs a hook of the plan, for this long at most.
    fn run_hook(
        &self,
        plan: &Document,
        call: &HookCall,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Checks once more that the members of a plan would come back from its reboots.
    fn check_reboots(&self, plan: &Document) -> impl Future<Output = Result<(), Finding>>;

    /// The current boot of a job's host. `None`: this driver cannot tell. It fails for a host that is shutting down.
    fn boot_id(&self, job: &Job) -> impl Future<Output = Result<Option<BootId>, Finding>>;

    /// Requests the reboot of a job's host, unless `boot` has ended. A program may take up to `limit` for that.
    fn reboot(
        &self,
        plan: &Document,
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

    /// Stores the last observation on the new host of the only voter, or deletes it there.
    fn record_outage(&self, last: Option<&Recording>) -> impl Future<Output = Result<(), Finding>>;

    /// That observation, if one is stored.
    fn recorded_outage(&self) -> impl Future<Output = Result<Option<Recording>, Finding>>;

    /// Makes sure that the plan's restore has what it needs.
    fn prepare_restore(
        &self,
        plan: &Document,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Deletes the backup that was uploaded for the plan's restore.
    fn delete_uploaded_backup(&self, plan: &Document) -> impl Future<Output = Result<(), Finding>>;
}
