//! The scripts' dealings with SELinux, against stand-ins for its tools and for the kernel.

use std::process::Command;

use crate::machines::Folder;

const FUNCTIONS: &str = concat!(
    include_str!("../../../src/live/drivers/shell/common/selinux_labels.sh"),
    include_str!("../../../src/live/drivers/shell/common/systemd.sh"),
    include_str!("../../../src/live/drivers/shell/discover/selinux.sh"),
);

/// A host on which etcd may start. The kernel's answers have the form of those of Linux 6.1.
const HOST: &str = r#"set -eu
PATH=$PWD:$PATH SELINUX=$PWD/kernel
export START=$PWD/program
mkdir -p lib kernel/class/file/perms kernel/class/dir/perms
printf 1 >kernel/enforce
for bit in file/perms/read:2 file/perms/write:3 file/perms/execute:15 file/perms/execute_no_trans:26 dir/perms/add_name:26; do
  printf %s "${bit#*:}" >"kernel/class/${bit%:*}"
done
for file in program shell key; do install /dev/null $file; done
chcon u:r:lib_t lib; chcon u:r:etcd_exec_t program; chcon u:r:shell_t shell; chcon u:r:cert_t key
domain_of_systemd() { echo u:r:init_t; }
ask_policy() {
  case $1/${domain##*:}/${label##*:} in
  create/init_t/etcd_exec_t) echo u:r:etcd_t ;;
  create/init_t/shell_t) echo u:r:free_t ;;
  create/*) echo "$domain" ;;
  */init_t/etcd_exec_t | */init_t/shell_t | */init_t/lib_t) echo 4002 ffffffff 0 ffffffff 1 0 ;;
  */etcd_t/data_t | */etcd_t/cert_t | */free_t/*) echo ffffffff ffffffff 0 ffffffff 1 0 ;;
  *) echo 0 ffffffff 0 ffffffff 1 "${permissive:-0}" ;;
  esac
}
"#;

/// What a script prints on that host, in one line. The label of a path is in a file beside it.
fn printed(script: &str) -> String {
    let folder = Folder::new("{ kind: manual }");
    folder.program("stat", r#"cat "$4.label""#);
    folder.program("chcon", r#"[ "$1" != -R ] || shift; echo "$1" >"$2.label""#);
    folder.program(
        "matchpathcon",
        "case $4 in */lib/etcd*) echo u:r:data_t ;; *) echo u:r:lib_t ;; esac",
    );
    folder.program("systemctl", r#"echo "ExecStart={ path=$START ; argv[]=etcd ; }""#);
    let (place, mut shell) = (folder.path("").canonicalize().unwrap(), Command::new("sh"));
    shell.args(["-c", &[FUNCTIONS, HOST, script].concat()]).current_dir(&place);
    let output = shell.output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap().replace(place.to_str().unwrap(), "");
    text.trim().replace("u:r:", "").replace('\n', " ")
}

#[test]
fn what_is_new_gets_the_label_of_its_rule_or_else_of_its_folder() {
    for (script, labels) in [
        ("labelled mkdir -p 'lib/etcd/a b'; cat lib/etcd.label lib/etcd/*.label", "data_t data_t"),
        ("chcon u:r:own_t lib; labelled mkdir -p lib/a; cat lib.label lib/a.label", "own_t own_t"),
        ("mkdir lib/copy; label_as lib/etcd dir lib/copy; cat lib/copy.label", "data_t"),
        ("labelled false lib/a/b || echo failed", "failed"),
        ("rm kernel/enforce; labelled mkdir lib/a; label_as lib/etcd dir lib/a; ls lib", "a"),
    ] {
        assert_eq!(printed(script), labels, "{script}");
    }
}

#[test]
fn the_policy_is_asked_about_the_program_the_data_and_the_files() {
    for (fault, answer) in [
        (":", ""),
        ("chcon u:r:tmp_t program", "denied run path /program label tmp_t domain init_t"),
        ("chcon u:r:lib_t program", "denied run path /program label lib_t domain init_t"),
        ("chcon u:r:tmp_t key", "denied read path /key label tmp_t domain etcd_t"),
        ("wal=lib/wal", "denied write path /lib/wal label lib_t domain etcd_t"),
        ("chcon u:r:tmp_t program; START=$PWD/shell", ""),
        ("chcon u:r:tmp_t key; permissive=1", ""),
        ("chcon u:r:tmp_t key; printf 0 >kernel/enforce", ""),
        ("install /dev/null etcd; chcon u:r:etcd_exec_t etcd; START=$PWD/etcd", ""),
        ("ask_policy() { false; }", "unknown"),
    ] {
        let question = r#"denials etcd program lib/etcd "${wal:-}" key | sed -n 1,4p"#;
        assert_eq!(printed(&format!("{fault}\n{question}")), answer, "{fault}");
    }
}
