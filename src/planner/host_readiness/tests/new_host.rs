//! What a new host lacks is one refusal, or work for the `prepare` hook. Everything else is refused either way.

use super::fixture::{Bed, FILE};
use crate::base::finding::{Code, Severity};
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, Name};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{
    Certificate, DataState, FileState, GeneratedFile, ListeningSocket, PeerReachability,
    Supervisor, WalOwner,
};
use crate::plan::Plan;
use crate::planner::progress::stale::prepare_hook::check_authorities;

const CERTIFICATE: &str = "/pki/node4.pem";

impl Bed {
    /// m4 takes the place of m3, on a host that has nothing of etcd.
    fn bare() -> Self {
        let mut bed = Self::replacement();
        let host = bed.host(4);
        (host.supervisor, host.stored, host.readiness.version) = (Supervisor::Unknown, None, None);
        host.readiness.files.insert(CERTIFICATE.into(), FileState::Missing);
        bed
    }
}

fn unprepared(plan: &Plan) -> Vec<&Name> {
    plan.unprepared_hosts().iter().map(|host| &host.member).collect()
}

#[test]
fn one_refusal_lists_all_that_a_bare_host_lacks() {
    insta::assert_snapshot!(Bed::bare().findings(), @r"
    E0512: `10.0.0.4` is not prepared for m4
      `10.0.0.4` needs etcd 3.5.30, the user `etcd` and the unit `etcd.service`
      `10.0.0.4`: `/pki/node4.pem` is missing; it must be a certificate for 10.0.0.4, with serverAuth and clientAuth
      help: set all of that up on the host, and do not start etcd
      help: or let `apply` set the host up, with `install` and `tls` in the file: see `etcdplan explain E0512`
      help: if etcd is installed there, name its unit: `host.unit`
    ");
}

#[test]
fn the_hook_is_for_a_host_that_lacks_etcd_its_user_its_unit_or_a_certificate() {
    let lacks: [fn(&mut Bed); 7] = [
        |bed| *bed = Bed::bare(),
        |bed| bed.host(4).readiness.version = "3.5.16".parse().ok(),
        |bed| bed.host(4).readiness.version = "3.6.4".parse().ok(),
        |bed| bed.host(4).readiness.lacks_account = true,
        |bed| bed.host(4).readiness.time = Some(201),
        |bed| _ = bed.host(4).readiness.files.insert(CERTIFICATE.into(), FileState::Empty),
        |bed| {
            bed.topology.cluster.version = "3.5.30".parse().ok();
            bed.host(4).readiness.version = "3.5.31".parse().ok();
        },
    ];
    for (case, lack) in lacks.into_iter().enumerate() {
        let mut bed = Bed::replacement();
        lack(&mut bed);
        let plan = bed.with_hook().planned();
        assert!(plan.applyable, "{case}: {:?}", plan.findings);
        assert_eq!(unprepared(&plan), [&Name::from("m4")], "{case}");
        assert_eq!(plan.settings(), Some(&[][..]), "{case}");
    }

    let ready = Bed::replacement().with_hook().planned();
    assert!(unprepared(&ready).is_empty() && !ready.settings().unwrap().is_empty());
}

#[test]
fn the_hook_excuses_nothing_else() {
    let faults: [fn(&mut Bed); 6] = [
        |bed| {
            let owner =
                bed.host(1).data.owner.map(|own| WalOwner { cluster: ClusterId::new(9), ..own });
            (bed.host(4).data.owner, bed.host(4).data.state) = (owner, DataState::Whole);
        },
        |bed| bed.host(4).readiness.free_kib = Some(0),
        |bed| bed.host(4).forced_in = Some(FILE.to_owned()),
        |bed| bed.reach(4, "10.0.0.1:2380", PeerReachability::Refused),
        |bed| {
            let (address, program) = ("*".into(), "nginx".into());
            let listener = ListeningSocket { address, port: 2379, program, pid: Some(9) };
            bed.host(4).readiness.listeners.push(listener);
        },
        |bed| bed.hosts.0[3].probe = Err(Code::SshAccessFailed.error("off")).into(),
    ];
    for (case, fault) in faults.into_iter().enumerate() {
        let mut bed = Bed::bare().with_hook();
        fault(&mut bed);
        let plan = bed.planned();
        let refusals = plan.findings.iter().filter(|it| it.severity > Severity::Warning);
        assert_eq!(refusals.count(), 1, "{case}: {:?}", plan.findings);
    }
}

#[test]
fn the_change_id_does_not_depend_on_the_hosts() {
    let (bare, ready) = (Bed::bare().with_hook(), Bed::replacement().with_hook());
    let ids = [bare.recording(), ready.recording(), bare.live.clone().into()]
        .map(|seen| bare.plan_from(&seen).change_id().unwrap().to_owned());
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
}

#[test]
fn the_hook_gets_inherited_settings_and_no_secret() {
    let mut bed = Bed::bare().with_hook();
    bed.ask_for("ETCD_DISCOVERY_PASSWORD", "hunter2");
    bed.store(3, "ETCD_TRACING_TOKEN", "(secret)");
    let plan = bed.planned();
    let start = plan.starts_to_prepare().next().unwrap();
    let call = plan.prepare_call(start, &bed.live, Some(&bed.hosts)).unwrap();

    let inputs = call.prepare.unwrap();
    assert_eq!(call.version, Some(Version::new(3, 5, 30)));
    assert_eq!(inputs.hosts, ["10.0.0.1", "10.0.0.2", "10.0.0.4"]);
    assert_eq!(Vec::from_iter(inputs.departing_hosts), ["10.0.0.3"]);
    assert_eq!(inputs.peer_host.as_deref(), Some("10.0.0.1"));
    assert_eq!(inputs.unit.as_deref(), Some("etcd.service"));
    assert_eq!(inputs.settings[&SettingName::named("ETCD_PEER_CERT_FILE")], CERTIFICATE);
    let mut names = inputs.settings.keys().map(SettingName::as_str);
    assert!(!names.any(|name| name.ends_with("PASSWORD") || name.ends_with("TOKEN")));
}

#[test]
fn a_new_ca_under_a_running_member_stops_the_run() {
    let with_ca = |der: &str| {
        let mut bed = Bed::replacement();
        for number in [1, 4] {
            bed.store(number, "ETCD_PEER_TRUSTED_CA_FILE", "/pki/ca.pem");
            let ca = Certificate { der: der.to_owned(), ..Certificate::default() };
            bed.put_certificate(number, "/pki/ca.pem", ca);
        }
        bed
    };
    let (old, new) = (with_ca("old"), with_ca("new"));
    assert_eq!(check_authorities(&old.hosts, &old.hosts, &old.live), Ok(()));
    let stop = check_authorities(&old.hosts, &new.hosts, &old.live).unwrap_err().to_string();
    assert!(stop.contains("`/pki/ca.pem` on `10.0.0.1`") && !stop.contains("10.0.0.4"), "{stop}");
}

#[test]
fn only_an_edit_of_a_generated_file_is_warned_of() {
    let mut bed = Bed::restart();
    let file = GeneratedFile { path: FILE.to_owned(), tool: Some("Ansible".to_owned()) };
    bed.host(3).generated_files.push(file);
    assert_eq!(bed.findings(), "");

    bed.ask_of_third("ETCD_SNAPSHOT_COUNT", "20000");
    assert_eq!(bed.codes(), "W0584");
    bed.assert_finds("the next run of Ansible may undo the edit of `/etc/etcd.env`");
}
