//! Members move to spare hosts with their data, while clients write. The user edits only the topology file.

use std::fs;

use etcdplan::internal::{Job, Machines, Op, Plan};

use crate::bed::{self, address, wait_for, write};
use crate::cluster::{await_health, endpoint, leader, process, processes, quota, status};
use crate::layouts::{Layout, QUOTA, Syntax};
use crate::operator::{self, apply, assert_no_changes, desk, etcdplan, plan};
use crate::writers::{Writers, connect, runtime};

pub(crate) fn run(layout: &Layout) {
    let writers = Writers::start();
    let dead = (1..=3).find(|&host| host != leader(&[1, 2, 3])).unwrap();
    let log = give_the_log_a_directory(layout, dead);
    operator::adopt();
    for host in 1..=5 {
        write(host, "/etc/ssh/sshrc", "printf 'Welcome!\\nfile 1 1 unfinished line'\n");
    }
    let stays = (1..=3).rfind(|&host| host != dead).unwrap();
    let first = 6 - dead - stays;

    let id = status(first).id;
    send(first, 4);
    a_host_that_is_not_ready_stops_nothing(layout, first, 4);
    a_failed_copy_leaves_the_member_where_it_was(first, 4);
    stop_after_every_step("");
    assert_has_moved(layout, id, [first, 4], None);

    let id = status(dead).id;
    stop(layout, dead);
    send(dead, 5);
    // Without a refresh, this plan reads the hosts only once the member counts as dead.
    wait_for("the others to miss it", || {
        plan_json("--no-refresh").filter(|plan| plan["hosts"].is_object())
    });
    apply("", 0);
    assert_has_moved(layout, id, [dead, 5], Some(&log));

    assert_no_changes();
    writers.verify(&[stays, 4, 5]);
}

/// While it is down, no member can tell the next run what has happened.
pub(crate) fn of_the_only_voter(layout: &Layout) {
    let writers = Writers::start();
    let log = give_the_log_a_directory(layout, 1);
    keep_only_h1();
    let id = status(1).id;
    // The policy allows its restart, and not its move.
    let before = process(1);
    operator::edit(|file| file["policy"]["allowOutage"] = true.into());
    apply("--restart h1", 0).mentions(&["allowed by `policy.allowOutage`"]);
    assert_ne!(process(1), before);
    send(1, 4);
    apply("", 3).mentions(&["E0311"]);
    write(4, "/var/lib/etcdplan", "not a directory");
    apply("--allow-outage", 5).mentions(&["E0532"]);
    await_health(1);
    bed::run(4, "rm /var/lib/etcdplan");
    stop_after_every_step("--allow-outage");
    assert_has_moved(layout, id, [1, 4], Some(&log));

    connect_to(4);
    send(1, 5);
    write(5, "/usr/local/sbin/chown", BROKEN);
    bed::run(5, "chmod +x /usr/local/sbin/chown");
    apply("--allow-outage", 5).mentions(&["E0530", "started again on its old host"]);
    await_health(4);
    bed::run(5, "rm /usr/local/sbin/chown");
    // The stop returns long after etcd has ended, and nobody renews the lock meanwhile.
    write(
        4,
        "/etc/systemd/system/etcd.service.d/slow.conf",
        "[Service]\nExecStopPost=/bin/sleep 20\n",
    );
    bed::run(4, "systemctl daemon-reload");
    plan("--allow-outage --refresh -o move.json", 0);
    for until in ["--until 2", "--until 3", ""] {
        etcdplan(&format!("apply move.json --yes {until}"), 0);
    }
    assert_has_moved(layout, id, [4, 5], Some(&log));
    assert_eq!(bed::run(5, "ls -d /var/lib/etcdplan 2>/dev/null || true"), "");
    assert_no_changes();
    writers.verify(&[5]);
}

/// The scripts of the driver `manual` find the data and its log on the old host, although the member is down.
pub(crate) fn by_hand(layout: &Layout) {
    let writers = Writers::start();
    give_the_log_a_directory(layout, 3);
    operator::adopt();
    operator::remove_ssh_driver();
    let (id, key) = (status(3).id, fs::read_to_string(bed::folder().join("ssh/key")).unwrap());
    let known = fs::read_to_string(bed::folder().join("ssh/known_hosts")).unwrap();
    // Root on the new host logs in to the old one.
    write(4, "/root/.ssh/id_ed25519", &key);
    write(4, "/root/.ssh/known_hosts", &known);
    bed::run(4, "chmod 600 /root/.ssh/id_ed25519");
    bed::run(3, "install -D -m 600 ~ops/.ssh/authorized_keys /root/.ssh/authorized_keys");
    send(3, 4);
    plan("-o move.json", 0);
    let plan = Plan::from_json(&fs::read_to_string(desk().join("move.json")).unwrap()).unwrap();
    let machines = Machines::new(&plan.topology, &desk());
    for step in &plan.steps {
        if let Some(job) = Job::for_step(&plan, step, &plan.base) {
            let script = machines.script_for_operator(&job).unwrap();
            let host = (1..=5).find(|&host| address(host) == script.host).unwrap();
            bed::run(host, &script.to_string());
        } else if let Op::UpdatePeerUrls { peer_urls } = &step.action.op {
            let urls = [peer_urls.to_string()];
            let update = async || connect(1).await.member_update(id, urls.clone()).await.ok();
            wait_for("the update", || runtime().block_on(update()));
        }
    }
    assert_has_moved_by_hand(layout, id);
    writers.verify(&[1, 2, 4]);
}

fn assert_has_moved_by_hand(layout: &Layout, id: u64) {
    assert_eq!(status(4).id, id);
    bed::run(
        3,
        &format!("cd {}; test -s member.moved-away/snap/db -a ! -e member", layout.data_dir),
    );
}

pub(crate) fn keep_only_h1() {
    operator::adopt();
    operator::edit(|topology| {
        topology["members"].as_sequence_mut().unwrap().retain(|member| member["name"] == "h1");
    });
    apply("", 0);
}

/// The file names no other way to the only voter, once it has the URLs of its next host.
pub(crate) fn connect_to(host: usize) {
    operator::edit(|topology| topology["connect"]["endpoints"] = vec![endpoint(host)].into());
}

/// Gives the member that began on a host the URLs of another, and nothing else.
pub(crate) fn send(member: usize, to: usize) {
    let (peer, client) = (format!("https://{}:2380", address(to)), endpoint(to));
    let entry = format!(
        "{{ name: h{member}, peerURLs: ['{peer}'], clientURLs: ['{client}'], data: copy }}"
    );
    operator::edit_member(member, |member| *member = serde_yaml::from_str(&entry).unwrap());
}

/// Returns that directory. A pod has it in its only volume.
pub(crate) fn give_the_log_a_directory(layout: &Layout, host: usize) -> String {
    let is_pod = layout.syntax == Syntax::Manifest;
    let folder = if is_pod { layout.data_dir } else { "/srv/etcd log" };
    let folder = folder.replace(' ', if layout.syntax == Syntax::Yaml { " " } else { "-" });
    let (log, Layout { data_dir, user, file, .. }) = (format!("{folder}/wal"), layout);
    let text = layout.syntax.add(&layout.settings(host).text, "wal-dir", &log);
    stop(layout, host);
    bed::run(host, &format!("install -d -o {user} '{folder}'; mv {data_dir}/member/wal '{log}'"));
    if is_pod {
        write(host, PARKED, &text);
        bed::run(host, &format!("mv {PARKED} {file}"));
    } else {
        layout.edit(host, |_| text);
        bed::run(host, "systemctl start --no-block etcd");
    }
    await_health(host);
    log
}

pub(crate) fn assert_has_moved(
    layout: &Layout,
    id: u64,
    [old, new]: [usize; 2],
    log: Option<&str>,
) {
    let Layout { data_dir, user, .. } = layout;
    assert_eq!((status(new).id, quota(new)), (id, QUOTA));
    let log = log.map_or_else(|| format!("{data_dir}/member/wal"), str::to_owned);
    let open = bed::run(new, &format!("ls -l /proc/{}/fd", process(new)));
    assert!(open.contains(&layout.inside(&format!("{log}/0000"))), "{open}");
    let foreign = format!("find {data_dir} '{log}' ! -user {user} -o -name '*.partial'");
    assert_eq!(bed::run(new, &format!("{foreign} | grep -v member\\\\.[mo] || true")), "");
    assert!(layout.settings(new).text.contains(&layout.inside(&layout.key(new))));
    assert!(starts_at_boot(layout, new) && !starts_at_boot(layout, old));
    assert_eq!(processes(old), [0; 0]);
    bed::run(old, &format!("cd {data_dir}; test -s member.moved-away/snap/db -a ! -e member"));
    bed::run(old, &format!("test ! -e '{log}'"));
}

pub(crate) fn starts_at_boot(layout: &Layout, host: usize) -> bool {
    if let Some(container) = &layout.container {
        container.starts_at_boot(host)
    } else if layout.syntax == Syntax::Manifest {
        !layout.settings(host).text.is_empty()
    } else {
        bed::run(host, "systemctl is-enabled etcd || true") == "enabled\n"
    }
}

/// The number of the step of this kind, in the plan that the file gives now.
pub(crate) fn step(flags: &str, kind: &str) -> Option<u64> {
    let plan = wait_for("a plan", || plan_json(flags));
    plan["steps"].as_array().unwrap().iter().find(|step| step["kind"] == kind)?["id"].as_u64()
}

const BROKEN: &str = "#!/bin/sh\necho 'Input/output error' >&2\nexit 1\n";

const PARKED: &str = "/etc/kubernetes/manifests/.etcd.yaml.stopped";

fn a_host_that_is_not_ready_stops_nothing(layout: &Layout, old: usize, new: usize) {
    let (before, key) = (process(old), layout.key(new));
    bed::run(new, &format!("mv {key} {key}.away"));
    apply("", 3).mentions(&["E0512", &key]);
    bed::run(new, &format!("mv {key}.away {key}"));
    assert_eq!(process(old), before);
}

/// First while the member runs, and then when it is down.
fn a_failed_copy_leaves_the_member_where_it_was(old: usize, new: usize) {
    for (program, aftermath) in [
        ("truncate", "is still running on its old host"),
        ("chown", "started again on its old host"),
    ] {
        // The move of leadership counts as a change.
        let code = if program == "truncate" && !status(old).is_leader { 1 } else { 5 };
        let (before, path) = (process(old), format!("/usr/local/sbin/{program}"));
        write(new, &path, BROKEN);
        bed::run(new, &format!("chmod +x {path}"));
        apply("", code).mentions(&["E0530", "Input/output error", aftermath]);
        bed::run(new, &format!("rm {path}"));
        await_health(old);
        assert_eq!(process(old) == before, program == "truncate");
    }
}

/// Each run has no journal. The last one is the command that the one before has printed.
fn stop_after_every_step(flags: &str) {
    let plan = wait_for("a plan", || plan_json(flags));
    let [steps @ .., _] = &plan["steps"].as_array().unwrap()[..] else { panic!("{plan}") };
    let mut printed = String::new();
    for kind in steps.iter().map(|step| step["kind"].as_str().unwrap()) {
        // An election may have made the move of leadership needless.
        let Some(until) = step(flags, kind) else { continue };
        printed = apply(&format!("{flags} --until {until}"), 0).all;
        fs::remove_dir_all(desk().join("state")).unwrap();
    }
    let command = printed.lines().find_map(|line| line.strip_prefix("To continue: "));
    etcdplan(command.unwrap().split_once(' ').unwrap().1, 0).mentions(&["Apply complete!"]);
    println!("== finished after {0} of {0} stops", steps.len());
}

/// `None`: there is no plan that can be applied.
fn plan_json(flags: &str) -> Option<serde_json::Value> {
    let _ = fs::remove_file(desk().join("step.json"));
    let line = format!("plan -f {} -o step.json {flags}", operator::TOPOLOGY);
    operator::Run::start(&line).finish().code.filter(|code| *code == 0)?;
    serde_json::from_slice(&fs::read(desk().join("step.json")).unwrap()).ok()
}

fn stop(layout: &Layout, host: usize) {
    if layout.syntax == Syntax::Manifest {
        bed::run(host, &format!("mv {} {PARKED}", layout.file));
    } else {
        bed::run(host, "systemctl stop etcd");
    }
    wait_for("etcd to end", || processes(host).is_empty().then_some(()));
}
