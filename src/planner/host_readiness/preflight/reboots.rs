//! Checks what else goes down when a member's host reboots.

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::HostFacts;
use crate::model::topology::Hook;
use crate::plan::job::Job;
use crate::planner::host_readiness::preflight::PreflightChecker;

impl PreflightChecker<'_> {
    pub(super) fn of_reboot(&self, job: &Job, facts: &HostFacts) -> Vec<Finding> {
        let host = &job.place().host;
        let found = [
            facts.boot.runs_etcdplan.then(|| own_host(job)),
            self.other_member(job, facts).or_else(|| other_etcd(host, facts)),
            self.jump_host(host, facts),
        ];
        found.into_iter().flatten().collect()
    }

    /// Refuses to reboot several hosts that also run another etcd, unless a hook can wait for that etcd. Otherwise the
    /// next host may go down before the other cluster has its member back.
    pub(super) fn of_other_etcds(&self) -> Option<Finding> {
        if !self.plan.reboots_hosts() || self.plan.hooks().program(Hook::AfterStart).is_some() {
            return None;
        }

        let mut shared = Vec::new();
        for job in self.jobs.iter().filter(|job| job.starts()) {
            let Ok(facts) = self.facts(job) else { continue };
            let others = &facts.boot.other_etcds;
            if !others.is_empty() && self.other_member(job, facts).is_none() {
                let (host, data) = (&job.place().host, others.join("`, `"));
                shared.push(format!("`{host}` also runs an etcd with data in `{data}`"));
            }
        }

        let one_by_one =
            "name one member in `--reboot`, and check the other cluster before the next";
        (shared.len() > 1).then(|| {
            Code::RebootsEndangerAnotherEtcd
                .refusal("these reboots could cost another etcd cluster its quorum")
                .details(shared)
                .help(
                    Hint::new(
                        "add an `afterStart` hook that waits until the other etcd is healthy",
                    )
                    .edits_file(),
                )
                .help(
                    Hint::alternative("to reboot one host per run").say(one_by_one).changes_flags(),
                )
        })
    }

    /// Reports another member on the machine that reboots. Two addresses in the file may lead to the same machine.
    fn other_member(&self, job: &Job, facts: &HostFacts) -> Option<Finding> {
        self.hosts.0.iter().find_map(|site| {
            let other = site.entry.as_ref().filter(|other| **other != job.member)?;
            let is_here =
                site.facts().ok()?.machine == facts.machine && !facts.boot.other_etcds.is_empty();
            is_here.then(|| shared_host(&job.place().host, &job.member, other))
        })
    }

    /// Warns if ssh reaches other hosts through the host that reboots.
    fn jump_host(&self, host: &str, facts: &HostFacts) -> Option<Finding> {
        let has = |facts: &HostFacts, address: &String| {
            facts.machine.addresses.values().flatten().any(|own| own == address)
        };
        let behind = self.hosts.0.iter().filter_map(|site| {
            let other = site.facts().ok()?;
            let from = other.boot.login_from.as_ref()?;
            (has(facts, from) && !has(other, from)).then_some(site.host.as_str())
        });
        let behind = behind.collect::<Vec<_>>().join("`, `");
        (!behind.is_empty() && !facts.boot.runs_etcdplan).then(|| {
            Code::RebootsJumpHost
                .warning(format!("`{host}` is the jump host for `{behind}`"))
                .detail("ssh cannot reach those hosts until it has rebooted")
                .details(self.plan.requires().ssh_access.tunnels.then_some(
                    "the lock will probably expire meanwhile, and `apply` will stop; run the same \
                     command again to continue",
                ))
        })
    }
}

/// Builds the refusal to reboot the host on which etcdplan itself runs.
pub(crate) fn own_host(job: &Job) -> Finding {
    let message = format!("etcdplan runs on `{}`, the host of {}", job.place().host, job.member);
    Code::WouldRebootOwnHost
        .refusal(message)
        .detail(
            "the reboot would end this run, and nothing would see whether the member comes back",
        )
        .help("run etcdplan on another machine, or name only the other members in `--reboot`")
}

fn other_etcd(host: &str, facts: &HostFacts) -> Option<Finding> {
    let others = &facts.boot.other_etcds;
    (!others.is_empty()).then(|| {
        Code::AnotherEtcdOnHost
            .warning(format!("the reboot of `{host}` also stops another etcd"))
            .details(others.iter().map(|data| format!("its data is in `{data}`")))
            .detail("etcdplan does not check the quorum of that cluster, or wait for that member")
    })
}

/// Builds the refusal to reboot a host with two members. A step's rules, hooks and voter counts assume that it stops
/// only one.
pub(crate) fn shared_host(host: &str, member: &Name, other: &Name) -> Finding {
    Code::MembersShareHost
        .refusal(format!("a reboot of `{host}` would stop both {member} and {other}"))
        .help("give each member a host of its own, or name only the other members in `--reboot`")
}
