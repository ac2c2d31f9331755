//! What the words of a hint mean: when it applies, and what the operator has to do.
//!
//! The simulated operator follows these values, so a hint can be reworded freely. Unless a hint names members or hosts,
//! it is about those of its finding.

use std::collections::BTreeMap;

use super::HintCommand;
use crate::base::url::Urls;

/// What must hold for a hint to apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HintPremise {
    /// The operator wants what the refused command or the file asks for.
    Goal,
    /// The operator wants something else, such as an explanation.
    OtherGoal,
    /// The operator confirms an intention, or accepts a cost.
    Confirmed,
    /// An address, a path or an edit is wrong.
    Mistake,
    /// The hint is for the time after the current problem.
    Later,
    AfterRepairOf(Vec<String>),
    KeepsDataOf(Vec<String>),
    QuorumIsBack,
    NoLeader,
    /// A second diagnosis shows the same outage.
    NothingChanged,
    OutOfSpace,
    EtcdIsDown,
    OnlyStopped,
    RestartIsNeeded,
    ReplacementIsNeeded,
    FileOmitsMembers,
    OtherEndpoints,
    OtherPeerUrls,
    SameMachine,
    MoveWasInterrupted,
    HostLostInMove,
    DataIsElsewhere,
    DataIsLost,
    DataOfMajorityIsLost,
    MajorityIsLost,
    DiskIsLeft,
    ClusterIsLeft,
    ClusterIsGone,
    HostIsLeft,
    HostIsGone,
    /// The host of a member that never started is gone.
    NewHostIsGone,
    /// The operator has tried in vain to power the host on.
    HostStaysOff,
    /// None of the hosts that were not read can come back.
    UnreadHostsAreLost,
    /// The members that the command declares lost are gone permanently. The names are those that the words list.
    Gone(Vec<String>),
    Retired,
}

/// What the words of a hint ask for. A version is a minor version of etcd 3.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HintTask {
    // Commands.
    Repeat,
    Apply,
    Run(HintCommand),
    LeaveOutLost(String),
    /// A later hint has the command.
    Defer,
    ContinueApply,
    ContinueRestore,
    /// Save the plan of the refused recovery, and apply that.
    SaveRecovery,
    PassEndpoints,

    // Edits of the file.
    SetVersion(u16),
    SetRunningVersion,
    FinishDowngrade,
    CancelDowngrade,
    SetQuota(u64),
    /// Give each of these settings a value. Each comes with its original, if the cluster has recorded one.
    SetValues(BTreeMap<String, Option<String>>),
    /// `None` leaves the choice of the id to the operator.
    SetClusterId(Option<u64>),
    DeleteIds,
    SetDataDir,
    AddPutAside,
    /// Set `policy.backup: none`.
    WaiveBackup,
    /// List exactly the members that the cluster has.
    ListMembers,
    /// Like `ListMembers`, and with the running version.
    UndoEdits,
    AddEntry {
        peers: Urls,
        clients: Urls,
    },
    /// Add the member that this command names, and the file lacks.
    AddEntryFor(HintCommand),
    RestoreEntry,
    RemoveEntry,
    CorrectAddress,
    ReplaceHost,
    StayInPlace,
    AddVoter,
    GrowToThree,
    RecordName,
    /// Keep the cluster's present CA in `tls.ca`, and name the new one in `tls.trust`.
    TrustNewCa,
    /// Name the CA that the file drops in `tls.trust`.
    KeepOldCa,
    /// Name a CA that has not expired in `tls.ca`.
    RenewCa,
    /// Add the printed `tls.peer`.
    SeparatePeers,
    /// Give this listed client a new certificate.
    IssueClient(String),
    /// Spell out the members' http URLs.
    KeepHttpUrls,

    // Work on the hosts.
    PowerOn,
    SetUpHost,
    Install(u16),
    InstallVersionOfFile,
    /// Find the cause in etcd's log, and fix it.
    FixCause,
    /// Correct a firewall, an address or a fault that etcdplan cannot name.
    CorrectSetup,
    CorrectSetting,
    CorrectClocks,
    WriteOwnAddress,
    DeleteForceNewCluster,
    PutCaBack,
    CheckMount,
    Mount,
    MakeWritable,
    FreeDiskSpace,
    BringBack,
    BringBackAll,
    BringBackOrRemove,
    StartIfDown,
    Restart,
    RestartAll,
    Enable,
    Disable,
    RenameData,
    /// Stop an etcd that is not a member.
    StopForeignEtcd,
    MoveForeignData,
}
