//! The hints that several rules give.

use std::fmt::Display;

use strum::{EnumIter, IntoEnumIterator as _};

use super::{Hint, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::base::version::Version;

/// The hint for a panic, and for a failure whose cause etcdplan has not found.
pub(crate) const HOW_TO_REPORT: &str = "to report this, run the same command with `ETCDPLAN_LOG=debug`, and send all \
    of its output to the maintainers of etcdplan";

/// The stock hints that other code recognizes, in order to drop or reword them. Saved plans hold their text, so the
/// text must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter)]
pub enum StockHint {
    CheckHostIsUp,
    FreeSpace,
    Recover,
    LookElsewhere,
    LogInAsRoot,
    NameKeyPair,
    NameTrustedCertificate,
    RenewInPlace,
    RenewOnHost,
    RenewOnMember,
    RenewOwn,
    SkipLock,
    VerifyHostKey,
}

impl StockHint {
    /// Returns the stock hint whose text is `help`, if there is one.
    pub(crate) fn stored_as(help: &Hint) -> Option<Self> {
        Self::iter().find(|remedy| Hint::from(*remedy) == *help)
    }
}

impl From<StockHint> for Hint {
    fn from(remedy: StockHint) -> Self {
        match remedy {
            StockHint::CheckHostIsUp => Self::new(
                "check that the host is up and that no firewall blocks ssh; if the host is only \
                 slow, raise `ConnectTimeout`",
            ),
            StockHint::FreeSpace => {
                Self::new("free space").run(HintSubcommand::Apply.with([HintFlag::FreeSpace]))
            }
            StockHint::Recover => HintPremise::MajorityIsLost
                .when("if a majority is lost for good")
                .run(HintSubcommand::Recover),
            StockHint::LookElsewhere => HintPremise::OtherEndpoints
                .say(
                    "if only this machine cannot reach the members: run the command elsewhere, or \
                     pass `--endpoints`",
                )
                .asks(HintTask::PassEndpoints)
                .changes_flags(),
            StockHint::LogInAsRoot => Self::new(
                "set `tls.admin: true` in the file and apply it, or log in as a user with the \
                 `root` role: `--user` and ETCDPLAN_PASSWORD",
            ),
            StockHint::NameKeyPair => {
                Self::new("name both: `--cert` and `--key`, or `connect.certFile` and `keyFile`")
            }
            StockHint::NameTrustedCertificate => Self::new(
                "use a client certificate signed by a CA in the server's --trusted-ca-file: \
                 `--cert` and `--key`",
            ),
            StockHint::RenewInPlace => Self::new(
                "renew the certificate at the same path, as \
                `apply` does if the file has `tls`: etcd reloads it at each TLS handshake",
            ),
            StockHint::RenewOnHost => Self::new(
                "renew the certificate, as `apply` does if the \
                file has `tls`; if it is new, check the clock of the host",
            ),
            StockHint::RenewOnMember => Self::new(
                "renew it on that member, as `apply` does if the \
                file has `tls`; if it should be valid, check this machine's clock",
            ),
            StockHint::RenewOwn => Self::new("renew it"),
            StockHint::SkipLock => Self::skip_lock("--lock none"),
            StockHint::VerifyHostKey => Self::new(
                "verify the new key: on the host's console, compare it with `cat /etc/ssh/*.pub | \
                 ssh-keygen -lf -`",
            ),
        }
    }
}

impl Hint {
    /// Suggests continuing an interrupted move, which needs both of its hosts.
    pub(crate) fn continue_the_move() -> Self {
        let words = "if a move was interrupted, and no host is lost: run that command again, with \
            its file or its saved plan";
        HintPremise::MoveWasInterrupted.say(words).asks(HintTask::ContinueApply)
    }

    /// Suggests how to avoid an outage in a cluster with one or two voters.
    pub(crate) fn grow_first() -> Self {
        HintTask::GrowToThree.say("grow to three voters first").asks(HintTask::Apply)
    }

    pub(crate) fn new_host() -> Self {
        let words = "if its host is gone, replace its entry in the file with one for a new host";
        HintPremise::HostIsGone.say(words).asks(HintTask::ReplaceHost)
    }

    pub(crate) fn bring_back(members: &[impl Display]) -> Self {
        let names: Vec<_> = members.iter().map(ToString::to_string).collect();
        HintTask::BringBack.say(format!("bring back {}", names.join(", "))).about(names)
    }

    pub(crate) fn start_a_majority() -> Self {
        HintTask::BringBackAll
            .say("start the members that are down: a majority brings the cluster back")
    }

    pub(crate) fn free_disk_space() -> Self {
        HintTask::FreeDiskSpace.say("free up space for etcd's data, or mount a larger disk")
    }

    pub(crate) fn correct_endpoints() -> Self {
        HintPremise::Mistake.say("if the endpoints lead to another cluster, correct them")
    }

    pub fn install_there(version: Version) -> Self {
        HintTask::Install(version.minor).say(format!("install etcd {version} there"))
    }

    pub(crate) fn replace_if_lost(member: impl Display) -> Self {
        HintPremise::DataIsLost
            .when("if its data is lost")
            .say("replace it")
            .run(HintFlag::replace(member))
    }

    /// Asks for the path of data that was not found. `in_file` is the path that the file has now.
    pub(crate) fn name_data_dir(in_file: Option<&str>) -> Self {
        match in_file {
            Some(path) => HintPremise::Mistake
                .when(format!("if `{path}` is the wrong directory"))
                .say("correct `host.dataDir`"),
            None => HintTask::SetDataDir.say("set the path of the member's data: `host.dataDir`"),
        }
    }

    /// Suggests applying without the lock, for a cluster that rejects writes. `how` is the flag, or the whole command
    /// with that flag.
    pub(crate) fn skip_lock(how: &str) -> Self {
        Self::when("if this plan fixes the cause and no other apply is running")
            .say(format!("apply it without the lock: `{how}`"))
            .changes_flags()
    }

    /// Refers to the finding about an unfinished apply, which has the only command for the member.
    pub(crate) fn follow_unfinished_apply() -> Self {
        Self::new("follow the hints for the unfinished apply")
    }

    /// Refers to the diagnosis of an unfinished restore, which has the commands for both ways on.
    pub(crate) fn ask_about_unfinished_restore() -> Self {
        Self::ask_doctor("to see how to continue the unfinished restore, or back out of it")
            .asks(HintTask::ContinueRestore)
    }

    pub(crate) fn ask_doctor(purpose: &str) -> Self {
        HintPremise::OtherGoal.when(purpose).run(HintSubcommand::Doctor.with([HintFlag::Hosts]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Saved plans have these sentences, and would be rendered differently after a rewording.
    #[test]
    fn released_remedies_are_recognized() {
        for released in [
            "free space: `etcdplan apply -f FILE --free-space`",
            "if a majority is lost for good: `etcdplan recover -f FILE`",
            "if only this machine cannot reach the members: run the command elsewhere, or pass `--endpoints`",
            "name both: `--cert` and `--key`, or `connect.certFile` and `keyFile`",
        ] {
            assert!(StockHint::stored_as(&released.into()).is_some(), "{released}");
        }
    }
}
