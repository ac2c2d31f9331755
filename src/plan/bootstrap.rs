//! A new cluster, as an ordinary plan: one member starts alone, and the others join it.
//!
//! This module only plans. Whether all hosts are empty is for `machines/emptiness.rs` to say.

use crate::base::finding::Finding;
use crate::cluster::member::{Health, first_member};
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::document::{Document, Requirements};
use crate::plan::recovery::joins::{joins, one_by_one};
use crate::plan::{Plan, PlanOptions, Step};
use crate::topology::{MemberSpec, SettingsPolicy, Topology};

/// Plans the cluster of a file, at whose URLs nothing answered at this time.
pub fn plan(topology: &Topology, observed_at: &str, options: &PlanOptions) -> Document {
    let nothing = Observation {
        format_version: crate::base::json::FORMAT_VERSION.to_owned(),
        observed_at: observed_at.to_owned(),
        ..Observation::default()
    };
    let plan = Plan::without_steps(topology, &nothing, options).completed(|plan| {
        is_not_pinned(topology)?;
        may_write_settings(topology)?;
        let Some(first) = topology.voters().next() else { return Ok(()) };
        let (id, cluster_id) = first_member(&first.peer_urls, &nothing.bootstrap_token());
        let (peer_urls, health) = (first.peer_urls.clone(), Health::Unstarted);
        plan.base.members.push(LiveMember { id, peer_urls, health, ..LiveMember::default() });
        plan.base.cluster_id = cluster_id;
        let change = |entry: &MemberSpec| Change {
            kind: ChangeKind::Add,
            member: entry.name.clone(),
            member_id: (entry.name == first.name).then_some(id),
            entry: Some(entry.name.clone()),
            reason: "the cluster is new".into(),
        };
        plan.changes = topology.members.iter().map(change).collect();
        let start = Step::new(
            Op::Start { at: &first.place() }.on(&first.name),
            "the cluster begins with it",
        );
        plan.follow(one_by_one([start].into_iter().chain(joins(topology, first, id, 1)?)))
    });
    Document::new(plan, Requirements { bootstrap: true, ..Requirements::default() })
}

/// A host whose disk is not mounted looks empty, so a file that names an existing cluster never creates one.
fn is_not_pinned(topology: &Topology) -> Result<(), Finding> {
    let members = topology.members.iter().filter_map(|it| Some((&it.name, it.id?)));
    let members = members.map(|(name, id)| format!("`{name}` has the id {id}"));
    let cluster = topology.cluster.id.map(|id| format!("`cluster.id` is {id}"));
    let ids: Vec<_> = cluster.into_iter().chain(members).collect();
    if ids.is_empty() {
        return Ok(());
    }
    Err(Finding::refusal("E0540", "the file names a cluster that exists, and it does not answer")
        .details(ids)
        .help("to bring that cluster back: `etcdplan recover`")
        .help("if it is gone and nobody needs its data: delete these ids from the file"))
}

fn may_write_settings(topology: &Topology) -> Result<(), Finding> {
    if topology.host.settings == SettingsPolicy::Write
        || !topology.driver.capabilities().probes_hosts
    {
        return Ok(());
    }
    Err(Finding::refusal("E0543", "a new cluster cannot be made with `host.settings: check`")
        .detail(
            "its first member needs a new token, and other settings for its first start than later",
        )
        .help(
            "start the first member with the tool that owns its settings: the others then join it",
        ))
}
