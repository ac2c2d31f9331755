//! The part of a remedy that the operator does on the hosts.

use crate::base::help::Hint;
use crate::diagnosis::outage::{DiagnosedHost, HostFault, MemberFault};
use crate::model::evidence::hosts::EtcdStarter;
use crate::planner::host_readiness::start_obstacles::{FailureCause, ways_to_find_data};

/// Returns the hints for the manual work that the faults need, without duplicates. Each command names its host.
pub(super) fn by_hand(faults: &[HostFault<'_>]) -> Vec<Hint> {
    let mut helps = Vec::new();
    for (place, fault) in faults {
        let own = [look_first(place, fault), keep_down(place, fault), fault.repairs.clone()];
        for help in own.into_iter().flatten().chain(place.end_of_force()) {
            let help = help.at(place.host_as_code());
            helps.extend(Some(help).filter(|help| !helps.contains(help)));
        }
    }
    helps
}

/// Returns the hints that may still bring a member's data to light. They precede any step that gives the data up.
fn look_first(place: &DiagnosedHost<'_>, fault: &MemberFault) -> Vec<Hint> {
    let facts = match place.site.facts() {
        Ok(facts) => facts,
        Err(why)
            if matches!(fault.cause, FailureCause::ChangedHostKey | FailureCause::UnreadHost) =>
        {
            return why.help.clone();
        }
        Err(_) => return Vec::new(),
    };

    let lacks_data = match fault.cause {
        FailureCause::MissingData => fault.repairs.is_empty(),
        FailureCause::EmptyData => true,
        // A freshly installed package has started its own etcd.
        FailureCause::OtherCluster => {
            facts.data.is_unconfigured() && place.site.has_no_write() && place.member.is_some()
        }
        _ => false,
    };
    if lacks_data { ways_to_find_data(&place.site.host, facts) } else { Vec::new() }
}

/// Returns the hints to stop etcd on a host with foreign data, and to rename that data if necessary.
fn keep_down(place: &DiagnosedHost<'_>, fault: &MemberFault) -> Vec<Hint> {
    if !fault.has_foreign_data() {
        return Vec::new();
    }
    let Some((facts, last)) = place.probed else { return Vec::new() };

    let host = &place.site.host;
    let stop = match facts.supervisor.starter() {
        Some(starter @ EtcdStarter::Manifest(_)) => {
            Hint::new(format!("on `{host}`: {}", starter.how_to_disable().text().as_str()))
        }
        Some(starter) => starter.how_to_disable(),
        None if last.state.has_ended() => Hint::new("keep etcd stopped").on_host(),
        None => Hint::new("stop etcd").on_host(),
    };
    if !fault.needs_rename {
        return vec![stop];
    }

    let suffix = match fault.cause {
        FailureCause::CopiedData => "copied",
        FailureCause::EmptyData => "empty",
        FailureCause::Removed | FailureCause::OldData => "removed",
        _ => "of-another-cluster",
    };
    vec![stop, facts.data.rename_hint(suffix)]
}
