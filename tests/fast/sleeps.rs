//! Pins the sleeps that the simulation cannot count: those of the drivers, their scripts and the command line.

use std::process::Command;

/// To add a sleep or lengthen one, give the reason in the commit.
#[test]
fn no_sleep_is_added_unnoticed() {
    let script = r"find src/backend/ src/cli* src/etcd* src/machines* src/storage* -type f | LC_ALL=C sort |
        xargs grep -oE '\bsleep(_until)?(\(.*\)| [0-9.]+| .?\$\w+)'";
    let found = Command::new("sh").args(["-c", script]).output().unwrap();
    insta::assert_snapshot!(String::from_utf8(found.stdout).unwrap());
}
