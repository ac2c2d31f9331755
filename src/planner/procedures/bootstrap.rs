//! A new cluster, as an ordinary plan: one member starts alone, and the others join it.
//!
//! `preflight/emptiness.rs` checks that all hosts are empty.

use crate::base::finding::{Code, Finding};
use crate::base::text::listed;
use crate::model::cluster::member::{Health, first_member};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::Evidence;
use crate::model::topology::{MemberSpec, SettingsPolicy, Topology, TopologyFile};
use crate::plan::Step;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::purpose::PlanPurpose;
use crate::plan::requirements::DefaultsScope;
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::order::outside_the_graph::one_by_one;
use crate::planner::procedures::new_cluster_joins::joins;

/// Proposes the steps of a bootstrap: the first voter of the file starts alone, and the other members join it.
pub(crate) fn propose(
    draft: &mut PlanDraft,
    file: &TopologyFile,
) -> Result<ProposedSteps, Vec<Finding>> {
    let topology = &draft.topology.clone();
    may_write_settings(topology)?;
    asks_for_http(file)?;
    let Some(first) = topology.voters().next() else { return Ok(ProposedSteps::default()) };

    let (id, cluster_id) = first_member(&first.peer_urls, &draft.base.bootstrap_token());
    let (peer_urls, health) = (first.peer_urls.clone(), Health::Unstarted);
    draft.base.members.push(LiveMember { id, peer_urls, health, ..LiveMember::default() });
    draft.base.cluster_id = cluster_id;

    let change = |entry: &MemberSpec| Change {
        kind: ChangeKind::Add,
        member: entry.name.clone(),
        member_id: (entry.name == first.name).then_some(id),
        entry: Some(entry.name.clone()),
        reason: "the cluster is new".into(),
    };
    draft.changes = topology.members.iter().map(change).collect();

    let start = Op::Start { at: first.place() }.on(&first.name);
    let start = Step::new(start, "it is the first member of the cluster");
    let steps = one_by_one([start].into_iter().chain(joins(topology, first, id, 1)?));
    Ok(ProposedSteps::new(PlanPurpose::Bootstrap, steps))
}

/// Records that the members get the defaults of a new cluster: in a bootstrap, or in a restore where no host has data.
///
/// Only a driver that writes a host's settings can pass them on to later members.
pub(crate) fn require_defaults(draft: &mut PlanDraft, evidence: &Evidence) {
    let (remains, topology) = (&evidence.remains, &draft.topology);
    let is_restore =
        draft.restored_backup().is_some() && remains.survey.disks.values().all(Option::is_none);
    let is_copy = is_restore && remains.accepts_foreign_backup && topology.cluster.id.is_none();
    let scope = if draft.purpose() == PlanPurpose::Bootstrap || is_copy {
        Some(DefaultsScope::AnyHosts)
    } else {
        is_restore.then_some(DefaultsScope::BareHosts)
    };

    let writes = topology.driver.capabilities().probes_hosts
        && topology.host.settings == SettingsPolicy::Write;
    draft.requires.new_cluster_defaults = scope.filter(|_| writes);
}

/// Refuses a cluster that the whole network could read and write, unless the file spells out its http URLs.
fn asks_for_http(file: &TopologyFile) -> Result<(), Finding> {
    let Some(entry) = file.implied_http.first().and_then(|name| file.member(name)) else {
        return Ok(());
    };
    let (peers, clients) = (&entry.peer_urls, &entry.client_urls);
    Err(Code::PlainHttpNotAsked
        .refusal("anybody on the network could read and change every key of this cluster")
        .detail(format!(
            "without `tls`, the `address` of {} stands for http URLs",
            listed(&file.implied_http)
        ))
        .help("create a CA, and name it in `tls`: see `etcdplan explain E0354`")
        .help(format!(
            "or, to use http, spell out each member's URLs: `peerURLs: [\"{peers}\"], clientURLs: [\"{clients}\"]`"
        )))
}

fn may_write_settings(topology: &Topology) -> Result<(), Finding> {
    if topology.host.settings == SettingsPolicy::Write
        || !topology.driver.capabilities().probes_hosts
    {
        return Ok(());
    }
    Err(Code::BootstrapMustWriteSettings.refusal("a new cluster cannot be made with `host.settings: check`")
        .detail(
            "the first member needs a new cluster token, and its settings must change after its first start",
        )
        .help(
            "start the first member with the tool that owns its settings: the others then join it",
        ))
}
