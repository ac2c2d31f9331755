//! What an observation shows. `src/live/etcd/interpret.rs` has the rules for real answers.

use crate::story::release;
use crate::world::client::{Answer, EPOCH, no_answer};
use crate::world::{Host, Power, Replica, SECOND, World, host_number};
use etcdplan::internal::{
    ClusterId, Disturbance, FORMAT_VERSION, Finding, Health, HintTask, LAST_APPLY_KEY, LastApply,
    ListedMember, LiveMember, MemberId, Observation, Role, Size, Version,
};
use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

impl World {
    pub fn date(&self) -> String {
        let now = UNIX_EPOCH + Duration::from_secs(self.operator_clock());
        humantime::format_rfc3339_seconds(now).to_string()
    }

    /// Once one member has listed the others, all that run are asked.
    pub(super) fn observe(&self, wanted: Option<ClusterId>) -> Result<Observation, Finding> {
        let known = self.hosts.iter().filter(|(number, host)| !self.is_unheard_of(**number, host));
        let all: Vec<_> = known.filter_map(|(_, host)| Answer::of(host)).collect();
        let ids: BTreeSet<_> = all.iter().map(|answer| answer.data.replica.cluster).collect();
        let id = wanted.filter(|id| ids.contains(id));
        if id.is_none() && ids.len() > 1 {
            return Err(Finding::error("E0403", "the endpoints belong to different clusters")
                .help(HintTask::SetClusterId(None).say(
                    "set `cluster.id` in the topology file to the id of the correct cluster",
                )));
        }
        let (ours, others): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|answer| id.is_none_or(|id| answer.data.replica.cluster == id));
        let lists = ours.iter().filter(|answer| answer.votes());
        let best =
            lists.max_by_key(|answer| (answer.process.leader.is_some(), answer.data.replica.index));
        let best = best.ok_or_else(no_answer)?;
        let replica = &best.data.replica;
        let leader =
            best.process.leader.and_then(|leader| Some(self.hosts[&leader].data.as_ref()?.member));
        let mut members: Vec<_> = replica
            .members
            .iter()
            .map(|listed| self.member(listed, replica, &ours, leader.is_some()))
            .collect();
        members.sort_by_key(|member| member.id);
        let strangers = others.iter().flat_map(|other| {
            other
                .process
                .settings
                .client_urls
                .iter()
                .map(|url| (url.clone(), other.data.replica.cluster))
        });
        let record = replica.keys.get(LAST_APPLY_KEY).and_then(|record| read_last_apply(record));
        let mut seen = Observation {
            format_version: FORMAT_VERSION.to_owned(),
            observed_at: self.date(),
            cluster_id: replica.cluster,
            leader,
            raft_index: Some(replica.index),
            last_apply: record,
            strangers: strangers.collect(),
            members,
            ..Observation::default()
        };
        add_conditions(&mut seen, replica, &ours);
        Ok(seen)
    }

    /// Nobody asks a cluster that was begun by mistake on a host that no member list has ever had.
    fn is_unheard_of(&self, number: u8, host: &Host) -> bool {
        let on_disks = self.hosts.values().filter_map(|other| other.data.as_ref());
        let meant = on_disks.filter(|data| self.is_meant(data)).map(|data| &data.replica);
        let mut listed = meant.chain(&self.founding).flat_map(|replica| &replica.members);
        host.data.as_ref().is_some_and(|data| !self.is_meant(data))
            && listed.all(|member| host_number(member.peer_urls.first_host()) != number)
    }

    fn member(
        &self,
        listed: &ListedMember,
        replica: &Replica,
        answers: &[Answer<'_>],
        is_led: bool,
    ) -> LiveMember {
        let member = LiveMember::from(listed);
        let Some(Answer { process, data }) =
            answers.iter().find(|answer| answer.data.member == listed.id)
        else {
            let runs = self
                .home(replica.cluster, listed.id)
                .is_some_and(|(_, host)| host.process.is_some());
            let address = listed.client_urls.iter().next().map(|url| host_number(url.host()));
            let refuses = address.is_some_and(|number| self.hosts[&number].power == Power::On);
            let health = match &listed.name {
                None => Health::Unstarted,
                Some(_) if !runs && (is_led || refuses) => Health::Dead,
                Some(_) => Health::Unknown,
            };
            let is_shut_out = self.home(replica.cluster, listed.id).is_some_and(|(number, _)| {
                self.leader().is_some_and(|leader| !self.can_shake_hands(leader, number))
            });
            return LiveMember { health, connected: runs && !is_shut_out, ..member };
        };
        let has_to_dial = |peer: &&Answer<'_>| {
            peer.data.member != listed.id
                && process.readdressed_at.is_none_or(|since| peer.process.started_at > since)
        };
        let apart = answers.iter().filter(has_to_dial).count();
        let is_isolated = process.settings.peer_urls != listed.peer_urls
            && apart >= 2
            && apart > answers.len() - 1 - apart;
        let health = match (listed.role, process.leader) {
            _ if listed.name.is_none() => Health::Unstarted,
            (Role::Learner, Some(_)) if !is_isolated => Health::Healthy,
            (Role::Learner, _) => Health::Behind,
            (Role::Voter, Some(_)) if is_isolated => Health::Isolated,
            (Role::Voter, Some(_)) => Health::Healthy,
            (Role::Voter, None) => Health::Leaderless,
        };
        let has_stepped = self.clock_steps_at.is_some_and(|time| time <= self.now);
        let clock_step = u32::from(has_stepped) * 60 * SECOND;
        LiveMember {
            health,
            version: Some(release(process.minor)),
            endpoint: process.settings.client_urls.iter().next().cloned(),
            lag: Some(replica.index.saturating_sub(data.replica.index)),
            db_size: Some(Size(data.file_size)),
            quota: Some(Size(process.settings.quota)),
            started_at: (EPOCH + process.started_at + clock_step).as_millis().try_into().ok(),
            ..member
        }
    }

    pub(super) fn answer_of(&self, member: MemberId) -> Option<Answer<'_>> {
        self.hosts.values().filter_map(Answer::of).find(|answer| answer.data.member == member)
    }
}

/// The record's own fields usually come before its intent, which is long.
fn read_last_apply(record: &str) -> Option<LastApply> {
    let own = record.split_once(",\"intent\":").map(|(own, _)| format!("{own}}}"));
    let short = own.and_then(|own| serde_json::from_str(&own).ok());
    short.or_else(|| serde_json::from_str(record).ok())
}

/// Adds the cluster version and the disturbances.
fn add_conditions(seen: &mut Observation, replica: &Replica, of_cluster: &[Answer<'_>]) {
    let answers =
        || of_cluster.iter().filter(|answer| replica.member(answer.data.member).is_some());
    // Only 3.6 and later report a downgrade and their storage version.
    let shows_downgrade =
        answers().any(|answer| answer.process.minor > 5 && answer.data.replica.downgrade.is_some());
    let is_silent = |member: &LiveMember| member.name.is_some() && member.endpoint.is_none();
    let minor = if shows_downgrade {
        seen.disturbances.insert(Disturbance::Downgrade, "a downgrade is enabled".into());
        answers().map(|answer| answer.data.format).max()
    } else if seen.members.iter().any(is_silent) {
        Some(replica.version)
    } else {
        answers().map(|answer| answer.process.minor).min()
    };
    seen.version = minor.map(|minor| Version::new(3, minor, 0));
    let leaders: BTreeSet<_> =
        of_cluster.iter().filter_map(|answer| answer.process.leader).collect();
    if leaders.len() > 1 {
        seen.disturbances.insert(Disturbance::SecondCluster, "each list has a leader".into());
    }
    if replica.has_alarm {
        seen.disturbances.insert(Disturbance::NoSpace, "the alarm is active".into());
    }
    let answering = seen.voters().filter(|voter| voter.endpoint.is_some()).count();
    if seen.leader.is_none() && answering > seen.voters().count() / 2 {
        seen.disturbances.insert(Disturbance::Election, "no common leader".into());
    }
}
