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
//! However, `Status` reads the revision first and the indexes afterwards, while entries are being applied. One
//! answer therefore gives only a suspicion. A proof uses the index of the previous answer as its lower bound.

use std::collections::BTreeSet;

use etcd_client::proto::PbResponseHeader;

use crate::base::text::Text;
use crate::base::url::Url;
use crate::model::cluster::member::{MemberId, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::comparison::{Agreement, DataGroup};

/// The minimum number of samples for finding a difference without hashes. A proof needs one sample before and one after
/// the sample that it uses, and a suspicion must repeat.
pub(super) const FEWEST_SAMPLES: usize = 3;

/// What one member has reported about its data.
#[derive(Debug)]
pub(super) struct Replica<'a> {
    pub member: &'a LiveMember,
    pub endpoint: &'a Url,
    /// The member's revision and raft indexes in each round of sampling, oldest first.
    pub samples: Vec<RevisionSample>,
    pub hash: Option<KeyspaceHash>,
    /// Whether the member denied this user the permission to request a hash.
    pub is_denied: bool,
    /// The error after which the member was not asked again.
    pub error: Option<String>,
}

/// A member's revision and raft indexes, at nearly the same moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct RevisionSample {
    pub revision: u64,
    pub applied: u64,
    pub committed: u64,
    /// Whether the sample comes from `/metrics`, where the indexes may also be older than the revision.
    pub is_from_metrics: bool,
}

/// An answer of `HashKV`. It covers the history from the last compaction to the revision.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyspaceHash {
    pub revision: u64,
    pub compacted: i64,
    pub value: u32,
}

/// A revision, and the range of log indexes in which the member had it.
#[derive(Clone, Copy)]
struct RevisionBounds {
    revision: u64,
    earliest: u64,
    latest: u64,
}

/// Whether all members without an error were last seen idle at the same index and revision.
pub(super) fn are_level(all: &[Replica<'_>]) -> bool {
    let mut last = all
        .iter()
        .filter(|replica| replica.error.is_none())
        .filter_map(|replica| replica.samples.last())
        .peekable();
    let Some(first) = last.peek().copied() else { return true };
    last.all(|sample| {
        sample.revision == first.revision
            && sample.applied == first.applied
            && sample.committed == sample.applied
    })
}

/// Whether the hashes of all voters cover the same revisions.
pub(super) fn are_hashed(all: &[Replica<'_>]) -> bool {
    let mut voters = pairs(all).filter(|(one, other)| {
        [one, other].iter().all(|replica| replica.member.role == Role::Voter)
    });
    voters.all(|(one, other)| one.has_hash_of(other).is_some())
}

/// Returns the voters and the revision that they hashed, if there are at least two and all have the same hash.
pub(super) fn agreement(all: &[Replica<'_>]) -> Option<Agreement> {
    let voters: Vec<_> = all.iter().filter(|replica| replica.member.role == Role::Voter).collect();
    let [first, _, ..] = voters[..] else { return None };
    let members = voters.iter().map(|voter| voter.member.id).collect();
    let agreement = Agreement { revision: first.hash?.revision, members };
    voters.iter().all(|other| first.has_hash_of(other) == Some(true)).then_some(agreement)
}

/// The members whose hash equals that of another member.
pub(super) fn matched(all: &[Replica<'_>]) -> BTreeSet<MemberId> {
    let equal = pairs(all).filter(|(one, other)| one.has_hash_of(other) == Some(true));
    equal.flat_map(|(one, other)| [one.member.id, other.member.id]).collect()
}

/// The pairs of members whose revisions are inconsistent, unless equal hashes prove that their data is the
/// same.
pub(super) fn suspects<'a>(all: &[Replica<'a>]) -> impl Iterator<Item = [&'a LiveMember; 2]> {
    let suspects = pairs(all).filter(|(one, other)| {
        one.has_hash_of(other) != Some(true)
            && (one.seems_ahead_of(other) || other.seems_ahead_of(one))
    });
    suspects.map(|(one, other)| [one.member, other.member])
}

/// The members grouped by their data, if any two are proven to differ.
pub(super) fn groups(all: &[Replica<'_>]) -> Vec<DataGroup> {
    let differ = |one: &Replica<'_>, other: &Replica<'_>| {
        one.has_hash_of(other) == Some(false) || conflict(&one.certain(all), &other.certain(all))
    };
    let Some((one, other)) = pairs(all).find(|(one, other)| differ(one, other)) else {
        return Vec::new();
    };

    let mut groups = vec![vec![one], vec![other]];
    for next in
        all.iter().filter(|replica| replica.member != one.member && replica.member != other.member)
    {
        let mut fitting =
            groups.iter_mut().filter(|group| !group.iter().any(|replica| differ(replica, next)));
        match (fitting.next(), fitting.next()) {
            (None, _) => groups.push(vec![next]),
            (Some(group), None) => group.push(next),
            // The member fits several groups, so too little is known to put it in any of them.
            (Some(_), Some(_)) => {}
        }
    }

    let described = |group: &Vec<&Replica<'_>>| DataGroup {
        members: group.iter().map(|replica| replica.member.id).collect(),
        evidence: group.iter().find_map(|replica| replica.evidence()).unwrap_or_default(),
    };
    groups.iter().map(described).collect()
}

fn pairs<T>(all: &[T]) -> impl Iterator<Item = (&T, &T)> {
    all.iter()
        .enumerate()
        .flat_map(|(at, one)| all.iter().skip(at + 1).map(move |other| (one, other)))
}

fn conflict(one: &[RevisionBounds], other: &[RevisionBounds]) -> bool {
    one.iter().any(|one| other.iter().any(|other| one.outruns(other) || other.outruns(one)))
}

impl RevisionBounds {
    /// Whether this reading is more revisions ahead of `other` than the log entries between them can explain. That is
    /// impossible if both members have the same data.
    fn outruns(&self, other: &Self) -> bool {
        self.revision.saturating_sub(other.revision) > self.latest.saturating_sub(other.earliest)
    }
}

impl<'a> Replica<'a> {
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

    /// Returns the revision in a response header. Fails if another member answered, as can happen behind a load
    /// balancer.
    pub(super) fn revision_in(
        &self,
        header: Option<PbResponseHeader>,
    ) -> Result<u64, &'static str> {
        let header = header
            .filter(|header| header.member_id == self.member.id.0)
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

    /// Whether both members have the same hash. `None`: the two hashes do not cover the same revisions.
    fn has_hash_of(&self, other: &Self) -> Option<bool> {
        let (own, other) = (self.hash?, other.hash?);
        (own.revision == other.revision && own.compacted == other.compacted)
            .then_some(own.value == other.value)
    }

    /// Whether this member is suspected of having extra revisions. An answer that is read while an entry is
    /// being applied is one revision ahead of its index. That is common, so a difference of one must appear in
    /// half of the samples.
    fn seems_ahead_of(&self, other: &Self) -> bool {
        // A single inconsistent answer conflicts with many answers of the other member, so count the conflicts
        // on both sides.
        let conflicts = |slack: u64| {
            let (own, others) = (self.likely(slack), other.likely(slack));
            let ahead = own.iter().filter(|own| others.iter().any(|other| own.outruns(other)));
            let behind = others.iter().filter(|other| own.iter().any(|own| own.outruns(other)));
            ahead.count().min(behind.count())
        };
        conflicts(1) >= FEWEST_SAMPLES || conflicts(0) >= FEWEST_SAMPLES.max(self.samples.len() / 2)
    }

    /// Returns the likely index range of each sampled revision, assuming that the sample was read at one instant, while
    /// up to `slack` entries were being applied.
    fn likely(&self, slack: u64) -> Vec<RevisionBounds> {
        let samples = self
            .samples
            .iter()
            .filter(|sample| !sample.is_from_metrics || sample.applied == sample.committed);
        let reading = |sample: &RevisionSample| RevisionBounds {
            revision: sample.revision,
            earliest: sample.applied,
            latest: sample.committed.min(sample.applied + slack),
        };
        samples.map(reading).collect()
    }

    /// Returns the sampled revisions, each with a range of log indexes in which the member had it. The ranges are wide
    /// enough to be correct even if the member was paused while answering.
    fn certain(&self, all: &[Replica<'_>]) -> Vec<RevisionBounds> {
        let committed_in = |round: usize| {
            all.iter().filter_map(|replica| Some(replica.samples.get(round)?.committed)).max()
        };
        let rounds = self.samples.iter().zip(self.samples.iter().enumerate().skip(1));
        let readings = rounds.filter_map(|(before, (round, now))| {
            let latest = if now.is_from_metrics { committed_in(round + 1)? } else { now.committed };
            Some(RevisionBounds { revision: now.revision, earliest: before.applied, latest })
        });
        readings.collect()
    }

    fn evidence(&self) -> Option<Text> {
        let RevisionSample { revision, applied, .. } = self.samples.last()?;
        let hash =
            self.hash.map(|hash| format!(", hash {} at revision {}", hash.value, hash.revision));
        Some(
            format!("revision {revision} at raft index {applied}{}", hash.unwrap_or_default())
                .into(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::observation::Observation;
    use crate::shared::notation::Notation as _;

    /// Returns the ids of three members, grouped by their data. Each answer has samples `revision@index`, and
    /// optionally a hash `#value/compacted`.
    fn grouped(answers: [&str; 3]) -> Vec<Vec<u64>> {
        let mut live: Observation = "voters=(m1* m2 m3)".notation();
        live.members
            .iter_mut()
            .for_each(|member| member.endpoint = member.client_urls.first().cloned());
        let mut all: Vec<_> = live.members.iter().filter_map(Replica::new).collect();
        for (replica, answers) in all.iter_mut().zip(answers) {
            for word in answers.split_whitespace() {
                if let Some((revision, index)) = word.split_once('@') {
                    let (revision, applied) = (revision.parse().unwrap(), index.parse().unwrap());
                    replica.samples.push(RevisionSample {
                        revision,
                        applied,
                        committed: applied,
                        is_from_metrics: false,
                    });
                } else {
                    let (value, compacted) = word.trim_start_matches('#').split_once('/').unwrap();
                    replica.hash = Some(KeyspaceHash {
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
        assert_eq!(grouped(["4@20 4@20", "14@30 14@30", "14@31 14@31"]), Vec::<Vec<u64>>::new());
        assert_eq!(grouped(["4@20 4@30", "14@30 14@30", "14@30 14@30"]), Vec::<Vec<u64>>::new());
        assert_eq!(grouped(["4@20 #7/1", "4@20 #8/3", "4@20 #8/3"]), Vec::<Vec<u64>>::new());
    }
}
