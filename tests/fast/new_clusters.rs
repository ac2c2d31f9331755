//! Plans that end in another cluster than they began with: roll-backs and bootstraps.

use etcdplan::internal::{
    Backup, ChangeRequest, ClusterId, Disk, DiskState, DriverKind, ListedMember, Observation, Plan,
    PlanRequest, PlanTask, Recording, SettingsPolicy, Source, Survey, Topology, Urls, check_disks,
    json, load, make,
};

use crate::recovery::same_as;
use crate::shared::notation::Notation as _;
use crate::shared::notation::split_logs;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;
use crate::shared::planning::recover;

/// `recover --backup FILE`, on a survey in the notation.
pub fn roll_back(left: &str, lost: &[&str], allow_outage: bool) -> Plan {
    roll_back_with(left, lost, allow_outage, |_| {})
}

fn roll_back_with(
    left: &str,
    lost: &[&str],
    allow_outage: bool,
    edit: impl Fn(&mut Recording),
) -> Plan {
    let list: Observation = split_logs(left).0.notation();
    let mut survey: Survey = left.notation();
    let members = list.members.iter().map(ListedMember::from).collect();
    survey.backup = Some(Backup { path: "c.db".into(), index: 5, members, ..Backup::default() });
    survey.lost = lost.iter().map(|name| (*name).into()).collect();
    let mut seen = Recording::default();
    seen.evidence.remains.survey = survey;
    edit(&mut seen);
    let task = PlanTask::Recover { in_place: false };
    make(
        &same_as(&list).into(),
        &seen,
        &PlanRequest { task, allow_outage, ..PlanRequest::default() },
    )
}

pub fn bootstrapped(file: &Topology) -> Plan {
    let nothing =
        Observation { observed_at: "2026-11-28T09:59:04Z".into(), ..Observation::default() };
    let task = PlanTask::Change(ChangeRequest { bootstrap: true, ..ChangeRequest::default() });
    make(&file.clone().into(), &nothing.into(), &PlanRequest { task, ..PlanRequest::default() })
}

fn actions(plan: &Plan) -> String {
    plan.steps.iter().map(|step| step.action.to_string()).collect::<Vec<_>>().join(", ")
}

/// It is read back whole, and only by a program that knows what it requires.
fn assert_is_saved(plan: &Plan) {
    let saved = json::write(plan);
    assert_eq!(Plan::from_json(&saved).as_ref(), Ok(plan));
    assert_eq!(plan.format_version, "3");
}

#[test]
fn a_bootstrap_beyond_loopback_needs_tls_or_spelled_out_http() {
    let peers = "peerURLs: ['http://10.0.0.1:2380']";
    let both = format!("{peers}, clientURLs: ['http://10.0.0.1:2379']");
    for (member, tls, is_refused) in [
        ("address: 10.0.0.1", "", true),
        ("address: db.example.com", "", true),
        (format!("address: 10.0.0.1, {peers}").as_str(), "", true),
        (format!("address: 10.0.0.1, {both}").as_str(), "", false),
        (both.as_str(), "", false),
        ("address: 127.0.0.2", "", false),
        ("address: 10.0.0.1", "tls: {ca: ca.crt, caKey: ca.key}", false),
    ] {
        let text = format!(
            "apiVersion: etcdplan/v2\ncluster: {{name: t}}\ndriver: {{kind: ssh}}\n{tls}\n\
             members: [{{name: m1, {member}}}]"
        );
        let task = PlanTask::Change(ChangeRequest { bootstrap: true, ..ChangeRequest::default() });
        let request = PlanRequest { task, ..PlanRequest::default() };
        let plan = make(&load("t.yaml", text.as_bytes()).unwrap(), &Recording::default(), &request);
        assert_eq!(plan.findings.iter().any(|it| it.code == "E0354"), is_refused, "{member} {tls}");
        assert_eq!(json::write(&plan).contains("newClusterDefaults"), !is_refused);
    }
}

#[test]
fn a_roll_back_needs_its_flag_and_stops_every_member_first() {
    let healthy = "voters=(m1*@15 m2@15 m3@15)";
    let refusal = roll_back(healthy, &[], false).findings[0].to_string();
    assert!(refusal.starts_with("E0480") && refusal.contains("--allow-outage"), "{refusal}");
    let plan = roll_back(healthy, &[], true);
    let begin =
        "stop m1, stop m2, stop m3, putAside m1, putAside m2, putAside m3, restore m1, start m1";
    assert!(actions(&plan).starts_with(begin), "{}", actions(&plan));
    assert_eq!(plan.findings[0].code, "W0480");
    assert_is_saved(&plan);
}

#[test]
fn a_roll_back_gives_up_a_minority_at_most() {
    let one_is_off = "voters=(m1*@15 m2@15 m3!)";
    assert!(roll_back(one_is_off, &[], true).findings[0].to_string().contains("--lost m3"));
    let plan = roll_back(one_is_off, &["m3"], true);
    assert!(plan.applyable && plan.confirm_lost.iter().map(|it| &**it).eq(["m3"]));
    // The last two serve, and their hosts were not seen.
    for left in ["voters=(m1*@15 m2% m3%)", "voters=(m1*@15 m2 m3)"] {
        let refusal = roll_back(left, &["m2", "m3"], true).findings[0].to_string();
        assert!(refusal.starts_with("E0480: a rollback must stop a majority"), "{refusal}");
    }
}

#[test]
fn a_refused_roll_back_shows_the_members_as_they_serve() {
    let plan = roll_back("voters=(m1*@15 m2@15 m3!)", &[], true);
    assert!(!plan.applyable && plan.base.leader.is_some());
    assert_eq!(plan.base.standing().healthy, 2);
}

#[test]
fn client_urls_that_no_disk_lists_are_not_new() {
    let plan = roll_back_with("voters=(m1-@15 m2% m3%)", &["m2", "m3"], false, |_| {});
    let mut plan = Plan::clone(&plan);
    plan.base.members[2].client_urls = Urls::default();
    assert_eq!(plan.endpoints(), (Urls::default(), Urls::default()));
}

#[test]
fn a_roll_back_to_a_foreign_backup_needs_its_flag() {
    let plan = |backed_up: &str, has_flag: bool| {
        let backed_up: Observation = backed_up.notation();
        roll_back_with("voters=(m1*@15 m2@15 m3@15)", &[], true, |seen| {
            let remains = &mut seen.evidence.remains;
            remains.survey.backup.as_mut().unwrap().members =
                backed_up.members.iter().map(ListedMember::from).collect();
            remains.accepts_foreign_backup = has_flag;
        })
    };
    assert_eq!(plan("voters=(m4 m5 m6)", false).findings[0].code, "E0495");
    assert!(plan("voters=(m4 m5 m6)", true).applyable);
    assert!(plan("voters=(m3 m4 m5)", false).applyable);
}

#[test]
fn a_foreign_backup_needs_its_flag_in_an_outage_too() {
    let foreign: Observation = "voters=(m4 m5 m6)".notation();
    for is_total_loss in [false, true] {
        let plan = |has_flag: bool| {
            roll_back_with("voters=(m1-@15 m2% m3%)", &["m2", "m3"], false, |seen| {
                let remains = &mut seen.evidence.remains;
                if is_total_loss {
                    remains.survey.disks.values_mut().for_each(|disk| *disk = None);
                    remains.survey.live = None;
                }
                // With the flag, the command forgets whom the backup lists.
                let listed = foreign.members.iter().filter(|_| !has_flag);
                remains.survey.backup.as_mut().unwrap().members =
                    listed.map(ListedMember::from).collect();
                remains.accepts_foreign_backup = has_flag;
            })
        };
        assert_eq!(plan(false).findings[0].code, "E0495");
        assert!(plan(true).applyable, "{:?}", plan(true).findings);
    }
}

#[test]
fn a_finished_restore_does_not_act_in_a_later_outage() {
    let left = "voters=(m1*@15 m2@15 m3@15)";
    let plan = roll_back(left, &[], true);
    let check = |state: DiskState, lost_disk: Option<&str>| {
        let mut disks = left.notation::<Survey>().disks;
        for (name, disk) in &mut disks {
            let restored = |disk| Disk { cluster: plan.goal().id, state, ..disk };
            *disk = disk.take().map(restored).filter(|_| lost_disk != Some(name));
        }
        check_disks(&plan, disks).map_err(|finding| finding.to_string())
    };
    assert_eq!(check(DiskState::Runs, None), Ok(()));
    assert!(
        check(DiskState::Stopped, None).unwrap_err().contains("none of its members is running")
    );
    for state in [DiskState::Runs, DiskState::Stopped] {
        assert!(check(state, Some("m1")).unwrap_err().contains("`m1` no longer has"));
    }

    let new_id = format!("`cluster.id` in the file is `{}`, and plan", plan.goal().id);
    for lost_disk in [None, Some("m1")] {
        let told = check(DiskState::Stopped, lost_disk).unwrap_err();
        assert!(told.contains(&new_id), "{told}");
    }
}

#[test]
fn data_that_was_put_aside_is_restored_with_a_warning() {
    let left = "voters=(m1-@15 m2-@15 m3-@15)";
    let mut survey: Survey = left.notation();
    survey.disks.values_mut().flatten().for_each(|disk| disk.state = DiskState::PutAside);
    let plan = recover(&"m1 m2 m3".notation(), &survey, &Source::default());
    assert!(plan.applyable && plan.findings.iter().any(|finding| finding.code == "W0491"));
}

#[test]
fn the_cluster_of_another_recovery_is_left_alone() {
    let left = "voters=(m1*@15 m2@15 m3@15)";
    let mut disks = left.notation::<Survey>().disks;
    let plan = roll_back(left, &[], true);
    assert_eq!(check_disks(&plan, disks.clone()), Ok(()));
    disks.get_mut("m2").unwrap().as_mut().unwrap().cluster = ClusterId::new(7);
    assert!(
        check_disks(&plan, disks).unwrap_err().to_string().contains("do not change that cluster")
    );
}

#[test]
fn a_bootstrap_starts_one_member_and_the_others_join() {
    let plan = bootstrapped(&"m1 m2 m3/learner m4".notation());
    let expected = "start m1, addLearner m2, start m2, promote m2, addLearner m4, start m4, promote m4, \
                    addLearner m3, start m3";
    assert_eq!(actions(&plan), expected);
    assert_eq!((plan.summary.add, plan.summary.change), (4, 0));
    assert_is_saved(&plan);
}

#[test]
fn a_file_that_names_a_cluster_creates_none() {
    let mut file: Topology = "m1 m2 m3".notation();
    file.cluster.id = Some(ClusterId::new(7));
    let plan = bootstrapped(&file);
    assert!(!plan.applyable && plan.steps.is_empty());
    assert_eq!(plan.findings[0].code, "E0540");
    file.cluster.id = None;
    assert!(bootstrapped(&file).applyable);
}

#[test]
fn settings_that_another_tool_owns_create_no_cluster() {
    let mut file: Topology = "m1 m2 m3".notation();
    (file.driver.kind, file.host.settings) = (DriverKind::Ssh, SettingsPolicy::Check);
    assert_eq!(bootstrapped(&file).findings[0].code, "E0543");
    assert!(build(&file, &"voters=(m1*)".notation(), &PlanOptions::default()).applyable);
}
