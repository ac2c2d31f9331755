//! A cluster loses its quorum, is rolled back, loses all its data, is made anew, and gets other addresses. The
//! operator has `adopt`'s file, and the hosts have no etcdplan.

use std::fs;

use crate::bed::{self, address, cut, run, wait_for};
use crate::cluster::{await_health, endpoint, etcdctl, processes, voters};
use crate::layouts::{Layout, Syntax};
use crate::operator::{self, TOPOLOGY, apply, assert_no_changes, desk, edit, etcdplan, plan};
use crate::pace::Pace;

/// The members after the first recovery.
const HOSTS: [usize; 3] = [1, 4, 5];

pub(crate) fn at_once(layout: &Layout) {
    story(layout, Pace::AtOnce);
}

pub(crate) fn interrupted(layout: &Layout) {
    story(layout, Pace::Interrupted);
}

fn story(layout: &Layout, pace: Pace) {
    operator::adopt();
    if pace == Pace::AtOnce {
        operator::upload_whole_program();
        another_cpu_is_named_beforehand();
    }
    assert!(operator::topology()["host"]["dataDir"].is_null());
    put("first");
    two_of_three_are_lost(layout, pace);
    put("second");
    let backup = etcdplan(&format!("backup -f {TOPOLOGY} backups"), 0).stdout;
    the_cluster_is_rolled_back(backup.trim(), pace);
    a_backup_comes_onto_empty_machines(layout, backup.trim(), pace);
    a_cluster_is_made(layout, pace);
    all_addresses_change(layout, pace);
    assert_no_changes();
    for host in HOSTS {
        let left = format!(
            "ls -d /var/lib/etcdplan-* {0}/restored {0}/backup-* 2>/dev/null || true",
            layout.data_dir
        );
        let what = format!("h{host} to delete {}", run(host, &left));
        wait_for(&what, || run(host, &left).is_empty().then_some(()));
    }
}

/// The survivor starts again without a quorum, so it answers nobody.
fn two_of_three_are_lost(layout: &Layout, pace: Pace) {
    println!("== two of three are lost");
    cut(2);
    cut(3);
    bed::reboot(1);
    wait_for("the survivor", || (!processes(1).is_empty()).then_some(()));
    operator::replace(2, 4);
    operator::replace(3, 5);
    let recover = format!("recover -f {TOPOLOGY} --lost h2 --lost h3");
    etcdplan(&format!("{recover} -o lost.json"), 0).mentions(&["stop h1", "restore h1"]);
    if pace == Pace::AtOnce {
        etcdplan(&format!("{recover} -o second.json"), 0);
        what_is_lacking_stops_nothing(layout);
    }
    let confirmed = "--confirm-lost h2 --confirm-lost h3";
    let applied = with_hanging_shutdown(1, || pace.apply("lost.json", confirmed, &HOSTS));
    name_the_cluster(&applied.all);
    if pace == Pace::AtOnce {
        etcdplan(&format!("apply second.json --yes {confirmed}"), 4)
            .mentions(&["do not change that cluster"]);
    }
    assert_has(&["first"]);
}

/// Runs `work` while systemd would wait forever for etcd to stop. This has no effect on a pod or a container.
fn with_hanging_shutdown<T>(host: usize, work: impl FnOnce() -> T) -> T {
    let folder = "/run/systemd/system/etcd.service.d";
    let lines = r"[Service]\nKillSignal=SIGCONT\nTimeoutStopSec=infinity\n";
    run(
        host,
        &format!(
            "mkdir -p {folder}; printf '{lines}' >{folder}/hang.conf; systemctl daemon-reload"
        ),
    );
    let result = work();
    run(host, &format!("rm -f {folder}/hang.conf; systemctl daemon-reload"));
    result
}

fn another_cpu_is_named_beforehand() {
    let uname = "#!/bin/sh\n[ \"$1\" = -m ] && echo riscv64 || exec /bin/uname \"$@\"\n";
    bed::write(2, "/usr/local/bin/uname", uname);
    run(2, "chmod 755 /usr/local/bin/uname");
    let status = etcdplan(&format!("status -f {TOPOLOGY} --hosts"), 0);
    status.mentions(&["riscv64", "--host-program"]);
    assert_eq!(status.all.matches("W0556").count(), 1);
    assert!(!status.all.contains("the same applies"));
    run(2, "rm /usr/local/bin/uname");
}

fn what_is_lacking_stops_nothing(layout: &Layout) {
    // Without a quorum etcd never reports that it is ready, so systemd itself would restart it after 90 s.
    let drop_in = "/run/systemd/system/service.d/no-timeout.conf";
    run(1, "mkdir -p /run/systemd/system/service.d");
    bed::write(1, drop_in, "[Service]\nTimeoutStartSec=infinity\n");
    run(1, "systemctl daemon-reload");
    let before = wait_for("the survivor", || Some(processes(1)).filter(|all| !all.is_empty()));
    let line = "apply lost.json --yes --confirm-lost h2 --confirm-lost h3";
    fs::write(desk().join("other"), "for another processor").unwrap();
    etcdplan(&format!("{line} --host-program other"), 1).mentions(&["does not run on"]);
    if layout.syntax != Syntax::Manifest {
        let tools = "for tool in /usr/bin/etcd?tl /usr/local/bin/etcd?tl";
        run(1, &format!("{tools}; do [ ! -e $tool ] || chmod -x $tool; done"));
        etcdplan(line, 3).mentions(&["has no etcdutl"]);
        run(1, &format!("{tools}; do [ ! -e $tool ] || chmod +x $tool; done"));
        assert_eq!(processes(1), before);
    }
    run(1, &format!("rm {drop_in}; systemctl daemon-reload"));
}

fn the_cluster_is_rolled_back(backup: &str, pace: Pace) {
    println!("== the cluster is rolled back");
    put("mistake");
    let recover = format!("recover -f {TOPOLOGY} --backup {backup} -o back.json");
    etcdplan(&recover, 3).mentions(&["--allow-outage"]);
    etcdplan(&format!("{recover} --allow-outage"), 0).mentions(&["you lose 1 revision"]);
    fs::rename(desk().join(backup), desk().join("elsewhere")).unwrap();
    etcdplan("apply back.json --yes", 1).mentions(&["cannot read"]);
    assert_has(&["first", "mistake", "second"]);
    fs::rename(desk().join("elsewhere"), desk().join(backup)).unwrap();
    name_the_cluster(&pace.apply("back.json", "", &HOSTS).all);
    assert_has(&["first", "second"]);
}

/// Two hosts are as new. One keeps its settings, and its unit would start etcd at the next boot. The file does not
/// name the lost cluster, so nothing records its id.
fn a_backup_comes_onto_empty_machines(layout: &Layout, backup: &str, pace: Pace) {
    println!("== a backup comes onto empty machines");
    empty(layout, 1, true);
    empty(layout, 4, false);
    empty(layout, 5, true);
    plan("--bootstrap", 3).mentions(&["cluster.id", "etcdplan recover"]);
    if layout.syntax != Syntax::Manifest {
        run(4, "systemctl enable etcd");
    }
    edit(|topology| drop(topology["cluster"].as_mapping_mut().unwrap().remove("id")));
    let recover = format!("recover -f {TOPOLOGY} --backup {backup} -o empty.json");
    // A backup of etcd 3.4 still lists the members of the first cluster.
    let asked = etcdplan(&recover, 3).all;
    let former = ["h2", "h3"].into_iter().filter(|name| asked.contains(&format!("--lost {name}")));
    let flags =
        |flag: &str| former.clone().flat_map(|name| [flag, name]).collect::<Vec<_>>().join(" ");
    etcdplan(&format!("{recover} --lost h1 --lost h4 --lost h5 {}", flags("--lost")), 0);
    name_the_cluster(&pace.apply("empty.json", &flags("--confirm-lost"), &HOSTS).all);
    assert_has(&["first", "second"]);
    let foreign = format!("find {} ! -user {} -print -quit", layout.data_dir, layout.user);
    assert_eq!(run(1, &foreign), "");
}

/// No host has a manifest. Without one, etcdplan knows where kubeadm has the certificates.
fn a_cluster_is_made(layout: &Layout, pace: Pace) {
    println!("== a cluster is made");
    for host in HOSTS {
        empty(layout, host, host != 4 || layout.syntax == Syntax::Manifest);
    }
    edit(|topology| drop(topology["cluster"].as_mapping_mut().unwrap().remove("id")));
    let aside = format!("{}/member.0123456789abcdef", layout.data_dir);
    run(4, &format!("mkdir -p {aside}/snap"));
    plan("--bootstrap", 3).mentions(&["old data that was renamed"]);
    run(4, &format!("rm -r {aside}"));
    plan("--bootstrap -o new.json", 0).mentions(&["3 to add"]);
    let made = match pace {
        Pace::AtOnce => {
            apply("--bootstrap --until 2", 0);
            apply("--bootstrap", 0)
        }
        Pace::Interrupted => pace.apply("new.json", "", &HOSTS),
    };
    apply("--bootstrap", 0).mentions(&["No changes."]);
    name_the_cluster(&made.all);
    let (state, text) = (layout.syntax.spell("initial-cluster-state"), layout.settings(1).text);
    assert!(text.lines().any(|it| it.contains(&state) && it.contains("existing")), "{text}");
    put("new");
    assert_has(&["new"]);
}

fn all_addresses_change(layout: &Layout, pace: Pace) {
    println!("== all addresses change");
    let mut file = fs::read_to_string(desk().join(TOPOLOGY)).unwrap();
    let old = HOSTS.map(address);
    bed::renumber(&HOSTS);
    for (old, host) in old.iter().zip(HOSTS) {
        file = file.replace(old, &address(host));
    }
    fs::write(desk().join(TOPOLOGY), file).unwrap();
    // One etcd still runs as before. The others cannot listen any more.
    for host in [1, 5] {
        run(host, "pkill -KILL -x etcd");
    }
    etcdplan(&format!("recover -f {TOPOLOGY} -o moved.json"), 0);
    // What a shell leaves behind that was killed a moment ago.
    bed::write(1, "/var/lib/etcdplan-upload.KILLED/etcdplan", "");
    name_the_cluster(&pace.apply("moved.json", "", &HOSTS).all);
    assert_has(&["new"]);
    assert!(!layout.settings(1).text.contains(&old[0]));
}

/// Stops etcd for good and deletes all its data. A host that is `as_new` loses its settings too.
fn empty(layout: &Layout, host: usize, as_new: bool) {
    let Layout { file, data_dir, .. } = layout;
    match layout.syntax {
        Syntax::Manifest if as_new => run(host, &format!("rm {file}")),
        Syntax::Manifest => {
            run(host, &format!("mv {file} /etc/kubernetes/manifests/.etcd.yaml.stopped"))
        }
        Syntax::Variables | Syntax::Yaml if as_new => {
            run(host, &format!("systemctl disable --now etcd; rm {file}"))
        }
        Syntax::Variables | Syntax::Yaml | Syntax::ExecStart => {
            run(host, "systemctl disable --now etcd")
        }
    };
    wait_for("etcd to end", || processes(host).is_empty().then_some(()));
    run(host, &format!("find {data_dir} -mindepth 1 -delete"));
}

/// Does what the last line of a run says.
pub(crate) fn name_the_cluster(output: &str) {
    let id = output.split("cluster.id: \"").last().unwrap().split('"').next().unwrap();
    let endpoints: Vec<_> = operator::hosts().into_iter().map(endpoint).collect();
    edit(|topology| {
        topology["cluster"]["id"] = id.into();
        topology["connect"]["endpoints"] = endpoints.into();
    });
}

pub(crate) fn put(key: &str) {
    await_health(1);
    wait_for("a write", || etcdctl(1, &["put", &format!("key/{key}"), "value"]));
}

/// Every member has exactly these keys.
pub(crate) fn assert_has(keys: &[&str]) {
    use base64::Engine as _;
    assert_eq!(voters(operator::hosts()[0]), operator::hosts());
    for host in operator::hosts() {
        let found = wait_for("the keys", || etcdctl(host, &["get", "--prefix", "key/"]));
        let decode = |pair: &serde_json::Value| {
            let key = base64::prelude::BASE64_STANDARD.decode(pair["key"].as_str().unwrap());
            String::from_utf8(key.unwrap()).unwrap().replace("key/", "")
        };
        assert_eq!(found["kvs"].as_array().unwrap().iter().map(decode).collect::<Vec<_>>(), keys);
    }
}
