//! Both text searches for `force-new-cluster` share one table: `is_forced` in the shell, and [`forced_in`] over ssh.

use std::fs;
use std::process::{Command, Output};

use super::*;

const SET: &[&str] = &[
    "ETCD_FORCE_NEW_CLUSTER=true",
    "export ETCD_FORCE_NEW_CLUSTER='1' # false",
    "ETCD_FORCE_NEW_CLUSTER = $FORCE",
    "ETCD_FORCE_NEW_CLUSTER=${FORCE:-false}",
    "etcd \\\n  --force-new-cluster \\\n  --name m1",
    "etcd --force-new-cluster=false -force-new-cluster",
    "etcd --force-new-cluster false",
    "force-new-cluster: yes",
    "force-new-cluster:\n  true",
    "force-new-cluster:\n  # for the recovery\n  true",
    "force-new-cluster:\n\n  true",
    "{\"force-new-cluster\":true}",
    " - --force-new-cluster\n - --name=m1",
    " - name: ETCD_FORCE_NEW_CLUSTER\n   value: \"true\"",
    " - value: \"true\"\n   name: ETCD_FORCE_NEW_CLUSTER",
    " - name: ETCD_FORCE_NEW_CLUSTER\n   valueFrom:\n     secretKeyRef: {}",
];

const NOT_SET: &[&str] = &[
    "ETCD_FORCE_NEW_CLUSTER=\"False\"\r\n",
    "ETCD_FORCE_NEW_CLUSTER=\nETCD_NAME=m1",
    "  #ETCD_FORCE_NEW_CLUSTER=true\n; --force-new-cluster",
    "etcd --force-new-cluster=0 # --force-new-cluster",
    "etcd --force-new-cluster-bump-amount=1",
    "force-new-cluster: false",
];

/// These do not set it, but the search over ssh refuses them. That search is used only for the files behind a
/// wrapper script and for a manifest that is not understood, and a refusal is the safe side.
const REFUSED_ONLY_OVER_SSH: &[&str] = &[
    "ETCD_FORCE_NEW_CLUSTER= ETCD_NAME=m1",
    "UnsetEnvironment=ETCD_FORCE_NEW_CLUSTER",
    "force-new-cluster: null",
    "force-new-cluster:\n  false",
    " - name: ETCD_FORCE_NEW_CLUSTER\n   value: 'false'",
];

#[test]
fn both_searches_find_every_spelling() {
    for (texts, expected) in
        [(SET, (true, true)), (NOT_SET, (false, false)), (REFUSED_ONLY_OVER_SSH, (false, true))]
    {
        for text in texts {
            assert_eq!((is_found_by_shell(text), is_found_over_ssh(text)), expected, "{text}");
        }
    }
}

fn is_found_by_shell(text: &str) -> bool {
    let functions = include_str!("../../../shell/start/check_force_new_cluster.sh");
    let status = run(functions, "is_forced <\"$0\"", text).status;
    assert!(matches!(status.code(), Some(0 | 1)), "{status}");
    status.success()
}

fn is_found_over_ssh(text: &str) -> bool {
    let functions = include_str!("../../../shell/discover/probe_over_ssh.sh");
    let stdout = run(functions, "mentions \"$0\"", text).stdout;
    forced_in(&ProbeAnswer(String::from_utf8(stdout).unwrap())).is_some()
}

/// Runs `call` with `$0` as the path of a file that holds `text`.
fn run(functions: &str, call: &str, text: &str) -> Output {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    Command::new("sh")
        .args(["-c", &format!("{functions}\n{call}")])
        .arg(file.path())
        .output()
        .unwrap()
}

#[test]
fn only_a_plausible_time_is_the_clock() {
    for (printed, expected) in [
        ("1797500000.123456789", Some(1_797_500_000_123)),
        ("1797500000.%N", Some(1_797_500_000_000)),
        ("1797500000123456789", None),
        ("12.5", None),
        ("", None),
    ] {
        assert_eq!(clock(printed), expected, "{printed}");
    }
}
