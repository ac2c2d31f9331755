//! Decides from the members' answers whether their data differs. These are pure functions.
//!
//! All members apply the same log, and an entry raises the revision by one at most. So a member that is
//! ten revisions ahead of another must be at least ten entries ahead:
//!
//! ```text
//! revision 14 at index 30, revision 4 at index 20   possible
//! revision 14 at index 20, revision 4 at index 20   the data differs
//! ```
//!
//! But `Status` reads the revision first and the indexes afterwards, while entries are applied. One answer
//! therefore gives only a suspicion. A proof takes the lower index from the answer before.

use etcd_client::proto::PbResponseHeader;

use crate::base::text::Text;
use crate::base::url::Url;
use crate::cluster::member::Role;
use crate::cluster::observation::LiveMember;
use crate::evidence::comparison::{Agreement, DataGroup};

/// A proof needs a sample before and after the one that it uses, and a suspicion must repeat.
pub(super) const FEWEST_SAMPLES: usize = 3;

/// What one member has said about its data.
#[derive(Debug)]
pub(super) struct Witness<'a> {
    pub member: &'a LiveMember,
    pub endpoint: &'a Url,
    /// One for each round of questions.
    pub samples: Vec<Sample>,
    pub hash: Option<Hash>,
    /// It refused the hash to this user.
    pub is_denied: bool,
    /// Why it was not asked any further.
    pub error: Option<String>,
}

/// A member's revision and raft indexes, at nearly the same moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub revision: u64,
    pub applied: u64,
    pub committed: u64,
    /// On that page, the indexes may also be older than the revision.
    pub is_from_metrics: bool,
}

/// An answer of `HashKV`. It covers the history from the last compaction to the revision.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hash {
    pub revision: u64,
    pub compacted: i64,
    pub value: u32,
}

/// A revision, and the range of log indexes in which the member had it.
#[derive(Clone, Copy)]
struct Reading {
    revision: u64,
    earliest: u64,
    latest: u64,
}

/// Whether all members were last seen idle at the same index and revision.
pub(super) fn are_level(all: &[Witness<'_>]) -> bool {
    let mut last =
        all.iter().filter(|it| it.error.is_none()).filter_map(|it| it.samples.last()).peekable();
    let Some(first) = last.peek().copied() else { return true };
    last.all(|it| {
        it.revision == first.revision && it.applied == first.applied && it.committed == it.applied
    })
}

/// Whether the hashes of all voters cover the same revisions.
pub(super) fn are_hashed(all: &[Witness<'_>]) -> bool {
    let mut voters = pairs(all)
        .filter(|(one, other)| [one, other].iter().all(|it| it.member.role == Role::Voter));
    voters.all(|(one, other)| one.has_hash_of(other).is_some())
}

/// The voters, if they are at least two and all have one hash.
pub(super) fn agreement(all: &[Witness<'_>]) -> Option<Agreement> {
    let voters: Vec<_> = all.iter().filter(|it| it.member.role == Role::Voter).collect();
    let [first, _, ..] = voters[..] else { return None };
    let members = voters.iter().map(|it| it.member.id).collect();
    let agreement = Agreement { revision: first.hash?.revision, members };
    voters.iter().all(|other| first.has_hash_of(other) == Some(true)).then_some(agreement)
}

/// The pairs of members whose revisions do not fit, and that no equal hashes clear.
pub(super) fn suspects<'a>(all: &[Witness<'a>]) -> impl Iterator<Item = [&'a LiveMember; 2]> {
    let suspects = pairs(all).filter(|(one, other)| {
        one.has_hash_of(other) != Some(true)
            && (one.seems_ahead_of(other) || other.seems_ahead_of(one))
    });
    suspects.map(|(one, other)| [one.member, other.member])
}

/// The members grouped by their data, if any two are proven to differ.
pub(super) fn groups(all: &[Witness<'_>]) -> Vec<DataGroup> {
    let differ = |one: &Witness<'_>, other: &Witness<'_>| {
        one.has_hash_of(other) == Some(false) || conflict(&one.certain(all), &other.certain(all))
    };
    let Some((one, other)) = pairs(all).find(|(one, other)| differ(one, other)) else {
        return Vec::new();
    };
    let mut groups = vec![vec![one], vec![other]];
    for next in all.iter().filter(|it| it.member != one.member && it.member != other.member) {
        let mut fitting =
            groups.iter_mut().filter(|group| !group.iter().any(|it| differ(it, next)));
        match (fitting.next(), fitting.next()) {
            (None, _) => groups.push(vec![next]),
            (Some(group), None) => group.push(next),
            // Too little is known of it, so it counts for no side.
            (Some(_), Some(_)) => {}
        }
    }
    let described = |group: &Vec<&Witness<'_>>| DataGroup {
        members: group.iter().map(|it| it.member.id).collect(),
        evidence: group.iter().find_map(|it| it.evidence()).unwrap_or_default(),
    };
    groups.iter().map(described).collect()
}

fn pairs<T>(all: &[T]) -> impl Iterator<Item = (&T, &T)> {
    all.iter()
        .enumerate()
        .flat_map(|(at, one)| all.iter().skip(at + 1).map(move |other| (one, other)))
}

fn conflict(one: &[Reading], other: &[Reading]) -> bool {
    one.iter().any(|one| other.iter().any(|other| one.outruns(other) || other.outruns(one)))
}

impl Reading {
    /// Whether it is more revisions ahead of the other than entries.
    fn outruns(&self, other: &Self) -> bool {
        self.revision.saturating_sub(other.revision) > self.latest.saturating_sub(other.earliest)
    }
}

impl<'a> Witness<'a> {
    pub(super) fn new(member: &'a LiveMember) -> Option<Self> {
        let endpoint = member.endpoint.as_ref()?;
        Some(Self {
            member,
            endpoint,
            samples: Vec::new(),
            hash: None,
            is_denied: false,
            error: None,
        })
    }

    /// The revision in an answer. Behind a load balancer, the answer may be another member's.
    pub(super) fn revision_in(
        &self,
        header: Option<PbResponseHeader>,
    ) -> Result<u64, &'static str> {
        let header = header
            .filter(|it| it.member_id == self.member.id.0)
            .ok_or("another member answered")?;
        if header.revision > 0 {
            Ok(header.revision.cast_unsigned())
        } else {
            Err("it reports no revision")
        }
    }

    pub(super) fn failure(&self) -> Option<Text> {
        Some(format!("{}: {}", self.member, self.error.as_ref()?).into())
    }

    /// `None`: the two hashes do not cover the same revisions.
    fn has_hash_of(&self, other: &Self) -> Option<bool> {
        let (own, other) = (self.hash?, other.hash?);
        (own.revision == other.revision && own.compacted == other.compacted)
            .then_some(own.value == other.value)
    }

    /// An answer from the middle of an entry is one revision ahead of its index. That is common, so a
    /// difference of one must show in half of the samples.
    fn seems_ahead_of(&self, other: &Self) -> bool {
        // One torn answer conflicts with many of the other member's, so count on both sides.
        let conflicts = |slack: u64| {
            let (own, others) = (self.likely(slack), other.likely(slack));
            let ahead = own.iter().filter(|own| others.iter().any(|other| own.outruns(other)));
            let behind = others.iter().filter(|other| own.iter().any(|own| own.outruns(other)));
            ahead.count().min(behind.count())
        };
        conflicts(1) >= FEWEST_SAMPLES || conflicts(0) >= FEWEST_SAMPLES.max(self.samples.len() / 2)
    }

    /// The samples as if each was read at one moment, with up to `slack` entries being applied.
    fn likely(&self, slack: u64) -> Vec<Reading> {
        let samples =
            self.samples.iter().filter(|it| !it.is_from_metrics || it.applied == it.committed);
        let reading = |it: &Sample| Reading {
            revision: it.revision,
            earliest: it.applied,
            latest: it.committed.min(it.applied + slack),
        };
        samples.map(reading).collect()
    }

    /// The samples with bounds that hold however the member was scheduled.
    fn certain(&self, all: &[Witness<'_>]) -> Vec<Reading> {
        let committed_in =
            |round: usize| all.iter().filter_map(|it| Some(it.samples.get(round)?.committed)).max();
        let rounds = self.samples.iter().zip(self.samples.iter().enumerate().skip(1));
        let readings = rounds.filter_map(|(before, (round, now))| {
            let latest = if now.is_from_metrics { committed_in(round + 1)? } else { now.committed };
            Some(Reading { revision: now.revision, earliest: before.applied, latest })
        });
        readings.collect()
    }

    fn evidence(&self) -> Option<Text> {
        let Sample { revision, applied, .. } = self.samples.last()?;
        let hash = self.hash.map(|it| format!(", hash {} at revision {}", it.value, it.revision));
        Some(
            format!("revision {revision} at raft index {applied}{}", hash.unwrap_or_default())
                .into(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observation::Observation;

    /// Each member has samples `revision@index`, and perhaps a hash `#value/compacted`.
    fn grouped(answers: [&str; 3]) -> Vec<Vec<u64>> {
        let mut live: Observation = "voters=(m1* m2 m3)".parse().unwrap();
        live.members.iter_mut().for_each(|it| it.endpoint = it.client_urls.first().cloned());
        let mut all: Vec<_> = live.members.iter().filter_map(Witness::new).collect();
        for (witness, answers) in all.iter_mut().zip(answers) {
            for word in answers.split_whitespace() {
                if let Some((revision, index)) = word.split_once('@') {
                    let (revision, applied) = (revision.parse().unwrap(), index.parse().unwrap());
                    witness.samples.push(Sample {
                        revision,
                        applied,
                        committed: applied,
                        is_from_metrics: false,
                    });
                } else {
                    let (value, compacted) = word.trim_start_matches('#').split_once('/').unwrap();
                    witness.hash = Some(Hash {
                        revision: 4,
                        compacted: compacted.parse().unwrap(),
                        value: value.parse().unwrap(),
                    });
                }
            }
        }
        groups(&all).iter().map(|group| group.members.iter().map(|id| id.0).collect()).collect()
    }

    #[test]
    fn a_difference_is_proven() {
        let first_differs = [vec![1], vec![2, 3]];
        assert_eq!(grouped(["4@20 4@20", "5@20 5@20", "5@20 5@20"]), first_differs);
        assert_eq!(grouped(["4@20 7@23", "15@21 19@25", "16@22 18@24"]), first_differs);
        assert_eq!(grouped(["4@20 #7/1", "4@20 #8/1", "4@20 #8/1"]), first_differs);
        assert_eq!(grouped(["4@20 #7/1", "4@20 #8/1", "4@20 #9/1"]), [[1], [2], [3]]);
        assert_eq!(grouped(["4@20 #7/1", "4@20 #8/1", "4@20"]), [[1], [2]]);
    }

    #[test]
    fn lag_a_torn_answer_and_a_compaction_prove_nothing() {
        assert!(grouped(["4@20 4@20", "14@30 14@30", "14@31 14@31"]).is_empty());
        assert!(grouped(["4@20 4@30", "14@30 14@30", "14@30 14@30"]).is_empty());
        assert!(grouped(["4@20 #7/1", "4@20 #8/3", "4@20 #8/3"]).is_empty());
    }
}
