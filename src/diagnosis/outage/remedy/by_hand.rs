//! The part of a remedy that the operator does on the hosts.

use super::HostFaultSlice;
use crate::base::help::Hint;
use crate::base::text::Text;
use crate::diagnosis::outage::{DiagnosedHost, MemberFault};
use crate::evidence::hosts::EtcdStarter;
use crate::plan::start_obstacles::FailureCause;

/// Returns the hints for the manual work that the faults need, without duplicates. Each command names its host.
pub(super) fn by_hand(faults: &HostFaultSlice<'_>) -> Vec<Text> {
    let mut helps = Vec::new();
    for (place, fault) in faults {
        let own = keep_down(place, fault).into_iter().chain(fault.repairs.iter().cloned());
        for help in own.chain(place.end_of_force()) {
            let help = help.hint().at(format!("`{}`", place.site.host));
            helps.extend(Some(Text::from(help)).filter(|help| !helps.contains(help)));
        }
    }
    helps
}

/// Returns the hints to stop etcd on a host with foreign data, and to rename that data if necessary.
fn keep_down(place: &DiagnosedHost<'_>, fault: &MemberFault) -> Vec<Text> {
    if !fault.has_foreign_data() {
        return Vec::new();
    }
    let Some((facts, last)) = place.probed else { return Vec::new() };

    let host = &place.site.host;
    let stop = match facts.supervisor.starter() {
        Some(starter @ EtcdStarter::Manifest(_)) => {
            Hint::new(format!("on `{host}`: {}", starter.how_to_disable().render()))
        }
        Some(starter) => starter.how_to_disable(),
        None if last.state.has_ended() => Hint::new("keep etcd stopped").on_host(),
        None => Hint::new("stop etcd").on_host(),
    };
    if !fault.needs_rename {
        return vec![stop.into()];
    }

    let suffix = match fault.cause {
        FailureCause::CopiedData => "copied",
        FailureCause::EmptyData => "empty",
        FailureCause::Removed | FailureCause::OldData => "removed",
        _ => "of-another-cluster",
    };
    vec![stop.into(), facts.data.rename_hint(suffix).into()]
}
