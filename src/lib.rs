//! etcdplan plans changes of an etcd cluster's members, and performs them one safe step at a time.
//!
//! This page describes how the program is built. The README is the manual.
//!
//! ```text
//! topology file ── load ──> Topology ────┐                            ┌─ report ──> text, Markdown, HTML
//!                                        ├─ diff ──> changes ──> Plan ┤
//! live cluster ─── look ──> Observation ─┘                            └─ apply ───> etcd calls, scripts
//! ```
//!
//! Planning is a pure function: the same topology and observation give the same plan, byte for byte.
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
//! # Two functions decide
//!
//! [`model::ClusterModel::after`] says what an [`action::Action`] does to a cluster, and [`safety::assess`]
//! says whether that is safe. The planner uses both to find an order. [`apply`] uses both again on a fresh
//! observation before each step, and to find where an interrupted run continues. Every error, refusal and
//! warning is a [`finding::Finding`].
//!
//! # Layers
//!
//! A folder imports only the folders below it in this table. A test checks that.
//!
//! | folder | holds |
//! |---|---|
//! | `cli/` | arguments, prompts and exit codes; it gathers evidence and prints, and does not plan |
//! | `compat/` | only what earlier releases need: format 1, and the released functions and paths |
//! | `apply/` | the run: `run/` decides without I/O, and `live/` performs |
//! | `report/` | plans and status as text, Markdown, HTML and JSON |
//! | `machines/` | the drivers, which work on hosts, and their shell scripts |
//! | `etcd/` | the live cluster, through etcd's API |
//! | `storage/` | etcd's files: the WAL, the database and backups |
//! | `sim/` | a cluster in memory, for tests and the model check |
//! | `plan/` | how a plan is made, and how far it has come |
//! | `safety/` | every rule about one step |
//! | `evidence/` | what was seen besides the member list |
//! | `config/` | etcd's configuration on a host: units, pods and files |
//! | `topology/` | the topology file |
//! | `cluster/` | members, steps, observations, and the model of a cluster |
//! | `base/` | findings and their codes, URLs, versions, amounts and text |
//!
//! # Where a question is answered
//!
//! | question | file |
//! |---|---|
//! | Which live member is an entry of the file? | `diff/pair.rs` |
//! | Is a member moved, or replaced? | `diff/move_or_replace.rs` |
//! | In which order? | `plan/order.rs` |
//! | Is a step safe now? | `safety.rs` |
//! | Is a step done? | `apply/done.rs` |
//! | How long may etcd take? | `etcd/timeouts.rs` |
//! | What stays out of every output? | `secret.rs` |
//! | Which exit code? | `cli/exit.rs` |
//!
//! Three words are the program's own. A *look* asks all members once, and gives an observation. A *standing* is
//! the number of voters and of healthy ones. A *finding* is an error, a refusal or a warning.
//!
//! # Where a change belongs
//!
//! | to add | edit |
//! |---|---|
//! | a field of the topology file | its section in `topology/`, and `topology/check.rs` to validate it |
//! | a rule | one function in `safety/`, listed in `safety.rs` |
//! | a kind of step | `action/maintenance.rs`; the compiler then points to the model, the report and the run |
//! | a way to reach hosts | `DriverKind` in `topology/driver.rs`, and `HostDriver` in `machines.rs` |
//! | a place that settings are stored in | a reader and an editor in `settings/` |
//! | a check of a host | one function in `machines/checks/`, listed in `checks.rs`; its evidence in `machines/ssh/probe/` |
//! | something that a member reports | `observation.rs`, and `etcd/judge.rs` |
//! | an error code | the place that decides, and a section in `errors.md` |

#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod apply;
mod base;
pub mod cli;
mod cluster;
mod compat;
mod config;
pub mod etcd;
mod evidence;
#[doc(hidden)]
pub mod internal;
pub mod machines;
pub mod plan;
pub mod report;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod safety;
pub mod sim;
mod storage;
pub mod topology;

// The paths of earlier releases. Code in this crate uses the paths through the folders.
pub use base::{amount, finding, json, spelling, text, url, version};
pub use cluster::{action, member, model, observation, quorum, survey};
pub use compat::paths::{adopt, diff, journal, recovery, sandbox};
