//! Data is taken away only from a member that nothing starts again.
//!
//! An etcd that is started without its data can begin an empty cluster at the same address, and clients write
//! to it. The scripts check this when they act (`supervisor.sh`). Over ssh, the same check runs before the
//! first step. With `exec`, the program `stop` must have succeeded.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::future::join_all;

use crate::action::HostTask;
use crate::finding::{Finding, Severity};
use crate::machines::preflight::unchecked;
use crate::machines::{Job, Machines, Script};
use crate::member::Name;

/// The members that the operator's program has stopped in this run, and not started since.
#[derive(Debug, Default)]
pub(super) struct Stopped(Mutex<BTreeSet<Name>>);

impl Stopped {
    pub(super) fn members(&self) -> MutexGuard<'_, BTreeSet<Name>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a member runs with on its host. An empty value is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Installation {
    pub unit: String,
    pub data_dir: String,
    pub wal_dir: String,
}

impl Job {
    /// If this job takes data away: the job that stops the member there.
    pub(super) fn stop_before(&self) -> Option<Self> {
        match &self.task {
            HostTask::Wipe { at }
            | HostTask::PutAside { at, .. }
            | HostTask::MoveData { from: at, .. } => {
                Some(Self { task: HostTask::Stop { at: at.clone() }, ..self.clone() })
            }
            _ => None,
        }
    }

    /// Whether the member must stay down after this job.
    pub(super) fn keeps_down(&self) -> bool {
        matches!(self.task, HostTask::Stop { .. }) || self.stop_before().is_some()
    }
}

impl Machines {
    /// Reports each member that may be started again: a refusal if its data is taken away, else a warning.
    pub(super) async fn check_supervisors(&mut self, jobs: &[Job]) -> Vec<Finding> {
        // A member's last job decides, because its data is taken after it is stopped.
        let mut members = BTreeSet::new();
        let last = jobs.iter().rev().filter(|job| job.keeps_down() && members.insert(&job.member));
        let this = &*self;
        let looks = join_all(last.map(|job| async move {
            (job, this.facts(&Script::check_supervisor(job, &this.host(job))).await)
        }));
        let mut findings = Vec::new();
        for (job, look) in looks.await {
            let facts = match look {
                Ok(facts) => facts,
                Err(finding) => {
                    findings.push(unchecked(finding));
                    continue;
                }
            };
            let has_data = !facts.installation.data_dir.is_empty();
            if let Some((_, problem)) = facts.problems.into_iter().next() {
                findings.push(if has_data && job.stop_before().is_some() {
                    Finding { code: "E0514".into(), ..problem }.detail(
                        "without its data, it could begin an empty cluster at the same address",
                    )
                } else {
                    Finding { code: "W0512".into(), severity: Severity::Warning, ..problem }
                });
            }
            if has_data {
                self.installations.insert(job.member.clone(), facts.installation);
            }
        }
        findings
    }
}
