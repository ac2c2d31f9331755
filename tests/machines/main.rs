//! Tests on machines that etcdplan manages over ssh, as a user with sudo. Run as root:
//! `cargo test --test machines NAME[,NAME...]`.
//!
//! Each trial boots a bed of five machines, then runs this program again on their network. `STORIES` lists the
//! trials, and `tests/README.md` describes the beds.

#![expect(clippy::string_slice, reason = "a test may panic, and says what happened")]

mod ansible;
mod apiserver;
mod bare_hosts;
mod canaries;
mod certificates;
mod claims;
mod container_refusals;
mod containers;
mod convergence;
mod copies;
mod costs;
mod cuts;
mod downgrades;
mod durability;
mod engine;
mod etcdctl;
mod first_starts;
mod game_day;
mod hard_recoveries;
mod hardened;
mod hidden_survivors;
mod hints;
mod interruptions;
mod kubernetes;
mod laws;
mod layouts;
mod lifecycle;
mod logins;
mod moves;
mod operator;
mod outages;
mod pace;
mod packages;
mod pods;
mod power_cuts;
mod production;
mod provisions;
mod reboots;
mod recordings;
mod recovery;
mod refusals;
mod returning;
mod reverts;
mod settings;
#[path = "../shared/shared.rs"]
mod shared;
mod starts;
mod stories;
mod supervisors;
mod tunnels;
mod undos;
mod unusual_hosts;
mod upgrades;
mod userlands;
mod wrong_repairs;

use std::env;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use libtest_mimic::{Arguments, Failed, Trial};
use support::bed::{self, cluster, writers};
use support::report_skipped;
use tokio::time::Instant;

use bed::Bed;
use layouts::{
    AUTOBASE, COMPOSE, COMPOSE_BRIDGE, CONFIG_FILE, DEBIAN, DOCKER_RUN, FLATCAR, HARD_WAY,
    HARDENED, KUBEADM, KUBEADM_SINGLE, KUBESPRAY, KUBESPRAY_DOCKER, Layout, PODMAN_UNIT, QUADLET,
    RED_HAT, RPM, STATIC_PODS, UBUNTU,
};

/// A story, and the layouts on which it is told. Each pair is a trial named `story::layout`.
struct Story {
    name: &'static str,
    run: fn(&'static Layout),
    layouts: &'static [Layout],
}

/// The slowest come first, so that the others run beside them.
const STORIES: &[Story] = &[
    // Every command block of `docs/tasks/kubernetes.md` and the commands in the hints, on three stacked hosts, judged
    // by kubectl. Two API servers stay ready in a rolling restart. A restore that is killed at each kind of step is
    // continued or undone as `status --hosts` advises. `PARTS='namespace lost_quorum'` runs only those parts of the
    // script, and `PARTS=first-half` or `second-half` what one shard runs.
    Story { name: "kubernetes-page", run: kubernetes::page, layouts: &[KUBEADM] },
    // Adopt, replace the leader, upgrade and downgrade by image, move to a bare host, change a setting, reboot,
    // recover, restore, destroy; only members start at boot, and another service is left alone.
    Story {
        name: "containers",
        run: containers::life,
        layouts: &[COMPOSE, KUBESPRAY_DOCKER, PODMAN_UNIT],
    },
    // Every field of the topology schema has a row, or is listed as describing no state.
    Story {
        name: "convergence",
        run: convergence::run,
        layouts: &[DEBIAN, KUBESPRAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    // The check of the schema from `convergence`, and four of its rows: a setting, the record, drift, and a new data
    // directory.
    Story { name: "convergence-basics", run: convergence::basics, layouts: &[DEBIAN] },
    // Two of three lost, a rollback, a backup onto empty machines, a new cluster, all addresses changed.
    Story {
        name: "recovery",
        run: recovery::at_once,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS, KUBESPRAY, HARD_WAY, RPM, AUTOBASE],
    },
    // Adopt, replace the leader and a dead member by spare hosts, raise the quota, reboot every host.
    Story {
        name: "lifecycle",
        run: lifecycle::run,
        layouts: &[STATIC_PODS, CONFIG_FILE, KUBESPRAY, DEBIAN, HARD_WAY, RPM, AUTOBASE],
    },
    // The pinned costs of the `ssh` driver. After the first member of a recovery serves, only logins count.
    Story { name: "costs", run: costs::run, layouts: &[DEBIAN] },
    // A setting, a listener, a failed join, a half-done move and a replacement are undone. The output names each file,
    // unit and listener that differs afterwards.
    Story { name: "undos", run: undos::run, layouts: &[DEBIAN] },
    // Originals come back after an outage, a replacement and a move; secrets stay hidden, and a value that someone else
    // wrote stays.
    Story { name: "reverts", run: reverts::run, layouts: &[DEBIAN] },
    // A backup and a rollback under a control plane from `kubeadm init`; kubectl then sees the old state, and the
    // controllers work.
    Story { name: "kubernetes-restore", run: kubernetes::restore, layouts: &[KUBEADM_SINGLE] },
    // On hardened hosts: adopt, replace, take a removed host back, move, change a setting, change to host names,
    // recover.
    Story { name: "everything", run: hardened::run, layouts: &[HARDENED] },
    // With the tools of other distributions: adopt, `doctor`, replace, move with a separate log, change a setting,
    // recover.
    Story { name: "userlands", run: userlands::run, layouts: &[RED_HAT, UBUNTU] },
    // A password for sudo from the terminal and the environment, a wrong one, host keys, a slow proxy.
    Story { name: "logins", run: |_| logins::run(), layouts: &[HARDENED] },
    // Restarts, removals, reboots and backups, then settings that stop etcd, and supervisors that must not start a
    // removed member again.
    Story { name: "supervisors", run: |_| tasks(), layouts: &[DEBIAN] },
    // 20 s after a power cut, one host is replaced and two are recovered from; hosts that are only hidden are refused.
    Story { name: "power-cuts", run: power_cuts::story, layouts: &[DEBIAN] },
    // A join and a removal survive a power cut that loses unsynced data; on a unit also a move, a restore and a
    // destroy, and broken disks are refused.
    Story { name: "durability", run: durability::story, layouts: &[DEBIAN, STATIC_PODS, COMPOSE] },
    // A canary that crashes stops the run and its retry, the error shows the cause, and the revert works.
    Story {
        name: "crashing-canary",
        run: canaries::a_crash_stops_the_run,
        layouts: &[COMPOSE, DEBIAN, STATIC_PODS],
    },
    // With only the ssh port of a jump host: adopt, restart, `doctor`, back up, replace the leader while the jump host
    // is cut off, recover.
    Story { name: "jump-host", run: tunnels::story, layouts: &[KUBESPRAY, DEBIAN] },
    // Forbidden forwarding, unchecked host keys, a jump host that asks, the operator's master, a kill, two etcd on a
    // host, no sudo.
    Story { name: "ssh-faults", run: tunnels::faults, layouts: &[DEBIAN] },
    // Adopt and restart with only the ssh port of a jump host.
    Story {
        name: "from-host",
        run: tunnels::first_steps,
        layouts: &[STATIC_PODS, CONFIG_FILE, HARD_WAY, RPM, AUTOBASE],
    },
    // An unreadable key, a unit that runs `compose up`, and a copy of the project are refused.
    Story { name: "around-compose", run: containers::surroundings, layouts: &[COMPOSE] },
    // A bootstrap, a rollback and a recovery are applied again, too late, to another cluster, and to a member that
    // dies.
    Story { name: "laws", run: laws::story, layouts: &[DEBIAN] },
    // Hosts that stay off, a WAL directory, a second recovery, a rollback without a minority.
    Story { name: "hard-recoveries", run: hard_recoveries::story, layouts: &[DEBIAN, CONFIG_FILE] },
    // A recovery onto a host that still has the data of a removed member.
    Story {
        name: "former-member",
        run: hard_recoveries::with_a_former_member,
        layouts: &[KUBESPRAY, DEBIAN],
    },
    // A real kube-apiserver continues after a recovery.
    Story {
        name: "apiserver-recovery",
        run: apiserver::continues_after_a_recovery,
        layouts: &[STATIC_PODS],
    },
    // A bootstrap, a rollback and a recovery are stopped after every step, and killed inside every step on a host.
    Story {
        name: "interrupted-recoveries",
        run: recovery::interrupted,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    // Without `tls`: from http to https, a renewal, a new CA; steps that come too early are refused.
    Story { name: "certificates", run: certificates::run, layouts: &[DEBIAN, KUBESPRAY] },
    // 3.4 to 3.7, with removed settings, a way back and a killed run.
    Story { name: "upgrades", run: upgrades::run, layouts: &[HARD_WAY, DEBIAN, CONFIG_FILE] },
    // 3.5 to 3.7 and back, from `install.from`; each downgrade is killed in every step.
    Story { name: "downgrades", run: downgrades::run, layouts: &[HARD_WAY] },
    // `--reboot all` is killed in every hook, request and wait, and each host boots once.
    Story {
        name: "reboots",
        run: reboots::with_kills,
        layouts: &[DEBIAN, STATIC_PODS, CONFIG_FILE, HARD_WAY],
    },
    // A hook that breaks the host, etcdplan's own host, a jump host, an inhibitor, the script for a person, a member
    // that stays down.
    Story {
        name: "reboot-obstacles",
        run: reboots::with_obstacles,
        layouts: &[DEBIAN, STATIC_PODS],
    },
    // After a manual repair went wrong, the hints of `doctor` lead to a healthy cluster with all keys and its TLS. Like
    // `game-day`, it takes `INCIDENTS`, and fails if a hint cannot be followed or comes back.
    Story { name: "wrong-repairs", run: wrong_repairs::story, layouts: &[DEBIAN] },
    // `doctor` names the cause of each incident, with a file and without, and its remedy leads to a healthy cluster
    // with all keys. A crash loop is reported while its member is up. `INCIDENTS='NAME...'` runs only those incidents.
    Story { name: "game-day", run: game_day::story, layouts: &[DEBIAN, STATIC_PODS, COMPOSE] },
    // Stopped members are started without a quorum, unless they are disabled; a stopped member's data is kept when it
    // is replaced.
    Story { name: "outages", run: outages::story, layouts: &[DEBIAN] },
    // An unmounted disk leads to its mount, and a member that runs without answering clients cannot be declared lost.
    Story { name: "hidden-survivors", run: hidden_survivors::story, layouts: &[DEBIAN] },
    // A join, a bootstrap and a restore onto hosts where the package has started its own etcd.
    Story { name: "fresh-package", run: packages::fresh_hosts, layouts: &[DEBIAN] },
    // With `install` and `tls` in the file, one `apply` replaces a dead member by a host that has only ssh and sudo.
    Story { name: "bare-host", run: bare_hosts::replacement, layouts: &[DEBIAN] },
    // From a file with `install`, `tls` and `address`: create, grow, replace a dead member, upgrade, mend a binary,
    // renew before and after expiry, add a name, rotate the CA, recover.
    Story { name: "own-life", run: provisions::life, layouts: &[DEBIAN] },
    // `own-life` with a kill at each file that is written.
    Story { name: "own-life-killed", run: provisions::life_with_kills, layouts: &[DEBIAN] },
    // Each edit is planned from a recording of the file before it, and applied with that id: a setting, `tls`, new
    // hosts, an upgrade.
    Story { name: "own-reviewed", run: recordings::reviewed_edits, layouts: &[DEBIAN] },
    // A plan refuses a missing archive and an unfit CA; a second cluster on one host gets its own unit and files.
    Story { name: "own-second", run: provisions::second_cluster, layouts: &[DEBIAN] },
    // No private key reaches sudo's I/O log, and a member that leaves its host loses its keys, also after a kill.
    Story { name: "own-keys", run: provisions::keys, layouts: &[DEBIAN] },
    // `docs/tasks/production.md` with real Patroni and Prometheus, which keep working through a replacement and a new CA.
    Story { name: "production", run: production::page, layouts: &[DEBIAN] },
    // Text, binary input, prompts and Ctrl-C pass through `etcdctl`, also under sudo's I/O log, and without a quorum.
    Story {
        name: "etcdctl",
        run: etcdctl::story,
        layouts: &[DEBIAN, STATIC_PODS, KUBESPRAY, CONFIG_FILE, COMPOSE],
    },
    // Authentication locks etcdplan out, `tls.admin` lets it in again, and its keys go with that line.
    Story { name: "admin", run: etcdctl::admin, layouts: &[DEBIAN] },
    // A recovery does not continue beside a lost member whose peer port rejects etcdplan's certificate.
    Story { name: "own-lost", run: provisions::lost_member_returns, layouts: &[DEBIAN] },
    // An http cluster gets `tls`, then https URLs, and closes http.
    Story { name: "own-tls", run: provisions::from_http, layouts: &[DEBIAN] },
    // On hosts that have only ssh and sudo, one `apply` for each of: create a cluster, grow to five, replace a dead
    // member, rejoin a reinstalled host, move, recover onto two new hosts, restore a backup.
    Story { name: "bare-life", run: bare_hosts::life, layouts: &[DEBIAN] },
    // A wrong CA or version changes nothing; a failed hook and a killed run are continued; an expired certificate is
    // renewed under a running etcd.
    Story { name: "bare-faults", run: bare_hosts::faults, layouts: &[DEBIAN] },
    // A replacement with `credentials: host` and drop-ins on the peers, then a recovery in which the new host is the
    // only peer.
    Story {
        name: "bare-layouts",
        run: bare_hosts::layouts,
        layouts: &[DEBIAN, KUBESPRAY, HARD_WAY, CONFIG_FILE, RPM, AUTOBASE],
    },
    // `plan` and `doctor` name an older etcd under a running member, and in an outage only that member stays down.
    Story { name: "older-binary", run: packages::older_binary, layouts: &[DEBIAN] },
    // `doctor` names the setting that keeps a new or reconfigured cluster down.
    Story { name: "first-starts", run: first_starts::story, layouts: &[DEBIAN] },
    // All hosts get new addresses, and `doctor`'s advice brings the cluster back.
    Story { name: "new-subnet", run: outages::new_subnet, layouts: &[DEBIAN] },
    // Three hosts that were configured after their first start become one cluster, as `explain W0735` says.
    Story { name: "separate-clusters", run: packages::separate_clusters, layouts: &[DEBIAN] },
    // A certificate with the wrong key, a slow wrapper, and each kind of unit that would undo `--destroy`.
    Story { name: "claims", run: claims::run, layouts: &[DEBIAN] },
    // The start scripts of two runs wait for one host's lock, and etcd is started once.
    Story { name: "two-starts", run: starts::two_scripts_start_a_member_once, layouts: &[DEBIAN] },
    // A rolling restart stops at a member that exits after 2 s, or that its peers cannot reach.
    Story {
        name: "bad-restarts",
        run: starts::a_rolling_restart_stops_in_time,
        layouts: &[DEBIAN],
    },
    // 31 rolling changes with the default policy raise no false alarm: settings, restarts, reboots, and upgrades from
    // 3.4 to 3.7 whose `install` hook restarts etcd.
    Story { name: "good-changes", run: canaries::good_changes_raise_no_alarm, layouts: &[DEBIAN] },
    // A restart for a new setting, whose old process takes a minute to end.
    Story { name: "slow-stop", run: starts::a_slow_stop_is_waited_for, layouts: &[CONFIG_FILE] },
    // Bootstrap, back up, copy, destroy the copy while one of its hosts is off, reboot.
    Story { name: "copy", run: copies::run, layouts: &[DEBIAN] },
    // Upgrade, downgrade and upgrade by image tag, restart, replacement in place; a missing image and a second manifest
    // are refused.
    Story { name: "pods", run: pods::run, layouts: &[STATIC_PODS] },
    // `doctor` counts the keys and bytes of a real kube-apiserver as etcdctl does.
    Story { name: "doctor", run: apiserver::keys_are_counted, layouts: &[STATIC_PODS] },
    // A watch on a real kube-apiserver misses no event while the leader is replaced.
    Story { name: "apiserver", run: apiserver::run, layouts: &[STATIC_PODS] },
    // A change of settings survives a lost connection or a power cut at each write.
    Story {
        name: "cut-edit",
        run: cuts::of_an_edit,
        layouts: &[KUBESPRAY, HARD_WAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    // A replacement survives a lost connection or a power cut at each write, on both hosts.
    Story {
        name: "cut-replacement",
        run: cuts::of_a_replacement,
        layouts: &[KUBESPRAY, HARD_WAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    // A member moves with its data, after failed copies and a stop after every step; so does a dead one with a separate
    // log.
    Story {
        name: "move",
        run: moves::run,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS, KUBESPRAY, HARD_WAY, RPM, AUTOBASE],
    },
    // The only voter moves, and each run continues while nobody answers.
    Story {
        name: "only-voter",
        run: moves::of_the_only_voter,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    // The scripts of a move find the data without `host.dataDir`.
    Story { name: "by-hand", run: moves::by_hand, layouts: &[DEBIAN] },
    // A move survives a kill of etcdplan, a lost connection or a power cut at each write on both hosts.
    Story { name: "cut-copy", run: cuts::of_a_move, layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS] },
    // A move of the only voter survives a kill of etcdplan or a power cut at each write on both hosts.
    Story {
        name: "cut-outage",
        run: cuts::of_a_move_of_the_only_voter,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    // A host on which etcd would not start is refused with the cause, and nothing changes.
    Story {
        name: "refusals",
        run: refusals::run,
        layouts: &[RPM, HARD_WAY, CONFIG_FILE, STATIC_PODS],
    },
    // A secret reaches only the hosts, and neither it nor a private key reaches the log; deleting its line removes it;
    // an edit on a host makes a saved plan stale.
    Story {
        name: "settings",
        run: settings::run,
        layouts: &[AUTOBASE, HARD_WAY, CONFIG_FILE, STATIC_PODS],
    },
    // A host that was off during its removal joins again.
    Story { name: "return", run: returning::run, layouts: &[KUBESPRAY, HARD_WAY, STATIC_PODS] },
    // Adopt, restart, remove; where a file has the settings, also replace in place and recover.
    Story {
        name: "container-basics",
        run: containers::basics,
        layouts: &[COMPOSE_BRIDGE, DOCKER_RUN, FLATCAR, QUADLET],
    },
    // Data in no volume or an anonymous one, and Bitnami's entry point, are refused; `status` does not start dockerd.
    Story { name: "container-refusals", run: container_refusals::run, layouts: &[COMPOSE] },
    // An absurd clock, missing tools, `ProtectSystem=`, units that require etcd, a command that fails in a start.
    Story { name: "unusual-hosts", run: unusual_hosts::run, layouts: &[DEBIAN] },
    // The example in `docs/reference/drivers.md` replaces and restarts members, with real Ansible.
    Story { name: "ansible", run: ansible::run, layouts: &[KUBESPRAY] },
];

/// Names the trial in the process that runs on the hosts' network.
const TRIAL: &str = "ETCDPLAN_TEST_TRIAL";

/// What static pods, podman and Red Hat's userland need.
const MICROMAMBA: &str = "micromamba and x86-64";

fn main() {
    if let Ok(trial) = env::var(TRIAL) {
        let (_, story, layout) = all_trials().find(|(name, ..)| *name == trial).unwrap();
        return (story.run)(layout);
    }
    assert_sweep_is_complete();

    let mut arguments = Arguments::from_args();
    // A bed mostly waits, so run more of them than there are cores.
    arguments.test_threads.get_or_insert(3);
    let (has_micromamba, shows_output) = (has_micromamba(), arguments.nocapture);
    let mut trials = Vec::new();
    for (name, _, layout) in chosen_trials(arguments.filter.take().as_deref()) {
        let can_run = has_micromamba || !layout.needs_micromamba();
        if !can_run && !arguments.list {
            report_skipped(&format!("the trial {name}"), MICROMAMBA);
        }
        let trial = Trial::test(name.clone(), move || run(&name, layout, shows_output));
        trials.push(trial.with_ignored_flag(!can_run));
    }
    libtest_mimic::run(&arguments, trials).exit();
}

type NamedTrial = (String, &'static Story, &'static Layout);

fn all_trials() -> impl Iterator<Item = NamedTrial> {
    STORIES.iter().flat_map(|story| {
        story.layouts.iter().map(move |it| (format!("{}::{}", story.name, it.name), story, it))
    })
}

/// Returns the trials in a comma-separated list of stories and trials, or all of them.
fn chosen_trials(list: Option<&str>) -> Vec<NamedTrial> {
    let Some(list) = list else { return all_trials().collect() };
    let is_named = |(name, story, _): &NamedTrial, word: &str| name == word || story.name == word;
    for word in list.split(',') {
        assert!(all_trials().any(|it| is_named(&it, word)), "`{word}` is no story and no trial");
    }
    all_trials().filter(|it| list.split(',').any(|word| is_named(it, word))).collect()
}

/// The sweep must run every story, and use every layout.
fn assert_sweep_is_complete() {
    let rows = include_str!("../jobs").lines().filter(|it| !it.starts_with('#'));
    let lists = rows.filter_map(|it| it.split_once("--test machines "));
    let swept: Vec<_> = lists.flat_map(|(_, list)| chosen_trials(Some(list))).collect();
    for (_, Story { name, .. }, layout) in all_trials() {
        assert!(swept.iter().any(|(_, it, _)| it.name == *name), "tests/jobs lacks `{name}`");
        assert!(swept.iter().any(|(.., it)| *it == layout), "tests/jobs lacks `{}`", layout.name);
    }
}

fn has_micromamba() -> bool {
    cfg!(target_arch = "x86_64") && Command::new("micromamba").arg("--version").output().is_ok()
}

/// Runs a trial on a bed of its own. The output goes to a log beside the bed's folder.
fn run(name: &str, layout: &Layout, shows_output: bool) -> Result<(), Failed> {
    let began = Instant::now();
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name.replace("::", "."));
    let log = folder.with_added_extension("log");
    let file = File::create(&log)?;
    if name.starts_with("ansible::") {
        ansible::install();
    } else if name.starts_with("production::") {
        production::install();
    }
    let bed = if name.starts_with("upgrades::") || name.starts_with("good-changes::") {
        Bed::boot_with(&folder, layout.name, Some(&upgrades::first_etcd()))
    } else if name.starts_with("downgrades::") {
        Bed::boot_with(&folder, layout.name, Some(&downgrades::first_etcd()))
    } else if name.starts_with("older-binary::") {
        Bed::boot_with(&folder, layout.name, Some(&support::Program::release("3.5.").path("")))
    } else if name.starts_with("certificates::") {
        Bed::boot_with(&folder, layout.name, Some(&certificates::etcd()))
    } else {
        Bed::boot(&folder, layout.name)
    };
    bed.use_cheap_encryption();
    let mut inside = bed.enter();
    if !shows_output {
        inside.stdout(file.try_clone()?).stderr(file);
    }
    if inside.env(TRIAL, name).status()?.success() {
        println!("{name} took {} s", began.elapsed().as_secs());
        return Ok(());
    }
    let output = fs::read_to_string(&log)?;
    let lines: Vec<_> = output.lines().collect();
    let last = lines[lines.len().saturating_sub(60)..].join("\n");
    Err(format!("{last}\n\nThe whole output is in {}", log.display()).into())
}

/// An operator's tasks on Debian's layout. Each one builds on the previous one.
fn tasks() {
    for (name, story) in stories::ALL {
        if *name != stories::WITH_KUBELET || has_micromamba() {
            println!("== {name}");
            story();
        } else {
            report_skipped(&format!("the story `{name}`"), MICROMAMBA);
        }
    }
}
