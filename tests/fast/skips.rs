//! What `tests/run` says about tests that did not run, and which of them fail `--everything`.

use std::fs;
use std::process::Command;

#[test]
fn only_a_test_that_ran_nowhere_is_a_failure() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (reports, summary, passes) in [
        ("", "", true),
        (
            "unmet\ta\t3.5.1\nmet\ta\t3.6.1\nunmet\ta\t3.4.1\nunmet\ta\t3.5.1\n",
            "not applicable to etcd 3.4.1, 3.5.1: a\n",
            true,
        ),
        (
            "unmet\ta\t3.4.1\nmet\tb\t3.4.1\n",
            "skipped on every etcd of this run (3.4.1): a\n",
            false,
        ),
        ("skipped\ta, which needs b\n", "skipped: a, which needs b\n", false),
    ] {
        fs::write(&file, reports).unwrap();
        let output = Command::new("tests/support/print-skips").arg(file.path()).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), summary);
        assert_eq!(output.status.success(), passes, "{reports}");
    }
}
