//! The codes that the program acts on. A code that is only printed is a literal where its finding is made.

/// The arguments are wrong.
pub(crate) const USAGE: &str = "E0001";
/// A prompt needs an answer, but the command is not interactive.
pub(crate) const CANNOT_ASK: &str = "E0005";
/// The operator did not confirm.
pub(crate) const CANCELLED: &str = "E0007";
/// The cluster has no quorum.
pub(crate) const QUORUM_LOST: &str = "E0301";
/// This machine sees no quorum.
pub(crate) const QUORUM_UNSEEN: &str = "E0303";
pub(crate) const NO_QUORUM: [&str; 2] = [QUORUM_LOST, QUORUM_UNSEEN];
/// The NOSPACE alarm is active.
pub(crate) const NO_SPACE: &str = "E0330";
/// A member's quota would be below the size of the database.
pub(crate) const QUOTA_TOO_SMALL: &str = "E0343";
/// No member answers, and nothing shows that a voter runs.
pub(crate) const NO_ANSWER: &str = "E0402";
/// The endpoints belong to different clusters.
pub(crate) const SEVERAL_CLUSTERS: &str = "E0403";
/// etcd rejects the password.
pub(crate) const WRONG_PASSWORD: &str = "E0406";
/// etcd requires a user, or one with more rights.
pub(crate) const NOT_PERMITTED: &str = "E0407";
/// etcd rejects the client certificate.
pub(crate) const CERTIFICATE_REJECTED: &str = "E0417";
/// The cluster no longer matches the plan.
pub(crate) const STALE_PLAN: &str = "E0422";
/// An action was sent, and its full effect is not seen yet.
pub(crate) const NO_EFFECT_YET: &str = "E0428";
/// The command was interrupted by Ctrl-C or SIGTERM.
pub(crate) const INTERRUPTED: &str = "E0430";
/// The step of `--until` is done.
pub(crate) const STOPPED_AS_ASKED: &str = "E0431";
/// The run is no longer sure that it holds the lock.
pub(crate) const LOST_LOCK: &str = "E0432";
/// The process of a member that was serving has exited.
pub(crate) const CRASHED: &str = "E0456";
/// A member with the change does not accept writes.
pub(crate) const REJECTS_WRITES: &str = "E0457";
/// A member with the change has not stayed healthy for `policy.minHealthyTime`.
pub(crate) const UNSTABLE: &str = "E0458";
/// A hook failed, or cannot be run.
pub(crate) const HOOK_FAILED: &str = "E0438";
/// The plan is not the change that `--expect` names.
pub(crate) const OTHER_CHANGE: &str = "E0447";
/// Members may still have a quorum, so the cluster must not be treated as lost.
pub(crate) const MAY_HAVE_QUORUM: &str = "E0480";
/// A member was started, and its host shows no process of it.
pub(crate) const NO_PROCESS: &str = "E0527";
/// The data of a member may be on both hosts, so its move can only go forward.
pub(crate) const MOVE_HALF_DONE: &str = "E0533";
/// Every step of `--destroy` was tried, and a member may still run.
pub(crate) const NOT_DESTROYED: &str = "E0547";
/// ssh reaches no member, so nothing is known about etcd.
pub(crate) const NO_TUNNEL: &str = "E0570";
/// No host gives a client certificate that works.
pub(crate) const NO_CERTIFICATE: &str = "E0571";
/// `/metrics` shows a different quota than the topology file.
pub(crate) const OTHER_QUOTA: &str = "W0344";
/// Starting a member would weaken its TLS settings.
pub(crate) const LESS_TLS: &str = "W0347";
/// A plan renames data that may contain writes that the cluster lacks.
pub(crate) const OWN_WRITES: &str = "W0348";
/// A plan only starts members that are down, and leaves the others with their old settings.
pub(crate) const ONLY_REPAIRS: &str = "W0477";
/// An unfinished apply has left work that this plan does not do.
pub(crate) const WORK_LEFT: &str = "W0423";
/// The `afterStart` hook has yet to run for a member.
pub(crate) const OUT_OF_SERVICE: &str = "W0424";
/// The `install` hook may have installed an etcd binary that has not run yet.
pub(crate) const UNTRIED_INSTALL: &str = "W0425";
/// A rollback discards the writes made after its backup.
pub(crate) const ROLLED_BACK: &str = "W0480";
/// A recovery from a backup discards the writes made after that backup.
pub(crate) const RESTORED: &str = "W0482";
pub(crate) const BACK_TO_BACKUP: [&str; 2] = [ROLLED_BACK, RESTORED];
/// A plan starts a member on the data of an unfinished restore.
pub(crate) const STARTS_RESTORED_DATA: &str = "W0498";
/// The next start of a member would force a new cluster.
pub(crate) const FORCED_AT_NEXT_START: &str = "W0513";
/// A member's stored settings were edited after it started.
pub(crate) const PENDING_SETTINGS: &str = "W0516";
/// A member would not come back after a restart or a boot.
pub(crate) const NEXT_START_FAILS: &str = "W0520";
/// A member's settings differ from the topology file.
pub(crate) const OTHER_SETTINGS: &str = "W0515";
/// A host differs from the file, or will not start its member as it runs now.
pub(crate) const HOST_DRIFT: [&str; 6] = [
    IGNORED_SETTING,
    FORCED_AT_NEXT_START,
    OTHER_SETTINGS,
    PENDING_SETTINGS,
    NEXT_START_FAILS,
    OTHER_BINARY,
];
/// The next run of kubespray may undo the plan.
pub(crate) const UNDONE_BY_KUBESPRAY: &str = "W0582";
/// A member's data directory holds the data of an etcd that ran unconfigured.
pub(crate) const UNCONFIGURED_DATA: &str = "E0548";
/// An etcd that first ran unconfigured ignores the members in its settings.
pub(crate) const NEVER_CLUSTERED: &str = "W0735";
/// The installed etcd is not `cluster.version`.
pub(crate) const OTHER_BINARY: &str = "W0529";
/// A certificate is not valid for the client URL.
pub(crate) const CLIENT_NAME: &str = "W0519";
/// An alarm keeps etcd from writing one of etcdplan's keys.
pub(crate) const ALARM_BLOCKS_WRITE: &str = "W0441";
/// This etcdplan cannot run on a host.
pub(crate) const NO_HOST_PROGRAM: &str = "W0556";
/// A drill has no etcd that can restore the backup.
pub(crate) const NO_ETCD_FOR_DRILL: &str = "E0702";
/// etcdplan runs on the host that is to be rebooted.
pub(crate) const OWN_HOST: &str = "E0562";
/// A reboot cannot be recorded.
pub(crate) const REBOOT_UNRECORDED: &str = "E0564";
/// A member or its host is not ready, which blocks further reboots.
pub(crate) const NOT_BACK: &str = "E0565";
/// During some steps, one more failure stops the cluster.
pub(crate) const NO_SPARE_VOTER: &str = "W0301";
pub(crate) const CRASH_LOOP: &str = "W0744";
/// The last apply has not finished.
pub(crate) const UNFINISHED_APPLY: &str = "W0420";
/// An unfinished recovery has stopped an API server.
pub(crate) const API_SERVER_STOPPED: &str = "W0571";
/// The cluster has a different id than the file.
pub(crate) const OTHER_CLUSTER_ID: &str = "E0201";
/// The findings that other checks report as a side effect of an unfinished restore, or of a planned outage.
pub(crate) const SYMPTOMS_OF_AN_APPLY: [&str; 7] = [
    QUORUM_LOST,
    QUORUM_UNSEEN,
    NO_ANSWER,
    MAY_HAVE_QUORUM,
    OTHER_CLUSTER_ID,
    API_SERVER_STOPPED,
    MIXED_DATA,
];
/// A member does not serve.
pub(crate) const MEMBER_DOWN: &str = "W0305";
/// The members differ from the file.
pub(crate) const OTHER_MEMBERS: &str = "W0742";
/// The cluster has a leader, but too few voters serve reads in time.
pub(crate) const OVERLOADED: &str = "W0743";
/// A file cannot be read as a saved plan.
pub(crate) const NOT_A_PLAN: &str = "E0411";
/// etcd does not accept the client certificate of an API server.
pub(crate) const API_CERTIFICATE: &str = "W0792";
/// A flag names a member that the file lacks.
pub(crate) const UNKNOWN_NAME: &str = "E0210";
/// A member to be moved is down, and no record shows that a move has stopped it.
pub(crate) const CANNOT_MOVE: &str = "E0212";
/// A recovery lacks the writes that only lost members had.
pub(crate) const MAY_LOSE_WRITES: &str = "W0481";
/// A value in `host.env` is invalid.
pub(crate) const INVALID_VALUE: &str = "W0207";
/// A member would not start with the settings in the file.
pub(crate) const INVALID_SETTINGS: &str = "E0528";
/// etcd would start with a setting, but reject requests or ignore it.
pub(crate) const INEFFECTIVE_SETTINGS: &str = "E0144";
/// A setting is likely to cause trouble, but does not refuse the plan.
pub(crate) const HARMFUL_SETTING: &str = "W0143";
/// etcd runs as if a setting were absent.
pub(crate) const IGNORED_SETTING: &str = "W0144";
pub(crate) const KNOWN_BUG: &str = "W0304";
/// The members must write a raft snapshot before an upgrade.
pub(crate) const FORCED_SNAPSHOTS: &str = "W0370";
/// The diff of a settings file.
pub(crate) const SETTINGS_DIFF: &str = "W0511";
/// An API server is down while its member is.
pub(crate) const API_SERVER_PAUSES: &str = "W0573";
/// `kubeadm upgrade` may undo the change.
pub(crate) const UNDONE_BY_KUBEADM: &str = "W0583";
/// Another apply holds the lock.
pub(crate) const LOCK_IS_HELD: &str = "E0440";
/// etcd cannot grant the lock.
pub(crate) const NO_LOCK: &str = "E0441";
/// The cluster rejects the writes that take or remove the lock, or that record a run.
pub(crate) const STUCK_LOCK: &str = "E0459";
/// `--lost` names a member that still runs, or has its data.
pub(crate) const NOT_LOST: &str = "E0483";
pub(crate) const RESTART_IS_NOT_ENOUGH: &str = "E0478";
pub(crate) const VOTERS_APART: &str = "E0481";
pub(crate) const MAY_BE_ALIVE: &str = "E0482";
pub(crate) const UNKNOWN_LOST_MEMBER: &str = "E0484";
pub(crate) const NOTHING_TO_RESTORE: &str = "E0485";
pub(crate) const FILE_DIFFERS_FROM_DISKS: &str = "E0486";
pub(crate) const MIXED_DATA: &str = "E0487";
pub(crate) const UNKNOWN_REVISION: &str = "E0380";
pub(crate) const UNRECORDED_HOST: &str = "E0517";
/// The refusals of the recovery planner, as opposed to those of the host checks.
pub(crate) const RECOVERY_REFUSALS: [&str; 9] = [
    RESTART_IS_NOT_ENOUGH,
    MAY_HAVE_QUORUM,
    VOTERS_APART,
    MAY_BE_ALIVE,
    NOT_LOST,
    UNKNOWN_LOST_MEMBER,
    NOTHING_TO_RESTORE,
    FILE_DIFFERS_FROM_DISKS,
    MIXED_DATA,
];
/// The recording lacks evidence that the command would gather from a live cluster.
pub(crate) const LACKS_EVIDENCE: [&str; 2] = [UNKNOWN_REVISION, UNRECORDED_HOST];

/// Whether a code belongs to a warning, which is the case if it begins with `W`.
pub(crate) const fn is_warning(code: &str) -> bool {
    matches!(code.as_bytes(), [b'W', ..])
}
