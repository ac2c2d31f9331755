//! Recovery from quorum loss. Each case in `recovery.txt` has what is left of the cluster, the topology if it
//! differs, and the steps or the refusal.

use std::fmt::Write as _;

use etcdplan::internal::{
    Backup, ClusterId, Disturbance, Finding, Health, ListedMember, MemberId, Observation, Plan,
    Progress, Role, Source, Survey, Topology, Urls, check_disks, first_member, json,
};

use crate::plans::{inputs, steps};
use crate::runs::{Event, carry_out};
use crate::shared::notation::Notation as _;
use crate::shared::notation::OLD;
use crate::shared::notation::split_logs;
use crate::shared::planning::recover;
use crate::world::SimulatedWorld;

#[test]
fn recoveries() {
    let stories = include_str!("recovery.txt");
    let is_told = |line: &&str| !line.starts_with("  ");
    let told = stories.lines().filter(is_told).map(|line| match line.strip_prefix("voters") {
        Some(_) => format!("{line}\n{}", tell(line)),
        None => format!("{line}\n"),
    });
    let told: String = told.collect();
    crate::compare("recovery.txt", stories, &told);
}

pub(crate) fn tell(line: &str) -> String {
    let mut words = line.split(" --");
    let (left, file) =
        words.next().map(|left| left.split_once(" -> ").unwrap_or((left, ""))).unwrap();
    let topology =
        if file.is_empty() { same_as(&split_logs(left).0.notation()) } else { file.notation() };
    let mut survey: Survey = left.notation();
    for flag in words {
        match flag.split_once(' ').unwrap() {
            ("lost", names) => survey.lost = names.split(' ').map(Into::into).collect(),
            ("backup", index) => {
                let list: Observation = split_logs(left).0.notation();
                let members = list.members.iter().map(ListedMember::from).collect();
                let (path, index) = ("c.db".into(), index.parse().unwrap());
                survey.backup = Some(Backup { path, index, members, ..Backup::default() });
            }
            _ => panic!("unknown flag: {flag}"),
        }
    }
    let plan = recover(&topology, &survey, &Source::default());
    assert_eq!(Plan::from_json(&json::write(&plan)).as_ref(), Ok(&plan));
    let mut told = String::new();
    for name in &plan.confirm_lost {
        writeln!(told, "  type {name} to confirm that it is gone").unwrap();
    }
    for finding in &plan.findings {
        told += &format!("  {finding}").replace('\n', "\n  ");
        told.push('\n');
    }
    if plan.applyable {
        can_be_interrupted(&plan);
    }
    told + &steps(&plan)
}

/// The warnings about members that `--restart` leaves down, in an outage.
fn left_down(left: &str, names: &str) -> String {
    let mut inputs = inputs(&split_logs(left).0, &format!("m1 m2 m3 --restart {names}"));
    inputs.recording.evidence.remains.survey = left.notation();
    let plan = inputs.document();
    assert!(plan.applyable, "{:?}", plan.findings);
    plan.findings.iter().filter(|it| it.code == "W0483").map(ToString::to_string).collect()
}

#[test]
fn a_member_that_was_not_named_needs_only_a_start() {
    for (left, is_longest) in [
        ("voters=(m1^@15 m2-@15 m3-@15)", false),
        ("voters=(m1^@15 m2-@15 m3-@9)", false),
        ("voters=(m1^@15 m2-@15 m3-@17/15)", true),
    ] {
        let told = left_down(left, "m2");
        assert!(told.contains("does not name it") && told.ends_with("`--restart m3`"), "{told}");
        assert_eq!(told.contains("the longest log"), is_longest, "{told}");
        assert_eq!(left_down(left, "m2 m3"), "");
    }
    assert!(left_down("voters=(m1^@15 m2-@15 m3-@15x)", "m2").contains("--replace m3"));
}

/// A topology that matches the member list.
pub fn same_as(list: &Observation) -> Topology {
    let words = list.members.iter().map(|member| {
        let role = if member.role == Role::Learner { "/learner" } else { "" };
        format!("{}{role} ", member.name.clone().unwrap_or(format!("m{}", member.id.0).into()))
    });
    words.collect::<String>().notation()
}

/// A recovery reaches its goal if it is interrupted after any action and run again.
fn can_be_interrupted(plan: &Plan) {
    for act in 1..=plan.steps.len() {
        let mut world =
            SimulatedWorld::new(plan.stages[0].clone(), (act, |world| world.interrupts = 1));
        drop(carry_out(plan, &mut world));
        world.interrupts = 0;
        assert_eq!(carry_out(plan, &mut world), Ok(()));
        assert!(world.servers.cluster.same_members(plan.goal()));
    }
}

/// A plan that restores a new cluster from the last of three disks.
fn restore(observed_at: &str) -> Plan {
    let left = "voters=(m1^@15 m2-- m3--)";
    let mut survey: Survey = left.notation();
    survey.observed_at = observed_at.into();
    survey.lost = ["m2", "m3"].map(Into::into).into();
    recover(&same_as(&split_logs(left).0.notation()), &survey, &Source::default())
}

const MINE: &str = "2026-11-28T09:59:04Z";
const THEIRS: &str = "2026-11-28T09:59:05Z";

fn run(event: Event) -> (Result<(), Vec<Finding>>, SimulatedWorld) {
    let plan = restore(MINE);
    let mut world = SimulatedWorld::new(plan.stages[0].clone(), event);
    (carry_out(&plan, &mut world), world)
}

/// A second recovery runs just before each action of the first, in turn.
#[test]
fn of_two_recoveries_at_once_one_stops() {
    let mine = restore(MINE);
    for act in 1..=mine.steps.len() {
        let (end, world) = run((act, |world| drop(carry_out(&restore(THEIRS), world))));
        assert_eq!(world.servers.cluster.voters().count(), 3);
        assert_eq!(end.is_ok(), world.servers.cluster.id == mine.goal().id, "{end:?}");
        let told = end.err().map(|why| why[0].to_string());
        assert!(
            told.as_ref().is_none_or(|it| it.contains("do not change that cluster")),
            "{told:?}"
        );
    }
}

/// The restored member reports the lost cluster's id instead of the planned one.
#[test]
fn a_new_cluster_with_the_old_id_ends_the_run() {
    let (end, _) = run((4, |world| world.servers.cluster.id = OLD));
    let told = end.unwrap_err()[0].to_string();
    assert!(
        told.contains("the cluster has the id 000000000000001d, and the plan is for"),
        "{told}"
    );
}

/// Every data directory identifies its member and cluster.
#[test]
fn data_that_does_not_belong_here_is_told() {
    let file = "m1 m2 m3".notation::<Topology>();
    let told = |file: &Topology, change: &dyn Fn(&mut Survey)| {
        let mut survey: Survey = "voters=(m1-@15 m2-@15 m3-@15)".notation();
        change(&mut survey);
        let findings = recover(file, &survey, &Source::default()).findings;
        findings.first().map_or_default(Finding::to_string)
    };
    // The other two are enough.
    let replaced = |survey: &mut Survey| {
        let disk = survey.disks.get_mut("m1").unwrap().as_mut().unwrap();
        disk.member = MemberId(7);
    };
    assert_eq!(told(&file, &replaced), "");
    let misplaced = told(&file, &|survey| {
        replaced(survey);
        survey.disks.insert("m2".into(), None);
        survey.lost = ["m2".into()].into();
    });
    assert!(
        misplaced.contains("`m1` has no data\n  the data there belongs to member 0000000000000007")
    );
    let foreign = told(&file, &|survey| {
        let mut disk = survey.disks["m1"].clone().unwrap();
        disk.cluster = ClusterId::new(7);
        survey.disks.insert("m1".into(), Some(disk));
    });
    assert!(foreign.contains("\n  cluster 0000000000000007: the data of `m1`\n"), "{foreign}");
    let mut pinned = file.clone();
    pinned.cluster.id = Some(ClusterId::new(7));
    let wrong_file = told(&pinned, &|_| {});
    assert!(wrong_file.contains("\n  cluster 0000000000000007: `cluster.id` in the file\n"));
}

/// A process that hangs is stopped, unless it may have a quorum with others that do not answer.
#[test]
fn a_process_that_nobody_could_ask_is_not_given_up() {
    let planned = |left: &str, is_asked: bool, lost: &[&str]| {
        let mut survey: Survey = left.notation();
        survey.live.take_if(|_| !is_asked);
        survey.lost = lost.iter().map(|name| (*name).into()).collect();
        recover(&"m1@11 m2@12 m3@13".notation(), &survey, &Source::default())
    };
    let alone = planned("voters=(m1^@15 m2-- m3--)", false, &["m2", "m3"]);
    assert_eq!(alone.steps[0].action.to_string(), "stop m1");
    let silent = planned("voters=(m1^@15 m2^@15 m3--)", false, &["m3"]).findings[0].to_string();
    assert!(silent.starts_with("E0482: `m1` is running, but did not answer"), "{silent}");
    // Recovery can proceed once they answer or one is stopped.
    assert!(planned("voters=(m1^@15 m2^@15 m3--)", true, &["m3"]).applyable);
    assert!(planned("voters=(m1-@15 m2^@15 m3--)", false, &["m3"]).applyable);
}

/// The hosts that have lost their data still have what the first recovery put aside.
#[test]
fn a_second_recovery_overlooks_the_data_of_the_first() {
    let mut survey: Survey = "voters=(m1-@15 m2--@20 m3--@20)".notation();
    survey.disks.get_mut("m1").unwrap().as_mut().unwrap().cluster = ClusterId::new(7);
    survey.lost = ["m2", "m3"].map(Into::into).into();
    let plan = recover(&"m1 m2 m3".notation(), &survey, &Source::default());
    assert_eq!(plan.steps[1].action.to_string(), "restore m1");
    assert_eq!(plan.findings[0].code, "W0479");
    assert_eq!(check_disks(&plan, survey.disks.clone()), Ok(()));
    // Now m1 too has only the first cluster's data.
    survey.disks.insert("m1".into(), survey.disks["m2"].clone());
    assert!(check_disks(&plan, survey.disks).unwrap_err().to_string().contains("no longer has"));
}

/// A single-member cluster loses quorum if a voter is added by hand and never starts.
#[test]
fn an_unstarted_voter_keeps_nobody_from_recovering() {
    let plan = restore(MINE);
    let mut cluster = plan.stages[0].clone();
    cluster.members.get_mut("m2").unwrap().health = Health::Unstarted;
    assert_eq!(carry_out(&plan, &mut SimulatedWorld::new(cluster, (0, |_| ()))), Ok(()));
}

/// The last member's data directory was deleted. Its process still has all the data until it stops.
#[test]
fn deleted_data_is_saved_from_its_process() {
    let mut survey: Survey = "voters=(m1^@15 m2-- m3--)".notation();
    survey.disks.insert("m1".into(), None);
    survey.lost = ["m2", "m3"].map(Into::into).into();
    let plan = |survey: &Survey| recover(&"m1 m2 m3".notation(), survey, &Source::default());
    let told = plan(&survey).findings[0].to_string();
    assert!(told.starts_with("E0482: `m1` is running, but its data is elsewhere"), "{told}");
    let found: Survey = "voters=(m1^@15 m2-- m3--)".notation();
    assert!(plan(&Survey { lost: survey.lost.clone(), ..found }).applyable);
    let members = survey.live.take().unwrap().members;
    let members = members.iter().map(ListedMember::from).collect();
    survey.backup = Some(Backup { members, ..Backup::default() });
    survey.lost.insert("m1".into());
    assert!(plan(&survey).applyable);
}

/// A lost member comes back and restores quorum between planning and the first action.
#[test]
fn a_quorum_that_lives_is_not_given_up() {
    let plan = restore(MINE);
    let mut cluster = plan.stages[0].clone();
    cluster.members.get_mut("m3").unwrap().health = Health::Healthy;
    let mut world = SimulatedWorld::new(cluster, (0, |_| ()));
    let refusal = carry_out(&plan, &mut world).unwrap_err();
    let m1 = world.servers.cluster.members["m1"].health;
    assert_eq!((&*refusal[0].code, m1), ("E0480", Health::Healthy), "{:?}", world.journal);
    // If m1 started on the restored data, it would form a second cluster.
    let undo = format!("move `member` away, and rename `member.{}` to", plan.base.cluster_id);
    assert!(refusal[0].to_string().contains(&undo), "{}", refusal[0]);
}

/// Between planning and the first action, a disk comes back or is replaced by a newer one.
#[test]
fn a_plan_made_without_a_disk_is_stale() {
    let plan = |left: &str, flags: &str| {
        let mut survey: Survey = left.notation();
        survey.lost = flags.split_whitespace().map(Into::into).collect();
        recover(&"m1 m2 m3".notation(), &survey, &Source::default())
    };
    let survivor = plan("voters=(m1-@15 m2-- m3--)", "m2 m3");
    let damaged = plan("voters=(m1-@15/10 m2-@20/10d m3--)", "m3");
    let quorum = plan("voters=(m1-@10 m2-@10 m3--)", "");
    let all = plan("voters=(m1-@10 m2-@10 m3-@10)", "");
    let sole = plan("voters=(m1-@15[m1] m2-@10 m3--)", "");
    for (plan, now, told) in [
        (&survivor, "voters=(m1-@15 m2-- m3--)", ""),
        (&survivor, "voters=(m1-@15 m2% m3%)", ""),
        (
            &survivor,
            "voters=(m1-@15 m2-@10 m3--)",
            "`m2` has data that this plan does not take into account",
        ),
        // An earlier run has already put the data aside.
        (&survivor, "voters=(m1--@15 m2-- m3--)", ""),
        (&damaged, "voters=(m1-@15/10 m2-@20/10d m3--)", ""),
        (&quorum, "voters=(m1^@10 m2-@10 m3--)", ""),
        // m2 is no longer a member.
        (&sole, "voters=(m1-@15[m1] m2-@10 m3--)", ""),
        // If the other two started first, they would overwrite entries that only m3 has.
        (
            &quorum,
            "voters=(m1-@10 m2-@10 m3-@15)",
            "`m3` has data that this plan does not take into account",
        ),
        (
            &all,
            "voters=(m1-@10 m2-@10 m3-@15)",
            "`m3` has data that this plan does not take into account",
        ),
        (
            &damaged,
            "voters=(m1-@15/10 m2-@20/10 m3--)",
            "`m2` has data that this plan does not take into account",
        ),
    ] {
        assert!(plan.applyable, "{:?}", plan.findings);
        let survey: Survey = now.notation();
        let stale = check_disks(plan, survey.disks).err();
        assert_eq!(stale.map_or_default(|it| it.message.as_str().to_owned()), told, "{now}");
    }
    // Data that belongs to the new cluster does not make the plan stale.
    let mut survey: Survey = "voters=(m1^@15 m2-@10 m3--)".notation();
    survey.disks.values_mut().flatten().for_each(|disk| disk.cluster = survivor.goal().id);
    assert_eq!(check_disks(&survivor, survey.disks), Ok(()));
}

/// Silence is expected until there is quorum. Denied access is an answer, and waiting will not change it.
#[test]
fn only_silence_is_expected() {
    let plan = restore(MINE);
    for (finding, is_expected) in
        [(Finding::not_yet("E0402", ""), true), (Finding::error("E0407", ""), false)]
    {
        let mut known = Progress::new(&plan, plan.base.clone());
        assert_eq!(known.observe(Err(finding.into())).is_ok(), is_expected);
    }
}

/// The operator stops the member some time after the script is shown.
#[test]
fn a_member_may_be_stopped_late() {
    let plan = restore(MINE);
    let stop = &plan.steps[0].action;
    let mut known =
        Progress { done: vec![stop.clone()], ..Progress::new(&plan, plan.base.clone()) };
    let mut runs = plan.base.clone();
    runs.members[0].endpoint = runs.members[0].client_urls.first().cloned();
    assert!(!known.observe(Ok(runs)).unwrap().satisfies(stop));
    let silence = Finding::not_yet("E0402", "");
    assert!(known.observe(Err(silence.into())).unwrap().satisfies(stop));
}

/// etcd takes a while to load a large backup, and an operator takes a while to run the script.
#[test]
fn a_restored_member_may_start_late() {
    let mut survey: Survey = "voters=(m1-- m2-- m3--)".notation();
    survey.lost = ["m1", "m2", "m3"].map(Into::into).into();
    let list: Observation = "voters=(m1 m2 m3)".notation();
    let members = list.members.iter().map(ListedMember::from).collect();
    survey.backup = Some(Backup { members, ..Backup::default() });
    let plan = recover(&same_as(&list), &survey, &Source::default());
    let done = plan.steps.iter().take(2).map(|step| step.action.clone()).collect();
    let mut known = Progress { done, ..Progress::new(&plan, plan.base.clone()) };
    let silence = Finding::not_yet("E0402", "");
    assert_eq!(known.observe(Err(silence.into())).unwrap().id, plan.goal().id);
}

/// A NOSPACE alarm does not block recovery, and is gone afterwards.
#[test]
fn a_full_cluster_comes_back() {
    let (end, world) =
        run((1, |world| world.servers.cluster.disturbances = [Disturbance::NoSpace].into()));
    assert_eq!((end, world.servers.cluster.disturbances.len()), (Ok(()), 0));
}

/// m3 was removed, and its host is to take a new member. The survivor answers, and lists no m3.
#[test]
fn data_of_a_former_member_does_not_make_a_recovery_stale() {
    let mut survey: Survey = "voters=(m1^@15[m1.m2] m2-- m3-@9)".notation();
    survey.lost = ["m2".into()].into();
    let plan = recover(&"m1 m2 m3".notation(), &survey, &Source::default());
    assert!(plan.applyable && plan.base.members.len() == 3, "{:?}", plan.findings);
    let mut listed = plan.base.clone();
    listed.members.retain(|member| member.id != MemberId(3));
    let mut known = Progress::new(&plan, plan.base.clone());
    assert_eq!(plan.position(&known.observe(Ok(listed)).unwrap()), Some(0));
}

/// These are the ids of any etcd started with default settings.
#[test]
fn the_first_ids_are_as_etcd_makes_them() {
    let (member, cluster) =
        first_member(&Urls::observed(&["http://localhost:2380"]), "etcd-cluster");
    assert_eq!(member.to_string(), "8e9e05c52164694d");
    assert_eq!(cluster.to_string(), "cdf818194e3a8c32");
}
