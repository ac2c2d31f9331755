//! Whole plans. Each case in `plans.txt` has a live cluster, the wanted members, each member's change, and
//! the steps, with how many voters the cluster can lose at the worst moment.

use std::fmt::Write as _;

use etcdplan::internal::{
    BackupPolicy, ChangeKind, ChangeRequest, ClusterId, Databases, DriverKind, Evidence, Finding,
    MemberId, MemberSpec, MinCanLose, Name, Observation, Op, Plan, PlanRequest, PlanTask,
    Recording, Scheme, Size, Step, Topology, TopologyFile, UpkeepRequest, Url, make,
};
use serde_json::json;

use crate::runs::{NOTHING, carry_out};
use crate::shared::notation::Notation as _;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;
use crate::world::SimulatedWorld;

#[test]
fn plans() {
    let stories = include_str!("plans.txt");
    let is_told = |line: &&str| !line.starts_with("  ");
    let told = stories.lines().filter(is_told).map(|line| match line.split_once(" -> ") {
        Some((live, wanted)) => format!("{line}\n{}", told(&planned(live, wanted))),
        None => format!("{line}\n"),
    });
    let told: String = told.collect();
    crate::compare("plans.txt", stories, &told);
}

/// The start time of processes that were running before the plan.
pub(crate) const LONG_AGO: u64 = 1_700_000_000_000;

/// Builds a plan. `wanted` may include flags: `m1 m2 m4 --restart m1`.
pub(crate) fn planned(live: &str, wanted: &str) -> Plan {
    Plan::clone(&inputs(live, wanted).without_record().document())
}

/// What a plan is made from.
pub(crate) struct Inputs {
    pub topology: TopologyFile,
    pub recording: Recording,
    pub request: PlanRequest,
}

impl Inputs {
    /// A plan from these inputs compares no settings, like those that earlier releases saved.
    pub(crate) fn without_record(mut self) -> Self {
        self.recording.evidence = self.recording.evidence.without_record();
        self
    }

    pub(crate) fn document(&self) -> Plan {
        make(&self.topology, &self.recording, &self.request)
    }
}

pub(crate) fn inputs(live: &str, wanted: &str) -> Inputs {
    let (mut evidence, mut change, mut upkeep) =
        (Evidence::default(), ChangeRequest::default(), None);
    let mut words = wanted.split(" --");
    let mut topology: TopologyFile = words.next().unwrap().notation();
    let mut live: Observation = live.notation();
    live.members.iter_mut().for_each(|member| member.started_at = Some(LONG_AGO));
    evidence.cluster_name = Some(topology.cluster.name.clone());
    let (mut request, mut destroys) = (PlanRequest::default(), false);
    let mut omits_id = false;
    for flag in words {
        let (flag, value) = flag.split_once(' ').unwrap_or((flag, ""));
        let names = || value.split(' ').map(Into::into).collect();
        match flag {
            "allow-outage" => request.allow_outage = true,
            "downgrade" => change.downgrade = true,
            "destroy" => destroys = true,
            "no-id" => omits_id = true,
            "protect" => topology.members[0].protect = true,
            "bootstrap" => change.bootstrap = true,
            "restart" => change.members.restart = names(),
            "reboot" => (change.members.restart, change.reboots) = (names(), true),
            "replace" => change.members.replace = names(),
            "trust" => change.trust = Some(value.to_owned()),
            // `all`, `m1 m2`, or `all if-free 40%`.
            "defragment" => {
                let (members, least) = value.split_once(" if-free ").unwrap_or((value, ""));
                let members =
                    (members != "all").then(|| members.split(' ').map(Into::into).collect());
                upkeep = Some(UpkeepRequest::Defragment { members, if_free: least.parse().ok() });
            }
            // Each database has 100 MiB, of which this many are in use.
            "in-use" => {
                let mut all = serde_json::Map::new();
                for (member, in_use) in live.members.iter_mut().zip(value.split(' ')) {
                    member.db_size = Some(Size(100 << 20));
                    let database = json!({ "revision": 1000, "inUse": format!("{in_use}MiB") });
                    all.insert(member.id.to_string(), database);
                }
                evidence.databases = serde_json::from_value(all.into()).unwrap();
            }
            "free-space" => upkeep = Some(UpkeepRequest::FreeSpace),
            // The remaining flags stand for topology settings or observed values.
            "version" => topology.cluster.version = Some(value.parse().unwrap()),
            "runs-as" => live.version = Some(value.parse().unwrap()),
            "backup" => topology.policy.backup_dir = Some("backups".into()),
            "no-backup" => topology.policy.backup = Some(BackupPolicy::None),
            "ssh" => topology.driver.kind = DriverKind::Ssh,
            "exec" => topology.driver.kind = DriverKind::Exec,
            "https-clients" => {
                let last = topology.members.last_mut().unwrap();
                last.client_urls =
                    last.client_urls.iter().map(|url| url.with_scheme(Scheme::Https)).collect();
            }
            "env" => drop(
                topology.members.last_mut().unwrap().host.env.insert(value.into(), "set".into()),
            ),
            "wipe-removed" => topology.policy.wipe_removed = true,
            "min-can-lose" => {
                topology.policy.min_can_lose = MinCanLose::Floor(value.parse().unwrap());
            }
            "cluster-id" => topology.cluster.id = Some(value.parse().unwrap()),
            // `m1=2` pins the entry m1 to member id 2.
            "id" => value.split(' ').for_each(|pin| {
                let (name, id) = pin.split_once('=').unwrap();
                let mut entries = topology.members.iter_mut();
                entries.find(|it| *it.name == *name).unwrap().id = Some(id.parse().unwrap());
            }),
            // `1 2,3`: member 1 has other data than members 2 and 3.
            "data" => {
                for group in value.split(' ') {
                    let group =
                        json!({ "members": group.split(',').collect::<Vec<_>>(), "evidence": "" });
                    evidence.data.groups.push(serde_json::from_value(group).unwrap());
                }
            }
            "no-verify" => evidence.data.by_revision_only = true,
            "database" => live.members[0].db_size = Some(value.parse().unwrap()),
            // Each database has this many MiB, all in use, of a quota of 100; and this many keys in 1000 revisions.
            "filled" => {
                let (size, keys) = value.split_once(' ').unwrap();
                let size: Size = format!("{size}MiB").parse().unwrap();
                for member in &mut live.members {
                    (member.db_size, member.quota) = (Some(size), Some(Size(100 << 20)));
                }
                evidence.databases = databases(&live, keys.parse().unwrap());
            }
            _ => panic!("unknown flag: {flag}"),
        }
    }
    // A change that keeps no peer URL needs the id.
    let is_kept = |entry: &MemberSpec| {
        live.members.iter().any(|member| member.peer_urls.shares_any(&entry.peer_urls))
    };
    let is_change = upkeep.is_none() && !destroys && !change.bootstrap;
    if is_change && !omits_id && !topology.members.iter().any(is_kept) {
        topology.cluster.id.get_or_insert(live.cluster_id);
    }
    request.task = if destroys {
        PlanTask::Destroy
    } else {
        upkeep.map_or(PlanTask::Change(change), PlanTask::Upkeep)
    };
    Inputs { topology, recording: Recording { live, evidence }, request }
}

/// Databases without free pages.
pub(crate) fn databases(live: &Observation, keys: u64) -> Databases {
    let sized = live.members.iter().filter_map(|member| Some((member.id, member.db_size?)));
    let all = sized.map(|(id, size)| {
        (id.to_string(), json!({ "revision": 1000, "compacted": 0, "keys": keys, "inUse": size }))
    });
    serde_json::from_value(all.collect()).unwrap()
}

/// Renders each member's change, the steps and the findings.
pub(crate) fn told(plan: &Plan) -> String {
    let mut told = String::new();
    for change in plan.changes.iter().filter(|change| change.kind != ChangeKind::Keep) {
        writeln!(told, "  {} {}: {}", change.kind, change.member, change.reason).unwrap();
    }
    told += &steps(plan);
    for finding in &plan.findings {
        writeln!(told, "  {}: {}", finding.code, finding.message.as_str()).unwrap();
    }
    told
}

/// One line for each run of consecutive steps on the same member.
pub(crate) fn steps(plan: &Plan) -> String {
    let mut told = String::new();
    for turn in plan.steps.chunk_by(|one, next| one.action.member == next.action.member) {
        let steps = turn.iter().map(|step| {
            let kind: &str = (&step.action.op).into();
            if let Op::MoveLeader { to } = &step.action.op {
                return format!("{kind} to {to}");
            }
            kind.to_owned()
        });
        let (steps, member) = (steps.collect::<Vec<_>>().join(", "), &turn[0].action.member);
        let lowest = turn.iter().map(|step| step.lowest.can_lose()).min().unwrap();
        writeln!(told, "    {member}: {steps} (can lose {lowest})").unwrap();
    }
    told
}

fn build_simply(topology: &Topology, live: &Observation) -> Result<Plan, Vec<Finding>> {
    let plan = build(topology, live, &PlanOptions::default());
    if plan.applyable { Ok(plan) } else { Err(plan.findings) }
}

#[test]
fn nobody_guesses_who_is_who() {
    let mut topology: Topology = "m1 m2 m3@13".notation();
    let mut live: Observation = "voters=(m1* m2 m3 m4)".notation();
    live.members[3].name = Some("m3".into());
    let told = build_simply(&topology, &live).unwrap_err()[0].to_string();
    let expected = "E0204: the name of m3 matches several members\n  in the file: m3\n  \
                    live: 0000000000000003, 0000000000000004\n  help: write `id:` into m3, to say which member it is";
    assert_eq!(told, expected);
    topology.members[2].id = Some(MemberId(4));
    assert!(build_simply(&topology, &live).is_ok());
}

/// m4 could never start at that address.
#[test]
fn another_cluster_runs_at_the_place_of_a_new_member() {
    let mut live: Observation = "voters=(m1* m2 m3)".notation();
    let [taken, own] = ["http://10.0.0.4:2379", "http://10.0.0.1:2379"].map(Url::observed);
    let another = "a member of another cluster: 0000000000000bad";
    live.strangers = [(taken.clone(), ClusterId::new(0xbad))].into();
    for who in [another, "a process that refuses our connection"] {
        let told = build_simply(&"m1 m2 m4".notation(), &live).unwrap_err()[0].to_string();
        let expected = format!("E0403: the address of m4 is taken\n  `{taken}` leads to {who}\n");
        assert!(told.starts_with(&expected), "{told}");
        assert!(build_simply(&"m1 m2 m5".notation(), &live).is_ok());
        // At a member's own address, the unidentified process may be that member.
        live.strangers = [&taken, &own].map(|url| (url.clone(), ClusterId::Unknown)).into();
    }
}

/// The machines that a recovery gave up have come back, and the file still names one as an endpoint.
#[test]
fn no_changes_does_not_hide_another_cluster() {
    let mut live: Observation = "voters=(m1* m2 m3)".notation();
    let codes = |live: &Observation| {
        let plan = build_simply(&"m1 m2 m3".notation(), live).unwrap();
        plan.findings.into_iter().map(|finding| finding.code).collect::<Vec<_>>()
    };
    assert_eq!(codes(&live), [""; 0]);
    live.strangers = [(Url::observed("http://10.0.0.9:2379"), ClusterId::new(0xbad))].into();
    assert_eq!(codes(&live), ["W0345"]);
}

/// Pairs of a member's live state and its wanted state.
const FATES: [(&str, &str); 9] = [
    ("", "m#"),
    ("", "m#@1#"),
    ("", "m#@1#/copy"),
    ("", "m#:2390"),
    ("", "r#@#"),
    ("", "m#/learner"),
    ("", ""),
    ("!", "m#"),
    ("!", ""),
];

/// Pairs of a live cluster and wanted members: three members in each combination of `FATES`, with m3 as a
/// healthy leader, and up to two new members.
pub(crate) fn cases() -> impl Iterator<Item = (String, String)> {
    let (fates, of_the_leader, joining) = (FATES.len(), 7, ["", "m4", "m4 m5"]);
    (0..fates * fates * of_the_leader * joining.len()).map(move |case| {
        let first = FATES[case % fates];
        let second = FATES[case / fates % fates];
        let third = FATES[case / fates / fates % of_the_leader];
        let live = format!("voters=(m1{} m2{} m3*)", first.0, second.0);
        let wanted = [(first, "1"), (second, "2"), (third, "3")];
        let wanted = wanted.map(|(fate, member)| fate.1.replace('#', member)).join(" ");
        (live, format!("{wanted} {}", joining[case / fates / fates / of_the_leader]))
    })
}

#[test]
#[ignore = "exhaustive"]
fn every_small_plan_is_safe_and_is_carried_out() {
    let planned = cases().filter(|(live, wanted)| is_carried_out(live, wanted)).count();
    assert_eq!(planned, 1_199);
}

fn is_carried_out(live: &str, wanted: &str) -> bool {
    let (mut topology, mut live): (Topology, Observation) = (wanted.notation(), live.notation());
    topology.cluster.id = Some(live.cluster_id);
    let plan = build_simply(&topology, &live);
    topology.members.reverse();
    live.members.reverse();
    let steps = |plan: &Result<Plan, Vec<Finding>>| plan.clone().map(|plan| plan.steps);
    let turned = build_simply(&topology, &live);
    assert_eq!(steps(&plan), steps(&turned), "another order of the same members");

    let Ok(plan) = plan else { return false };
    let (now, goal) = (plan.stages[0].standing(), plan.goal().standing());
    let is_transfer = |step: &&Step| <&str>::from(&step.action.op) == "moveLeader";
    assert!(plan.steps.iter().all(|step| step.lowest.has_quorum()));
    assert!(plan.steps.iter().all(|step| step.lowest.voters >= now.healthy.min(goal.voters)));
    // A leader that ends up as the only voter hands over leadership to restart, then takes it back.
    assert!(plan.steps.iter().filter(is_transfer).count() <= 1 + usize::from(goal.voters == 1));
    let mut world = SimulatedWorld::new(plan.stages[0].clone(), NOTHING);
    assert_eq!(carry_out(&plan, &mut world), Ok(()));
    let mut names: Vec<&Name> = topology.members.iter().map(|member| &member.name).collect();
    names.sort();
    assert!(world.servers.cluster.members.keys().eq(names));
    true
}

#[test]
fn history_is_compacted_to_the_newest_revision_of_any_voter() {
    let mut inputs = inputs("voters=(m1* m2 m3)", "m1 m2 m3 --free-space --in-use 50 50 50");
    let mut databases = serde_json::to_value(&inputs.recording.evidence.databases).unwrap();
    databases[inputs.recording.live.members[1].id.to_string()]["revision"] = json!(1001);
    inputs.recording.evidence.databases = serde_json::from_value(databases).unwrap();
    let compaction = serde_json::to_string(&inputs.document().steps[0].action).unwrap();
    assert!(compaction.contains("1001"), "{compaction}");
}

#[test]
fn the_data_of_a_silent_member_is_renamed_and_not_wiped() {
    let mut topology: Topology = "m1 m2 m4".notation();
    topology.policy.wipe_removed = true;
    let mut live: Observation = "voters=(m1* m2 m3!)".notation();
    for (is_silent, expected) in [(false, "wipe m3"), (true, "putAside m3")] {
        live.members[2].connected = is_silent;
        let plan = make(&topology.clone().into(), &live.clone().into(), &PlanRequest::default());
        let steps = plan.steps.iter().map(|step| step.action.to_string());
        let of_m3: Vec<_> = steps.filter(|step| step.ends_with("m3")).collect();
        assert_eq!(of_m3, ["remove m3", "stop m3", expected]);
    }
}
