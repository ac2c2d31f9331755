//! What the file's `tls` section writes and refuses, on hosts with real certificates.

use super::fixture::{Bed, codes};
use crate::model::access::fixture::{Issued, bundle, ca, dated, leaf, parsed};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{
    Certificate, ChangedFile, FileChange, FileState, TlsContent, TlsWrite,
};
use crate::plan::Plan;
use crate::planner::procedures::certificate_repair;
use crate::report::Depth;
use crate::report::text::text;
use crate::report::view::printed_report;

pub(super) const NOW: i64 = 1_800_000_000;
pub(super) const DAY: i64 = 86_400;
pub(super) const CA: &str = "/pki/ca.crt";
const PEER_CA: &str = "/pki/peer-ca.crt";
const PEER: &str = "/pki/peer.crt";
pub(super) const SERVER: &str = "/pki/server.crt";

pub(super) fn root(name: &str) -> Issued {
    Issued::new(ca(name), None)
}

impl Bed {
    /// m1 to m3 have certificates from the first CA of `chain`, and trust only that one. The file names the whole
    /// chain.
    pub(super) fn with_tls(wanted: &str, chain: &[&Issued]) -> Self {
        let mut bed = Self::new(wanted).with_listeners();
        for host in 1..=4 {
            bed.host(host).readiness.time = Some(NOW);
        }
        for host in 1..=3 {
            let files = [
                ("ETCD_CERT_FILE", SERVER),
                ("ETCD_KEY_FILE", "/pki/server.key"),
                ("ETCD_TRUSTED_CA_FILE", CA),
                ("ETCD_PEER_CERT_FILE", PEER),
                ("ETCD_PEER_KEY_FILE", "/pki/peer.key"),
                ("ETCD_PEER_TRUSTED_CA_FILE", PEER_CA),
            ];
            for (key, path) in files {
                bed.store(host, key, path);
                bed.host(host).readiness.files.insert(path.into(), FileState::Readable);
            }
        }
        bed.issue_all(chain, &[], (NOW - DAY, NOW + 300 * DAY));
        bed.put(CA, &chain[..1]);
        bed.put(PEER_CA, &chain[..1]);
        bed.set_tls("", &[chain]);
        bed
    }

    pub(super) fn issue_all(
        &mut self,
        chain: &[&Issued],
        names: &[&str],
        (begins, expires): (i64, i64),
    ) {
        for host in 1..=3 {
            let address = format!("10.0.0.{host}");
            let fields = dated(leaf("member", &[names, &[&address]].concat()), begins, expires);
            let own = Issued::new(fields, Some(chain[0]));
            let file = parsed(&[&[&own], &chain[..chain.len() - 1]].concat());
            self.put_certificate(host, SERVER, file.clone());
            self.put_certificate(host, PEER, file);
        }
    }

    pub(super) fn put(&mut self, path: &str, cas: &[&Issued]) {
        for host in 1..=3 {
            self.put_certificate(host, path, parsed(cas));
        }
    }

    /// The first of the `files` is `ca`, and the others are in `trust`.
    pub(super) fn set_tls(&mut self, more: &str, files: &[&[&Issued]]) {
        let trust: Vec<_> = (1..files.len()).map(|number| format!("f{number}")).collect();
        let section = format!("{{ ca: f0, caKey: key, trust: [{}], {more} }}", trust.join(", "));
        let tls = self.topology.tls.insert(serde_yaml::from_str(&section).unwrap());
        tls.certificates =
            (0..).zip(files).map(|(at, it)| (format!("f{at}"), bundle(it))).collect();
        self.topology.members.iter_mut().for_each(|entry| entry.host.has_tls_section = true);
    }

    /// Plans, and gives the hosts the plan's CA files and records.
    pub(super) fn apply_trust(&mut self) -> Plan {
        let plan = self.planned();
        assert!(plan.applyable, "{}", shown(&plan));
        let section = plan.hosts.clone().unwrap();
        let number = |host: &str| host.rsplit('.').next().unwrap().parse().unwrap();
        for write in section.tls_records {
            self.host(number(&write.host))
                .tls_records
                .insert(write.record.path.clone(), write.record);
        }
        for write in section.tls {
            if let TlsContent::Authorities(new) = write.content {
                let file = Certificate::from_pem(&new.pem).unwrap();
                self.put_certificate(number(&write.host), &write.path, file);
            }
        }
        plan
    }

    #[track_caller]
    pub(super) fn assert_refuses(&self, code: &str, words: &str) {
        let plan = self.planned();
        assert!(!plan.applyable && codes(&plan.findings).contains(code), "{}", shown(&plan));
        assert_says(&plan, words);
    }

    fn repair(&self, allow_outage: bool) -> Option<Plan> {
        certificate_repair::plan(
            &self.topology,
            &Observation::default().into(),
            self.hosts.clone(),
            allow_outage,
        )
    }
}

/// The plan as text, on one line.
pub(super) fn shown(plan: &Plan) -> String {
    let all =
        anstream::adapter::strip_str(&text(&printed_report(plan), Depth::Verbose)).to_string();
    all.split_whitespace().collect::<Vec<_>>().join(" ").replace('`', "")
}

#[track_caller]
pub(super) fn assert_says(plan: &Plan, words: &str) {
    assert!(shown(plan).contains(words), "no `{words}` in: {}", shown(plan));
}

#[test]
fn a_chain_is_sent_and_not_trusted() {
    let company = root("company");
    let own = Issued::new(ca("etcd"), Some(&company));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own, &company]);
    assert!(!bed.apply_trust().needs_run());

    let apps = Issued::new(ca("apps"), Some(&company));
    bed.set_tls("", &[&[&own, &company], &[&apps, &company]]);
    let plan = bed.apply_trust();
    assert_says(
        &plan,
        "clients with a certificate from CN=apps gain access to the client port of m1, m2 and m3",
    );
    assert!(!shown(&plan).contains("CN=company"), "{}", shown(&plan));

    let renewed = Issued::for_key(
        dated(ca("etcd"), NOW - DAY, NOW + 9000 * DAY),
        own.key.clone(),
        Some(&company),
    );
    bed.set_tls("", &[&[&renewed, &company], &[&apps]]);
    let plan = bed.apply_trust();
    assert_says(&plan, "lacks the CA's current chain");
    assert_says(&plan, "gets the renewed certificate of CN=etcd");
    assert_eq!(plan.hosts.unwrap().access, []);

    bed.set_tls("", &[&[&renewed, &root("other")], &[&apps]]);
    bed.assert_refuses("E0362", "CN=other, which is not in the chain of CN=etcd");
}

#[test]
fn a_ca_goes_only_if_an_apply_has_seen_it_in_the_file() {
    let (own, apps) = (root("own"), root("apps"));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.put(CA, &[&own, &apps]);
    bed.assert_refuses("E0375", "the members trust CN=apps, which the file does not list");

    bed.set_tls("", &[&[&own], &[&apps]]);
    bed.assert_refuses("E0378", r#"peer: { ca: "f0", caKey: "key" }"#);
    let apart = "peer: { ca: f0, caKey: key }";
    bed.set_tls(apart, &[&[&own], &[&apps]]);
    assert!(!bed.apply_trust().needs_run());

    bed.set_tls(apart, &[&[&own]]);
    let plan = bed.apply_trust();
    assert_says(&plan, "clients with a certificate from CN=apps lose access to the client port");
    assert_eq!(plan.steps.iter().filter(|step| step.op().restarts()).count(), 3);

    // It is somebody else's again.
    bed.put(CA, &[&own, &apps]);
    bed.assert_refuses("E0375", "CN=apps");
}

#[test]
fn a_repair_and_a_renewal_keep_an_unlisted_ca() {
    let (own, apps) = (root("own"), root("apps"));
    let mut bed = Bed::with_tls("m1 m2 m4", &[&own]);
    bed.put(CA, &[&own, &apps]);
    bed.kill(3);
    let plan = bed.apply_trust();
    assert_says(&plan, "W0375");
    let trusted = |bed: &mut Bed, path| bed.host(4).certificate_at(path).unwrap().clone();
    assert_eq!(
        [trusted(&mut bed, CA), trusted(&mut bed, PEER_CA)],
        [parsed(&[&own, &apps]), parsed(&[&own])]
    );

    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.put(CA, &[&own, &apps]);
    bed.issue_all(&[&own], &[], (NOW - DAY, NOW + DAY));
    let plan = bed.apply_trust();
    assert_says(&plan, "valid for 365 days, until 2028-01-15");
    assert!(plan.steps.is_empty() && plan.tls_writes().iter().all(|it| it.certificate().is_some()));
}

#[test]
fn a_ca_below_a_trusted_root_cannot_be_dropped() {
    let (own, company) = (root("own"), root("company"));
    let apps = Issued::new(ca("apps"), Some(&company));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.set_tls("", &[&[&own], &[&company], &[&apps]]);
    bed.apply_trust();
    assert_eq!(bed.host(1).certificate_at(CA), Some(&parsed(&[&own, &company, &apps])));
    bed.set_tls("", &[&[&own], &[&company]]);
    bed.assert_refuses(
        "E0377",
        "the file drops CN=apps, but its certificates would still be accepted",
    );
    bed.set_tls("", &[&[&own]]);
    assert_says(&bed.apply_trust(), "CN=company lose access");
}

#[test]
fn a_root_cannot_be_dropped_while_the_hosts_list_a_ca_below_it() {
    let (own, company) = (root("own"), root("company"));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.put(CA, &[&own, &company, &Issued::new(ca("apps"), Some(&company))]);
    let apart = "peer: { ca: f0, caKey: key }";
    bed.set_tls(apart, &[&[&own], &[&company]]);
    bed.apply_trust();
    bed.set_tls(apart, &[&[&own]]);
    bed.assert_refuses("E0375", "CN=apps");
}

#[test]
fn of_two_copies_of_a_ca_the_valid_one_is_trusted() {
    let (own, apps) = (root("own"), root("apps"));
    let old = Issued::for_key(dated(ca("apps"), NOW - 9 * DAY, NOW - DAY), apps.key.clone(), None);
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.set_tls("", &[&[&own], &[&old, &apps]]);
    bed.apply_trust();
    assert_eq!(bed.host(1).certificate_at(CA), Some(&parsed(&[&own, &apps])));
}

#[test]
fn a_server_certificate_is_replaced_only_if_the_file_names_its_ca() {
    let (own, web) = (root("own"), root("web"));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    let names = ["10.0.0.1", "10.0.0.2", "10.0.0.3", "balancer.test"];
    bed.put(SERVER, &[&Issued::new(leaf("member", &names), Some(&web))]);
    bed.assert_refuses("E0361", "is from CN=web, which the file does not list");

    bed.set_tls("", &[&[&own], &[&web]]);
    assert_says(
        &bed.apply_trust(),
        "is from another CA: CN=member for 10.0.0.1, 10.0.0.2, 10.0.0.3 and balancer.test",
    );
}

#[test]
fn a_lost_certificate_gets_the_names_that_its_peers_share() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.issue_all(&[&own], &["balancer.test"], (NOW - DAY, NOW + 300 * DAY));
    bed.host(2).readiness.files.insert(SERVER.into(), FileState::Missing);
    let plan = bed.repair(false).unwrap();
    let [write] = plan.tls_writes() else { panic!("{}", shown(&plan)) };
    assert!(write.certificate().unwrap().names.contains("balancer.test"));
}

#[test]
fn an_expired_intermediate_is_replaced_below_the_same_root() {
    let company = root("company");
    let old = Issued::new(dated(ca("old"), NOW - 900 * DAY, NOW - DAY), Some(&company));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&old, &company]);
    bed.put(CA, &[&company]);
    bed.put(PEER_CA, &[&company]);
    bed.set_tls("", &[&[&Issued::new(ca("new"), Some(&company))], &[&company]]);
    let plan = bed.repair(false).unwrap();
    assert!(plan.applyable && plan.tls_writes().len() == 6, "{}", shown(&plan));
}

#[test]
fn one_slow_clock_blocks_no_repair() {
    let own = Issued::new(dated(ca("own"), NOW - 9 * DAY, NOW + 900 * DAY), None);
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.host(3).readiness.time = Some(NOW - 30 * DAY);
    assert!(bed.repair(false).is_none());
    bed.host(2).readiness.files.insert(SERVER.into(), FileState::Missing);
    let plan = bed.repair(false).unwrap();
    assert!(plan.applyable && plan.tls_writes().len() == 1, "{}", shown(&plan));
}

#[test]
fn a_slow_clock_that_rejects_a_peer_is_named() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m4", &[&own]);
    bed.host(4).readiness.time = Some(NOW - 30 * DAY);
    bed.assert_refuses("E0522", "the clock of m4 shows");
    bed.assert_refuses("E0522", "correct the clock that is wrong");
}

#[test]
fn a_name_goes_only_if_an_apply_has_seen_it_in_the_file() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.issue_all(&[&own], &["listed.test", "other.test"], (NOW - DAY, NOW + 300 * DAY));
    bed.set_tls("names: [Listed.test]", &[&[&own]]);
    assert!(!bed.apply_trust().needs_run());

    bed.set_tls("", &[&[&own]]);
    let plan = bed.planned();
    let names: Vec<_> =
        plan.tls_writes().iter().map(|it| it.certificate().unwrap().names.clone()).collect();
    assert_eq!(names, [1, 2, 3].map(|host| [format!("10.0.0.{host}"), "other.test".into()].into()));
}

#[test]
fn peers_get_the_marker_before_any_member_demands_it() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.ask_for("ETCD_PEER_CERT_ALLOWED_HOSTNAME", "member.etcdplan.invalid");
    let plan = bed.apply_trust();
    assert_says(&plan, "peers with any name in their certificate lose access to the peer port");
    let has_marker = |it: &&TlsWrite| {
        it.path == PEER && it.certificate().unwrap().names.contains("member.etcdplan.invalid")
    };
    assert_eq!(
        (plan.tls_writes().len(), plan.tls_writes().iter().filter(has_marker).count()),
        (3, 3)
    );
}

#[test]
fn nothing_is_issued_that_would_not_last() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.set_tls("lifetime: 6m", &[&[&own]]);
    bed.assert_refuses("E0362", "less than a day");

    let early =
        Issued::for_key(dated(ca("own"), NOW + DAY, NOW + 900 * DAY), own.key.clone(), None);
    bed.set_tls("names: [db.test]", &[&[&early]]);
    bed.assert_refuses("E0362", "is not valid before");
}

#[test]
fn a_new_certificate_repairs_without_a_quorum() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    assert!(bed.repair(false).is_none());
    bed.set_tls("names: [db.test]", &[&[&own]]);
    assert!(bed.repair(false).is_none());

    for (dates, words) in [
        ((NOW - 9 * DAY, NOW - DAY), "has expired"),
        ((NOW + DAY, NOW + 300 * DAY), "is not valid yet"),
    ] {
        bed.issue_all(&[&own], &[], dates);
        let plan = bed.repair(false).unwrap();
        assert_says(&plan, words);
        assert!(plan.applyable && plan.tls_writes().len() == 6 && plan.joint_restarts().is_empty());
    }

    bed.issue_all(&[&own], &["db.test"], (NOW - DAY, NOW + 300 * DAY));
    bed.put(PEER, &[&Issued::new(leaf("member", &["only.a.name"]), Some(&own))]);
    assert_says(&bed.repair(false).unwrap(), "lacks a name that is in use");
    bed.put(PEER, &[&Issued::new(leaf("member", &["10.0.0.1"]), Some(&root("foreign")))]);
    assert_says(&bed.repair(false).unwrap(), "is from a CA that no member trusts");
}

#[test]
fn an_expired_ca_is_replaced_with_one_restart_of_all_members() {
    let old = Issued::new(dated(ca("old"), NOW - 900 * DAY, NOW - DAY), None);
    let mut bed = Bed::with_tls("m1 m2 m3", &[&old]);
    bed.issue_all(&[&old], &["balancer.test"], (NOW - 900 * DAY, NOW + 300 * DAY));
    assert_says(&bed.repair(true).unwrap(), "the CA CN=old expired on");

    for new in [Issued::for_key(ca("old"), old.key.clone(), None), root("new")] {
        bed.set_tls("", &[&[&new]]);
        assert_eq!(codes(&bed.repair(false).unwrap().findings).matches('E').count(), 1);
        assert_says(&bed.repair(false).unwrap(), "E0376");
        let plan = bed.repair(true).unwrap();
        assert!(plan.applyable && plan.joint_restarts().len() == 3, "{}", shown(&plan));
        for write in plan.tls_writes() {
            match &write.content {
                TlsContent::Authorities(file) => assert_eq!(file.pem, parsed(&[&new]).to_pem()),
                TlsContent::Certificate(own) => assert!(own.names.contains("balancer.test")),
            }
        }
    }

    // The run was interrupted after it had written the files, and restarted m1.
    let new = root("new");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&new]);
    for host in 2..=3 {
        let readiness = &mut bed.host(host).readiness;
        let changed = ChangedFile { change: FileChange::Written, process_start: NOW - DAY };
        readiness.changed_files = [CA, PEER_CA].map(|path| (path.into(), changed)).into();
        readiness.loaded_cas = [CA, PEER_CA].map(|path| (path.into(), parsed(&[&old]))).into();
    }
    let plan = bed.repair(true).unwrap();
    assert!(plan.applyable && plan.tls_writes().is_empty(), "{}", shown(&plan));
    assert_eq!(plan.joint_restarts(), ["m2".into(), "m3".into()]);
}

#[test]
fn a_new_member_accepts_what_its_peers_accept() {
    let (own, apps) = (root("own"), root("apps"));
    for (of_peers, of_new, words) in [
        (vec![&own, &apps], vec![&own], "would reject certificates from CN=apps"),
        (vec![&own], vec![&own, &apps], "would accept certificates from CN=apps"),
    ] {
        let mut bed = Bed::with_tls("m1 m2 m4", &[&own]);
        bed.topology.tls = None;
        bed.topology.members.iter_mut().for_each(|entry| entry.host.has_tls_section = false);
        bed.put(CA, &of_peers);
        let of_model = bed.host(1).readiness.files.clone();
        bed.host(4).readiness.files.extend(of_model);
        let certificate = Issued::new(leaf("member", &["10.0.0.4"]), Some(&own));
        bed.put_certificate(4, SERVER, parsed(&[&certificate]));
        bed.put_certificate(4, PEER, parsed(&[&certificate]));
        bed.put_certificate(4, CA, parsed(&of_new));
        bed.assert_refuses("E0379", words);
    }
}
