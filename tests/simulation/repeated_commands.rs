//! What the same command does if the cluster or the file has changed since it was interrupted.

use crate::guards::last_output;

const PROVIDED: &str = "cluster m1/tls m2/tls m3/tls version=3.5 heartbeat=150 driver=process policy=refresh hosts=provided";

#[test]
fn a_member_is_replaced_only_once() {
    let edit = "file m1/tls m2/tls m3/tls version=3.5 heartbeat=180\n";
    for (meanwhile, shown) in [
        ("", "restart m1"),
        (edit, "restart m1"),
        (
            &format!("{edit}apply --replace m3 --until 1\n{}", edit.replace("180", "200")),
            "restart m1",
        ),
        ("crash 2\n", "restarting m1 would lose quorum"),
        ("days 310\n", "first renew the members' certificates"),
    ] {
        let printed = last_output(&format!(
            "{PROVIDED}\nother-binary 1\napply --replace m3 ! kill before provide 1\n{meanwhile}apply --replace m3"
        ));
        assert!(printed.contains(shown), "{printed}");
        assert!(!printed.contains("0000000000000101"), "{printed}");
    }
}

#[test]
fn no_data_is_moved_while_an_alarm_blocks_the_new_peer_urls() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6 driver=process\nfile m1 m2 m3@13/copy version=3.6\napply --until 1\nfill 1\napply",
    );
    assert!(printed.contains("E0330"), "{printed}");
    assert!(printed.lines().all(|line| line.trim() != "moveData m3"), "{printed}");
}
