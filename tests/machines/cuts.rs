//! Each change of a host is cut in the middle, and the same command is run again.
//!
//! The script `trap` holds up the host's calls one after another, so a cut never depends on timing.

use crate::bed::{self, run, wait_for, write};
use crate::cluster::{await_health, process, processes, quota, status, voters};
use crate::layouts::{HostFile, Layout, QUOTA, Syntax};
use crate::lifecycle::assert_is_like_its_peers;
use crate::operator::{self, Run, TOPOLOGY, assert_no_changes};
use crate::writers::{Writers, connect, runtime};
use crate::{engine, moves};

#[derive(Clone, Copy, Debug)]
enum Cut {
    /// The ssh connection breaks. etcdplan and the script on the host both run on.
    Connection,
    /// The host loses its power and boots again, and etcdplan is killed.
    Power,
    /// etcdplan is killed, and the script on the host runs on.
    Program,
}

/// A state in which a host was cut.
struct Interrupted {
    host: usize,
    file: HostFile,
}

/// The quota of h3 is raised again and again, until every call of that change has been cut.
pub(crate) fn of_an_edit(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    let mut wanted = QUOTA;
    for cut in [Cut::Connection, Cut::Power] {
        set_traps(3);
        for round in 0.. {
            let old = layout.settings(3);
            let text = old.text.replace(&wanted.to_string(), &(wanted + 1).to_string());
            let new = HostFile { text, access: old.access.clone() };
            wanted += 1;
            operator::edit_member(3, |member| {
                member["host"]["env"]["ETCD_QUOTA_BACKEND_BYTES"] = wanted.to_string().into();
            });
            let cuts = apply_with_cuts(layout, "--refresh", &[3], cut);
            assert_eq!((quota(3), &layout.settings(3)), (wanted, &new));
            assert_one_process(3);
            for Interrupted { file, .. } in &cuts {
                assert_is_whole(layout, file, [&old, &new]);
            }
            if cuts.is_empty() {
                assert!(round > 0, "no call was trapped");
                assert_container_has_survived(layout, 3);
                break;
            }
        }
    }
    assert_no_changes();
    writers.verify(&[1, 2, 3]);
}

/// Both the host that leaves and the spare one are cut.
pub(crate) fn of_a_replacement(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    for (old, new, cut) in [(3, 4, Cut::Connection), (4, 5, Cut::Power)] {
        let (leaving, spare) = (layout.settings(old), layout.settings(new));
        set_traps(old);
        set_traps(new);
        operator::replace(old, new);
        let cuts = apply_with_cuts(layout, "", &[old, new], cut);
        assert_eq!(voters(new), [1, 2, new]);
        assert_is_like_its_peers(layout, new);
        assert_one_process(new);
        assert_eq!(processes(old), [0; 0]);
        assert!(!moves::starts_at_boot(layout, old));
        assert_container_has_survived(layout, new);
        assert!([old, new].iter().all(|&host| cuts.iter().any(|cut| cut.host == host)));
        for Interrupted { host, file } in &cuts {
            let before = if *host == old { &leaving } else { &spare };
            assert_is_whole(layout, file, [before, &layout.settings(*host)]);
        }
    }
    assert_no_changes();
    writers.verify(&[1, 2, 5]);
}

/// h3 moves to both spare hosts and back, with its log in a directory of its own.
pub(crate) fn of_a_move(layout: &Layout) {
    let writers = Writers::start();
    let log = moves::give_the_log_a_directory(layout, 3);
    operator::adopt();
    for (hosts, cut) in [([3, 4], Cut::Power), ([4, 5], Cut::Connection), ([5, 3], Cut::Program)] {
        moves::send(3, hosts[1]);
        move_with_cuts(layout, "", hosts, cut, &log);
    }
    assert_no_changes();
    writers.verify(&[1, 2, 3]);
}

pub(crate) fn of_a_move_of_the_only_voter(layout: &Layout) {
    let writers = Writers::start();
    let log = moves::give_the_log_a_directory(layout, 1);
    moves::keep_only_h1();
    for (hosts, cut) in [([1, 4], Cut::Program), ([4, 5], Cut::Power)] {
        moves::connect_to(hosts[0]);
        moves::send(1, hosts[1]);
        move_with_cuts(layout, "--allow-outage", hosts, cut, &log);
    }
    assert_no_changes();
    writers.verify(&[5]);
}

/// The copy makes the same calls before and after the stop, so the traps are set twice.
fn move_with_cuts(layout: &Layout, flags: &str, hosts: [usize; 2], cut: Cut, log: &str) {
    let id = status(hosts[0]).id;
    if status(hosts[0]).is_leader && flags.is_empty() {
        let h1 = status(1).id;
        runtime().block_on(async { connect(hosts[0]).await.move_leader(h1).await.unwrap() });
    }
    let until = format!("{flags} --until {}", moves::step(flags, "stop").unwrap());
    let mut cuts = 0;
    for flags in [&until, flags] {
        for host in hosts {
            set_traps(host);
            run(
                host,
                "cd /usr/local/sbin; for name in dd truncate chown; do ln -sf trap $name; done",
            );
        }
        cuts += apply_with_cuts(layout, flags, &hosts, cut).len();
    }
    moves::assert_has_moved(layout, id, hosts, Some(log));
    assert_one_process(hosts[1]);
    println!("== finished after {cuts} of {cuts} cuts ({cut:?})");
}

pub(crate) fn set_traps(host: usize) {
    write(host, "/usr/local/sbin/trap", include_str!("trap"));
    let links = "for name in base64 sync mv systemctl; do ln -sf trap $name; done";
    run(host, &format!("cd /usr/local/sbin; chmod +x trap; {links}; rm -f /var/lib/trapped"));
    run(host, "[ ! -e /usr/bin/docker ] || ln -sf trap /usr/local/sbin/docker");
}

/// Cuts at every trapped call, and repeats the command until a run finishes without one.
fn apply_with_cuts(layout: &Layout, more: &str, hosts: &[usize], cut: Cut) -> Vec<Interrupted> {
    // A killed run would hold the cluster's lock for 15 s.
    let line = format!("apply -f {TOPOLOGY} --yes --lock none {more}");
    let mut cuts = Vec::new();
    loop {
        let (mut apply, earlier) = (Run::start(&line), cuts.len());
        while let Some((host, session)) = next_trap(&mut apply, hosts) {
            cuts.push(Interrupted { host, file: layout.settings(host) });
            assert!(processes(host).len() <= 1, "h{host} runs two processes");
            match cut {
                Cut::Connection => cut_connection(&mut apply, host, session, hosts),
                Cut::Power => {
                    apply.kill();
                    bed::cut(host);
                    bed::power_on(host);
                    await_members(layout, host);
                }
                Cut::Program => {
                    apply.kill();
                    run(host, "rm /run/trapped");
                    std::fs::remove_dir_all(operator::desk().join("state")).unwrap_or_default();
                }
            }
        }
        let output = apply.finish();
        if cuts.len() == earlier {
            output.expect(0);
            return cuts;
        }
        let is_unchanged = output.all.contains("Nothing was changed.");
        assert!(matches!(output.code, None | Some(0 | 5)) || is_unchanged, "{:?}", output.code);
    }
}

/// Waits for the cluster after a host has booted. The only voter comes back only if it was not stopped.
fn await_members(layout: &Layout, booted: usize) {
    if operator::hosts().len() > 1 {
        await_health(1);
    } else if moves::starts_at_boot(layout, booted) {
        await_health(booted);
    }
}

/// The host on which a call is trapped, and the process of its ssh session. `None`: the run has ended.
pub(crate) fn next_trap(apply: &mut Run, hosts: &[usize]) -> Option<(usize, u32)> {
    wait_for("a trapped call", || {
        for &host in hosts {
            if let Some((session, call)) = trapped(host) {
                println!("== h{host} is cut before `{call}`");
                return Some(Some((host, session)));
            }
        }
        apply.has_ended().then_some(None)
    })
}

fn trapped(host: usize) -> Option<(u32, String)> {
    let line = run(host, "cat /run/trapped || true");
    let (session, call) = line.trim().split_once(' ')?;
    Some((session.parse().unwrap(), call.to_owned()))
}

/// The old script stays trapped while etcdplan goes on: until that ends, waits for the host's lock, or is
/// trapped on another host.
fn cut_connection(apply: &mut Run, host: usize, session: u32, hosts: &[usize]) {
    run(host, &format!("kill -KILL {session} || [ ! -e /proc/{session} ]"));
    // A script that only reads takes no lock, so the next one may be trapped beside it.
    let is_trapped_again = || trapped(host).is_some_and(|(next, _)| next != session);
    let waits = || {
        let is_elsewhere = hosts.iter().any(|&other| other != host && trapped(other).is_some());
        is_elsewhere || is_trapped_again() || !run(host, "pgrep -x flock || true").is_empty()
    };
    wait_for("etcdplan to notice the cut", || (apply.has_ended() || waits()).then_some(()));
    if !is_trapped_again() {
        run(host, "rm /run/trapped");
    }
}

/// A static pod has no manifest while it is stopped.
fn assert_is_whole(layout: &Layout, file: &HostFile, versions: [&HostFile; 2]) {
    let is_stopped = layout.syntax == Syntax::Manifest && file.access.is_empty();
    assert!(is_stopped || versions.contains(&file), "neither old nor new: {file:?}\n{versions:?}");
}

/// The calls of Docker were cut too, and the restart policy is still the user's.
fn assert_container_has_survived(layout: &Layout, host: usize) {
    if layout.container.is_some() {
        run(host, "grep '^docker ' /var/lib/trapped");
        engine::assert_runs(layout, host);
    }
}

/// A second etcd of a member fails at once on the first one's ports, so only its log can show it.
fn assert_one_process(host: usize) {
    process(host);
    let logs = "{ journalctl -q; cat /var/log/pods/*/etcd/*.log /var/lib/docker/containers/*/*.log; } 2>/dev/null";
    assert_eq!(run(host, &format!("{logs} | grep '23[78].: bind: address already' || true")), "");
}
