//! Finds risks on the hosts of running members, such as a restart that would fail or a nearly full disk.

use super::fault::because;
use super::{DiagnosedHost, MemberOnHost, OutageContext, grouped};
use crate::base::amount::Size;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::Hint;
use crate::base::text::{Text, listed};
use crate::model::evidence::hosts::{PeerReachability, unchecked};
use crate::planner::host_readiness::start_obstacles::{
    FailureCause, StartObstacle, StartTrigger, WAL_KIB, check_next_version,
};

/// The free space that is enough on a disk of any size, because etcd advises against larger databases.
const AMPLE_KIB: u64 = 8 << 20;

impl OutageContext<'_> {
    /// Returns the risks on the given hosts. Members whose restart would fail for the same cause share one finding,
    /// with a line for each.
    pub(super) fn risks(&self, places: &[&DiagnosedHost<'_>]) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut certain = Vec::new();
        let mut full = Vec::new();

        // The closed port of a member that is in a crash loop, or listens elsewhere, looks like a firewall.
        let has_closed_port = self.places.iter().any(|place| {
            place.crash_loop().is_some() || (place.serves() && self.has_left_listed_url(place))
        });
        for place in places {
            if let Err(why) = place.site.facts() {
                // The host of a member that has yet to join may not exist.
                let severity =
                    if place.member.is_some() { Severity::Error } else { Severity::Warning };
                findings.push(Finding { severity, ..unchecked(why) });
            }

            if !place.runs() {
                continue;
            }
            let Some(member) = self.on_host(place) else { continue };
            let lacking = member.lack_of_room();
            let mut obstacles = member.obstacles_to_a_boot();
            obstacles.extend(self.installed_version(place));
            // That finding is about a plan, and names no member.
            let is_bug = |obstacle: &mut StartObstacle| obstacle.finding.is(Code::KnownEtcdBug);
            let has_bugs = obstacles.extract_if(.., is_bug).count() > 0;
            if obstacles.iter().all(|obstacle| obstacle.cause != FailureCause::Program) {
                let bugs = has_bugs.then_some("that version has known bugs");
                findings.extend(Self::replaced_binary(place).map(|it| it.details(bugs)));
            }

            for obstacle in obstacles {
                match obstacle.cause {
                    FailureCause::FullDisk if lacking.is_some() => {}
                    FailureCause::Network if has_closed_port => {}
                    FailureCause::Address if place.crash_loop().is_some() => {}
                    cause if cause != FailureCause::Unsupported && obstacle.is_certain() => {
                        certain.push((cause, (&place.name, obstacle)));
                    }
                    _ => findings.push(obstacle.finding.into_warning()),
                }
            }

            full.extend(lacking.map(|line| (&place.name, line)));
            if place.crash_loop().is_none() {
                findings.extend(self.closed_client_port(place));
            }
        }

        for (cause, mut alike) in grouped(certain) {
            alike.dedup_by_key(|(name, _)| *name);
            let names = listed(alike.iter().map(|(name, _)| name));
            let message =
                format!("{names} would not survive a restart or a reboot, {}", because(cause));
            let causes = alike.into_iter().map(|(_, obstacle)| obstacle.finding);
            findings.push(Code::NextStartMayFail.problem(message).with_causes(causes));
        }

        if !full.is_empty() {
            let (names, lines): (Vec<_>, Vec<_>) = full.into_iter().unzip();
            let finding = Code::DiskNearlyFull
                .problem(format!("the disk of {} is nearly full", listed(names)))
                .details(lines.iter().map(Text::as_str))
                .detail("etcd exits when it cannot write")
                .help(Hint::free_disk_space());
            findings.push(finding);
        }
        findings
    }

    /// Checks the etcd version that the member would run after a restart.
    fn installed_version(&self, place: &DiagnosedHost<'_>) -> Option<StartObstacle> {
        let facts = place.facts()?;
        let member = place.member.as_ref()?;
        let finding =
            check_next_version(&place.site.host, facts, member, self.live?, self.file.topology)?;
        // Without a file, nobody has pinned a version.
        (self.file.exists || !finding.is(Code::InstalledVersionDiffers))
            .then_some(StartObstacle { cause: FailureCause::Program, finding })
    }

    /// Reports a client port that no peer can reach, although other client ports are reachable.
    ///
    /// etcdplan's own tunnel ends on the member's host, so it bypasses firewalls. A firewall that blocks all client
    /// ports counts as intentional.
    fn closed_client_port(&self, place: &DiagnosedHost<'_>) -> Option<Finding> {
        let member = place.member.as_ref()?;
        if member.is_impersonated(&self.members) {
            return None;
        }

        let attempts = |to: &DiagnosedHost<'_>| -> Vec<&PeerReachability> {
            let url = to.member.as_ref().and_then(|member| member.client_urls.first());
            let hosts = self.places.iter().filter_map(|from| Some(&from.facts()?.readiness.reach));
            hosts.filter_map(|reach| reach.get(url?.authority())).collect()
        };
        let is_open = |to: &DiagnosedHost<'_>| attempts(to).contains(&&PeerReachability::Connected);
        if is_open(place) || !self.places.iter().any(is_open) {
            return None;
        }

        let how = *attempts(place).first()?;
        let to = member.client_urls.first()?.authority();
        let message = format!(
            "{} is running, but a firewall or the network may keep its clients out",
            place.name
        );
        Code::ClientPortUnreachable
            .problem(message)
            .detail(format!(
                "its peers cannot connect to `{to}` ({how}), although they reach other client ports"
            ))
            .help(format!(
                "check the firewalls between the hosts: `nc -vz {}`",
                to.replace(':', " ")
            ))
            .into()
    }
}

impl MemberOnHost<'_> {
    /// Returns the obstacles to a start after a reboot. They are marked as unsupported, which makes them warnings, if
    /// the member's data or supervisor was not found.
    fn obstacles_to_a_boot(&self) -> Vec<StartObstacle> {
        let mut found = self.obstacles(StartTrigger::AfterBoot);
        let is_hidden = self.facts.data.is_guess || self.facts.supervisor.name().is_none();
        if is_hidden {
            for obstacle in &mut found {
                obstacle.cause = FailureCause::Unsupported;
            }
        }
        found.extend(self.start_timeout());
        found
    }

    /// Returns an obstacle if systemd killed the last start for exceeding `TimeoutStartSec`.
    pub(super) fn start_timeout(&self) -> Option<StartObstacle> {
        let (limit, unit) =
            (self.last_start.exceeded_timeout.as_ref()?, self.facts.supervisor.name()?);
        let message = format!("systemd killed etcd during startup: `TimeoutStartSec` is {limit}");

        let dir = shell_words::join([format!("/etc/systemd/system/{unit}.d")]);
        let write =
            format!("(echo '[Service]'; echo TimeoutStartSec=0) | sudo tee {dir}/zz-timeout.conf");
        let command = format!("sudo mkdir -p {dir} && {write} && sudo systemctl daemon-reload");
        let host = format!("`{}`", self.job.place().host);

        let finding = Code::HostNotReady
            .refusal(self.at_host(&message))
            .detail("a start by etcdplan lifts that limit only until the next reboot")
            .help(Hint::new("remove the limit").run_on_host(command).at(host));
        Some(StartObstacle { cause: FailureCause::StartTimeout, finding })
    }

    /// Returns a line of evidence if the data or WAL disk is nearly full. etcd needs space for its next two WAL
    /// segments, and a disk that is 95 % full soon has none.
    fn lack_of_room(&self) -> Option<Text> {
        let data = &self.facts.data;
        if data.is_guess {
            return None;
        }

        [&data.path].into_iter().chain(&data.wal_dir).find_map(|path| {
            let disk = self.facts.readiness.file_systems.get(path)?;
            let limit = (disk.size_kib.unwrap_or_default() / 20).clamp(WAL_KIB, AMPLE_KIB);
            let free = Size(disk.free_kib.filter(|free| *free < limit)? << 10);
            let point = &disk.mount_point;
            let limit = Size(limit << 10);
            Some(self.at_host(&format!("{free} are free in `{point}`, and the limit is {limit}")))
        })
    }
}
