//! Clusters, topologies and surveys in a short notation: `"m1 m2 m3".notation()`.
//!
//! ```text
//! voters=(m1* m2! m3) learners=(m4?)
//! ```
//!
//! A cluster, with the marks of `src/model/cluster/notation.rs`.
//!
//! ```text
//! m1 m2@12 m3:2390 m4/learner m5@15/copy
//! ```
//!
//! A topology: `@12` on the host 10.0.0.12, `:2390` with another peer port, `/copy` with its data, `/https`
//! for its peers. By default, `m3` is on 10.0.0.3. Its id is 3.
//!
//! ```text
//! voters=(m1-@10.15/12 m2--@10 m3-@10x m4% m5^)
//! ```
//!
//! A survey: the log of m1 has term 1 up to index 10 and term 2 up to 15, and is committed up to 12. m2 is
//! put aside. The log of m3 is broken (`x`); `d` means lost data, `n` a fresh start on an empty disk. m4
//! could not be inspected, but m5 is connected to it. m5 answers, but its disk was not read. `@10[m1.m2]` is
//! a disk that lists only these voters.

use std::collections::BTreeMap;

use etcdplan::internal::{
    ClusterId, ClusterModel, DataPolicy, Disk, DiskState, Disturbance, Flaw, Health, Host,
    ListedMember, LiveMember, Log, Member, MemberId, MemberSpec, Name, Observation, Role, Scheme,
    Survey, Text, Topology, TopologyFile, Url, Urls,
};
use strum::IntoEnumIterator as _;

pub trait Notation {
    /// Parses this text, and panics if it is wrong.
    fn notation<T: FromNotation>(&self) -> T;
}

impl Notation for str {
    fn notation<T: FromNotation>(&self) -> T {
        T::from_notation(self).unwrap()
    }
}

pub trait FromNotation: Sized {
    fn from_notation(text: &str) -> Result<Self, String>;
}

impl FromNotation for ClusterModel {
    fn from_notation(text: &str) -> Result<Self, String> {
        let mut cluster = Self { id: OLD, ..Self::default() };
        for group in text.split(')').map(str::trim).filter(|group| !group.is_empty()) {
            let (title, words) = group.split_once("=(").ok_or(format!("not a group: `{group}`"))?;
            for word in words.split_whitespace() {
                match title {
                    "voters" => read_member(&mut cluster, word, Role::Voter)?,
                    "learners" => read_member(&mut cluster, word, Role::Learner)?,
                    "leftover" => drop(cluster.leftover.insert(word.into())),
                    "disturbances" => drop(cluster.disturbances.insert(disturbance(word)?)),
                    _ => return Err(format!("unknown group: `{title}`")),
                }
            }
        }
        Ok(cluster)
    }
}

/// Parses one member, such as `m1*@3.6`, and adds it to the cluster.
fn read_member(cluster: &mut ClusterModel, word: &str, role: Role) -> Result<(), String> {
    let (word, version) = word.split_once('@').unwrap_or((word, ""));
    let version = Some(version).filter(|version| !version.is_empty());
    let version = version.map(str::parse).transpose()?;

    let (name, marks) =
        word.split_at(word.find(|c: char| !c.is_alphanumeric()).unwrap_or(word.len()));
    let mark = marks.replace('*', "");
    let health = Health::iter().find(|health| health.mark() == mark);
    let health = health.ok_or(format!("unknown mark: `{word}`"))?;

    if marks.contains('*') {
        cluster.leader = Some(name.into());
    }

    let listed = Member::added(url(number(name), "2380"));
    let member = Member { role, health, version, ..listed };
    cluster.members.insert(name.into(), member);
    Ok(())
}

impl FromNotation for Observation {
    fn from_notation(text: &str) -> Result<Self, String> {
        let cluster = ClusterModel::from_notation(text)?;
        let member = |(name, member): (&Name, &Member)| {
            let started = member.health != Health::Unstarted;
            LiveMember {
                id: id(name),
                name: started.then(|| name.clone()),
                peer_urls: url(number(name), "2380"),
                client_urls: if started { url(number(name), "2379") } else { Urls::default() },
                role: member.role,
                health: member.health,
                version: member.version,
                ..LiveMember::default()
            }
        };

        let members = cluster.members.iter().map(member).collect();
        let leader = cluster.leader.as_ref().map(id);
        let disturbances = cluster
            .disturbances
            .iter()
            .map(|disturbance| (*disturbance, Text::default()))
            .collect();

        Ok(Self { cluster_id: OLD, members, leader, disturbances, ..Self::default() })
    }
}

impl FromNotation for TopologyFile {
    fn from_notation(text: &str) -> Result<Self, String> {
        Topology::from_notation(text).map(Self::from)
    }
}

impl FromNotation for Topology {
    fn from_notation(text: &str) -> Result<Self, String> {
        let member = |word: &str| {
            let (address, option) = word.split_once('/').unwrap_or((word, ""));
            let (address, port) = address.split_once(':').unwrap_or((address, "2380"));
            let (name, host) = address.split_once('@').unwrap_or((address, number(address)));

            let (role, data) = match option {
                "" | "protect" | "https" => (Role::Voter, DataPolicy::Auto),
                "learner" => (Role::Learner, DataPolicy::Auto),
                "copy" => (Role::Voter, DataPolicy::Copy),
                "inPlace" => (Role::Voter, DataPolicy::InPlace),
                _ => return Err(format!("unknown option: `{word}`")),
            };

            let (mut peer_urls, client_urls) = (url(host, port), url(host, "2379"));
            if option == "https" {
                peer_urls = peer_urls.iter().map(|url| url.with_scheme(Scheme::Https)).collect();
            }

            let data_dir = Some(format!("/var/lib/etcd/{name}"));
            let host = Host { data_dir, ..Host::default() };
            let name = name.into();
            Ok(MemberSpec {
                name,
                peer_urls,
                client_urls,
                role,
                data,
                protect: option == "protect",
                host,
                ..MemberSpec::default()
            })
        };

        let members = text.split_whitespace().map(member).collect::<Result<_, _>>()?;
        Ok(Self { members, ..Self::default() })
    }
}

fn disturbance(word: &str) -> Result<Disturbance, String> {
    word.parse().map_err(|_| format!("unknown disturbance: `{word}`"))
}

/// Splits a survey's notation into the plain cluster notation and each member's log, which follows its `@`.
pub fn split_logs(text: &str) -> (String, BTreeMap<Name, &str>) {
    let mut logs = BTreeMap::new();
    let bare = text.split_inclusive([' ', ')']).map(|word| {
        let Some((member, log)) = word.split_once('@') else { return word.to_owned() };
        let name = member.rsplit('(').next().unwrap_or(member);
        let name = name.trim_end_matches(|mark: char| !mark.is_alphanumeric());
        let ends = log.trim_end_matches([' ', ')']);
        logs.insert(Name::from(name), ends);
        log.strip_prefix(ends).map_or_else(|| member.to_owned(), |end| format!("{member}{end}"))
    });
    (bare.collect(), logs)
}

impl FromNotation for Survey {
    fn from_notation(text: &str) -> Result<Self, String> {
        let (bare, logs) = split_logs(text);
        let mut live = Observation::from_notation(&bare)?;

        let mut disks = BTreeMap::new();
        for member in &live.members {
            let name = member.name.clone().unwrap_or_default();
            let written = logs.get(&name);
            let disk = written.map(|log| disk(log, member, &live.members)).transpose()?;
            if disk.is_some() || member.health == Health::Wiped {
                disks.insert(name, disk);
            }
        }

        let answers =
            |member: &LiveMember| matches!(member.health, Health::Healthy | Health::Leaderless);
        live.members
            .iter_mut()
            .for_each(|member| member.connected = member.health == Health::Unknown);
        let live = Some(live).filter(|live| live.members.iter().any(answers));

        let observed_at = "2026-11-28T09:59:04Z".to_owned();
        Ok(Self { observed_at, live, disks, ..Self::default() })
    }
}

/// Parses the notation of a disk, such as `10.15/12x[m1.m2]`.
fn disk(written: &str, owner: &LiveMember, members: &[LiveMember]) -> Result<Disk, String> {
    let (written, own) = written.split_once('[').unwrap_or((written, ""));
    let own: Vec<&str> =
        own.trim_end_matches(']').split('.').filter(|name| !name.is_empty()).collect();
    let listed = members.iter().filter(|member| {
        own.is_empty() || member.name.as_ref().is_some_and(|name| own.contains(&&**name))
    });
    let listed: Vec<_> = listed.map(ListedMember::from).collect();

    let flaw = match written.chars().last() {
        Some('x') => Some(Flaw::BrokenLog),
        Some('d') => Some(Flaw::LostData),
        _ => None,
    };
    let state = match owner.health {
        Health::Healthy | Health::Leaderless => DiskState::Runs,
        Health::Wiped => DiskState::PutAside,
        _ => DiskState::Stopped,
    };

    let mut log = Log::from_notation(written.trim_end_matches(['x', 'd', 'n']))?;
    log.beginning = Some((1, written.ends_with('n').into()));
    let lists = [listed.clone(), listed];
    Ok(Disk { member: owner.id, cluster: OLD, state, flaw, log, lists })
}

impl FromNotation for Log {
    fn from_notation(text: &str) -> Result<Self, String> {
        let number = |text: &str| text.parse::<u64>().map_err(|_| format!("not a log: `{text}`"));
        let (ends, committed) = text.split_once('/').unwrap_or((text, ""));

        let mut log = Self::default();
        for (term, end) in (1..).zip(ends.split('.')) {
            let end = number(end)?;
            if end > log.last {
                log.terms.insert(log.last + 1, term);
                log.last = end;
            }
        }

        log.committed = if committed.is_empty() { log.last } else { number(committed)? };
        Ok(log)
    }
}

/// The cluster id of every cluster and disk that is parsed from this notation.
pub const OLD: ClusterId = ClusterId::new(0x01d);

fn id(name: &Name) -> MemberId {
    MemberId(number(name).parse().unwrap_or_default())
}

fn number(name: &str) -> &str {
    name.trim_start_matches(|letter: char| !letter.is_ascii_digit())
}

fn url(host: &str, port: &str) -> Urls {
    [Url::observed(&format!("http://10.0.0.{host}:{port}"))].into_iter().collect()
}
