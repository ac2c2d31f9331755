//! The section "Ansible" of `docs/reference/drivers.md`, with real Ansible.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_yaml::Value;

use crate::bed::{self, address, folder, succeed};
use crate::cluster::{process, voters};
use crate::layouts::Layout;
use crate::operator::{self, apply, desk};
use crate::writers::Writers;

/// Would be run by a shell, by Jinja or by systemd, if any of them took it for more than text.
const TEXT: &str = r#"{{ 1 + 1 }} $(id) "a\b" %n"#;

/// The hosts' network has no mirror, so this comes before the bed.
pub(crate) fn install() {
    if Command::new("ansible-playbook").arg("--version").output().is_err() {
        succeed(Command::new("tools/install").args(["a trial runs Ansible", "ansible-core"]));
    }
}

pub(crate) fn run(_: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    follow_the_page();
    operator::set_variable("ETCD_NOTE", TEXT);
    operator::edit(|topology| topology["policy"]["wipeRemoved"] = true.into());
    operator::replace(3, 4);
    let before = [1, 2].map(process);
    apply("", 0).mentions(&["verified: 3 of 3"]);

    assert_eq!(voters(4), [1, 2, 4]);
    assert!(process(1) != before[0] && process(2) != before[1]);
    for host in [1, 2, 4] {
        let variables = bed::run(host, &format!("cat /proc/{}/environ", process(host)));
        assert!(variables.split('\0').any(|it| it == format!("ETCD_NOTE={TEXT}")), "{variables}");
    }
    assert_eq!(bed::run(3, "systemctl is-enabled etcd; ls /var/lib/etcd"), "disabled\n");

    // The data of a dead member cannot be verified, so the playbook keeps it.
    operator::edit(|topology| topology["policy"]["wipeRemoved"] = false.into());
    bed::run(4, "systemctl stop etcd");
    apply("--replace h4", 0).mentions(&["renamed instead of deleted"]);
    bed::run(4, "test -s /var/lib/etcd.differs-*/member/snap/db");
    writers.verify(&[1, 2, 4]);
}

fn follow_the_page() {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/ansible");
    for name in ["playbook", "etcd.yml", "etcd.env.j2"] {
        fs::copy(example.join(name), desk().join(name)).unwrap();
    }
    let page = fs::read_to_string(example.join("../../docs/reference/drivers.md")).unwrap();
    let (_, section) = page.split_once("\n## Ansible\n").unwrap();
    let yaml = section.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    let sections: Value = serde_yaml::from_str(yaml).unwrap();
    operator::remove_ssh_driver();
    operator::edit(|topology| {
        for section in ["driver", "host"] {
            topology[section] = sections[section].clone();
        }
    });
    fs::write(desk().join("inventory"), [1, 2, 3, 4].map(address).join("\n")).unwrap();
    let ssh = folder().join("ssh/config");
    let configuration = format!(
        "[defaults]\ninventory = inventory\ninterpreter_python = /usr/bin/python3\n\
         [ssh_connection]\npipelining = true\nssh_args = -F {}\n",
        ssh.display()
    );
    fs::write(desk().join("ansible.cfg"), configuration).unwrap();
    // Ansible needs Python on the hosts. They have this machine's Debian, so they can have its Python.
    for host in 1..=4 {
        let copy = r#"cd / && tar -ch --exclude='config-*' usr/bin/python3 usr/lib/python3.* usr/lib/*/libexpat.so.1 |
            ssh -F "$0" "$1" sudo tar -xC /"#;
        succeed(Command::new("sh").args(["-c", copy]).arg(&ssh).arg(address(host)));
    }
}
