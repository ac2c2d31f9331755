//! Ways back from a lost quorum, in `recovery.txt`: what is left, what the file says if it says
//! something else, and the steps or what stands in the way.

use std::fmt::Write as _;

use etcdplan::apply::known::Known;
use etcdplan::finding::Finding;
use etcdplan::json;
use etcdplan::member::{ClusterId, Health, MemberId, Role};
use etcdplan::observation::{Disturbance, Observation};
use etcdplan::plan::{Plan, Source};
use etcdplan::recovery::{check_disks, recover};
use etcdplan::sim::notation::{OLD, split_logs};
use etcdplan::survey::{Backup, ListedMember, Survey};
use etcdplan::topology::Topology;

use crate::plans::steps;
use crate::runs::{Event, carry_out};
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
    let topology = if file.is_empty() {
        same_as(&split_logs(left).0.parse().unwrap())
    } else {
        file.parse().unwrap()
    };
    let mut survey: Survey = left.parse().unwrap();
    for flag in words {
        match flag.split_once(' ').unwrap() {
            ("lost", names) => survey.lost = names.split(' ').map(Into::into).collect(),
            ("backup", index) => {
                let list: Observation = split_logs(left).0.parse().unwrap();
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

/// The file that says what the members' own list says.
pub fn same_as(list: &Observation) -> Topology {
    let words = list.members.iter().map(|member| {
        let role = if member.role == Role::Learner { "/learner" } else { "" };
        format!("{}{role} ", member.name.as_ref().unwrap())
    });
    words.collect::<String>().parse().unwrap()
}

/// Ended after any of its acts and begun again, a recovery comes to its goal.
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

/// One of three disks is left. A new cluster begins with it.
fn restore(observed_at: &str) -> Plan {
    let left = "voters=(m1^@15 m2-- m3--)";
    let mut survey: Survey = left.parse().unwrap();
    survey.observed_at = observed_at.into();
    survey.lost = ["m2", "m3"].map(Into::into).into();
    recover(&same_as(&split_logs(left).0.parse().unwrap()), &survey, &Source::default())
}

const MINE: &str = "2026-11-28T09:59:04Z";
const THEIRS: &str = "2026-11-28T09:59:05Z";

fn run(event: Event) -> (Result<(), Vec<Finding>>, SimulatedWorld) {
    let plan = restore(MINE);
    let mut world = SimulatedWorld::new(plan.stages[0].clone(), event);
    (carry_out(&plan, &mut world), world)
}

/// recover-twice-at-once
#[test]
fn of_two_recoveries_at_once_one_stops() {
    let mine = restore(MINE);
    for act in 1..=mine.steps.len() {
        let (end, world) = run((act, |world| drop(carry_out(&restore(THEIRS), world))));
        assert_eq!(world.servers.cluster.voters().count(), 3);
        assert_eq!(end.is_ok(), world.servers.cluster.id == mine.goal().id, "{end:?}");
    }
}

/// recover-unexpected-cluster-id
#[test]
fn a_new_cluster_with_the_old_id_ends_the_run() {
    let (end, _) = run((4, |world| world.servers.cluster.id = OLD));
    let told = end.unwrap_err()[0].to_string();
    assert!(told.contains("\n  now: voters=(m1*) in cluster 000000000000001d\n"), "{told}");
}

/// Every data directory says whose it is.
#[test]
fn data_that_does_not_belong_here_is_told() {
    let file = "m1 m2 m3".parse::<Topology>().unwrap();
    let told = |file: &Topology, change: &dyn Fn(&mut Survey)| {
        let mut survey: Survey = "voters=(m1-@15 m2-@15 m3-@15)".parse().unwrap();
        change(&mut survey);
        let findings = recover(file, &survey, &Source::default()).findings;
        findings.first().map(Finding::to_string).unwrap_or_default()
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
        disk.cluster = ClusterId(7);
        survey.disks.insert("m1".into(), Some(disk));
    });
    assert!(foreign.contains("\n  cluster 0000000000000007: the data of `m1`\n"), "{foreign}");
    let mut pinned = file.clone();
    pinned.cluster.id = Some(ClusterId(7));
    let wrong_file = told(&pinned, &|_| {});
    assert!(wrong_file.contains("\n  cluster 0000000000000007: `cluster.id` in the file\n"));
}

/// It may have a quorum with members that nobody sees.
#[test]
fn a_process_that_nobody_could_ask_is_not_given_up() {
    let told = |left: &str, is_asked: bool| {
        let mut survey: Survey = left.parse().unwrap();
        survey.live.take_if(|_| !is_asked);
        survey.lost = ["m2", "m3"].map(Into::into).into();
        let plan = recover(&"m1 m2 m3".parse().unwrap(), &survey, &Source::default());
        plan.findings[0].to_string()
    };
    let silent = told("voters=(m1^@15 m2-- m3--)", false);
    assert!(silent.starts_with("E0482: `m1` runs, but did not answer"), "{silent}");
    // It is asked, or stopped.
    assert!(told("voters=(m1^@15 m2-- m3--)", true).starts_with("W0481"));
    assert!(told("voters=(m1-@15 m2-- m3--)", false).starts_with("W0481"));
}

/// One that somebody added by hand, and that never started, took the quorum of a sole member.
#[test]
fn an_unstarted_voter_keeps_nobody_from_recovering() {
    let plan = restore(MINE);
    let mut cluster = plan.stages[0].clone();
    cluster.members.get_mut("m2").unwrap().health = Health::Unstarted;
    assert_eq!(carry_out(&plan, &mut SimulatedWorld::new(cluster, (0, |_| ()))), Ok(()));
}

/// Somebody has deleted the data directory of the last process. It still has everything, until it stops.
#[test]
fn deleted_data_is_saved_from_its_process() {
    let mut survey: Survey = "voters=(m1^@15 m2-- m3--)".parse().unwrap();
    survey.disks.insert("m1".into(), None);
    survey.lost = ["m2", "m3"].map(Into::into).into();
    let plan = |survey: &Survey| recover(&"m1 m2 m3".parse().unwrap(), survey, &Source::default());
    let told = plan(&survey).findings[0].to_string();
    assert!(told.starts_with("E0482: `m1` runs, and its data is elsewhere"), "{told}");
    let found: Survey = "voters=(m1^@15 m2-- m3--)".parse().unwrap();
    assert!(plan(&Survey { lost: survey.lost.clone(), ..found }).applyable);
    let members = survey.live.take().unwrap().members;
    let members = members.iter().map(ListedMember::from).collect();
    survey.backup = Some(Backup { members, ..Backup::default() });
    survey.lost.insert("m1".into());
    assert!(plan(&survey).applyable);
}

/// Between the plan and its first act the lost members have come back, and serve.
#[test]
fn a_quorum_that_lives_is_not_given_up() {
    let plan = restore(MINE);
    let mut cluster = plan.stages[0].clone();
    cluster.members.get_mut("m3").unwrap().health = Health::Healthy;
    let mut world = SimulatedWorld::new(cluster, (0, |_| ()));
    let refusal = carry_out(&plan, &mut world).unwrap_err();
    let m1 = world.servers.cluster.members["m1"].health;
    assert_eq!((&*refusal[0].code, m1), ("E0480", Health::Healthy), "{:?}", world.journal);
    // Started on what was restored, m1 would be a second cluster.
    let undo = format!("move `member` away, and rename `member.{}` to", plan.base.cluster_id);
    assert!(refusal[0].to_string().contains(&undo), "{}", refusal[0]);
}

/// Between the plan and its first act a disk has come back, or was replaced by a later one.
#[test]
fn a_plan_made_without_a_disk_is_stale() {
    let plan = |left: &str, flags: &str| {
        let mut survey: Survey = left.parse().unwrap();
        survey.lost = flags.split_whitespace().map(Into::into).collect();
        recover(&"m1 m2 m3".parse().unwrap(), &survey, &Source::default())
    };
    let survivor = plan("voters=(m1-@15 m2-- m3--)", "m2 m3");
    let damaged = plan("voters=(m1-@15/10 m2-@20/10d m3--)", "m3");
    let quorum = plan("voters=(m1-@10 m2-@10 m3--)", "");
    let all = plan("voters=(m1-@10 m2-@10 m3-@10)", "");
    let sole = plan("voters=(m1-@15[m1] m2-@10 m3--)", "");
    for (plan, now, told) in [
        (&survivor, "voters=(m1-@15 m2-- m3--)", ""),
        (&survivor, "voters=(m1-@15 m2% m3%)", ""),
        (&survivor, "voters=(m1-@15 m2-@10 m3--)", "`m2` has data that this plan does not know"),
        // An earlier run has begun.
        (&survivor, "voters=(m1--@15 m2-- m3--)", ""),
        (&damaged, "voters=(m1-@15/10 m2-@20/10d m3--)", ""),
        (&quorum, "voters=(m1^@10 m2-@10 m3--)", ""),
        // m2 is no member any more.
        (&sole, "voters=(m1-@15[m1] m2-@10 m3--)", ""),
        // Started first, the other two would overwrite what only m3 has.
        (&quorum, "voters=(m1-@10 m2-@10 m3-@15)", "`m3` has data that this plan does not know"),
        (&all, "voters=(m1-@10 m2-@10 m3-@15)", "`m3` has data that this plan does not know"),
        (
            &damaged,
            "voters=(m1-@15/10 m2-@20/10 m3--)",
            "`m2` has data that this plan does not know",
        ),
    ] {
        assert!(plan.applyable, "{:?}", plan.findings);
        let survey: Survey = now.parse().unwrap();
        let stale = check_disks(plan, survey.disks).err();
        assert_eq!(
            stale.map(|it| it.message.as_str().to_owned()).unwrap_or_default(),
            told,
            "{now}"
        );
    }
    // What others have by now is the new cluster's.
    let mut survey: Survey = "voters=(m1-@15 m2-@10 m3--)".parse().unwrap();
    survey.disks.values_mut().flatten().for_each(|disk| disk.cluster = survivor.goal().id);
    assert_eq!(check_disks(&survivor, survey.disks), Ok(()));
}

/// Nobody answers before there is a quorum. Whoever keeps us out does, and will.
#[test]
fn only_silence_is_expected() {
    let plan = restore(MINE);
    for (finding, is_expected) in
        [(Finding::not_yet("E0402", ""), true), (Finding::error("E0407", ""), false)]
    {
        let mut known = Known { plan: &plan, seen: plan.base.clone(), done: Vec::new() };
        assert_eq!(known.take(Err(finding.into())).is_ok(), is_expected);
    }
}

/// A person stops it some time after the script was shown.
#[test]
fn a_member_may_be_stopped_late() {
    let plan = restore(MINE);
    let stop = &plan.steps[0].action;
    let mut known = Known { plan: &plan, seen: plan.base.clone(), done: vec![stop.clone()] };
    let mut runs = plan.base.clone();
    runs.members[0].endpoint = runs.members[0].client_urls.first().cloned();
    assert!(!known.take(Ok(runs)).unwrap().satisfies(stop));
    let silence = Finding::not_yet("E0402", "");
    assert!(known.take(Err(silence.into())).unwrap().satisfies(stop));
}

/// A large backup takes etcd a while, and so does a person who runs the script.
#[test]
fn a_restored_member_may_start_late() {
    let mut survey: Survey = "voters=(m1-- m2-- m3--)".parse().unwrap();
    survey.lost = ["m1", "m2", "m3"].map(Into::into).into();
    let list: Observation = "voters=(m1 m2 m3)".parse().unwrap();
    let members = list.members.iter().map(ListedMember::from).collect();
    survey.backup = Some(Backup { members, ..Backup::default() });
    let plan = recover(&same_as(&list), &survey, &Source::default());
    let done = plan.steps.iter().take(2).map(|step| step.action.clone()).collect();
    let mut known = Known { plan: &plan, seen: plan.base.clone(), done };
    let silence = Finding::not_yet("E0402", "");
    assert_eq!(known.take(Err(silence.into())).unwrap().id, plan.goal().id);
}

/// recover-under-nospace
#[test]
fn a_full_cluster_comes_back() {
    let (end, world) =
        run((1, |world| world.servers.cluster.disturbances = [Disturbance::NoSpace].into()));
    assert_eq!((end, world.servers.cluster.disturbances.len()), (Ok(()), 0));
}
