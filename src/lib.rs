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
//! A module imports only modules that come after it in this table. A test checks that.
//!
//! | modules | purpose |
//! |---|---|
//! | [`cli`] | arguments, console, exit codes |
//! | `format1` | the files of the first release, converted when they are read |
//! | [`report`] [`adopt`] | what people read: a plan in each format, a live cluster as a topology file |
//! | [`apply`] [`sandbox`] | performing a plan, and a local cluster to try it on |
//! | [`etcd`] [`machines`] [`journal`] | input and output: the live cluster, its hosts, the audit log |
//! | [`sim`] | a cluster in memory, for tests and the model check |
//! | [`bootstrap`] [`recovery`] [`plan`] [`diff`] | from differences to steps in a safe order |
//! | [`safety`] [`model`] | the rule book, and the cluster as it judges it |
//! | [`recording`] [`intent`] [`comparison`] [`databases`] | evidence beside an observation: what an apply began, whose data differs, how full it is |
//! | `certificates` | when the certificates expire that handshakes and local files show |
//! | `features` | what an upgrade depends on: authentication, the v2 API |
//! | `v2` | whether a cluster has keys of the v2 API, which backups lack |
//! | `hosts` `secret` | what was seen on the hosts, and the values that stay out of every document |
//! | `settings` | etcd's settings on a host: read and edited in units, files and manifests |
//! | [`topology`] [`survey`] [`observation`] | what is wanted, what is on the disks, what is live |
//! | [`action`] [`finding`] [`quorum`] [`member`] | the terms that all other modules share |
//! | [`url`] [`version`] [`amount`] [`json`] [`spelling`] [`text`] | values, and how they are read and written |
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
//! | a way to reach hosts | `DriverKind` in `topology/driver.rs`, and `machines.rs` |
//! | a place that settings are stored in | a reader and an editor in `settings/` |
//! | a check of a host | one function in `machines/checks/`, listed in `checks.rs`; its evidence in `machines/probe/` |
//! | something that a member reports | `observation.rs`, and `etcd/judge.rs` |
//! | an error code | the place that decides, and a section in `errors.md` |

pub mod action;
pub mod adopt;
pub mod amount;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod apply;
#[doc(hidden)]
pub mod bootstrap;
mod certificates;
pub mod cli;
#[doc(hidden)]
pub mod comparison;
#[doc(hidden)]
pub mod databases;
pub mod diff;
pub mod etcd;
mod features;
pub mod finding;
mod format1;
mod hosts;
#[doc(hidden)]
pub mod intent;
pub mod journal;
pub mod json;
pub mod machines;
pub mod member;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod model;
pub mod observation;
pub mod plan;
pub mod quorum;
#[doc(hidden)]
pub mod recording;
pub mod recovery;
pub mod report;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod safety;
pub mod sandbox;
mod secret;
mod settings;
pub mod sim;
pub mod spelling;
pub mod survey;
pub mod text;
pub mod topology;
pub mod url;
mod v2;
pub mod version;
