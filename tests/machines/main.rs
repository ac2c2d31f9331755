//! Tests on machines that etcdplan manages over ssh, as a user with sudo. Run as root:
//! `cargo test --test machines [NAME]`.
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
mod cuts;
mod downgrades;
mod durability;
mod engine;
mod game_day;
mod hard_recoveries;
mod hardened;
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
mod reboots;
mod recovery;
mod refusals;
mod returning;
mod reverts;
mod settings;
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
    by_default: &'static [Layout],
    by_name: &'static [Layout],
}

/// The slowest come first, so that the others run beside them.
const STORIES: &[Story] = &[
    Story { name: "kubernetes-page", run: kubernetes::page, by_default: &[], by_name: &[KUBEADM] },
    Story {
        name: "containers",
        run: containers::life,
        by_default: &[],
        by_name: &[COMPOSE, KUBESPRAY_DOCKER, PODMAN_UNIT],
    },
    Story {
        name: "convergence",
        run: convergence::run,
        by_default: &[],
        by_name: &[DEBIAN, KUBESPRAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    Story {
        name: "convergence-basics",
        run: convergence::basics,
        by_default: &[DEBIAN],
        by_name: &[],
    },
    Story {
        name: "recovery",
        run: recovery::at_once,
        by_default: &[DEBIAN],
        by_name: &[CONFIG_FILE, STATIC_PODS, KUBESPRAY, HARD_WAY, RPM, AUTOBASE],
    },
    Story {
        name: "lifecycle",
        run: lifecycle::run,
        by_default: &[STATIC_PODS],
        by_name: &[CONFIG_FILE, KUBESPRAY, DEBIAN, HARD_WAY, RPM, AUTOBASE],
    },
    Story { name: "undos", run: undos::run, by_default: &[], by_name: &[DEBIAN] },
    Story { name: "reverts", run: reverts::run, by_default: &[DEBIAN], by_name: &[] },
    Story {
        name: "kubernetes-restore",
        run: kubernetes::restore,
        by_default: &[KUBEADM_SINGLE],
        by_name: &[],
    },
    Story { name: "tasks", run: |_| tasks(stories::EVERYDAY), by_default: &[], by_name: &[DEBIAN] },
    Story { name: "everything", run: hardened::run, by_default: &[], by_name: &[HARDENED] },
    Story { name: "userlands", run: userlands::run, by_default: &[RED_HAT], by_name: &[UBUNTU] },
    Story { name: "logins", run: |_| logins::run(), by_default: &[], by_name: &[HARDENED] },
    Story {
        name: "supervisors",
        run: |_| tasks(stories::ALL.len()),
        by_default: &[],
        by_name: &[DEBIAN],
    },
    Story { name: "power-cuts", run: power_cuts::story, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "durability",
        run: durability::story,
        by_default: &[DEBIAN],
        by_name: &[STATIC_PODS, COMPOSE],
    },
    Story {
        name: "crashing-canary",
        run: canaries::a_crash_stops_the_run,
        by_default: &[COMPOSE],
        by_name: &[DEBIAN, STATIC_PODS],
    },
    Story {
        name: "jump-host",
        run: tunnels::story,
        by_default: &[],
        by_name: &[KUBESPRAY, DEBIAN],
    },
    Story { name: "ssh-faults", run: tunnels::faults, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "from-host",
        run: tunnels::first_steps,
        by_default: &[],
        by_name: &[STATIC_PODS, CONFIG_FILE, HARD_WAY, RPM, AUTOBASE],
    },
    Story {
        name: "around-compose",
        run: containers::surroundings,
        by_default: &[],
        by_name: &[COMPOSE],
    },
    Story { name: "laws", run: laws::story, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "hard-recoveries",
        run: hard_recoveries::story,
        by_default: &[],
        by_name: &[DEBIAN, CONFIG_FILE],
    },
    Story {
        name: "former-member",
        run: hard_recoveries::with_a_former_member,
        by_default: &[],
        by_name: &[KUBESPRAY, DEBIAN],
    },
    Story {
        name: "apiserver-recovery",
        run: apiserver::continues_after_a_recovery,
        by_default: &[],
        by_name: &[STATIC_PODS],
    },
    Story {
        name: "interrupted-recoveries",
        run: recovery::interrupted,
        by_default: &[],
        by_name: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    Story {
        name: "certificates",
        run: certificates::run,
        by_default: &[],
        by_name: &[DEBIAN, KUBESPRAY],
    },
    Story {
        name: "upgrades",
        run: upgrades::run,
        by_default: &[],
        by_name: &[HARD_WAY, DEBIAN, CONFIG_FILE],
    },
    Story { name: "downgrades", run: downgrades::run, by_default: &[], by_name: &[HARD_WAY] },
    Story {
        name: "reboots",
        run: reboots::with_kills,
        by_default: &[],
        by_name: &[DEBIAN, STATIC_PODS, CONFIG_FILE, HARD_WAY],
    },
    Story {
        name: "reboot-obstacles",
        run: reboots::with_obstacles,
        by_default: &[],
        by_name: &[DEBIAN, STATIC_PODS],
    },
    Story { name: "wrong-repairs", run: wrong_repairs::story, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "game-day",
        run: game_day::story,
        by_default: &[],
        by_name: &[DEBIAN, STATIC_PODS, COMPOSE],
    },
    Story { name: "outages", run: outages::story, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "fresh-package",
        run: packages::fresh_hosts,
        by_default: &[DEBIAN],
        by_name: &[],
    },
    Story { name: "bare-host", run: bare_hosts::replacement, by_default: &[DEBIAN], by_name: &[] },
    Story { name: "bare-life", run: bare_hosts::life, by_default: &[], by_name: &[DEBIAN] },
    Story { name: "bare-faults", run: bare_hosts::faults, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "bare-layouts",
        run: bare_hosts::layouts,
        by_default: &[],
        by_name: &[DEBIAN, KUBESPRAY, HARD_WAY, CONFIG_FILE, RPM, AUTOBASE],
    },
    Story {
        name: "older-binary",
        run: packages::older_binary,
        by_default: &[],
        by_name: &[DEBIAN],
    },
    Story { name: "new-subnet", run: outages::new_subnet, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "separate-clusters",
        run: packages::separate_clusters,
        by_default: &[],
        by_name: &[DEBIAN],
    },
    Story { name: "claims", run: claims::run, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "two-starts",
        run: starts::two_scripts_start_a_member_once,
        by_default: &[],
        by_name: &[DEBIAN],
    },
    Story {
        name: "bad-restarts",
        run: starts::a_rolling_restart_stops_in_time,
        by_default: &[DEBIAN],
        by_name: &[],
    },
    Story {
        name: "good-changes",
        run: canaries::good_changes_raise_no_alarm,
        by_default: &[],
        by_name: &[DEBIAN],
    },
    Story {
        name: "slow-stop",
        run: starts::a_slow_stop_is_waited_for,
        by_default: &[],
        by_name: &[CONFIG_FILE],
    },
    Story { name: "copy", run: copies::run, by_default: &[], by_name: &[DEBIAN] },
    Story { name: "pods", run: pods::run, by_default: &[], by_name: &[STATIC_PODS] },
    Story {
        name: "doctor",
        run: apiserver::keys_are_counted,
        by_default: &[],
        by_name: &[STATIC_PODS],
    },
    Story { name: "apiserver", run: apiserver::run, by_default: &[], by_name: &[STATIC_PODS] },
    Story {
        name: "cut-edit",
        run: cuts::of_an_edit,
        by_default: &[],
        by_name: &[KUBESPRAY, HARD_WAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    Story {
        name: "cut-replacement",
        run: cuts::of_a_replacement,
        by_default: &[],
        by_name: &[KUBESPRAY, HARD_WAY, CONFIG_FILE, STATIC_PODS, COMPOSE],
    },
    Story {
        name: "move",
        run: moves::run,
        by_default: &[],
        by_name: &[DEBIAN, CONFIG_FILE, STATIC_PODS, KUBESPRAY, HARD_WAY, RPM, AUTOBASE],
    },
    Story {
        name: "only-voter",
        run: moves::of_the_only_voter,
        by_default: &[],
        by_name: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    Story { name: "by-hand", run: moves::by_hand, by_default: &[], by_name: &[DEBIAN] },
    Story {
        name: "cut-copy",
        run: cuts::of_a_move,
        by_default: &[],
        by_name: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    Story {
        name: "cut-outage",
        run: cuts::of_a_move_of_the_only_voter,
        by_default: &[],
        by_name: &[DEBIAN, CONFIG_FILE, STATIC_PODS],
    },
    Story {
        name: "refusals",
        run: refusals::run,
        by_default: &[],
        by_name: &[RPM, HARD_WAY, CONFIG_FILE, STATIC_PODS],
    },
    Story {
        name: "settings",
        run: settings::run,
        by_default: &[],
        by_name: &[AUTOBASE, HARD_WAY, CONFIG_FILE, STATIC_PODS],
    },
    Story {
        name: "return",
        run: returning::run,
        by_default: &[],
        by_name: &[KUBESPRAY, HARD_WAY, STATIC_PODS],
    },
    Story {
        name: "container-basics",
        run: containers::basics,
        by_default: &[],
        by_name: &[COMPOSE_BRIDGE, DOCKER_RUN, FLATCAR, QUADLET],
    },
    Story {
        name: "container-refusals",
        run: container_refusals::run,
        by_default: &[],
        by_name: &[COMPOSE],
    },
    Story { name: "unusual-hosts", run: unusual_hosts::run, by_default: &[], by_name: &[DEBIAN] },
    Story { name: "ansible", run: ansible::run, by_default: &[], by_name: &[KUBESPRAY] },
];

/// Names the trial in the process that runs on the hosts' network.
const TRIAL: &str = "ETCDPLAN_TEST_TRIAL";

/// What static pods, podman and Red Hat's userland need.
const MICROMAMBA: &str = "micromamba and x86-64";

fn main() {
    let mut arguments = Arguments::from_args();
    // A bed mostly waits, so run more of them than there are cores.
    arguments.test_threads.get_or_insert(3);
    let (inside, has_micromamba) = (env::var(TRIAL).ok(), has_micromamba());
    let (is_chosen, shows_output) = (arguments.filter.is_some(), arguments.nocapture);
    let mut trials = Vec::new();
    for story in STORIES {
        for layout in story.by_default.iter().chain(story.by_name) {
            let name = format!("{}::{}", story.name, layout.name);
            if inside.as_ref() == Some(&name) {
                return (story.run)(layout);
            }
            let is_wanted = is_chosen || story.by_default.contains(layout);
            let can_run = has_micromamba || !layout.needs_micromamba();
            let trial = Trial::test(name.clone(), move || run(&name, layout, shows_output));
            if is_wanted && !can_run && !arguments.list && !arguments.is_filtered_out(&trial) {
                report_skipped(&format!("the trial {}", trial.name()), MICROMAMBA);
            }
            trials.push(trial.with_ignored_flag(!is_wanted || !can_run));
        }
    }
    libtest_mimic::run(&arguments, trials).exit();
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
    bed.use_cheap_logins();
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

/// The first `count` of an operator's tasks on Debian's layout. Each one builds on the previous one.
fn tasks(count: usize) {
    for (name, story) in &stories::ALL[..count] {
        if *name != stories::WITH_KUBELET || has_micromamba() {
            println!("== {name}");
            story();
        } else {
            report_skipped(&format!("the story `{name}`"), MICROMAMBA);
        }
    }
}
