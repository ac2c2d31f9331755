//! Pins the sleeps in the source, because the simulation counts only those that use its clock.

use std::process::Command;

/// Lists each sleep, and the constant durations of its file. To add or lengthen one, give the reason in the commit.
#[test]
fn no_sleep_is_added_unnoticed() {
    let script = r#"call='\bsleep(_until)?(\(| [0-9$"]).*'
        grep -rlE --include='*.rs' --include='*.sh' "$call" src | LC_ALL=C sort |
        xargs grep -oE -e "$call" -e 'const \w+: Duration = .*'"#;
    let found = Command::new("sh").args(["-c", script]).output().unwrap();
    insta::assert_snapshot!(String::from_utf8(found.stdout).unwrap());
}
