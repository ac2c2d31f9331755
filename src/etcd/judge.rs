//! Builds an observation from the members' answers. This is a pure function.
//!
//! A member is dead only if nothing answers at its URLs *and* no peer is connected to it. Anything without
//! evidence stays unknown.

mod disturbances;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use etcd_client::proto::{PbMember, PbResponseHeader};

use super::answers::{Answer, Answers};
use super::metrics::{Metrics, NO_LEADER};
use super::obstacle::{Obstacle, Presence};
use crate::amount::Size;
use crate::finding::{Finding, code};
use crate::json::FORMAT_VERSION;
use crate::member::{ClusterId, Health, MemberId, Name, Role};
use crate::observation::{LiveMember, Observation};
use crate::text::Text;
use crate::url::{Url, Urls};
use crate::version::Version;

pub(super) fn judge(answers: &Answers) -> Result<Observation, Vec<Finding>> {
    let cluster_id = cluster(answers)?;
    let evidence = Evidence::new(answers, cluster_id).ok_or_else(|| no_members(answers))?;
    let members: Vec<_> = evidence.listed.iter().map(|listed| evidence.member(listed)).collect();
    // If the leader has only just died or was removed, the reads on its followers may still have succeeded.
    let may_lead = |id| members.iter().any(|it| it.id == id && it.health != Health::Dead);
    let notes = evidence.by_member.values().filter_map(|answer| answer.last_apply.clone());
    let seen = Observation {
        format_version: FORMAT_VERSION.to_owned(),
        cluster_id,
        version: evidence.cluster_version(),
        leader: evidence.leader.filter(|leader| may_lead(*leader)),
        raft_index: evidence.raft_index(),
        last_apply: notes.max_by_key(|last| last.raft_index),
        strangers: evidence.strangers(),
        members,
        ..Observation::default()
    };
    Ok(Observation { disturbances: evidence.disturbances(&seen), ..seen })
}

/// The members whose health needs more evidence: those that have started and not answered, and
/// learners, which must be reachable before they may vote.
pub(super) fn undecided(answers: &Answers) -> Vec<PbMember> {
    let evidence = cluster(answers).ok().and_then(|cluster| Evidence::new(answers, cluster));
    let Some(evidence) = evidence else { return Vec::new() };
    let is_open = |member: &&&PbMember| {
        let has_answered = evidence.by_member.contains_key(&MemberId(member.id));
        !member.name.is_empty() && (member.is_learner || !has_answered)
    };
    evidence.listed.iter().filter(is_open).map(|member| (*member).clone()).collect()
}

/// How many members have no name in any list.
pub(super) fn nameless(answers: &Answers) -> usize {
    let evidence = cluster(answers).ok().and_then(|cluster| Evidence::new(answers, cluster));
    evidence.iter().flat_map(|it| &it.listed).filter(|member| member.name.is_empty()).count()
}

/// Selects the target cluster by id, or else by endpoints. Another cluster may run at a new member's URL.
fn cluster(answers: &Answers) -> Result<ClusterId, Vec<Finding>> {
    let mut all: BTreeMap<ClusterId, Vec<&str>> = BTreeMap::new();
    for (url, answer) in
        answered(answers).filter(|(_, answer)| answer.cluster() != ClusterId::UNKNOWN)
    {
        all.entry(answer.cluster()).or_default().push(url.as_str());
    }
    let mut meant = all.clone();
    meant.retain(|id, urls| match answers.cluster {
        Some(wanted) => *id == wanted,
        None => answers.endpoints.iter().any(|given| urls.contains(&given.as_str())),
    });
    let meant = if meant.is_empty() { all } else { meant };
    let (id, _) = meant.first_key_value().ok_or_else(|| no_members(answers))?;
    if meant.len() == 1 {
        return Ok(*id);
    }
    let finding = Finding::error("E0403", "the endpoints belong to different clusters")
        .help("write the id of the right one into the file: `cluster.id`")
        .help("name endpoints of one cluster");
    let detail = |it: Finding, (id, urls): (&ClusterId, &Vec<&str>)| {
        let members = Evidence::new(answers, *id).map(|it| names(&it.listed)).unwrap_or_default();
        it.detail(format!("{id} has {members}: `{}`", urls.join("`, `")))
    };
    Err(meant.iter().fold(finding, detail).into())
}

/// The error when no endpoint returned a member list. It is final if every endpoint answers but rejects us.
fn no_members(answers: &Answers) -> Vec<Finding> {
    let is_out = |it: &Obstacle| it.presence == Presence::Answers;
    let obstacles = answers.clients.iter().filter_map(|(url, answer)| {
        // Only the configured endpoints must be reachable. Other URLs are reported only if they reject us.
        let is_other = answers.endpoints.iter().all(|given| given != url);
        Some((is_other, answer.as_ref().err().filter(|it| !is_other || is_out(it))?))
    });
    let mut obstacles: Vec<_> = obstacles.collect();
    obstacles.sort_by_key(|(is_other, _)| *is_other);
    let is_final = obstacles.iter().all(|(_, it)| is_out(it));
    // A login error is final too: the unreachable members would require the same credentials.
    let is_login =
        |it: &Obstacle| [code::WRONG_PASSWORD, code::NOT_PERMITTED].contains(&&*it.finding.code);
    if let Some((_, first)) = obstacles.iter().find(|(_, it)| is_final || is_login(it)) {
        return vec![first.finding.clone()];
    }
    let mut finding = Finding::not_yet(code::NO_ANSWER, "no member of the cluster answers");
    let mut voters_may_run = false;
    let is_silent = obstacles.iter().any(|(_, it)| it.presence == Presence::Unknown);
    for (url, answer) in answered(answers) {
        finding = finding.detail(format!("`{url}` is a learner, which does not list the members"));
        // A learner keeps reporting its last leader forever, but its peer connections are current.
        if answer.metrics.iter().any(|page| !page.active_peers().is_empty()) {
            voters_may_run = true;
            finding = finding.detail("other members are connected to it: they may have a quorum");
        }
    }
    for (_, obstacle) in obstacles {
        voters_may_run |= is_out(obstacle);
        finding.details.push(obstacle.finding.message.clone());
        finding.help.extend(obstacle.finding.help.iter().cloned());
    }
    if voters_may_run {
        finding.code = code::MAY_HAVE_QUORUM.into();
    } else if is_silent {
        finding = finding.detail(
            "quorum may be lost: an etcd that starts without one is as silent as a firewall",
        );
    }
    finding.help.sort();
    finding.help.dedup();
    let finding = finding
        .help("if the cluster has other addresses now, name one: `--endpoints`")
        .help("if a majority is lost for good: `etcdplan recover`");
    vec![finding]
}

fn answered(answers: &Answers) -> impl Iterator<Item = (&Url, &Answer)> {
    answers.clients.iter().filter_map(|(url, answer)| Some((url, answer.as_ref().ok()?)))
}

/// Whom a member follows.
struct Following {
    member: MemberId,
    leader: MemberId,
    term: u64,
}

/// The answers of a cluster's members.
struct Evidence<'a> {
    answers: &'a Answers,
    /// The members, sorted by id, as listed by the most up-to-date member.
    listed: Vec<&'a PbMember>,
    /// The answer of each of them.
    by_member: BTreeMap<MemberId, &'a Answer>,
    /// Where each of them answered.
    endpoints: BTreeMap<MemberId, &'a Url>,
    /// The leader, if all members that serve reads agree on it.
    leader: Option<MemberId>,
}

impl<'a> Evidence<'a> {
    fn new(answers: &'a Answers, cluster: ClusterId) -> Option<Self> {
        let is_ours = |it: &Answer| [ClusterId::UNKNOWN, cluster].contains(&it.cluster());
        let ours = || answered(answers).filter(|(_, answer)| is_ours(answer));
        // Applied entries are committed, so the highest applied index has the latest member list. The term is
        // no guide, because any member raises it by starting an election.
        let lists = ours().filter(|(_, answer)| !answer.members.is_empty());
        let (_, best) =
            lists.max_by_key(|(_, answer)| (answer.reads, answer.status.raft_applied_index))?;
        let all: Vec<_> = ours().map(|(_, answer)| answer).collect();
        let listed = by_id(&best.members).into_iter();
        let listed: Vec<_> = listed.map(|it| as_published(it, &all, &answers.earlier)).collect();
        // Ignore answers from removed members.
        let is_listed = |it: &Answer| listed.iter().any(|member| member.id == it.from.member_id);
        let mut answered: Vec<_> = ours().filter(|(_, it)| is_listed(it)).collect();
        // Prefer a URL that exactly one member advertises. Any other may reach a different member next time.
        answered.sort_by_key(|(url, _)| {
            listed.iter().filter(|member| advertises(member, url)).count() == 1
        });
        let id = |answer: &Answer| MemberId(answer.from.member_id);
        let mut evidence = Self {
            answers,
            by_member: answered.iter().map(|(_, answer)| (id(answer), *answer)).collect(),
            endpoints: answered.iter().map(|(url, answer)| (id(answer), *url)).collect(),
            listed,
            leader: None,
        };
        let leaders: BTreeSet<_> = evidence.followed().map(|it| it.leader).collect();
        evidence.leader = leaders.first().filter(|_| leaders.len() == 1).copied();
        Some(evidence)
    }

    /// URLs where the answering process is not a member, or not the member that advertises the URL. The
    /// cluster id is unknown if the process rejects us.
    fn strangers(&self) -> BTreeMap<Url, ClusterId> {
        let is_expected = |url: &Url, from: &PbResponseHeader| {
            let owners = self.listed.iter().filter(|member| advertises(member, url));
            let owners: Vec<_> = owners.map(|owner| owner.id).collect();
            let known = self.by_member.get(&MemberId(from.member_id));
            known.is_some_and(|known| known.from.cluster_id == from.cluster_id)
                && (owners.is_empty() || owners.contains(&from.member_id))
        };
        let is_advertised = |url| self.listed.iter().any(|member| advertises(member, url));
        let strangers = self.answers.clients.iter().filter_map(|(url, answer)| match answer {
            Ok(it) if !is_expected(url, &it.from) => Some((url, it.cluster())),
            Err(it) if it.presence == Presence::Answers && !is_advertised(url) => {
                Some((url, ClusterId::UNKNOWN))
            }
            _ => None,
        });
        strangers.map(|(url, cluster)| (url.clone(), cluster)).collect()
    }

    /// Members that serve reads, with the leader and the term that they follow.
    fn followed(&self) -> impl Iterator<Item = Following> {
        // If we lack permission for `Status`, followers report no leader. The leader still reports itself.
        let telling = self.by_member.iter().filter(|(_, it)| it.reads && it.status.leader != 0);
        telling.map(|(id, it)| Following {
            member: *id,
            leader: MemberId(it.status.leader),
            term: it.from.raft_term,
        })
    }

    fn member(&self, listed: &PbMember) -> LiveMember {
        let id = MemberId(listed.id);
        let answer = self.by_member.get(&id);
        let health = self.health(listed);
        LiveMember {
            id,
            name: (!listed.name.is_empty()).then(|| Name::from(listed.name.as_str())),
            peer_urls: Urls::observed(&listed.peer_ur_ls),
            client_urls: Urls::observed(&listed.client_ur_ls),
            role: if listed.is_learner { Role::Learner } else { Role::Voter },
            health,
            connected: answer.is_none() && self.is_heard_of(listed),
            reason: self.reason(listed, health),
            version: answer.and_then(|it| it.status.version.parse().ok()),
            endpoint: self.endpoints.get(&id).map(|url| (*url).clone()),
            lag: self.lag(id),
            db_size: answer.map(|it| Size(it.status.db_size.cast_unsigned())),
            quota: answer.copied().and_then(quota),
            started_at: answer.and_then(|it| it.metrics.as_ref()?.started_at()),
        }
    }

    fn health(&self, listed: &PbMember) -> Health {
        match self.by_member.get(&MemberId(listed.id)) {
            // Until a member has published its name, a process at its address does not count as that member.
            _ if listed.name.is_empty() => Health::Unstarted,
            Some(_) if self.raised_for("CORRUPT").contains(&Some(MemberId(listed.id))) => {
                Health::Corrupt
            }
            Some(_) if listed.is_learner && self.follows_closely(listed) => Health::Healthy,
            Some(_) if listed.is_learner => Health::Behind,
            Some(answer) if answer.reads && self.is_isolated(listed) => Health::Isolated,
            Some(answer) if answer.reads => Health::Healthy,
            Some(_) => Health::Leaderless,
            None if self.is_down(listed) => Health::Dead,
            None => Health::Unknown,
        }
    }

    /// Whether etcd would promote a learner, and its peers reach it: etcd checks only the former.
    fn follows_closely(&self, learner: &PbMember) -> bool {
        let id = MemberId(learner.id);
        // `readyPercentThreshold` in etcd's `server.go`. A topology file may ask for more.
        let is_in_sync =
            self.raft_index().zip(self.lag(id)).is_some_and(|(all, lag)| lag <= all / 10);
        self.leader.is_some()
            && is_in_sync
            && self.is_connected(learner)
            && !self.is_isolated(learner)
    }

    /// Whether any peer is connected to a member. Without peer metrics: whether its peer port is open.
    fn is_connected(&self, member: &PbMember) -> bool {
        let (connected, apart) = self.peers(member);
        connected > 0 || (apart == 0 && self.has_open_port(member))
    }

    /// Whether most of the peers that report metrics are not connected to a member.
    ///
    /// An isolated voter can still serve reads over its own outgoing connections. But two such voters cannot
    /// reach each other, so they cannot elect a leader without the other voters.
    ///
    /// One peer's report is not enough. If a message to a restarted member's old process fails late, the
    /// sender considers the new process inactive for as long as it runs (`pipeline.post` in `rafthttp`).
    fn is_isolated(&self, member: &PbMember) -> bool {
        let (connected, apart) = self.peers(member);
        apart >= 2 && apart > connected
    }

    /// How many peers report that they are connected to a member, and how many that they are not.
    fn peers(&self, member: &PbMember) -> (usize, usize) {
        let id = MemberId(member.id);
        let others = self.by_member.iter().filter(|(other, _)| **other != id);
        let pages = others.filter_map(|(_, other)| other.metrics.as_ref());
        let (connected, apart): (Vec<_>, Vec<_>) =
            pages.partition(|page| page.active_peers().contains(&id));
        (connected.len(), apart.len())
    }

    fn has_open_port(&self, member: &PbMember) -> bool {
        member.peer_ur_ls.iter().any(|url| self.answers.open_ports.contains(&Url::observed(url)))
    }

    /// Whether all evidence agrees that a member that did not answer is down.
    fn is_down(&self, member: &PbMember) -> bool {
        // A witness without a leader may itself be partitioned. It counts only if the member's host also
        // refuses our connection.
        let is_refused = self.obstacles(member).any(|it| it.presence == Presence::Refused);
        let mut witnesses = self.by_member.values().filter(|it| it.metrics.is_some());
        !self.is_heard_of(member) && witnesses.any(|witness| witness.reads || is_refused)
    }

    /// Whether a peer is connected to a member that did not answer, or a process listens at its address.
    fn is_heard_of(&self, member: &PbMember) -> bool {
        let metrics = self.by_member.values().filter_map(|witness| witness.metrics.as_ref());
        self.has_open_port(member)
            || self.obstacles(member).any(|it| it.presence == Presence::Answers)
            || metrics.flat_map(Metrics::active_peers).any(|peer| peer == MemberId(member.id))
    }

    /// The obstacles found at a member's client URLs.
    fn obstacles(&self, member: &PbMember) -> impl Iterator<Item = &Obstacle> {
        let answers =
            member.client_ur_ls.iter().map(|url| self.answers.clients.get(&Url::observed(url)));
        answers.filter_map(|answer| answer?.as_ref().err())
    }

    fn reason(&self, listed: &PbMember, health: Health) -> Option<Text> {
        let obstacles = || {
            let messages = self.obstacles(listed).map(|it| it.finding.message.as_str());
            let messages = messages.collect::<Vec<_>>().join("; ");
            if messages.is_empty() { "another process answers there".into() } else { messages }
        };
        match health {
            Health::Leaderless | Health::Isolated | Health::Behind if self.is_isolated(listed) => {
                let urls = listed.peer_ur_ls.join("`, `");
                let advice = "if this persists, check `listenPeerURLs`, firewalls and certificates";
                Some(format!("its peers cannot connect to it at `{urls}`: {advice}").into())
            }
            Health::Leaderless if self.leader.is_some() => Some(self.why_no_read(listed).into()),
            Health::Leaderless => Some("it answers, but has no leader".into()),
            Health::Behind if !self.is_connected(listed) => {
                Some("no other member is connected to it".into())
            }
            Health::Corrupt => Some("it has an active CORRUPT alarm".into()),
            Health::Dead => {
                Some(format!("{}; no other member is connected to it", obstacles()).into())
            }
            Health::Unknown if self.is_heard_of(listed) => {
                Some((obstacles() + "; it may be running: peers are or can be connected").into())
            }
            Health::Unknown => Some(obstacles().into()),
            Health::Unstarted => {
                Some("it has not started, or cannot join: see etcd's log on its machine".into())
            }
            Health::Healthy
            | Health::Behind
            | Health::Isolated
            | Health::Stopped
            | Health::Wiped => None,
        }
    }

    /// Why a voter serves no read although the cluster has a leader.
    fn why_no_read(&self, listed: &PbMember) -> String {
        let status = self.by_member.get(&MemberId(listed.id)).map(|answer| &answer.status);
        let unapplied = status.map_or(0, |it| it.raft_index.saturating_sub(it.raft_applied_index));
        if status.is_some_and(|it| it.errors.iter().any(|error| error.contains(NO_LEADER))) {
            "it has lost contact with the leader: if this lasts, check the network between them"
                .to_owned()
        } else if unapplied > 0 {
            format!(
                "it has received {unapplied} entries that it has not applied: its disk is slow, or it is defragmenting"
            )
        } else {
            "it follows the leader, but served no read within 1s: a disk, a CPU or the network may be slow".to_owned()
        }
    }

    /// The leader's raft index or, without a leader, the highest one reported.
    fn raft_index(&self) -> Option<u64> {
        let leader = self.leader.and_then(|leader| self.by_member.get(&leader));
        let most = || self.by_member.values().map(|it| it.status.raft_index).max();
        leader.map(|leader| leader.status.raft_index).or_else(most)
    }

    fn lag(&self, id: MemberId) -> Option<u64> {
        let applied = self.by_member.get(&id)?.status.raft_applied_index;
        Some(self.raft_index()?.saturating_sub(applied))
    }

    /// The lowest minor version of all members, as etcd defines it. A new cluster reports 3.0 for a few
    /// seconds, which would mislead a plan, so the reported value is used only if a member does not answer.
    fn cluster_version(&self) -> Option<Version> {
        let versions = self.by_member.values().filter_map(|it| it.status.version.parse().ok());
        let least = versions.min().map(|least: Version| Version::new(least.major, least.minor, 0));
        let metrics = self.by_member.values().filter_map(|it| it.metrics.as_ref());
        let reported = metrics.filter_map(Metrics::cluster_version).min();
        let is_silent =
            |it: &&PbMember| !it.name.is_empty() && !self.by_member.contains_key(&MemberId(it.id));
        if self.listed.iter().any(is_silent) { reported.or(least) } else { least }
    }
}

/// `Status` has it since 3.6.
fn quota(answer: &Answer) -> Option<Size> {
    let in_status = u64::try_from(answer.status.db_size_quota).ok().filter(|bytes| *bytes > 0);
    answer.metrics.as_ref().map_or(in_status.map(Size), Metrics::quota)
}

/// A member with the name and client URLs that it has published.
///
/// 3.6 reads the members from the database, where 3.5 has not always written these. Until a member starts with
/// 3.6 too, others may list it with none, or with old ones. Its own list is right.
fn as_published<'a>(
    member: &'a PbMember,
    answers: &[&'a Answer],
    earlier: &'a [PbMember],
) -> &'a PbMember {
    let own = answers.iter().filter(|it| it.reads && it.from.member_id == member.id);
    let others = answers.iter().flat_map(|it| &it.members);
    let mut entries = own.flat_map(|it| &it.members).chain([member]).chain(others).chain(earlier);
    entries.find(|it| membership(it) == membership(member) && !it.name.is_empty()).unwrap_or(member)
}

/// What raft has agreed on about a member.
fn membership(member: &PbMember) -> (u64, &[String], bool) {
    (member.id, &member.peer_ur_ls, member.is_learner)
}

fn advertises(member: &PbMember, url: &Url) -> bool {
    member.client_ur_ls.iter().any(|own| Url::observed(own) == *url)
}

/// The members' names, or their ids if they have no name.
fn names(members: &[&PbMember]) -> String {
    let id = |it: &PbMember| MemberId(it.id).to_string();
    let name = |it: &&PbMember| if it.name.is_empty() { id(it) } else { it.name.clone() };
    members.iter().map(name).collect::<Vec<_>>().join(" ")
}

fn by_id(members: &[PbMember]) -> Vec<&PbMember> {
    let mut members: Vec<_> = members.iter().collect();
    members.sort_by_key(|member| member.id);
    members
}
