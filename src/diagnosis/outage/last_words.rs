//! Extracts evidence about a member from its own log, and from its peers' logs.

use super::log_patterns::{cause_in, last_errors};
use super::{DiagnosedHost, MemberFault, OutageContext};
use crate::base::amount::age;
use crate::base::text::{Text, shortened};
use crate::base::url::Url;
use crate::model::evidence::etcd_log::LogComplaint;
use crate::model::evidence::hosts::{
    EtcdProcessState, HostFacts, Kubelet, LastStart, ManifestState, Supervisor,
};
use crate::planner::host_readiness::start_obstacles::FailureCause;

/// The length to which a quoted log message is shortened, so that it takes at most three lines.
const QUOTED_BYTES: usize = 170;

/// The most log messages to quote if the cause is unknown.
const QUOTED_MESSAGES: usize = 4;

/// How often a rejection must be logged before it counts. A rejected peer retries several times a second.
const REPEATED: usize = 3;

/// Describes the outcome of etcd's last start, as in "`etcd.service` failed 4 min ago: invalid value". If the cause is
/// unknown, earlier errors follow.
pub(super) fn describe_last_exit(
    facts: &HostFacts,
    last: &LastStart,
    cause: FailureCause,
) -> Vec<String> {
    let LastStart { state, seconds, log, .. } = last;
    let named = cause_in(log).filter(|(logged, _)| *logged == cause || log.is_fatal);
    let message = match named {
        Some((_, message)) => Some(message),
        None if cause == FailureCause::Unknown || *state == EtcdProcessState::Failed => {
            last_errors(log).next()
        }
        None => None,
    };

    let what = match state {
        EtcdProcessState::Running if message.is_some() => "is running, and has logged".to_owned(),
        EtcdProcessState::Running if cause == FailureCause::Unknown => {
            "is running, and has logged no error".to_owned()
        }
        EtcdProcessState::Running | EtcdProcessState::Suspended | EtcdProcessState::Paused => {
            return Vec::new();
        }
        // After a reinstallation, etcd may never have run.
        EtcdProcessState::Stopped
            if message.is_none()
                && (cause == FailureCause::MissingData
                    || (cause == FailureCause::Supervisor
                        && facts.supervisor == Supervisor::Unknown)) =>
        {
            return Vec::new();
        }
        EtcdProcessState::Stopped if message.is_none() => "was stopped".to_owned(),
        EtcdProcessState::Stopped | EtcdProcessState::Failed => "failed".to_owned(),
        EtcdProcessState::OutOfMemory => "was killed for lack of memory".to_owned(),
        EtcdProcessState::Killed { signal: 9 } => "was killed by SIGKILL".to_owned(),
        EtcdProcessState::Vanished => "ended without an error".to_owned(),
        EtcdProcessState::Killed { signal } => format!("was killed by signal {signal}"),
    };

    let supervisor = match &facts.supervisor {
        Supervisor::Kubelet(Kubelet { state: ManifestState::Active, .. }) => {
            "the static pod".to_owned()
        }
        Supervisor::Kubelet(_) => return Vec::new(),
        other => format!("`{}`", other.name().unwrap_or("etcd")),
    };

    let when = match *seconds {
        Some(seconds) if state.has_ended() => format!(" {} ago", age(seconds)),
        _ => String::new(),
    };
    let guess = match state {
        EtcdProcessState::Killed { signal: 9 } => ", by a person or for lack of memory",
        EtcdProcessState::Vanished => ", as after a kill or for lack of memory",
        _ => "",
    };
    let reason = message.map_or_default(|message| format!(": {}", quoted(message)));
    let first = format!("{supervisor} {what}{when}{guess}{reason}");

    let earlier =
        last_errors(log).filter(|other| cause == FailureCause::Unknown && Some(*other) != message);
    let earlier = earlier.map(|message| format!("before that: {}", quoted(message)));
    [first].into_iter().chain(earlier).take(QUOTED_MESSAGES).collect()
}

impl DiagnosedHost<'_> {
    pub(super) fn describe_last_exit(&self, cause: FailureCause) -> Vec<Text> {
        let lines = self.probed.map(|(facts, last)| describe_last_exit(facts, last, cause));
        lines.iter().flatten().map(|line| self.at_host(line)).collect()
    }
}

impl OutageContext<'_> {
    /// Quotes the most frequent distinct complaints that the other members have logged about this one.
    pub(super) fn words_of_peers(&self, place: &DiagnosedHost<'_>) -> Vec<Text> {
        let mut all: Vec<_> = self.complaints_about(place).collect();
        // A refused connection adds nothing if the process is known to have ended.
        let has_ended = place.probed.is_some_and(|(_, last)| last.state.has_ended());
        all.retain(|(_, it)| !(has_ended && it.text.as_str().ends_with("connection refused")));

        all.sort_by_key(|(_, complaint)| complaint.text.clone());
        all.dedup_by_key(|(_, complaint)| complaint.text.clone());
        all.sort_by_key(|(_, complaint)| std::cmp::Reverse(complaint.times));
        all.into_iter().take(QUOTED_MESSAGES / 2).map(|(peer, it)| has_logged(peer, it)).collect()
    }

    /// Returns a fault if a peer's log shows that it rejects this member's certificate for its address.
    ///
    /// etcd also checks the address that a peer connects from, and only the rejecting side logs that.
    pub(super) fn rejected_by_peers(&self, place: &DiagnosedHost<'_>) -> Option<MemberFault> {
        if !place.runs() {
            return None;
        }

        let is_rejection = |(_, complaint): &(_, &LogComplaint)| {
            let text = complaint.text.as_str();
            let is_for_name = ["certificate is valid for", "does not match any of"];
            complaint.times >= REPEATED
                && text.contains("rejected connection")
                && is_for_name.iter().any(|words| text.contains(words))
        };
        let (peer, complaint) = self.complaints_about(place).find(is_rejection)?;

        let evidence = vec![
            format!("its peers reject the peer certificate of {}", place.name).into(),
            has_logged(peer, complaint),
        ];
        let repair = format!(
            "give {} a peer certificate that also names the address that its host connects from",
            place.name
        );
        Some(
            MemberFault { runs: true, ..MemberFault::new(FailureCause::Certificates, evidence) }
                .repaired_by(repair),
        )
    }

    fn complaints_about(
        &self,
        place: &DiagnosedHost<'_>,
    ) -> impl Iterator<Item = (&DiagnosedHost<'_>, &LogComplaint)> {
        let member = place.member.iter();
        // etcd writes ids without leading zeros.
        let ids = member.clone().map(|member| format!("{:x}", member.id.0));
        let hosts = member.flat_map(|member| &member.peer_urls).map(Url::canonical_host);
        let names: Vec<_> = ids.chain(hosts).collect();

        let peers = self.places.iter().filter(move |peer| peer.site != place.site && peer.runs());
        let all = peers.filter_map(|peer| Some((peer, &peer.probed?.1.log.complaints)));
        all.flat_map(|(peer, complaints)| complaints.iter().map(move |it| (peer, it)))
            .filter(move |(_, complaint)| names.iter().any(|name| complaint.about.contains(name)))
    }
}

fn has_logged(peer: &DiagnosedHost<'_>, complaint: &LogComplaint) -> Text {
    format!("{} has logged: {}", peer.name, quoted(&complaint.text)).into()
}

/// Shortens a long log message by cutting out its middle, because Go puts the cause of an error at the end.
pub(super) fn quoted(message: &Text) -> String {
    let text = message.as_str();
    if text.len() <= QUOTED_BYTES {
        return text.to_owned();
    }
    let end = (text.len() - QUOTED_BYTES / 2..text.len()).find_map(|start| text.get(start..));
    shortened(text, QUOTED_BYTES / 2) + end.unwrap_or_default()
}
