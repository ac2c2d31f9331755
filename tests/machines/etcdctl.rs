//! `etcdplan etcdctl` on the hosts of an adopted cluster, and `tls.admin` once authentication is on.

use std::fs;
use std::process::Command;

use crate::bed::{cut, run, wait_for, write};
use crate::cluster::{leader, status};
use crate::layouts::Layout;
use crate::operator::{
    self, Output, Run, TOPOLOGY, apply, assert_no_changes, desk, edit, etcdplan, plan,
};

/// Would be changed by any shell that took it for more than text.
const TEXT: &str = r#"it's $(id) `id` "a\b" * ~ -n é"#;

const ADMIN_KEYS: &str = "find /etc/etcd/pki -name 'etcdplan-admin*.key' -printf '%u %m'; true";

fn etcdctl(arguments: &str, code: i32) -> Output {
    etcdplan(&format!("etcdctl -q -f {TOPOLOGY} -- {arguments}"), code)
}

/// Runs a script in which `ctl` stands for `etcdplan etcdctl`, and returns its output.
fn script(text: &str) -> String {
    let text = format!(r#"ctl() {{ "$0" etcdctl -q -f {TOPOLOGY} -- "$@"; }}; {text}"#);
    crate::bed::succeed(
        Command::new("bash").args(["-ec", &text]).arg(operator::program()).current_dir(desk()),
    )
}

pub(crate) fn story(_: &Layout) {
    operator::adopt();
    apply("", 0);
    assert_eq!(etcdctl("endpoint status --cluster", 0).stdout.lines().count(), 3);
    etcdplan("etcdctl --from-host 10.77.0.12 --ssh-config ../ssh/config -- endpoint health", 0)
        .mentions(&["10.77.0.12:2379 is healthy"]);
    everything_passes_through();

    println!("== sudo logs all input and output");
    write(
        1,
        "/etc/sudoers.d/log",
        "Defaults log_input, log_output, !compress_io, logfile=/var/log/sudo\n",
    );
    everything_passes_through();
    etcdctl("put in-no-log value", 0);
    assert_eq!(
        run(
            1,
            "grep -rl in-no-log /var/log/sudo*; test -s /var/log/sudo && ls /tmp | grep tmp.; true"
        ),
        ""
    );
    run(1, "rm /etc/sudoers.d/log");

    let old = leader(&[1, 2, 3]);
    etcdctl(&format!("move-leader {:x}", status(old % 3 + 1).id), 0);
    assert_ne!(leader(&[1, 2, 3]), old);
    etcdctl(&format!("member remove {:x}", status(3).id), 3)
        .mentions(&["E0011", "apply -f bed.yaml"]);
    another_clusters_file_is_refused();

    println!("== the connection breaks");
    let watch = Run::start(&format!("etcdctl -f {TOPOLOGY} -- watch text --rev 1"));
    wait_for("an event", || {
        fs::read_to_string(desk().join("stdout")).unwrap().contains(TEXT).then_some(())
    });
    run(1, "kill -KILL $(ps -o ppid= -p $(ps -o sid= -C etcdctl))");
    let ended = watch.finish();
    ended.mentions(&["the command may have taken effect"]);
    assert_eq!(ended.code, Some(1));

    println!("== hosts go down");
    cut(1);
    leader(&[2, 3]);
    etcdctl("put left two", 0);
    cut(2);
    assert_eq!(etcdctl("get left --consistency=s --print-value-only", 0).stdout, "two\n");
}

fn everything_passes_through() {
    etcdctl(&format!("put text {}", shell_words::quote(TEXT)), 0);
    assert_eq!(etcdctl("get text --print-value-only", 0).all, format!("{TEXT}\n"));
    etcdctl("lease revoke 1", 1).mentions(&["requested lease not found"]);
    script(
        "head -c 1000000 /dev/urandom >value; ctl put binary <value; ctl get binary --print-value-only | head -c -1 | cmp - value",
    );
    assert_eq!(
        script("printf 'a\\nb\\n' | while read -r key; do ctl put $key 1; done"),
        "OK\nOK\n"
    );
    let added = script("printf 'one\\none\\n' | ctl user add ada 2>&1; ctl user delete ada");
    assert!(added.contains("User ada created") && !added.contains("stty"), "{added}");

    let mut watch = Run::start(&format!("etcdctl -f {TOPOLOGY} -- watch text --rev 1"));
    wait_for("an event", || {
        fs::read_to_string(desk().join("stdout")).unwrap().contains(TEXT).then_some(())
    });
    watch.interrupt();
    assert_eq!(watch.finish().code, None, "it dies of the signal");
    assert_eq!(run(1, "pgrep -x etcdctl; true"), "");
}

fn another_clusters_file_is_refused() {
    let own = operator::topology();
    for (field, value, code) in [("id", "00000000000000aa", "E0201"), ("name", "staging", "E0549")]
    {
        edit(|topology| topology["cluster"][field] = value.into());
        etcdctl("del text", 3).mentions(&[code]);
        edit(|topology| topology.clone_from(&own));
    }
    etcdctl("get text", 0).mentions(&["text"]);
}

/// Authentication locks etcdplan out, and `tls.admin` lets it in again.
pub(crate) fn admin(_: &Layout) {
    operator::adopt();
    edit(|topology| {
        topology.as_mapping_mut().unwrap().remove("connect");
        topology["tls"] = serde_yaml::from_str("{ ca: ../ca.crt, caKey: ../ca.key }").unwrap();
    });
    apply("", 0);
    assert_eq!(run(1, ADMIN_KEYS), "");
    script("ctl user add root --no-password; ctl user grant-role root root; ctl auth enable");
    Run::start(&format!("apply -f {TOPOLOGY} --yes --restart h1"))
        .finish()
        .mentions(&["tls.admin"]);
    Run::start(&format!("etcdctl -f {TOPOLOGY} -- put a b")).finish().mentions(&["tls.admin"]);

    edit(|topology| topology["tls"]["admin"] = true.into());
    apply("", 0).mentions(&["CN=root"]);
    assert_eq!([1, 2, 3].map(|host| run(host, ADMIN_KEYS)), ["root 600"; 3]);
    assert_no_changes();
    apply("--restart h1", 0);

    script("ctl user add al:one; ctl user get al");
    assert_eq!(script("ctl put a b --user al </dev/null >&2 || echo $?"), "3\n");
    assert_eq!(etcdctl("get a", 0).stdout, "");
    operator::set_variable("ETCD_CLIENT_CERT_AUTH", "false");
    plan("", 3).mentions(&["E0357", "tls.admin"]);
    operator::set_variable("ETCD_CLIENT_CERT_AUTH", "true");
    apply("", 0);

    let doctor = || Run::start(&format!("doctor -f {TOPOLOGY} --no-keys")).finish().all;
    assert!(!doctor().contains("23150"));
    etcdctl("user add h1 --no-password", 0);
    assert!(doctor().contains("23150"));

    edit(|topology| topology["tls"]["admin"] = false.into());
    apply("", 3).mentions(&["E0357", "authentication would lock etcdplan out"]);
    etcdctl("auth disable", 0);
    plan("", 0).mentions(&["etcdplan-admin", "is deleted last"]);
    apply("", 0);
    assert_eq!([1, 2, 3].map(|host| run(host, ADMIN_KEYS)), [""; 3]);
    assert_no_changes();
}
