//! The table of finding codes. `base/errors.md` explains each one, and `etcdplan explain` prints that text.

/// The kind of risk that a warning describes, from the most to the least serious. A plan shows its warnings in this
/// order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stake {
    /// TLS gets weaker.
    Security,
    /// Writes are discarded, the wrong data may be used or wiped, or a second cluster may form.
    Data,
    /// Writes stop, in this cluster or in another one.
    Outage,
    /// A voter is missing, or may not come back.
    FaultTolerance,
    Other,
}

/// Whether a code belongs to a warning, which is the case if it begins with `W`.
pub(crate) const fn is_warning(code: &str) -> bool {
    matches!(code.as_bytes(), [b'W', ..])
}

/// Defines `Code` and its lookups from the table below.
macro_rules! codes {
    (
        errors { $($error_text:literal $error:ident,)* }
        warnings { $($(#[$attribute:meta])* $warning_text:literal $warning:ident: $stake:ident,)* }
    ) => {
        /// The kind of a finding. `Finding.code` holds its text, because a stored finding may come from a later release.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Code {
            $($error,)*
            $($(#[$attribute])* $warning,)*
        }

        impl Code {
            #[cfg(test)]
            const ALL: &[Self] = &[$(Self::$error,)* $(Self::$warning,)*];

            /// Returns the code as users see it, such as `E0310`.
            pub(crate) const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$error => $error_text,)*
                    $(Self::$warning => $warning_text,)*
                }
            }
        }

        // A warning among the errors would have no stake.
        const _: () = { $(assert!(!is_warning($error_text));)* };

        impl Stake {
            /// Returns the stake of a warning with this code.
            pub(crate) fn of(code: &str) -> Self {
                match code {
                    $($warning_text => Self::$stake,)*
                    unknown if is_warning(unknown) => Self::Other,
                    // A safety rule's refusal that does not block this plan: an alarm, or a lost quorum.
                    _ => Self::Outage,
                }
            }
        }
    };
}

codes! {
    errors {
        "E0001" Usage,
        "E0002" LocalSystemError,
        "E0003" CannotWriteFile,
        "E0004" FileExists,
        "E0005" CannotPrompt,
        "E0007" NotConfirmed,
        "E0009" CannotSavePlan,
        "E0010" RepositoryCallFailed,
        "E0101" InvalidYaml,
        "E0102" UnknownField,
        "E0103" DuplicateKey,
        "E0104" InvalidFieldValue,
        "E0105" MissingField,
        "E0106" MissingValue,
        "E0107" UnsupportedYamlTag,
        "E0108" UnsupportedYamlMerge,
        "E0109" NotATopologyFile,
        "E0110" FileTooLarge,
        "E0111" DuplicateAddress,
        "E0112" InvalidUrl,
        "E0113" EmptyUrlList,
        "E0114" DuplicateMemberName,
        "E0115" InvalidName,
        "E0116" InvalidId,
        "E0117" DuplicateMemberId,
        "E0118" NoVoterInFile,
        "E0119" EvenVoterCount,
        "E0120" ZoneSpreadRequired,
        "E0121" InvalidVersion,
        "E0122" InvalidSizeOrDuration,
        "E0123" UnknownApiVersion,
        "E0124" InconsistentDriverConfig,
        "E0126" DuplicateDataDir,
        "E0127" ReservedVariable,
        "E0128" NotUtf8,
        "E0130" CannotReadFile,
        "E0131" NotARecording,
        "E0133" NotInspectOutput,
        "E0134" NoUsableRecording,
        "E0140" CircularExtends,
        "E0141" SharedFileNotCluster,
        "E0142" ConflictingClusterFiles,
        "E0143" RolloutOrderUndefined,
        "E0144" SettingCannotWork,
        "E0145" MisspelledSetting,
        "E0146" InvalidSettingInFile,
        "E0147" SecretChangedSincePlan,
        "E0148" SecretWouldBeReadable,
        "E0201" ClusterIdMismatch,
        "E0202" UnknownMemberId,
        "E0203" IdPeerUrlConflict,
        "E0204" AmbiguousMemberEntry,
        "E0205" HostUnderTwoNames,
        "E0207" ProtectedMember,
        "E0208" SkipsMinorVersion,
        "E0209" DowngradeNotAllowed,
        "E0210" UnknownMemberInFlag,
        "E0211" TooManyMembers,
        "E0212" CannotMoveDownMember,
        "E0213" IncompatibleVersion,
        "E0215" NotReadyForDowngrade,
        "E0216" SettingsNeverCompared,
        "E0217" RevertNotAllowed,
        "E0218" CannotRevert,
        "E0300" StepMemberMissing,
        "E0301" QuorumLost,
        "E0302" PlanNotResumable,
        "E0303" QuorumUnreachable,
        "E0310" WouldLoseQuorum,
        "E0311" OutageNotAllowed,
        "E0312" ViolatesMinCanLose,
        "E0313" WouldRemoveLastVoter,
        "E0314" VoterNeverStarted,
        "E0315" DownVoterBlocksJoin,
        "E0316" LearnerLimitReached,
        "E0318" LearnerNotInSync,
        "E0320" WouldInterruptLearner,
        "E0321" MemberIsLeader,
        "E0322" NextLeaderUnhealthy,
        "E0324" CannotChangeLearnerUrl,
        "E0325" InvalidPeerUrl,
        "E0326" PeerUrlInUse,
        "E0327" PeersUnreadyForTls,
        "E0328" AdvertisesLocalhost,
        "E0329" WouldIsolateMember,
        "E0330" NoSpaceAlarm,
        "E0331" CorruptAlarm,
        "E0332" DowngradeBlocksChange,
        "E0333" NoAgreedLeader,
        "E0335" MemberListsDisagree,
        "E0336" MemberVersionTooOld,
        "E0337" SplitBrain,
        "E0338" DataDiverged,
        "E0339" DataComparisonRequired,
        "E0340" DataInUse,
        "E0341" MemberNotStopped,
        "E0342" MemberDataMissing,
        "E0343" QuotaTooSmall,
        "E0344" WrongMemberOnHost,
        "E0347" WeakerTlsNotAllowed,
        "E0350" MembersSwapAddresses,
        "E0351" WouldWidenListener,
        "E0352" UnlistedListener,
        "E0360" CertificateBlocksRejoin,
        "E0361" SkippedTlsStage,
        "E0362" CannotIssue,
        "E0363" KubernetesUsesCa,
        "E0364" FileIsNotOurs,
        "E0365" ReleaseUnavailable,
        "E0366" CaKeyAbsent,
        "E0367" TlsFilesMustWait,
        "E0368" RenewalNotConfirmed,
        "E0370" V2KeysBlockUpgrade,
        "E0371" NoRaftSnapshot,
        "E0372" RemovedMembersWouldReturn,
        "E0373" CannotKeepUnverifiedData,
        "E0374" UnaskedUpgrade,
        "E0380" LeaderRevisionUnknown,
        "E0381" CannotDefragmentMember,
        "E0382" DefragmentMustWait,
        "E0383" DatabaseStillFull,
        "E0390" SnapshotMayFillDatabase,
        "E0402" NoMemberResponds,
        "E0403" EndpointsSpanClusters,
        "E0406" WrongUserOrPassword,
        "E0407" PermissionDenied,
        "E0409" NotAnEtcdServer,
        "E0410" EndpointUnreachable,
        "E0411" NotAPlan,
        "E0413" PlanEdited,
        "E0414" TlsHandshakeFailed,
        "E0416" WithheldSecretMissing,
        "E0417" ClientCertificateRequired,
        "E0418" ServerLacksTls,
        "E0419" ServerRequiresTls,
        "E0422" StalePlan,
        "E0424" LessSafeThanPlanned,
        "E0425" RefusedByEtcd,
        "E0426" ManualStepRequired,
        "E0427" OutcomeUnknown,
        "E0428" StepEffectPending,
        "E0429" CannotRecordInstall,
        "E0430" InterruptedBySignal,
        "E0431" StoppedAsAsked,
        "E0432" LockLost,
        "E0433" CannotWriteJournal,
        "E0434" LearnerJoinFailed,
        "E0435" CannotVerifyLogin,
        "E0436" JoinedWrongCluster,
        "E0437" DownDuringDefragment,
        "E0438" HookFailed,
        "E0439" MemberDownAfterInstall,
        "E0440" LockIsHeld,
        "E0441" CannotAcquireLock,
        "E0442" LockPermissionDenied,
        "E0443" LastApplyUnreadable,
        "E0444" EncryptedPrivateKey,
        "E0445" UnsupportedPrivateKey,
        "E0446" NoServerCertificate,
        "E0447" ChangeIdMismatch,
        "E0448" RecordedSettingsUnreadable,
        "E0449" NoSuchRun,
        "E0450" UnusableCertificateOrKey,
        "E0452" CertificateKeyMismatch,
        "E0453" MissingPassword,
        "E0455" IncompleteKeyPair,
        "E0456" CrashedAfterChange,
        "E0457" MemberRejectsWrites,
        "E0458" UnstableAfterChange,
        "E0459" LockOrRecordUnwritable,
        "E0460" ChangedByPrepareHook,
        "E0462" BackupUnderOtherName,
        "E0463" UpgradeNeedsBackup,
        "E0470" NoVoterForBackup,
        "E0473" BackupFailed,
        "E0474" DamagedBackup,
        "E0475" BackupTruncatedOrChanged,
        "E0476" EmptyBackup,
        "E0477" EtcdutlCannotReadBackup,
        "E0478" RestartCannotRestoreQuorum,
        "E0479" NotABackup,
        "E0480" MayHaveQuorum,
        "E0481" VotersPartitioned,
        "E0482" MemberMayBeAlive,
        "E0483" MemberNotLost,
        "E0484" UnknownLostMember,
        "E0485" NothingToRestore,
        "E0486" FileDiffersFromDisks,
        "E0487" ConflictingDiskData,
        "E0488" HostUploadFailed,
        "E0489" NotReadyForRestore,
        "E0490" CannotRecoverInPlace,
        "E0491" WalReplayFailed,
        "E0493" BackupNeedsUnpacking,
        "E0494" CannotStreamBackup,
        "E0495" ForeignBackupNotAllowed,
        "E0496" BackupVersionTooNew,
        "E0497" NoBackupInDirectory,
        "E0498" BackupTooOld,
        "E0505" SandboxHasNoLeader,
        "E0506" SandboxOperationFailed,
        "E0508" NotASandbox,
        "E0510" SshAccessFailed,
        "E0511" HostTaskFailed,
        "E0512" HostNotReady,
        "E0514" CannotKeepMemberStopped,
        "E0515" ForceNewClusterSet,
        "E0516" UnsupportedConfigFormat,
        "E0517" HostNotInRecording,
        "E0518" StartedWithWrongSettings,
        "E0519" SshDriverRequired,
        "E0520" StartedButCannotServe,
        "E0522" WouldBreakPeerTls,
        "E0523" MemberLocationDiffers,
        "E0524" CannotCorrectDrift,
        "E0525" NewWarningAfterConfirmation,
        "E0526" TargetVersionRejectsSetting,
        "E0527" EtcdDidNotStart,
        "E0528" SettingsPreventStart,
        "E0529" ExitedAfterStart,
        "E0530" DataCopyFailed,
        "E0531" CannotMoveBetweenHosts,
        "E0532" MoveRecordUnavailable,
        "E0533" MoveHalfDone,
        "E0534" ChangesLeft,
        "E0540" BootstrapFileHasIds,
        "E0541" BootstrapNeedsEmptyHost,
        "E0542" BootstrapUrlInUse,
        "E0543" BootstrapMustWriteSettings,
        "E0544" FileMatchesNoMember,
        "E0545" ClusterAlreadyExists,
        "E0546" DestroyTargetUnverified,
        "E0547" DestroyIncomplete,
        "E0548" UnconfiguredEtcdData,
        "E0549" ClusterNameMismatch,
        "E0550" HostLacksProgram,
        "E0553" SudoWouldLogData,
        "E0560" RebootWithOtherChanges,
        "E0561" MembersShareHost,
        "E0562" WouldRebootOwnHost,
        "E0563" WouldNotSurviveReboot,
        "E0564" CannotRecordReboot,
        "E0565" MemberBlocksReboots,
        "E0570" NoSshTunnel,
        "E0571" NoCertificateFromHost,
        "E0572" HostLacksUniqueMember,
        "E0573" CannotControlApiServer,
        "E0574" ApiServerNotReady,
        "E0575" KubeadmJoinRequired,
        "E0580" CannotManageContainer,
        "E0585" NameNotRecorded,
        "E0587" ClusterNeedsConfirmation,
        "E0591" PeerPortIsOpen,
        "E0595" MayRepeatRestore,
        "E0596" RestoreWouldDropV2Keys,
        "E0597" WouldStartRestoredData,
        "E0598" RebootsEndangerAnotherEtcd,
        "E0701" NoTemporarySpace,
        "E0702" TestRestoreNeedsEtcd,
        "E0703" TestRestoreFailed,
    }
    warnings {
        "W0001" PathMayBeUnintended: Other,
        "W0141" SubdirectoriesSkipped: Other,
        "W0142" FilesShareCluster: Other,
        "W0143" HarmfulSetting: Outage,
        "W0144" EtcdIgnoresSetting: Other,
        "W0201" ZoneLossBreaksQuorum: Other,
        "W0202" SeveralPermanentLearners: Other,
        "W0203" V2ApiEnabled: Other,
        "W0204" ObsoleteDriverProgram: Other,
        "W0205" UnusedFileSetting: Other,
        "W0206" UnknownSettingInFile: Other,
        "W0207" InvalidSettingValue: Other,
        "W0301" NoSpareVoter: FaultTolerance,
        "W0302" WritesWillStop: Outage,
        "W0303" MinCanLoseUnmet: FaultTolerance,
        "W0304" KnownEtcdBug: Other,
        "W0305" MemberUnhealthy: FaultTolerance,
        "W0306" FaultToleranceReduced: FaultTolerance,
        "W0307" TlsSettingReverted: Security,
        "W0308" QuotaNotReverted: Other,
        "W0311" LargeDatabaseTransfer: Other,
        "W0312" NewMemberLacksCertificate: Other,
        "W0313" OriginalsLost: Other,
        "W0314" LeftOnHosts: Other,
        "W0329" NextLeaderIsolatesMember: FaultTolerance,
        "W0338" DivergedDataExcluded: Data,
        "W0339" DataNotCompared: Other,
        "W0340" DeletesUncomparedData: Data,
        "W0344" QuotaDiffersFromFile: Other,
        "W0345" ForeignClusterResponds: Other,
        "W0346" NoCheckProgram: Data,
        "W0347" WeakensTls: Security,
        "W0348" MayDiscardUniqueWrites: Data,
        "W0353" GuessesListenAddress: Other,
        "W0360" CertificateExpiresSoon: Other,
        "W0361" CertificateExpired: Outage,
        "W0362" NoPeerCertificate: FaultTolerance,
        "W0363" PeerCertificatesNotChecked: Other,
        "W0364" UnsuitablePeerCertificate: Other,
        "W0365" RenewalLeftOut: Other,
        "W0366" AuthorityExpires: Other,
        "W0367" ClientsMustFollow: Outage,
        "W0370" ForcesRaftSnapshots: Other,
        "W0371" AuthUnsafeDuringUpgrade: Other,
        "W0372" UpgradeMayBreakClients: Other,
        "W0380" FileChangesSkipped: Other,
        "W0381" DefragmentSkipsMembers: Other,
        #[cfg_attr(not(test), expect(dead_code, reason = "only plans of earlier releases have it"))]
        "W0382" CompactionMayNotSuffice: Other,
        "W0383" DatabaseNearlyFull: Outage,
        "W0384" DefragmentWithoutMetrics: Other,
        "W0385" LittleSpaceToReclaim: Other,
        "W0388" AlarmMayReturn: Other,
        "W0411" FailedJoinRemovesLearner: Other,
        "W0412" UnreadableJournalLines: Other,
        "W0420" UnfinishedApply: Other,
        "W0421" ResumingApply: Other,
        "W0422" FileChangedSincePlan: Other,
        "W0423" PlanOmitsUnfinishedWork: Other,
        "W0424" AfterStartHookPending: Other,
        "W0425" InstalledVersionUnknown: FaultTolerance,
        "W0426" RecoverySkipsHooks: Other,
        "W0427" RunningVersionDiffers: Other,
        "W0428" MemberFailedDuringRun: Other,
        "W0430" RecordsPermissionDenied: Other,
        "W0441" AlarmBlocksWrite: Other,
        "W0461" BackupsNotPruned: Other,
        "W0470" BackupMayBeStale: Other,
        "W0477" UpdatesOnlyDownMembers: Other,
        "W0478" StartsOnlyStoppedMembers: Other,
        "W0479" ForeignDataIgnored: Other,
        "W0480" RollbackDiscardsWrites: Data,
        "W0481" MayLoseWrites: Data,
        "W0482" RestoreDiscardsWrites: Data,
        "W0483" RecoveryLeavesMemberStopped: Other,
        "W0484" ClusterIdWillChange: Other,
        "W0485" LearnerBecomesVoter: Other,
        "W0486" DiskListsFormerMember: Data,
        "W0487" MemberJoinsLater: Other,
        "W0488" BackupMayBeForeign: Data,
        "W0489" V2KeysNotKept: Data,
        "W0490" RecoveryKeepsClusterId: Data,
        "W0491" RestoresSupersededData: Data,
        "W0492" BackupHasAlarm: Outage,
        "W0493" RestoreResetsUsers: Other,
        "W0494" RevisionMayGoBackwards: Other,
        "W0495" ClonesAnotherCluster: Other,
        "W0496" BackupLacksDigest: Other,
        "W0497" RecoveryMayUpgrade: Other,
        "W0498" StartsRestoredData: Data,
        "W0510" HostNotChecked: Other,
        "W0511" SettingsWillChange: Other,
        "W0512" StoppedMemberMayRestart: Other,
        "W0513" ForceNewClusterPending: Data,
        "W0514" CheckSkipped: Other,
        "W0515" SettingsDifferFromFile: Other,
        "W0516" SettingsPendingRestart: Other,
        "W0517" NewMemberSettingsDiffer: Other,
        "W0518" SettingUnknownToEtcd: Other,
        "W0519" CertificateOmitsClientUrl: Other,
        "W0520" NextStartMayFail: FaultTolerance,
        "W0521" CreatesDataDir: Other,
        "W0522" NoListenerAtUrl: Other,
        "W0526" TargetVersionIgnoresSetting: Other,
        "W0528" JoinMayMissUpgrade: Other,
        "W0529" InstalledVersionDiffers: Other,
        "W0530" FileNotLoaded: Other,
        "W0542" NewMemberUrlTaken: Other,
        "W0545" ClusterIsRenamed: Data,
        "W0550" HostKeyNotChecked: Other,
        "W0551" ListensOnAllAddresses: Other,
        "W0552" RenamesRemovedMemberData: Other,
        "W0553" SudoLogsData: Other,
        "W0554" DependentUnitsStop: Other,
        "W0555" HostLacksEtcdutl: Other,
        "W0556" HostCannotRunEtcdplan: Other,
        "W0560" UnfinishedReboots: Other,
        "W0561" AnotherEtcdOnHost: Outage,
        "W0562" RebootsJumpHost: Other,
        "W0563" DataMayNotRemount: FaultTolerance,
        "W0570" ReachedViaAnotherHost: Other,
        "W0571" ApiServerStillStopped: Outage,
        "W0572" ApiServerNotStopped: Other,
        "W0573" ApiServerPauses: Other,
        "W0574" ApiServerLosesMember: Outage,
        "W0575" StopsForKubeadmJoin: Other,
        "W0576" ControllersNeedRestart: Other,
        "W0580" ComposeMayRestartMember: Other,
        "W0581" ContainerLosesChanges: Other,
        "W0582" KubesprayMayUndoChange: Other,
        "W0583" KubeadmMayUndoChange: Other,
        "W0584" EditsGeneratedFile: Other,
        "W0586" NameCannotBeRecorded: Data,
        "W0590" SettingDependsOnAnother: Other,
        "W0592" PeerPortAssumedUnrelated: Data,
        "W0594" RecoveryNotNeeded: Other,
        "W0599" UnknownEtcdVersion: Other,
        "W0601" IncompleteAdoptedEntry: Other,
        "W0602" MemberListFromHosts: Other,
        "W0603" AdoptedWithoutSettings: Other,
        "W0710" SlowDisk: Other,
        "W0711" SlowPeerLink: Other,
        "W0712" FrequentLeaderChanges: Other,
        "W0713" WritesFailingOrQueued: Other,
        "W0714" SlowRequests: Other,
        "W0715" SlowLinearizableReads: Other,
        "W0716" SlowOrManyWatchers: Other,
        "W0717" CpuStarvedOrPaused: Other,
        "W0718" FrequentLogins: Other,
        "W0719" FileDescriptorsLow: Other,
        "W0720" HistoryTooLarge: Other,
        "W0721" PrefixDominatesData: Other,
        "W0722" TooManyLeases: Other,
        "W0723" DatabaseFragmented: Other,
        "W0724" HighMemoryUsage: Other,
        "W0725" SettingsDifferAcrossMembers: Other,
        "W0726" ClockSkew: Other,
        "W0730" MetricsNotFound: Other,
        "W0731" HealthChangedDuringCheck: Other,
        "W0732" DiskNearlyFull: Other,
        "W0733" ClientPortUnreachable: Other,
        "W0734" FormerHostNotRead: Other,
        "W0735" ClusterNeverFormed: Data,
        "W0736" CertificateOmitsListener: Other,
        "W0737" FirstStartFails: Other,
        "W0738" ListedPeerUrlIsWrong: Other,
        "W0740" WalTooLarge: Other,
        "W0741" UnauthenticatedAccess: Other,
        "W0742" MembersDifferFromFile: Other,
        "W0743" ClusterOverloaded: Outage,
        "W0744" CrashLoop: FaultTolerance,
        "W0790" ForeignPeerTraffic: Data,
        "W0791" EtcdRejectsClients: Other,
        "W0792" ApiServerCertificateRejected: Outage,
    }
}

/// Groups of codes that the program treats alike.
impl Code {
    /// The findings that the cluster has no quorum, or that this machine cannot reach one.
    pub(crate) const NO_QUORUM: &[Self] = &[Self::QuorumLost, Self::QuorumUnreachable];

    /// The warnings that a plan discards the writes made after its backup.
    pub(crate) const BACK_TO_BACKUP: &[Self] =
        &[Self::RollbackDiscardsWrites, Self::RestoreDiscardsWrites];

    /// The warnings that a host differs from the file, or will not start its member as it runs now.
    pub(crate) const HOST_DRIFT: &[Self] = &[
        Self::EtcdIgnoresSetting,
        Self::ForceNewClusterPending,
        Self::SettingsDifferFromFile,
        Self::SettingsPendingRestart,
        Self::FileNotLoaded,
        Self::NextStartMayFail,
        Self::InstalledVersionDiffers,
    ];

    /// The findings that other checks report as a side effect of an unfinished restore, or of a planned outage.
    pub(crate) const SYMPTOMS_OF_AN_APPLY: &[Self] = &[
        Self::QuorumLost,
        Self::QuorumUnreachable,
        Self::NoMemberResponds,
        Self::MayHaveQuorum,
        Self::ClusterIdMismatch,
        Self::ApiServerStillStopped,
        Self::ConflictingDiskData,
    ];

    /// The main refusals of the recovery planner, as opposed to those of the host checks.
    pub(crate) const RECOVERY_REFUSALS: &[Self] = &[
        Self::RestartCannotRestoreQuorum,
        Self::MayHaveQuorum,
        Self::VotersPartitioned,
        Self::MemberMayBeAlive,
        Self::MemberNotLost,
        Self::UnknownLostMember,
        Self::NothingToRestore,
        Self::FileDiffersFromDisks,
        Self::ConflictingDiskData,
    ];

    /// The findings that a recording lacks evidence that the command would gather from a live cluster.
    pub(crate) const LACKS_EVIDENCE: &[Self] =
        &[Self::LeaderRevisionUnknown, Self::HostNotInRecording];
}

#[cfg(test)]
mod tests {
    use super::Code;

    const PAGES: &str = include_str!("../errors.md");

    /// Checks that `errors.md` has one page for each code, in order. Unused codes need no test: the compiler reports
    /// them.
    #[test]
    fn each_code_has_one_page() {
        let pages = PAGES.lines().filter_map(|line| line.strip_prefix("## ")?.split(' ').next());
        let codes: Vec<_> = Code::ALL.iter().map(|code| code.as_str()).collect();
        assert_eq!(codes, pages.collect::<Vec<_>>());
        assert!(codes.is_sorted_by(|one, next| one < next));
    }

    /// A command must stay on one line to be highlighted and copied.
    #[test]
    fn no_page_wraps_a_command() {
        for line in PAGES.lines() {
            assert!(line.matches('`').count().is_multiple_of(2), "{line}");
        }
    }
}
