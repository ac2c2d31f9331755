//! etcdplan plans changes of an etcd cluster's members, and performs them one safe step at a time.
//!
//! This page describes how the program is built. The README leads to the manual.
//!
//! ```text
//! topology file ─── load ───> Topology ──┐                        ┌─ report ──> text, Markdown, HTML
//! flags ────────────────────> Request ───┼─ make ──> the plan ────┤
//! cluster, hosts ── gather ─> Recording ─┘                        └─ apply ───> etcd calls, scripts
//! ```
//!
//! Planning is a pure function: the same topology, flags and evidence give the same plan, byte for byte.
//!
//! ```
//! use etcdplan::{observation::Observation, plan, topology};
//!
//! let file = topology::load("replace.yaml", include_bytes!("../examples/replace.yaml"))?;
//! let live = Observation::from_json(include_str!("../examples/live/healthy.json"))?;
//!
//! let plan = plan::build(&file.topology, &live, &plan::PlanOptions::default());
//!
//! assert_eq!(plan.steps[0].action.to_string(), "addLearner infra3");
//! assert_eq!(plan.summary.min_can_lose, 1);
//! # Ok::<(), Vec<etcdplan::finding::Finding>>(())
//! ```
//!
//! # One engine
//!
//! A change of members, an upgrade, upkeep, a recovery and a bootstrap are all plans. They share five parts:
//!
//! | part | file | what it decides |
//! |---|---|---|
//! | `Op` | `cluster/op.rs` | which kinds of step exist |
//! | `ClusterModel::after` | `cluster/model.rs` | what a step does to a cluster |
//! | `judge` | `safety.rs` | whether a step is safe, by the model and the evidence |
//! | `make` | `plan/make.rs` | the plan, in one list of stages |
//! | `Progress` | `plan/progress.rs` | which steps are done, and whether the plan is stale |
//!
//! The planner uses the model and the gate to find an order. The run uses both again on a fresh observation before
//! each action. None of the five does I/O, so the model check drives the real ones. Every error, refusal and warning
//! is a [`finding::Finding`].
//!
//! A plan and its run reach the world only through the traits in `backend.rs`. All that they decide is above that
//! boundary, so the simulation in `tests/simulation` runs the same code as a real cluster does.
//!
//! The public items are those of earlier releases, and no new one is added. Where the engine knows more than a
//! released type can hold, the released function is a thin front in `compat/`.
//!
//! # Ten laws
//!
//! They hold for every kind of plan and every driver. The simulation has them as its invariants, and one test on real
//! servers runs the first six as a matrix.
//!
//! | law | where |
//! |---|---|
//! | The cluster and the host are the ones that the file means. | `plan/cluster_identity.rs`, `machines/data_owner.rs` |
//! | A plan acts only on what it has found or left. | `plan/progress/stale/` |
//! | Missing evidence is not good news. | `plan/divergence.rs`, `plan/preparation.rs` |
//! | What can be known is checked before a member stops. | `gather/planning.rs`, `apply/before_first_step.rs` |
//! | A surprise stops the run. | `plan/progress/stale/health.rs` |
//! | No guard blocks its own remedy. | `plan/advice.rs` |
//! | The plan is the whole truth. | `apply/run.rs` sends only its steps, and `plan/hooks.rs` places the hooks |
//! | Done means seen. | `plan/progress/done.rs`, `apply/ending.rs` |
//! | Looking does no harm. | `gather/` sends no call and no job |
//! | A bad change stops early. | `apply/session/canaries.rs`, `apply/crashes.rs`, `apply/session/write_check.rs` |
//!
//! # Layers
//!
//! A folder imports only the folders below it in this table. A test checks that.
//!
//! | folder | holds |
//! |---|---|
//! | `cli/` | arguments, files, prompts and printing; it calls the phases of a command, and decides no step |
//! | `compat/` | only what earlier releases need: format 1, and the released functions and paths |
//! | `apply/` | the phases of an apply: the checks, the run with all around its actions, and the ending |
//! | `gather/` | which evidence a plan, a recovery or a status needs |
//! | `backend/` | the boundary to the world, its real implementation, the journal, and etcdplan's keys |
//! | `report/` | plans, status and diagnoses as text, Markdown, HTML and JSON |
//! | `rollout/` | which cluster gets its reviewed change next, and the markers of a request's comment |
//! | `machines/` | the drivers, which work on hosts, and their shell scripts |
//! | `etcd/` | the live cluster, through etcd's API |
//! | `storage/` | etcd's files: the WAL, the database and backups |
//! | `sim/` | a cluster in memory, for tests and the model check |
//! | `diagnosis/` | the verdicts of `doctor`, and why a member is down |
//! | `plan/` | how a plan is made, and how far it has come |
//! | `safety/` | every rule about one step |
//! | `evidence/` | what was seen besides the member list |
//! | `topology/` | the topology file |
//! | `config/` | etcd's configuration on a host: units, pods, containers and files |
//! | `cluster/` | members, steps, observations, and the model of a cluster |
//! | `base/` | findings and their codes, exit codes, URLs, versions, amounts and text |
//!
//! # Index
//!
//! | topic | question | where |
//! |---|---|---|
//! | files | How are files merged, and their paths rewritten? | `topology/extends.rs`, `topology/paths.rs` |
//! | | Which files does a command take, and are two for one cluster? | `cli/fleet.rs`, `plan/duplicate_files.rs` |
//! | planning | How does evidence get into a plan? | `gather.rs` collects it, `plan/make.rs` uses it |
//! | | Is this the cluster that the file means? | `plan/cluster_identity.rs` |
//! | | Which live member is an entry of the file? | `plan/diff/pair.rs` |
//! | | Is a member moved, or replaced? | `plan/diff/move_or_replace.rs` |
//! | | Which steps does a change need, and in which order? | `plan/order/steps_of_a_change.rs`, `plan/order.rs` |
//! | | When is a learner in sync? | `cluster/learner_in_sync.rs` |
//! | | Which voter leads next? | `safety/next_leader.rs` |
//! | | When are hashes compared, and data copied ahead? | `plan/preparation.rs` |
//! | | When is a member that does not answer dead? | `etcd/interpret/member_health.rs`, `etcd/peer_traffic.rs` |
//! | | Is a member without a leader, or only too slow? | `etcd/interpret/member_health.rs`, `cluster/overload.rs` |
//! | | When is a member given another health than it has? | `plan/assumed_health.rs` |
//! | | What does a `changeID` cover? | `plan/change_id.rs`; `apply/expected_change_id.rs` checks it |
//! | | Which members restart for their settings? | `plan/host_settings/sync.rs`, `plan/host_settings/recorded.rs` |
//! | | Which drift refuses a plan, and which only warns? | `plan/host_settings/sync.rs`, `plan/preflight/bystanders.rs` |
//! | safety | How many voters may fail during a step? | `safety/quorum.rs` |
//! | | What does a defragmentation do to the quorum? | `safety/defragmentation.rs` |
//! | | Does the database fit the quota of a start? | `safety/quota.rs`; `plan/quotas.rs` finds both |
//! | | Is unseen data kept? | `plan/wipe_or_keep_data.rs` |
//! | | Which certificates block a restart? | `safety/certificates.rs` |
//! | | Which bugs of etcd are known, and which flags are gone? | `safety/known_bugs.rs`, `config/removed_flags.rs` |
//! | progress | Is a step done? | `plan/progress/done.rs` |
//! | | What makes a plan stale? | `plan/progress/stale/` |
//! | | How does the same command continue an apply? | `plan/progress/interrupted_or_new_plan.rs` |
//! | | How is an interrupted move recognized? | `plan/progress/interrupted_move.rs` |
//! | running | What does a run do next, and how long does it wait? | `apply/run.rs`, `apply/run/how_long_to_wait.rs` |
//! | | Which errors are retried? | `is_retryable` in `apply/run/how_long_to_wait.rs` |
//! | | What does it do around a step, and in which order? | `apply/session/chores.rs` |
//! | | Which members are canaries, and what waits for them? | `plan/canary.rs`, `apply/session/canaries.rs` |
//! | | When does a run take the lock? | `apply/session/when_to_lock.rs` |
//! | | Which hook runs when, also after a failure? | `plan/hooks.rs`, `apply/session/hooks.rs` |
//! | | How is a host rebooted, and only once? | `plan/reboots.rs`, `apply/session/reboot.rs` |
//! | | What does a run record in the cluster? | `apply/session/last_apply_record.rs`, `backend/keys/` |
//! | | How long may etcd take, and other work? | `etcd/timeouts.rs`, `etcd/silence.rs`, `apply/session/deadline.rs` |
//! | rollouts | What does a run do with each cluster? | `rollout/decision.rs`; `cli/apply/rollout.rs` carries it out |
//! | | When has a rollout stopped, and what resumes it? | `rollout/stop.rs` |
//! | | Where does a job find the reviews, and what does it write? | `cli/ci/`, `rollout/markers.rs` |
//! | recovery | What keeps a recovery from being planned? | `plan/recovery/blockers.rs` |
//! | | Which survivor does it pick? | `plan/recovery/choose_survivor.rs` |
//! | | What does `--restart` do without a quorum? | `plan/recovery/stopped_members.rs` |
//! | hosts | Will etcd run on this host? | `plan/start_obstacles.rs` |
//! | | Does a member run where the file says? | `machines/ssh/probe/relocation.rs`, `evidence/hosts/relocation.rs` |
//! | | Did a start get the planned settings? | `machines/verify_start.rs` |
//! | | Will its settings work? | `config/rules/`; `machines/trial_start.rs` asks etcd |
//! | | Why is a member down, and what is the remedy? | `diagnosis/outage/main_cause.rs`, `diagnosis/outage/remedy.rs` |
//! | | Is a member in a crash loop? | `evidence/hosts/crashes.rs`; `machines/ssh/probe/crashes.rs` reads the exits |
//! | | Which change of members was left half done? | `diagnosis/outage/membership.rs` |
//! | | Does data have writes that the cluster lacks? | `evidence/hosts/own_writes.rs`; `storage/histories.rs` compares |
//! | | What differs with kubeadm or kubespray? | `evidence/hosts/kubeadm.rs`, `plan/preflight/installers.rs`, `plan/kubespray.rs` |
//! | | When is a new learner restarted? | `apply/session/stalled_learner.rs` |
//! | | Does a start lower TLS? | `plan/less_tls.rs` |
//! | | Who are the members if none answers? | `evidence/hosts/stored_members.rs` |
//! | | How does a new host inherit settings? | `plan/host_settings/inheritance.rs` |
//! | | What does a member listen on? | `plan/host_settings/listeners.rs`, `plan/host_names.rs` |
//! | | How does it log in, and become root? | `machines/ssh/login.rs` |
//! | | How does a connection go through ssh? | `etcd/network.rs`, `machines/ssh/tunnels.rs` |
//! | | Which certificate is read from a host? | `machines/ssh/etcd_access.rs`, `evidence/hosts/tls_files.rs` |
//! | | What makes a container, and where is its data? | `machines/ssh/probe/containers.rs` |
//! | | Which commands start and stop etcd? | `machines/shell/start/`, `machines/shell/stop/` |
//! | Kubernetes | Which API server depends on a member? | `machines/ssh/probe/api_server.rs` |
//! | | When is it stopped, started and waited for? | `plan/api_servers.rs`, `apply/session/api_servers.rs` |
//! | | What is left to `kubeadm join`? | `plan/preflight/control_plane.rs` |
//! | `doctor` | How is speed measured, and space? | `etcd/examine.rs`, `storage/keyspace.rs` |
//! | | Is an apply unfinished, and how do I continue or back out? | `plan/unfinished.rs`, `diagnosis/unfinished.rs` |
//! | | Which limits apply? | `diagnosis/` |
//! | backups | How does a restore drill stay private? | `etcd/drill.rs`, `storage/scratch.rs` |
//! | output | What stays out of every output? | `evidence/secret_values.rs` |
//! | | What is a hint made of, and is its command accepted? | `base/help/`, `plan/advice.rs` |
//! | | Which warnings do people see, and what does the prompt ask? | `report/routine.rs`, `cli/apply/confirmation.rs` |
//! | | What if no file is named, or another tool's word is typed? | `cli/default_file.rs`, `cli/guesses.txt` |
//! | | What is in the log for bug reports? | `evidence/debug_log.rs`, `cli/bug_report.rs` |
//! | | Which exit code? | `base/exit_code.rs`, `apply/ending.rs` |
//!
//! Some public and stored names are the program's own:
//!
//! | name | meaning |
//! |---|---|
//! | look | one observation: all members are asked once |
//! | standing | the number of voters, and of healthy ones |
//! | finding | an error, a refusal or a warning |
//! | recording | an observation with its evidence |
//! | known | what a run knows of its cluster; the engine calls it progress |
//! | intent | what an unfinished apply set out to do, as the cluster stores it |
//! | put aside | renamed to `member.ID`, so that the data is kept and etcd cannot start on it |
//!
//! # Where a change belongs
//!
//! | to add | edit |
//! |---|---|
//! | a field of the topology file | its section in `topology/`, and `topology/validate.rs`; for a local path, `topology/paths.rs` |
//! | a rule | one function in `safety/`, listed in `safety.rs` |
//! | evidence for a rule | `evidence/recording.rs`, `safety/evidence.rs`; `gather.rs` and `apply/session/evidence.rs` collect it |
//! | a kind of step | `cluster/op.rs`, and its saved form in `cluster/op/stored.rs`; the compiler then points to the model, the rule book, the report, the run and the simulation |
//! | a kind of plan | `Task` in `plan/request.rs`, a planner in `plan/`, and `Purpose` in `plan/purpose.rs`, and its row in the matrix of laws |
//! | a driver | `DriverKind` and its capabilities in `topology/driver.rs`, and a module in `machines/` |
//! | a place that settings are stored in | a reader and an editor in `config/` |
//! | a check of a host | one function in `plan/start_obstacles/`; its evidence in `machines/ssh/probe/` |
//! | something that a member reports | `cluster/observation.rs`, and `etcd/interpret.rs` |
//! | an error code | the place that decides, a section in `base/errors.md`, and for a warning its stake in `report/finding_order.rs` |

#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod apply;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
mod backend;
mod base;
pub mod cli;
mod cluster;
mod compat;
mod config;
mod diagnosis;
pub mod etcd;
mod evidence;
mod gather;
#[doc(hidden)]
pub mod internal;
pub mod machines;
pub mod plan;
pub mod report;
mod rollout;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod safety;
pub mod sim;
mod storage;
pub mod topology;

// The paths of earlier releases. Code in this crate uses the paths through the folders.
pub use base::{amount, finding, json, spelling, text, url, version};
pub use cluster::{action, member, model, observation, quorum, survey};
pub use compat::paths::{adopt, diff, journal, recovery, sandbox};
