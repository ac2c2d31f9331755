//! Plan documents: built from the files in `examples/`, saved, loaded and tampered with.

use std::fmt::Write as _;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use etcdplan::internal::{
    ClusterId, DataPolicy, Depth, Finding, Health, Journal, LastApply, LiveMember, MemberId, Name,
    Observation, Plan, Progress, Requests, Size, Topology, Url, Urls, json, load, report_of_plan,
    status, text,
};
use serde_json::{Value, json};

use crate::plans::{planned, told};
use crate::shared::notation::Notation as _;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;

fn example(file: &str, live: &str) -> Plan {
    let file = format!("examples/{file}.yaml");
    let wanted = load(&file, &fs::read(&file).unwrap()).unwrap().topology;
    let live = fs::read_to_string(format!("examples/live/{live}.json")).unwrap();
    build(&wanted, &Observation::from_json(&live).unwrap(), &PlanOptions::default())
}

#[test]
fn examples() {
    let mut all = String::new();
    for live in ["healthy", "infra2-dead"] {
        for file in ["as-it-is", "grow", "move", "replace", "shrink"] {
            let plan = example(file, live);
            write!(all, "{file}.yaml on live/{live}.json\n{}", told(&plan)).unwrap();
        }
    }
    crate::compare("examples.txt", include_str!("examples.txt"), &all);
}

#[test]
fn a_saved_plan_is_the_same_plan() {
    for (file, live) in [("replace", "healthy"), ("move", "infra2-dead"), ("as-it-is", "healthy")] {
        let plan = example(file, live);
        let read = Plan::from_json(&json::write(&plan)).unwrap();
        assert_eq!(json::write(&read), json::write(&plan));
        assert_eq!(read.stages, plan.stages);
    }
}

/// Modifies a plan, recomputes its id, and loads it.
fn signed(change: impl FnOnce(&mut Value)) -> Result<Plan, Vec<Finding>> {
    let mut plan = serde_json::to_value(example("replace", "healthy")).unwrap();
    change(&mut plan);
    let mut signed: Plan = serde_json::from_value(plan.clone()).unwrap();
    signed.plan_id.clear();
    plan["planID"] = json::digest(&signed).into();
    Plan::from_json(&plan.to_string())
}

fn tampered(change: impl FnOnce(&mut Value)) -> Finding {
    signed(change).unwrap_err().remove(0)
}

/// Editing the list of changes cannot hide a step from the report.
#[test]
fn what_people_approve_follows_from_the_steps() {
    let plan = signed(|plan| {
        for change in plan["changes"].as_array_mut().unwrap() {
            change["kind"] = json!("keep");
        }
    });
    let told = text(&report_of_plan(&plan.unwrap()), Depth::Normal);
    let told = anstream::adapter::strip_str(&told).to_string();
    assert!(told.contains("\n  - infra1  http://192.0.2.12:2380  leader\n"), "{told}");
    assert!(told.contains("\nPlan: 1 to add, 0 to change, 1 to destroy.\n"), "{told}");
}

#[test]
fn a_plan_that_says_what_it_does_not_do_is_refused() {
    let changes: [fn(&mut Value); 8] = [
        |plan| plan["limits"]["minCanLose"] = json!(-1),
        |plan| plan["summary"]["destroy"] = json!(0),
        |plan| plan["steps"][4]["after"]["voters"] = json!(4),
        |plan| plan["steps"][4]["memberID"] = json!("5f4f6fea49042551"),
        |plan| plan["steps"][1]["by"] = json!("api"),
        |plan| plan["changes"][1]["memberID"] = json!("1c97f4d50f4ecbd9"),
        |plan| plan["changes"][1]["member"] = json!("infra1"),
        |plan| drop(plan["steps"].as_array_mut().unwrap().pop()),
    ];
    for change in changes {
        assert_eq!(tampered(change).code, "E0413");
    }
    let remove_first = |plan: &mut Value| plan["steps"].as_array_mut().unwrap().swap(0, 4);
    assert_eq!(tampered(remove_first).code, "E0413");
    let text = json::write(&example("replace", "healthy"));
    for (from, to, code) in [
        ("192.0.2.14", "192.0.2.41", "E0413"),
        ("\"promote\"", "\"explode\"", "E0411"),
        ("\"formatVersion\": \"3\"", "\"formatVersion\": \"4\"", "E0411"),
        (r#""destroy": 1"#, r#""destroy": 0"#, "E0413"),
        (r#""canLose": 1"#, r#""canLose": 9"#, "E0413"),
        (r#""applyable""#, r#""approved": true, "applyable""#, "E0413"),
    ] {
        assert_eq!(Plan::from_json(&text.replace(from, to)).unwrap_err()[0].code, code);
    }
}

/// m2 was replaced by hand, with the same address and name.
#[test]
fn another_member_in_the_place_of_one_that_stays_is_a_stranger() {
    let plan = planned(THREE, "m1 m2 m3 --restart m2");
    let mut live = plan.base.clone();
    assert_eq!(plan.position(&plan.observed(&live)), Some(0));
    live.members[1].id = MemberId(7);
    assert_eq!(plan.position(&plan.observed(&live)), None);
}

/// The plan was made at raft index 100, and the cluster is now at 500.
#[test]
fn an_old_plan_undoes_nothing() {
    let mut plan = planned(THREE, "m1 m2 m4");
    plan.base.raft_index = Some(100);
    let (own, other) = (plan.plan_id.as_str(), "another");
    for (plan_id, raft_index, finished, live, code) in [
        (other, 90, true, THREE, ""),
        (other, 200, true, THREE, "E0422"),
        (other, 200, false, THREE, "E0422"),
        (other, 200, true, "voters=(m1* m2 m4)", ""),
        (own, 200, false, THREE, ""),
        (own, 200, true, THREE, "E0422"),
        (own, 200, true, "voters=(m1* m2 m4)", ""),
        // The cluster was restored from a backup, which reset its raft index.
        (other, 900, true, THREE, ""),
    ] {
        let last = LastApply { plan_id: plan_id.into(), by: "bob".into(), raft_index, finished };
        let live = live.notation();
        let seen = Observation { raft_index: Some(500), last_apply: Some(last), ..live };
        let mut known = Progress::new(&plan, seen);
        let cluster = plan.observed(&known.last_observation);
        let told = known.check_age(cluster).map_or_else(|it| it.code, |_| "".into());
        assert_eq!(told, code, "{:?}", known.last_observation);
    }
}

#[test]
fn every_plan_tells_of_an_apply_that_has_not_finished() {
    let by = "alice on bastion".into();
    let last = LastApply { plan_id: "3f2a".into(), by, raft_index: 7, finished: false };
    let live = Observation { last_apply: Some(last), ..THREE.notation() };
    let plan = build(&"m1 m2 m3".notation(), &live, &PlanOptions::default());
    let told = "an apply has not finished: alice on bastion, plan 3f2a";
    assert_eq!(plan.findings[0].message.as_str(), told);
    assert_eq!(status(&live, "prod-eu").notes[0].as_str(), told);
}

#[test]
fn a_journal_that_others_can_write_is_not_read() {
    let (folder, plan) = (tempfile::tempdir().unwrap(), example("replace", "healthy"));
    drop(Journal::open(folder.path(), &plan).unwrap());
    let journals = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
    let journal = fs::read_dir(journals).unwrap().next().unwrap().unwrap().path();
    fs::set_permissions(&journal, Permissions::from_mode(0o666)).unwrap();
    assert_eq!(Journal::open(folder.path(), &plan).unwrap_err().code, "E0433");
}

#[test]
fn a_plan_names_the_endpoints_that_come_and_leave() {
    let plan = example("replace", "healthy");
    let (come, leave) = plan.endpoints();
    assert_eq!(come, Urls::observed(&["http://192.0.2.14:2379"]));
    assert_eq!(leave, Urls::observed(&["http://192.0.2.12:2379"]));
    assert!(format!("{:?}", report_of_plan(&plan)).contains("--until 4"));
}

fn refused(
    live: &str,
    wanted: &str,
    change: impl FnOnce(&mut Topology, &mut PlanOptions),
) -> String {
    let (mut wanted, mut options) = (wanted.notation(), PlanOptions::default());
    change(&mut wanted, &mut options);
    build(&wanted, &live.notation(), &options).findings[0].to_string()
}

const THREE: &str = "voters=(m1* m2 m3)";

#[test]
fn a_file_for_another_cluster() {
    let told = refused(THREE, "m1 m2", |wanted, _| wanted.cluster.id = Some(ClusterId::new(7)));
    let expected = "E0201: this is not the cluster in the file
  in the file: 0000000000000007
  live: 000000000000001d
  help: correct `cluster.id`, or the endpoints";
    assert_eq!(told, expected);
}

#[test]
fn a_flag_names_nobody_of_the_file() {
    let asked = |name: &str| {
        let restart = [name.into()].into();
        let requests = Requests { restart, ..Requests::default() };
        refused(THREE, "m1 m2 m3", |_, options| options.requests = requests)
    };
    assert_eq!(asked("n3"), "E0210: the file has no member `n3`\n  help: did you mean `m3`?");
    let known = "E0210: the file has no member `elsewhere`\n  help: its members are m1, m2, m3";
    assert_eq!(asked("elsewhere"), known);
}

#[test]
fn an_id_that_is_nobodys_or_somebody_elses() {
    let pin = |id| {
        move |wanted: &mut Topology, _: &mut PlanOptions| wanted.members[0].id = Some(MemberId(id))
    };
    let nobody = "E0202: no live member has the id 0000000000000009 of m1
  help: delete `id:` from m1";
    assert_eq!(refused(THREE, "m1 m2 m3", pin(9)), nobody);
    let another = "E0203: the id and the peer URLs of m1 belong to two different members
  by id: 0000000000000002
  by peer URLs: 0000000000000001 (m1)
  help: correct `id:` or `peerURLs:` of m1
  help: add `id: 0000000000000001` to the file's entry for the live member m1";
    assert_eq!(refused(THREE, "m1 m2@12 m3", pin(2)), another);
}

/// Two members share a machine, and the file sets one data directory for all members.
#[test]
fn a_directory_that_another_member_may_use_is_not_cleared() {
    let (mut wanted, mut live): (Topology, Observation) = ("m1 m2".notation(), THREE.notation());
    wanted.policy.wipe_removed = true;
    wanted.host.data_dir = Some("/var/lib/etcd".into());
    let steps = |wanted: &Topology, live: &Observation| {
        let plan = build(wanted, live, &PlanOptions::default());
        plan.steps.iter().map(|step| step.action.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(steps(&wanted, &live), ["remove m3", "stop m3", "wipe m3"]);
    live.members[2].peer_urls = Urls::observed(&["http://10.0.0.1:2390"]);
    wanted.members[0].host.data_dir = wanted.host.data_dir.clone();
    assert_eq!(steps(&wanted, &live), ["remove m3", "stop m3"]);
}

/// `data: copy` stays in the file after the move.
#[test]
fn another_name_for_clients_is_no_move() {
    let mut wanted: Topology = "m1 m2/copy m3".notation();
    wanted.members[1].client_urls = Urls::observed(&["http://m2.example:2379"]);
    let plan = build(&wanted, &THREE.notation(), &PlanOptions::default());
    assert_eq!(plan.steps[0].action.to_string(), "restart m2");
}

/// Plans to replace m3 with m4, after `change` edits the topology and the observation. Returns the first
/// finding and the steps.
fn told_of_m4(change: impl FnOnce(&mut Topology, &mut Observation)) -> (String, String) {
    let (mut wanted, mut live): (Topology, Observation) = ("m1 m2 m4".notation(), THREE.notation());
    change(&mut wanted, &mut live);
    let plan = build(&wanted, &live, &PlanOptions { allow_outage: true, ..PlanOptions::default() });
    let told = plan.findings.first().map_or_default(ToString::to_string);
    let allowed = plan.steps.iter().filter(|_| plan.applyable);
    let steps: Vec<_> = allowed.map(|step| step.action.to_string()).collect();
    (told, steps.join(", "))
}

/// The observation includes DNS results.
#[test]
fn nobody_joins_at_a_machine_that_has_another_name() {
    let at = |url: &str, name: &str, machine: usize| {
        told_of_m4(|wanted, live| {
            let address = format!("10.0.0.{machine}");
            live.addresses = [("node.example".to_owned(), [address].into())].into();
            wanted.members[2].name = name.into();
            wanted.members[2].peer_urls = Urls::observed(&[url]);
        })
    };
    let named = |name, machine| at("http://Node.example:2380", name, machine);
    let expected = "E0205: m4 cannot join at `http://Node.example:2380`: that is the same host and port as `http://10.0.0.3:2380`
  help: if you mean the member that already runs there: use `http://10.0.0.3:2380` in the file
  help: if you mean another machine: correct its address, in DNS or in the file";
    assert_eq!(named("m4", 3), (expected.to_owned(), String::new()));
    assert_eq!(at("http://10.0.0.3:2380", "m4", 3).1, "restart m4");
    assert!(named("m4", 4).1.starts_with("addLearner m4, start m4, promote m4"));
    // DNS that resolves every name to the same address proves nothing.
    let (_, steps) = told_of_m4(|wanted, live| {
        let names = ["m1", "m2", "m3", "m4"].map(|name| format!("{name}.example"));
        let urls = names.clone().map(|name| Urls::observed(&[format!("http://{name}:2380")]));
        live.addresses = names.map(|name| (name, ["10.0.0.9".to_owned()].into())).into();
        for (member, urls) in live.members.iter_mut().zip(&urls) {
            member.peer_urls = urls.clone();
        }
        for (member, at) in wanted.members.iter_mut().zip([0, 1, 3]) {
            member.peer_urls = urls[at].clone();
        }
    });
    assert!(steps.starts_with("addLearner m4, start m4, promote m4"), "{steps}");

    // Switching a member between its address and its host name is not a move, even if only half applied.
    assert_eq!(named("m3", 3).1, "updatePeerURLs m3, restart m3");
    let (_, steps) = told_of_m4(|wanted, live| {
        *wanted = "m1 m2 m3/copy".notation();
        live.addresses = [("node.example".to_owned(), ["10.0.0.3".to_owned()].into())].into();
        live.members[2].client_urls = Urls::observed(&["http://node.example:2379"]);
    });
    assert_eq!(steps, "restart m3");
}

/// An address change was half applied, and then the file was reverted to the old address.
#[test]
fn a_member_that_nobody_finds_at_its_new_address_has_not_moved() {
    let back = |health| {
        told_of_m4(|wanted, live| {
            *wanted = "m1 m2 m3".notation();
            live.members[2].peer_urls = Urls::observed(&["http://10.0.0.13:2380"]);
            live.members[2].health = health;
        })
    };
    assert!(back(Health::Healthy).0.starts_with("E0205: cannot tell"));
    assert_eq!(back(Health::Isolated).1, "updatePeerURLs m3, restart m3");
}

/// Its etcd still advertises the old address. It keeps its data.
#[test]
fn a_machine_that_was_renumbered_is_not_another_one() {
    let renumbered = |endpoint: &str, health| {
        told_of_m4(|wanted, live| {
            *wanted = "m1 m2 m3@13".notation();
            live.members[2].endpoint = Some(Url::observed(endpoint));
            live.members[2].health = health;
        })
    };
    let (old, new) = ("http://10.0.0.3:2379", "http://10.0.0.13:2379");
    assert_eq!(renumbered(new, Health::Isolated).1, "updatePeerURLs m3, restart m3");
    // Its peers have not noticed yet, or a proxy answers at the new address.
    assert!(renumbered(new, Health::Healthy).0.starts_with("E0205: cannot tell"));
    assert!(renumbered(old, Health::Isolated).1.contains("addLearner m3"));
}

/// `localhost` is etcd's default. Peers cannot reach it, so the plan corrects it before others join.
#[test]
fn a_member_at_localhost_is_corrected_first() {
    let grown = |url: &str| {
        told_of_m4(|wanted, live| {
            wanted.cluster.id = Some(live.cluster_id);
            live.members.truncate(1);
            live.members[0].peer_urls = Urls::observed(&["http://localhost:2380"]);
            live.members[0].client_urls = Urls::observed(&["http://localhost:2379"]);
            wanted.members[0].peer_urls = Urls::observed(&[url]);
        })
    };
    let (told, steps) = grown("http://localhost:2380");
    assert!(told.starts_with("E0328") && steps.is_empty(), "{told}");
    assert!(told.ends_with("write the address of its machine into `peerURLs` of m1"), "{told}");
    let (_, steps) = grown("http://10.0.0.1:2380");
    assert!(steps.starts_with("updatePeerURLs m1, restart m1, addLearner m2"), "{steps}");
}

/// m1 answers at its new address. Growing first would be safer by the numbers, but nobody could join.
#[test]
fn a_renumbered_member_is_corrected_first() {
    let (told, steps) = told_of_m4(|wanted, live| {
        live.members[0].peer_urls = Urls::observed(&["http://10.9.9.9:2380"]);
        wanted.members[0].data = DataPolicy::InPlace;
    });
    assert!(steps.starts_with("updatePeerURLs m1, "), "{told}{steps}");
}

#[test]
fn a_quota_that_would_stop_all_writes() {
    const GIB: u64 = 1 << 30;
    let judge = |bytes: &str, size, others| {
        let env = [("ETCD_QUOTA_BACKEND_BYTES".to_owned(), bytes.to_owned())].into();
        let (told, steps) = told_of_m4(|wanted, live| {
            wanted.members[2].host.env = env;
            (live.members[0].db_size, live.members[0].quota) = (Some(Size(size)), others);
        });
        let is_told = told.starts_with("E0343: m4 would have a quota of");
        let help = told.rsplit('"').nth(1).filter(|_| is_told).map(str::to_owned);
        (help, !steps.is_empty())
    };
    let quota = |gib| Some(Size(gib * GIB));
    for (bytes, size, others, is_told, is_allowed) in [
        ("16777216", 24 << 20, quota(1), true, false),
        ("0x100_0000", 24 << 20, quota(1), true, false),
        ("16777216", 24 << 20, None, true, false),
        ("16777216", 24 << 20, Some(Size(16 << 20)), true, true),
        ("0", GIB, quota(4), true, true),
        ("0", GIB, quota(2), false, true),
        ("-1", GIB, quota(4), false, true),
    ] {
        let (help, allowed) = judge(bytes, size, others);
        assert_eq!((help.is_some(), allowed), (is_told, is_allowed), "{bytes} {size} {others:?}");
        assert!(help.is_none_or(|bytes| judge(&bytes, size, others) == (None, true)));
    }
}

/// Recordings and topology files are untrusted input, and are read without confirmation.
#[test]
fn a_thousand_members_are_no_cluster() {
    let member = |n: usize| {
        let url = |port| format!("http://10.0.{}.{}:{port}", n / 250, n % 250 + 1);
        format!("- {{ name: m{n}, peerURLs: [{}], clientURLs: [{}] }}\n", url(2380), url(2379))
    };
    let members: String = (0..1001).map(member).collect();
    let file = format!("apiVersion: etcdplan/v1\ncluster: {{ name: t }}\nmembers:\n{members}");
    let told = load("file.yaml", file.as_bytes()).unwrap_err();
    assert_eq!(told.iter().map(|it| &*it.code).collect::<Vec<_>>(), ["E0211"]);

    let mut live: Observation = THREE.notation();
    let one = live.members[0].clone();
    live.members.extend((10..1010).map(|id| LiveMember { id: MemberId(id), ..one.clone() }));
    live.format_version = "2".to_owned();
    let told = Observation::from_json(&json::write(&live)).unwrap_err().to_string();
    assert!(told.starts_with("E0211"), "{told}");
}

/// etcd lists the members by host name, and the file by IP address. Two hosts count as different machines
/// only if their addresses are known to differ.
#[test]
fn a_healthy_member_is_not_replaced_at_its_own_place() {
    let known = |name: &str,
                 addresses: &[(&str, &str)],
                 change: fn(&mut Topology, &mut PlanOptions)| {
        let (mut wanted, mut live): (Topology, Observation) =
            ("m1 m2 m3".notation(), THREE.notation());
        for (n, member) in live.members.iter_mut().enumerate() {
            let url = |port| format!("http://{}:{port}", name.replace('#', &(n + 1).to_string()));
            member.peer_urls = Urls::observed(&[url(2380)]);
            if name == "infra#" {
                member.client_urls = Urls::observed(&[url(2379)]);
            }
        }
        let addresses = addresses.iter().map(|(name, at)| ((*name).into(), [(*at).into()].into()));
        live.addresses = addresses.collect();
        wanted.cluster.id = Some(live.cluster_id);
        let mut options = PlanOptions::default();
        change(&mut wanted, &mut options);
        let plan = build(&wanted, &live, &options);
        let told = plan.findings.first().map_or_default(ToString::to_string);
        (told, plan.steps.iter().map(|step| format!("{}, ", step.action)).collect::<String>())
    };
    let is_in_place =
        |steps: &str| steps.contains("updatePeerURLs m1") && !steps.contains("remove");
    // The client URLs match. Debian resolves a machine's own name to 127.0.1.1.
    for addresses in [&[][..], &[("infra1.internal", "127.0.1.1")]] {
        let (told, steps) = known("infra#.internal", addresses, |_, _| ());
        assert!(is_in_place(&steps), "{told}{steps}");
    }
    // A member that the file renames is not replaced either.
    let (told, steps) = known("infra#.internal", &[], |wanted, _| {
        wanted.members.iter_mut().for_each(|it| it.name = format!("new-{}", it.name).into());
    });
    assert!(steps.contains("updatePeerURLs new-m1") && !steps.contains("remove"), "{told}{steps}");

    // The evidence is missing or contradictory.
    for addresses in [&[][..], &[("infra1", "127.0.1.1")]] {
        let (told, steps) = known("infra#", addresses, |_, _| ());
        let expected = "E0205: cannot tell whether `http://10.0.0.1:2380` and `http://infra1:2380` are the same machine
  help: if m1 stays on its machine: add `data: inPlace`, or write `http://infra1:2380`
  help: if it moves to another machine: `--replace m1`";
        assert_eq!((&*told, &*steps), (expected, ""));
    }
    let at_odds = [("infra1.internal", "10.0.0.9")];
    assert!(known("infra#.internal", &at_odds, |_, _| ()).0.starts_with("E0205"));
    let (_, steps) = known("infra#", &[], |wanted, _| {
        wanted.members.iter_mut().for_each(|member| member.data = DataPolicy::InPlace);
    });
    assert!(is_in_place(&steps), "{steps}");
    let (_, steps) = known("infra#", &[], |wanted, _| {
        for (n, member) in wanted.members.iter_mut().enumerate() {
            member.peer_urls = Urls::observed(&[format!("http://infra{}:2380", n + 1)]);
        }
    });
    assert!(steps.starts_with("restart"), "{steps}");
    let (_, steps) = known("infra#", &[], |_, options| {
        options.requests.replace = ["m1", "m2", "m3"].map(Name::from).into();
    });
    assert!(steps.starts_with("addLearner"), "{steps}");
}

/// Each member has its own port, so the shared address is not a load balancer.
#[test]
fn three_members_on_one_machine_stay_there() {
    let (mut wanted, mut live): (Topology, Observation) =
        ("m1@9:2380 m2@9:3380 m3@9:4380".notation(), THREE.notation());
    wanted.cluster.id = Some(live.cluster_id);
    live.addresses = [("box".to_owned(), ["10.0.0.9".to_owned()].into())].into();
    for (member, wanted) in live.members.iter_mut().zip(&mut wanted.members) {
        let port = wanted.peer_urls.first().unwrap().port().unwrap();
        member.peer_urls = Urls::observed(&[format!("http://box:{port}")]);
        member.client_urls = Urls::observed(&[format!("http://box:{}", port - 1)]);
        wanted.client_urls = Urls::observed(&[format!("http://10.0.0.9:{}", port - 1)]);
    }
    let plan = build(&wanted, &live, &PlanOptions::default());
    let steps: Vec<_> = plan.steps.iter().map(|step| step.action.to_string()).collect();
    assert_eq!(steps[..2], ["updatePeerURLs m2", "restart m2"], "{:?}", plan.findings);
    assert!(plan.steps.iter().all(|step| !step.action.to_string().starts_with("remove")));
}
