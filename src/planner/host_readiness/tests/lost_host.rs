//! Hosts that have lost a member's data or installation, and the hints that lead on from there.

use super::fixture::{Bed, codes};
use crate::model::cluster::member::{Health, Name};
use crate::model::evidence::hosts::{DataState, ManifestState, Supervisor};
use crate::model::evidence::v2::StoredState;
use crate::planner::advice::make_with_advice;
use crate::planner::request::{PlanRequest, PlanTask};

impl Bed {
    pub(super) fn take_down(&mut self, number: usize) {
        let member = &mut self.live.members[number - 1];
        (member.health, member.endpoint, member.connected) = (Health::Dead, None, false);
        self.host(number).process = None;
    }

    fn delete_data(&mut self, number: usize) {
        self.take_down(number);
        let data = &mut self.host(number).data;
        (data.state, data.owner) = (DataState::Empty, None);
    }

    fn delete_unit(&mut self, number: usize) {
        self.take_down(number);
        let host = self.host(number);
        (host.supervisor, host.stored, host.readiness.version) = (Supervisor::Unknown, None, None);
    }

    fn reinstall(&mut self, number: usize) {
        self.delete_data(number);
        self.delete_unit(number);
        self.host(number).data.is_guess = true;
        self.host(number).unknown_starter_hint = Some("no unit is known".to_owned());
    }

    /// The findings of `recover`, with the checks of the hosts, once no member answers.
    fn recovery(&mut self, lost: &[&str]) -> String {
        (1..=3).for_each(|number| self.take_down(number));
        self.live.leader = None;
        let mut seen = self.recording_of_outage();
        seen.evidence.remains.survey.lost = lost.iter().copied().map(Name::from).collect();
        seen.evidence.hosts = Some(self.hosts.clone());
        let request =
            PlanRequest { task: PlanTask::Recover { in_place: false }, ..PlanRequest::default() };
        let plan = make_with_advice(&self.topology, &seen, &request);
        let refusals = plan.findings.iter().filter(|it| it.code.starts_with('E'));
        refusals.map(|it| it.to_string() + "\n").collect()
    }
}

#[test]
fn a_start_without_data_has_one_refusal_whatever_else_the_host_lacks() {
    let faults: [fn(&mut Bed); 3] = [
        |bed| bed.delete_data(3),
        |bed| bed.reinstall(3),
        |bed| {
            bed.delete_data(3);
            bed.host(3).readiness.lacks_account = true;
        },
    ];
    for fault in faults {
        let mut bed = Bed::restart();
        fault(&mut bed);
        let told = bed.findings();
        let steps = ["has lost its data", "check that its disk is mounted", "`--replace m3`"];
        assert!(steps.map(|words| told.find(words).expect(&told)).is_sorted(), "{told}");
        assert_eq!(bed.codes(), "E0512", "{told}");
        assert!(!told.contains("host.dataDir"), "{told}");
    }
}

#[test]
fn a_reinstalled_host_with_a_new_name_is_told_to_replace_its_member() {
    let mut bed = Bed::new("m1 m2 m3");
    bed.reinstall(3);
    bed.topology.members[2].name = "new".into();
    bed.hosts.0[2].entry = Some("new".into());
    let plan = make_with_advice(&bed.topology, &bed.recording(), &PlanRequest::default());
    let refusals: Vec<_> = plan.findings.iter().filter(|it| it.code.starts_with('E')).collect();
    let [refusal] = refusals[..] else { panic!("{refusals:?}") };
    assert!(refusal.help.last().unwrap().text().as_str().contains("--replace new"), "{refusal}");
}

#[test]
fn a_log_of_an_unknown_etcd_is_no_reason_to_replace_its_member() {
    let mut bed = Bed::restart();
    let host = bed.host(3);
    (host.data.state, host.data.owner) = (DataState::Unreadable, None);
    for number in 1..=3 {
        bed.host(number).readiness.version = "3.99.0".parse().ok();
        bed.live.members[number - 1].version = "3.99.0".parse().ok();
    }
    bed.assert_finds("it may be intact: this release of etcdplan does not know etcd 3.99");
    bed.assert_lacks("--replace");
}

#[test]
fn data_of_an_unknown_etcd_is_recovered_only_from_a_copy() {
    let mut bed = Bed::new("m1 m2 m3");
    bed.take_down(1);
    bed.delete_data(2);
    bed.delete_data(3);
    bed.live.leader = None;
    let mut recording = bed.recording_of_outage();
    let remains = &mut recording.evidence.remains;
    remains.survey.lost = ["m2", "m3"].map(Name::from).into();
    let database = StoredState { cluster_version: "3.99.0".parse().ok(), ..StoredState::default() };
    remains.databases.insert("m1".into(), database);

    let plan = |in_place| {
        let request =
            PlanRequest { task: PlanTask::Recover { in_place }, ..PlanRequest::default() };
        make_with_advice(&bed.topology, &recording, &request)
    };
    let (copied, in_place) = (plan(false), plan(true));
    let found = codes(&copied.findings);
    assert!(copied.applyable && found.contains("W0599") && found.contains("W0514"), "{found}");
    assert!(codes(&in_place.findings).contains("E0490"), "{:?}", in_place.findings);
}

#[test]
fn one_recovery_is_advised_without_all_lost_members() {
    let mut bed = Bed::new("m1 m4 m5");
    bed.take_down(2);
    bed.take_down(3);
    (bed.live.leader, bed.live.members[0].health) = (None, Health::Leaderless);
    bed.live.members[0].endpoint = bed.live.members[0].client_urls.first().cloned();

    let plan = make_with_advice(&bed.topology, &bed.live.clone().into(), &PlanRequest::default());
    let hints = plan
        .findings
        .iter()
        .flat_map(|finding| &finding.help)
        .map(|it| it.text().as_str().to_owned());
    let recoveries: Vec<_> = hints.filter(|hint| hint.contains("--lost")).collect();
    let [hint] = &recoveries[..] else { panic!("{recoveries:?}") };
    assert!(hint.starts_with("if m2 and m3 are gone permanently: `"), "{hint}");
    assert!(hint.contains("--lost m2 --lost m3"), "{hint}");
}

#[test]
fn a_plan_that_has_read_the_hosts_advises_no_start_without_data() {
    let mut bed = Bed::new("m1 m2 m3");
    bed.reinstall(3);
    let plan = bed.planned();
    let told: String = plan.findings.iter().map(|it| it.to_string() + "\n").collect();
    let steps = ["check that its disk is mounted", "`--replace m3`"];
    assert!(steps.map(|words| told.find(words).expect(&told)).is_sorted(), "{told}");
    assert!(!told.contains("--restart"), "{told}");
}

#[test]
fn a_wipe_does_not_ask_for_the_path_of_data_that_is_gone() {
    let mut bed = Bed::replacement();
    bed.topology.policy.wipe_removed = true;
    bed.reinstall(3);
    assert!(bed.planned().applyable);
    assert_eq!(bed.codes(), "W0514");

    // A unit whose settings are unknown may have the data anywhere.
    bed.host(3).supervisor = bed.host(1).supervisor.clone();
    bed.assert_finds("set the path of the member's data: `host.dataDir`");
}

#[test]
fn a_dead_member_without_data_is_warned_of_if_a_step_keeps_it_down() {
    let mut bed = Bed::replacement();
    bed.delete_data(3);
    bed.host(3).unknown_starter_hint = Some("/etc/cron.d/etcd may start etcd".to_owned());
    // The plan has no step on its host, and the run ends by saying so.
    bed.assert_lacks("W0512");

    bed.topology.policy.wipe_removed = true;
    bed.assert_finds("W0512");
    bed.assert_lacks("touch");
}

#[test]
fn no_hint_asks_for_a_path_or_a_unit_that_the_file_has() {
    let mut bed = Bed::restart();
    bed.topology.members[2].host.data_dir = Some("/data/m3".to_owned());
    bed.delete_data(3);
    bed.host(3).has_other_data = true;
    bed.assert_finds("if `/data/m3` is the wrong directory, correct `host.dataDir`");

    let mut bed = Bed::restart();
    bed.topology.members[2].host.unit = Some("etcd3".to_owned());
    bed.delete_unit(3);
    bed.assert_finds("or correct `host.unit`, which is `etcd3`");
}

#[test]
fn a_recovery_names_each_repair_and_then_one_way_out() {
    let mut bed = Bed::new("m1 m2 m3").with_pods();
    for number in [2, 3] {
        bed.pod(number).state = ManifestState::Absent;
        bed.stored(number).clear();
    }
    insta::assert_snapshot!(bed.recovery(&[]), @r"
    E0512: `10.0.0.2`: `/pods/etcd.yaml`, the manifest of m2, is missing
      help: put that manifest back, and any certificate that was deleted with it
    E0512: `10.0.0.3`: `/pods/etcd.yaml`, the manifest of m3, is missing
      help: put that manifest back, and any certificate that was deleted with it
      help: or, if m2 and m3 are retired for good: make sure that etcd never starts on their hosts again, because the old data could form a second cluster
      help: then take the entries of m2 and m3 out of `members`
      help: then recover the cluster, which may lose the latest writes: `etcdplan recover -f FILE --lost m2 --lost m3` (unchecked: it may still be refused)
    ");

    let told = bed.recovery(&["m2", "m3"]);
    let steps =
        ["repair its host", "a second cluster", "take the entries of m2 and m3 out of `members`"];
    assert!(steps.map(|words| told.find(words).expect(&told)).is_sorted(), "{told}");
}

#[test]
fn the_way_out_names_every_edit_that_the_smaller_file_needs() {
    let mut bed = Bed::new("m1 m2 m3");
    bed.topology.policy.min_can_lose = crate::model::topology::MinCanLose::Floor(1);
    bed.delete_unit(3);
    let told = bed.recovery(&[]);
    let edit = "take the entry of m3 out of `members`, and set `policy.allowEvenVoters: true`, and \
        set `policy.minCanLose: auto`";
    assert!(told.contains(edit) && told.contains("recover -f FILE --lost m3`"), "{told}");
}

#[test]
fn the_last_member_with_data_is_never_retired() {
    let mut bed = Bed::new("m1 m2 m3");
    (1..=3).for_each(|number| bed.delete_unit(number));
    assert!(!bed.recovery(&[]).contains("retired"));
    assert!(!bed.recovery(&["m1", "m2", "m3"]).contains("retired"));
}
