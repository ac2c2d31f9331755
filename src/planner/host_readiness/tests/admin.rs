//! The certificate for etcd's `root` user that `tls.admin` asks for.

use super::fixture::Bed;
use super::tls_section::{DAY, NOW, assert_says, root, shown};
use crate::base::finding::Code;
use crate::model::access::fixture::{Issued, dated, leaf, parsed};
use crate::model::evidence::hosts::{FileState, TlsWrite};
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::plan::Plan;
use crate::plan::start_settings::tls_defaults::admin_paths;
use crate::planner::host_readiness::departed_keys::{deletions, keep_admin_keys};
use crate::planner::procedures::certificate_repair;

impl Bed {
    fn give_admin(&mut self, ca: &Issued, days: i64) {
        let own = Issued::new(dated(leaf("root", &[]), NOW - DAY, NOW + days * DAY), Some(ca));
        for host in 1..=3 {
            let facts = self.host(host);
            let (certificate, key) =
                admin_paths(&facts.settings().unwrap(), &facts.supervisor).unwrap();
            facts.readiness.generated_keys.insert(key.clone());
            facts.readiness.files.extend([
                (certificate, FileState::Certificate(parsed(&[&own]))),
                (key, FileState::Readable),
            ]);
        }
    }
}

/// Each write of such a certificate: its member, and whether it has a new key.
fn written(plan: &Plan) -> Vec<(&str, bool)> {
    let is_admin = |write: &&TlsWrite| write.certificate().is_some_and(|it| it.is_admin);
    plan.tls_writes()
        .iter()
        .filter(is_admin)
        .map(|it| (&*it.member, it.new_key_path().is_some()))
        .collect()
}

#[test]
fn it_is_written_only_as_asked_and_renewed_with_its_key() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    assert_eq!(written(&bed.planned()), []);

    bed.set_tls("admin: true", &[&[&own]]);
    let plan = bed.planned();
    assert!(plan.applyable && plan.steps.is_empty(), "{}", shown(&plan));
    assert_eq!(written(&plan), [("m1", true), ("m2", true), ("m3", true)]);
    assert_says(&plan, "W0359");

    bed.give_admin(&own, 300);
    assert!(!bed.planned().needs_run());
    bed.give_admin(&own, 100);
    assert_eq!(written(&bed.planned()), [("m1", false), ("m2", false), ("m3", false)]);
    bed.give_admin(&root("stranger"), 300);
    assert_eq!(written(&bed.planned()), [("m1", true), ("m2", true), ("m3", true)]);
}

#[test]
fn a_repair_gives_it_only_to_the_new_member() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m4", &[&own]);
    bed.set_tls("admin: true", &[&[&own]]);
    bed.kill(3);
    assert_eq!(written(&bed.planned()), [("m4", true)]);
}

#[test]
fn it_needs_no_rights_in_etcd() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.set_tls("admin: true", &[&[&own]]);
    let repair = |bed: &Bed, unread| {
        let mut recording = bed.recording();
        recording.evidence.unread_keys = unread;
        certificate_repair::plan(&bed.topology, &recording, bed.hosts.clone(), false)
    };
    assert!(repair(&bed, None).is_none());
    let plan = repair(&bed, Some(UnreadKeys::Denied("permission denied".into()))).unwrap();
    assert!(plan.applyable && written(&plan).len() == 3, "{}", shown(&plan));
}

#[test]
fn its_key_goes_with_its_member_or_its_line() {
    let own = root("own");
    for (wanted, admin, hosts) in [
        ("m1 m2 m3", "admin: true", &[][..]),
        ("m1 m2 m4", "admin: true", &["10.0.0.3"]),
        ("m1 m2 m4", "", &["10.0.0.3", "10.0.0.1", "10.0.0.2"]),
    ] {
        let mut bed = Bed::with_tls(wanted, &[&own]);
        bed.give_admin(&own, 300);
        bed.set_tls(admin, &[&[&own]]);
        let all = deletions(&bed.planned(), &bed.hosts, &[]);
        assert_eq!(all.iter().map(|it| &it.host).collect::<Vec<_>>(), hosts, "{wanted} {admin}");
    }
}

#[test]
fn its_keys_stay_while_they_are_the_only_login() {
    let own = root("own");
    for (is_repair, code) in [(false, Code::WouldLockClientOut), (true, Code::KeysNotDeleted)] {
        let mut bed = Bed::with_tls("m1 m2 m4", &[&own]);
        bed.give_admin(&own, 300);
        if is_repair {
            bed.kill(3);
        }
        let plan = bed.planned();
        let mut all = deletions(&plan, &bed.hosts, &[]);
        assert!(keep_admin_keys(&plan, &mut all).unwrap().is(code));
        assert!(all.iter().all(|it| it.host == "10.0.0.3"));
    }
}
