//! Tests on machines that etcdplan manages over ssh, as a user with sudo. Run as root:
//! `cargo test --test machines NAME[,NAME...]`.
//!
//! Each trial boots a bed of five machines, then runs this program again on their network. `tests/README.md`
//! lists the trials.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::string_slice,
    clippy::print_stdout,
    reason = "a test may panic, and says what happened"
)]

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
    Story { name: "kubernetes-page", run: kubernetes::page, layouts: &[KUBEADM] },
    Story {
        name: "containers",
        run: containers::life,
        layouts: &[COMPOSE, KUBESPRAY_DOCKER, PODMAN_UNIT],
    },
    Story {
        name: "convergence",
        run: convergence::run,
        layouts: &[DEBIAN, KUBESPRAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    Story { name: "convergence-basics", run: convergence::basics, layouts: &[DEBIAN] },
    Story {
        name: "recovery",
        run: recovery::at_once,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS, KUBESPRAY, HARD_WAY, RPM, AUTOBASE],
    },
    Story {
        name: "lifecycle",
        run: lifecycle::run,
        layouts: &[STATIC_PODS, CONFIG_FILE, KUBESPRAY, DEBIAN, HARD_WAY, RPM, AUTOBASE],
    },
    Story { name: "costs", run: costs::run, layouts: &[DEBIAN] },
    Story { name: "undos", run: undos::run, layouts: &[DEBIAN] },
    Story { name: "reverts", run: reverts::run, layouts: &[DEBIAN] },
    Story { name: "kubernetes-restore", run: kubernetes::restore, layouts: &[KUBEADM_SINGLE] },
    Story { name: "everything", run: hardened::run, layouts: &[HARDENED] },
    Story { name: "userlands", run: userlands::run, layouts: &[RED_HAT, UBUNTU] },
    Story { name: "logins", run: |_| logins::run(), layouts: &[HARDENED] },
    Story { name: "supervisors", run: |_| tasks(), layouts: &[DEBIAN] },
    Story { name: "power-cuts", run: power_cuts::story, layouts: &[DEBIAN] },
    Story { name: "durability", run: durability::story, layouts: &[DEBIAN, STATIC_PODS, COMPOSE] },
    Story {
        name: "crashing-canary",
        run: canaries::a_crash_stops_the_run,
        layouts: &[COMPOSE, DEBIAN, STATIC_PODS],
    },
    Story { name: "jump-host", run: tunnels::story, layouts: &[KUBESPRAY, DEBIAN] },
    Story { name: "ssh-faults", run: tunnels::faults, layouts: &[DEBIAN] },
    Story {
        name: "from-host",
        run: tunnels::first_steps,
        layouts: &[STATIC_PODS, CONFIG_FILE, HARD_WAY, RPM, AUTOBASE],
    },
    Story { name: "around-compose", run: containers::surroundings, layouts: &[COMPOSE] },
    Story { name: "laws", run: laws::story, layouts: &[DEBIAN] },
    Story { name: "hard-recoveries", run: hard_recoveries::story, layouts: &[DEBIAN, CONFIG_FILE] },
    Story {
        name: "former-member",
        run: hard_recoveries::with_a_former_member,
        layouts: &[KUBESPRAY, DEBIAN],
    },
    Story {
        name: "apiserver-recovery",
        run: apiserver::continues_after_a_recovery,
        layouts: &[STATIC_PODS],
    },
    Story {
        name: "interrupted-recoveries",
        run: recovery::interrupted,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    Story { name: "certificates", run: certificates::run, layouts: &[DEBIAN, KUBESPRAY] },
    Story { name: "upgrades", run: upgrades::run, layouts: &[HARD_WAY, DEBIAN, CONFIG_FILE] },
    Story { name: "downgrades", run: downgrades::run, layouts: &[HARD_WAY] },
    Story {
        name: "reboots",
        run: reboots::with_kills,
        layouts: &[DEBIAN, STATIC_PODS, CONFIG_FILE, HARD_WAY],
    },
    Story {
        name: "reboot-obstacles",
        run: reboots::with_obstacles,
        layouts: &[DEBIAN, STATIC_PODS],
    },
    Story { name: "wrong-repairs", run: wrong_repairs::story, layouts: &[DEBIAN] },
    Story { name: "game-day", run: game_day::story, layouts: &[DEBIAN, STATIC_PODS, COMPOSE] },
    Story { name: "outages", run: outages::story, layouts: &[DEBIAN] },
    Story { name: "hidden-survivors", run: hidden_survivors::story, layouts: &[DEBIAN] },
    Story { name: "fresh-package", run: packages::fresh_hosts, layouts: &[DEBIAN] },
    Story { name: "bare-host", run: bare_hosts::replacement, layouts: &[DEBIAN] },
    Story { name: "own-life", run: provisions::life, layouts: &[DEBIAN] },
    Story { name: "own-life-killed", run: provisions::life_with_kills, layouts: &[DEBIAN] },
    Story { name: "own-reviewed", run: recordings::reviewed_edits, layouts: &[DEBIAN] },
    Story { name: "own-second", run: provisions::second_cluster, layouts: &[DEBIAN] },
    Story { name: "own-tls", run: provisions::from_http, layouts: &[DEBIAN] },
    Story { name: "bare-life", run: bare_hosts::life, layouts: &[DEBIAN] },
    Story { name: "bare-faults", run: bare_hosts::faults, layouts: &[DEBIAN] },
    Story {
        name: "bare-layouts",
        run: bare_hosts::layouts,
        layouts: &[DEBIAN, KUBESPRAY, HARD_WAY, CONFIG_FILE, RPM, AUTOBASE],
    },
    Story { name: "older-binary", run: packages::older_binary, layouts: &[DEBIAN] },
    Story { name: "new-subnet", run: outages::new_subnet, layouts: &[DEBIAN] },
    Story { name: "separate-clusters", run: packages::separate_clusters, layouts: &[DEBIAN] },
    Story { name: "claims", run: claims::run, layouts: &[DEBIAN] },
    Story { name: "two-starts", run: starts::two_scripts_start_a_member_once, layouts: &[DEBIAN] },
    Story {
        name: "bad-restarts",
        run: starts::a_rolling_restart_stops_in_time,
        layouts: &[DEBIAN],
    },
    Story { name: "good-changes", run: canaries::good_changes_raise_no_alarm, layouts: &[DEBIAN] },
    Story { name: "slow-stop", run: starts::a_slow_stop_is_waited_for, layouts: &[CONFIG_FILE] },
    Story { name: "copy", run: copies::run, layouts: &[DEBIAN] },
    Story { name: "pods", run: pods::run, layouts: &[STATIC_PODS] },
    Story { name: "doctor", run: apiserver::keys_are_counted, layouts: &[STATIC_PODS] },
    Story { name: "apiserver", run: apiserver::run, layouts: &[STATIC_PODS] },
    Story {
        name: "cut-edit",
        run: cuts::of_an_edit,
        layouts: &[KUBESPRAY, HARD_WAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    Story {
        name: "cut-replacement",
        run: cuts::of_a_replacement,
        layouts: &[KUBESPRAY, HARD_WAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    Story {
        name: "move",
        run: moves::run,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS, KUBESPRAY, HARD_WAY, RPM, AUTOBASE],
    },
    Story {
        name: "only-voter",
        run: moves::of_the_only_voter,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    Story { name: "by-hand", run: moves::by_hand, layouts: &[DEBIAN] },
    Story { name: "cut-copy", run: cuts::of_a_move, layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS] },
    Story {
        name: "cut-outage",
        run: cuts::of_a_move_of_the_only_voter,
        layouts: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    Story {
        name: "refusals",
        run: refusals::run,
        layouts: &[RPM, HARD_WAY, CONFIG_FILE, STATIC_PODS],
    },
    Story {
        name: "settings",
        run: settings::run,
        layouts: &[AUTOBASE, HARD_WAY, CONFIG_FILE, STATIC_PODS],
    },
    Story { name: "return", run: returning::run, layouts: &[KUBESPRAY, HARD_WAY, STATIC_PODS] },
    Story {
        name: "container-basics",
        run: containers::basics,
        layouts: &[COMPOSE_BRIDGE, DOCKER_RUN, FLATCAR, QUADLET],
    },
    Story { name: "container-refusals", run: container_refusals::run, layouts: &[COMPOSE] },
    Story { name: "unusual-hosts", run: unusual_hosts::run, layouts: &[DEBIAN] },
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
    let (began, folder) = (Instant::now(), name.replace("::", "."));
    let log = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{folder}.log"));
    let file = File::create(&log)?;
    if name.starts_with("ansible::") {
        ansible::install();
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
