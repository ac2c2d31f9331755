//! Preflight checks: finds problems on the hosts before the first step changes anything.
//!
//! A learner that is added but cannot start blocks the next change. So all hosts are checked first,
//! concurrently, and all problems are reported together.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use futures_util::future::join_all;

use crate::action::{HostTask, Kind};
use crate::finding::{Finding, Severity, permit};
use crate::machines::certificate::Certificate;
use crate::machines::facts::Facts;
use crate::machines::script::{Host, Script};
use crate::machines::{Job, Machines, force_new_cluster};
use crate::member::{Health, MemberId};
use crate::plan::{Plan, Step};
use crate::survey::second_cluster;
use crate::topology::identity;
use crate::url::Urls;

/// The check that refuses to write settings.
const MAY_WRITE: &str = "may_write";

impl Machines {
    /// Looks at every host that a plan touches, and refuses what would fail later.
    ///
    /// Returns warnings for the operator to read before confirming, above all the etcd settings that will
    /// change. [`perform`](Self::perform) writes exactly those settings.
    pub async fn check(&mut self, plan: &Plan) -> Result<Vec<Finding>, Vec<Finding>> {
        let jobs = Job::all(plan);
        let is_dead =
            |job: &&Job| job.live.as_ref().is_some_and(|live| live.health == Health::Dead);
        let mut findings = Vec::new();
        // A dead member's disk may be the last copy of the original cluster, if a second one replaced it.
        if jobs.iter().any(|job| is_dead(&job)) {
            let what = "whether all data is from the same cluster";
            let (disks, unchecked) = self.disks_to_check(&plan.topology, what).await;
            second_cluster(&disks)?;
            findings.extend(unchecked);
        }
        if !self.driver.kind.has_units() {
            // Check only dead members: a running member evidently has its data.
            let looks = join_all(jobs.iter().filter(is_dead).map(|job| self.check_data(job))).await;
            let forced = join_all(jobs.iter().map(|job| self.check_not_forced(job))).await;
            findings.extend(looks.into_iter().chain(forced).filter_map(Result::err));
            return permit(findings);
        }
        let (peers, of_members) = self.look_at_members(plan, &jobs).await;
        findings.extend(of_members);
        for finding in self.check_supervisors(&jobs).await {
            // An unreachable host is reported once.
            if !findings.iter().any(|known| known.message == finding.message) {
                findings.push(finding);
            }
        }
        for job in jobs.iter().filter(|job| job.is_new()) {
            let settings = model(plan, job, &peers).map(shared_settings).unwrap_or_default();
            self.taken_over.insert(job.member.clone(), settings);
        }
        let (this, starts) = (&*self, jobs.iter().filter(|job| job.starts()));
        let looks = starts.map(|job| async move { (job, this.check_host(plan, job).await) });
        for (job, look) in join_all(looks).await {
            match look {
                Ok(facts) => findings.extend(judge(plan, job, &facts, &peers)),
                Err(finding) if job.is_new() => {
                    let help = format!("to begin without it: take {} out of the file", job.member);
                    findings.push(finding.help(help));
                }
                Err(finding) if findings.contains(&finding) => {}
                Err(finding) => findings.push(finding),
            }
        }
        permit(findings)
    }

    async fn check_host(&self, plan: &Plan, job: &Job) -> Result<Facts, Finding> {
        let running = plan.base.members.iter().filter(|member| member.health.may_run());
        let urls = running.flat_map(|member| &member.peer_urls);
        let urls = urls.chain(plan.topology.members.iter().flat_map(|member| &member.peer_urls));
        // Behind NAT, a host may be unable to reach its own address.
        let others = urls.filter(|url| !job.entry.iter().any(|it| it.peer_urls.contains(url)));
        let peers: BTreeSet<_> = others.map(|url| url.authority().to_owned()).collect();
        let host = Host { peers: peers.into_iter().collect(), ..self.host(job) };
        self.facts(&Script::check(job, &host)).await
    }

    /// Runs a check, and reads its output.
    pub(super) async fn facts(&self, script: &Script) -> Result<Facts, Finding> {
        let output = self.output(script).await?;
        Facts::parse(&script.host, &output).ok_or_else(|| {
            let message = format!("the check of `{}` was cut off", script.host);
            let last = output.lines().next_back().unwrap_or("it printed nothing");
            Finding::error("E0511", message).detail(last).help("run the same command again")
        })
    }

    /// Checks the hosts of all members, and reports the unreachable ones. An unreachable host of a dead
    /// member is only a warning: cleaning it up must not block the repair of the cluster.
    async fn look_at_members(&self, plan: &Plan, jobs: &[Job]) -> (Peers, Vec<Finding>) {
        let looks = plan.base.members.iter().map(|live| async move {
            (live, self.check_host(plan, &Job::listed(plan, live)).await)
        });
        let (mut peers, mut findings) = (Peers::new(), Vec::new());
        for (live, look) in join_all(looks).await {
            let is_needed = |job: &Job| job.place().host == plan.topology.place_of(live).host;
            match look {
                Ok(facts) => {
                    if !jobs.iter().any(|job| job.starts() && is_needed(job)) {
                        findings.extend(force_new_cluster::warning(&facts));
                    }
                    peers.insert(live.id, facts);
                }
                Err(finding) if live.health.may_run() && jobs.iter().any(is_needed) => {
                    findings.push(finding);
                }
                Err(finding) => findings.push(unchecked(finding)),
            }
        }
        (peers, findings)
    }
}

/// The warning for a check that could not run.
pub(super) fn unchecked(why: Finding) -> Finding {
    Finding { severity: Severity::Warning, code: "W0510".into(), ..why }
}

/// What was found on the hosts of the members.
pub type Peers = BTreeMap<MemberId, Facts>;

/// The member whose settings a new member inherits: the one that it replaces, or else the leader.
fn model<'p>(plan: &Plan, job: &Job, peers: &'p Peers) -> Option<&'p Facts> {
    let replaced = plan.changes.iter().find(|change| change.entry.as_ref() == Some(&job.member));
    let ids = [replaced.and_then(|change| change.member_id), plan.base.leader];
    ids.into_iter().flatten().find_map(|id| peers.get(&id)).or_else(|| peers.values().next())
}

/// All settings except member-specific ones and secrets, which never leave their host.
fn shared_settings(peer: &Facts) -> BTreeMap<String, String> {
    let is_shared = |(name, value): &(&String, &String)| {
        identity(name).is_none() && !name.starts_with("ETCD_LISTEN_") && *value != "(secret)"
    };
    let settings = peer.settings.iter().filter(is_shared);
    settings.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// All findings about a host on which a job will start etcd.
pub fn judge(plan: &Plan, job: &Job, facts: &Facts, peers: &Peers) -> Vec<Finding> {
    let host = &job.place().host;
    // An earlier stop or wipe on this host may free the ports and the data directory.
    let makes_room = |step: &Step| {
        let kind = &step.action.kind;
        matches!(kind, Kind::Host(HostTask::Stop { at } | HostTask::Wipe { at } | HostTask::PutAside { at, .. }) if at.host == *host)
    };
    let is_cleared = plan.steps.iter().take(job.step).any(makes_room);
    let is_obstacle = |check: &str| match check {
        "may_start" | "ports_are_free" => !is_cleared,
        check => check != MAY_WRITE,
    };
    let problems = facts.problems.iter().filter(|(check, _)| is_obstacle(check));
    let mut findings: Vec<_> = problems.map(|(_, problem)| problem.clone()).collect();
    let started = Started { plan, job, facts, peers };
    findings.extend(version_is_installed(started));
    if job.is_new() {
        findings.extend(CHECKS.iter().filter_map(|check| check(started)));
    } else if job.entry.iter().any(|to| job.live.iter().any(|at| at.peer_urls != to.peer_urls)) {
        findings.extend(certificates_are_valid(started));
    }
    findings.extend(what_was_not_checked(started));
    if !facts.new_settings.is_empty() {
        let refused = facts.problems.iter().find(|(check, _)| check == MAY_WRITE);
        let change =
            || Finding::warning("W0511", format!("the settings of etcd on `{host}` change"));
        let mut finding = refused.map_or_else(change, |(_, problem)| problem.clone());
        for (name, new) in &facts.new_settings {
            let old = facts.settings.get(name).map(|old| format!("- {name}={old}").into());
            finding.details.extend(old.into_iter().chain([format!("+ {name}={new}").into()]));
        }
        findings.push(finding);
    }
    findings
}

/// A host on which etcd will be started.
#[derive(Clone, Copy, Debug)]
struct Started<'a> {
    plan: &'a Plan,
    job: &'a Job,
    facts: &'a Facts,
    peers: &'a Peers,
}

/// The checks for a host that gets a new member.
const CHECKS: [fn(Started<'_>) -> Option<Finding>; 4] = [
    disk_is_large_enough,
    certificates_are_valid,
    peer_certificate_is_for_clients_too,
    members_reach_each_other,
];

impl Started<'_> {
    fn problem(&self, words: impl fmt::Display) -> Finding {
        Finding::refusal("E0512", format!("`{}`: {words}", self.job.place().host))
    }

    /// The value that etcd will start with.
    fn setting(&self, name: &str) -> Option<&String> {
        self.facts.new_settings.get(name).or_else(|| self.facts.settings.get(name))
    }

    /// The certificate in the file that a setting names.
    fn certificate(&self, setting: &str) -> Option<&Certificate> {
        let file = self.setting(setting)?;
        self.facts.certificates.iter().find(|certificate| certificate.path == *file)
    }
}

/// The checks below pass if they lack their facts, so the operator must learn of that.
fn what_was_not_checked(started: Started<'_>) -> Option<Finding> {
    let Started { job, facts, peers, .. } = started;
    let mut gaps = Vec::new();
    let needs_version = matches!(job.task, HostTask::Restart { version: Some(_), .. });
    if facts.version.is_none() && (job.is_new() || needs_version) {
        gaps.push(
            "the version of etcd: its unit does not run `etcd` directly, or `--version` failed"
                .to_owned(),
        );
    }
    if job.is_new() && peers.is_empty() {
        gaps.push(
            "version, free space and settings: no member's machine could be compared".to_owned(),
        );
    } else if job.is_new()
        && facts.version.is_some()
        && peers.values().all(|it| it.version.is_none())
    {
        gaps.push(
            "the version of etcd: no member's machine shows which one is installed".to_owned(),
        );
    }
    for setting in ["ETCD_PEER_CERT_FILE", "ETCD_CERT_FILE"] {
        let file = started.setting(setting).filter(|file| !file.is_empty());
        if let (Some(file), None) = (file, started.certificate(setting)) {
            gaps.push(format!("the certificate `{file}`: it cannot be read as one"));
        }
    }
    gaps.dedup();
    let message = format!("not everything was checked on `{}`", job.place().host);
    (!gaps.is_empty()).then(|| Finding::warning("W0514", message).details(gaps))
}

/// An upgrade only restarts etcd, so the version must be installed. A new member must not be older than its
/// peers: etcd refuses a minor version below the cluster's, and an older patch brings back fixed bugs.
fn version_is_installed(started: Started<'_>) -> Option<Finding> {
    let installed = started.facts.version?;
    let newest = || started.peers.values().filter_map(|peer| peer.version).max();
    let needed = if let HostTask::Restart { version, .. } = &started.job.task {
        *version
    } else {
        newest().filter(|_| started.job.is_new())
    }?;
    let problem = || started.problem(format!("its etcd is {installed}, and {needed} is needed"));
    (installed < needed).then(|| problem().help(format!("install etcd {needed} there")))
}

/// The leader sends its whole database, which takes extra space until the member has applied it.
fn disk_is_large_enough(started: Started<'_>) -> Option<Finding> {
    let needed = 2 * started.peers.values().map(|peer| peer.disk_used).max()?;
    let free = started.facts.disk_free;
    let (needed_mib, free_mib) = (needed / 1024, free / 1024);
    let problem = || started.problem(format!("{free_mib} MiB are free, {needed_mib} are needed"));
    (free < needed).then(|| problem().help("make room for etcd's data, or mount a larger disk"))
}

fn certificates_are_valid(started: Started<'_>) -> Option<Finding> {
    let entry = started.job.entry.as_ref()?;
    let urls = [("ETCD_PEER_CERT_FILE", &entry.peer_urls), ("ETCD_CERT_FILE", &entry.client_urls)];
    urls.into_iter().find_map(|(setting, urls)| {
        let certificate = started.certificate(setting)?;
        let (file, host) = (&certificate.path, urls.first_host());
        if certificate.expires < started.facts.time {
            let problem = started.problem(format!("the certificate `{file}` has expired"));
            return Some(problem.help("renew it; if it is new, check the clock of the host"));
        }
        let problem = || {
            let problem = started.problem(format!("the certificate `{file}` is not for `{host}`"));
            let help = format!("make one with `{host}` among its subject alternative names");
            problem.detail(format!("it is for {}", certificate.names.join(", "))).help(help)
        };
        (!certificate.is_for(host)).then(problem)
    })
}

/// A member uses its peer certificate both as a server and as a client.
fn peer_certificate_is_for_clients_too(started: Started<'_>) -> Option<Finding> {
    let certificate = started.certificate("ETCD_PEER_CERT_FILE")?;
    let file = &certificate.path;
    let problem = || {
        started
            .problem(format!("its peers would reject the certificate `{file}`"))
            .detail("it has an extended key usage without clientAuth: \"incompatible key usage\"")
            .help("make one for serverAuth and clientAuth")
    };
    (!certificate.is_for_clients).then(problem)
}

/// A refused connection is fine if the member has not started yet. Dead members need not be reachable.
fn members_reach_each_other(started: Started<'_>) -> Option<Finding> {
    let live = &started.plan.base.members;
    let is_at = |urls: &Urls, to: &str| urls.iter().any(|url| url.authority() == to);
    let runs = |to: &str| live.iter().any(|it| it.health.may_run() && is_at(&it.peer_urls, to));
    let is_new = |to: &str| started.job.entry.iter().any(|it| is_at(&it.peer_urls, to));
    let looks = started.peers.values().chain([started.facts]);
    let mut tries = looks.flat_map(|facts| &facts.reach).filter(|(_, how)| *how != "connected");
    let (to, how) = tries.find(|(to, how)| runs(to) || (*how != "refused" && is_new(to)))?;
    Some(
        started
            .problem(format!("members cannot reach each other at `{to}`: {how}"))
            .help(format!("check the firewalls between: `nc -vz {}`", to.replace(':', " "))),
    )
}
