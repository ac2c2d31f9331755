//! Whether the members hold the same data. etcd does not check that unless it is configured to.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintMembers};
use crate::base::json;
use crate::base::text::Text;
use crate::model::cluster::member::{Health, MemberId, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;

/// The result of comparing the members' data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Comparison {
    /// Members grouped by their data; empty unless a difference was proven.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<DataGroup>,
    /// What could not be compared, and why.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<Text>,
    /// Whether at least two voters were compared only by revision, because their hashes were missing or not comparable.
    #[serde(skip_serializing_if = "json::is_default")]
    pub by_revision_only: bool,
}

/// Members between which no difference was found.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct DataGroup {
    pub(crate) members: BTreeSet<MemberId>,
    /// The revision, raft index and any hash that one member of the group reported.
    pub(crate) evidence: Text,
}

/// A proven difference between the members' data. No member may join until all members with untrusted data have left.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Divergence {
    pub(crate) groups: Vec<DataGroup>,
    /// The member that `--trust` names; default: the majority is trusted.
    pub(crate) trust: Option<MemberId>,
}

/// The result of comparing the members' data, with the outcome of any requests for hashes.
#[derive(Clone, Debug, Default)]
pub struct Verification {
    /// The differences that were found, and the checks that could not be made.
    pub comparison: Comparison,
    /// The voters that are proven to hold the same data, and at which revision. `None` if any difference was found, a
    /// voter's hash is missing or not comparable, or fewer than two were compared.
    pub agreement: Option<Agreement>,
    /// The voters whose hash equals that of another voter.
    pub matched: BTreeSet<MemberId>,
    /// Whether etcd refused a hash to this user.
    pub is_denied: bool,
}

/// Members that have the same keys and the same history up to a revision.
#[derive(Clone, Debug, Serialize)]
pub struct Agreement {
    /// The revision at which the hashes were compared.
    pub revision: u64,
    /// The members whose hashes match.
    pub members: BTreeSet<MemberId>,
}

impl Verification {
    /// Returns the result as one line, such as `verified: 3 of 3 members agree at revision 183204`.
    pub(crate) fn verdict(&self, live: &Observation) -> String {
        let Some(Agreement { revision, members }) = &self.agreement else {
            return format!("not verified: {}", self.obstacle(live));
        };

        let others = live.members.iter().filter(|member| !members.contains(&member.id));
        let others = others.map(|member| match (member.role, member.health) {
            (Role::Learner, _) => format!("; {member} is a learner, which gives no hash"),
            (Role::Voter, health) => format!("; {member} is {health}"),
        });
        let (agree, all, others) = (members.len(), live.members.len(), others.collect::<String>());
        format!("verified: {agree} of {all} members agree at revision {revision}{others}")
    }

    /// Explains why the data could not be verified.
    pub(crate) fn obstacle(&self, live: &Observation) -> String {
        let Comparison { groups, unchecked, .. } = &self.comparison;
        if groups.len() > 1 {
            "the members hold different data".to_owned()
        } else if self.is_denied {
            "etcd gives hashes only to a user with the `root` role".to_owned()
        } else if !unchecked.is_empty() {
            unchecked.iter().map(Text::as_str).collect::<Vec<_>>().join("; ")
        } else if live.standing().healthy < 2 {
            "a comparison needs two healthy voters".to_owned()
        } else {
            "in each attempt, the members were compacted to different revisions".to_owned()
        }
    }
}

impl Comparison {
    /// Returns the divergence that was found, if any. `trust` is the value of `--trust`, and must be the name or id of
    /// one compared voter.
    pub(crate) fn divergence(
        &self,
        live: &Observation,
        trust: Option<&str>,
    ) -> Result<Option<Divergence>, Finding> {
        let Some(name) = trust else { return Ok(self.by_majority()) };
        let found = self.by_majority();
        if found.is_none() {
            self.check_is_complete(name)?;
        }

        let was_compared = |voter: &&LiveMember| match &found {
            Some(found) => found.group_of(voter.id).is_some(),
            None => matches!(voter.health, Health::Healthy | Health::Isolated | Health::Corrupt),
        };
        let compared = || live.voters().filter(was_compared);
        let is_named = |member: &&LiveMember| {
            member.name.as_deref() == Some(name) || name.parse() == Ok(member.id)
        };
        let [member] = compared().filter(is_named).collect::<Vec<_>>()[..] else {
            let message =
                format!("`--trust {name}` does not name one voter whose data was compared");
            let voters = compared().map(|voter| format!("{voter} ({})", voter.id));
            let voters = voters.collect::<Vec<_>>().join(", ");
            return Err(Code::UnknownMemberInFlag
                .refusal(message)
                .help(format!("name one of these: {voters}")));
        };

        let trust = Some(member.id);
        Ok(found.map(|found| Divergence { trust, ..found }))
    }

    /// Refuses `--trust` after an incomplete comparison. The flag claims that the data differs, so unless a full
    /// comparison disproves that, it is unknown who may lead.
    fn check_is_complete(&self, trusted: &str) -> Result<(), Finding> {
        if !self.by_revision_only && self.unchecked.is_empty() {
            return Ok(());
        }

        let message =
            format!("`--trust {trusted}` needs the members' hashes, which were not compared");
        Err(Code::DataComparisonRequired.refusal(message)
            .details(self.unchecked.iter().map(Text::as_str))
            .help("run the command against the live cluster, without `--no-verify`, as a user with the `root` role"))
    }

    /// Returns the divergence that was found, if any, with the majority as the trusted side.
    pub(crate) fn by_majority(&self) -> Option<Divergence> {
        (self.groups.len() > 1).then(|| Divergence { groups: self.groups.clone(), trust: None })
    }

    /// Returns a note if only revisions were compared, which misses a difference at the same revision. This is common,
    /// so it is not a warning.
    pub(crate) fn limit(&self) -> Option<Text> {
        (self.by_revision_only && self.groups.is_empty()).then(|| {
            "Only the members' revisions were compared. `--check-data` compares their data.".into()
        })
    }

    /// Returns a warning that lists what could not be compared, if anything.
    pub(crate) fn warning(&self) -> Option<Finding> {
        let finding =
            Code::DataNotCompared.warning("the members' data could not be compared in full");
        (!self.unchecked.is_empty())
            .then(|| finding.details(self.unchecked.iter().map(Text::as_str)))
    }
}

impl Divergence {
    /// Returns the members whose data is trusted, if there are any. A voter that was not compared counts towards no
    /// majority.
    pub(crate) fn trusted<'l>(&self, live: &'l Observation) -> Vec<&'l LiveMember> {
        let is_majority = |group: &&DataGroup| {
            let healthy = group.listed(live).filter(|member| member.role == Role::Voter).count();
            Standing { healthy, ..live.standing() }.has_quorum()
        };

        let group = match self.trust {
            Some(member) => self.group_of(member),
            None => self.groups.iter().find(is_majority),
        };
        group.into_iter().flat_map(|group| group.listed(live)).collect()
    }

    /// Returns the compared members whose data is not trusted.
    pub(crate) fn differing<'l>(&self, live: &'l Observation) -> Vec<&'l LiveMember> {
        let trusted = self.trusted(live);
        let compared = self.groups.iter().flat_map(|group| group.listed(live));
        compared.filter(|member| !trusted.contains(member)).collect()
    }

    /// Narrows an observation to the members that a backup may come from: those with trusted data, or all if none is
    /// trusted.
    pub(crate) fn backup_sources(&self, live: &Observation) -> Observation {
        let (trusted, mut sources) = (self.trusted(live), live.clone());
        if !trusted.is_empty() {
            sources.members.retain(|member| trusted.contains(&member));
        }
        sources
    }

    /// Says which members have different data, and how to repair them.
    pub(crate) fn finding(&self, live: &Observation) -> Finding {
        let (trusted, differing) = (self.trusted(live), self.differing(live));
        if trusted.is_empty() {
            return Code::DataDiverged
                .refusal("members hold different data, and no majority agrees")
                .details(self.evidence(live))
                .help(
                    Hint::new("name the member with the right data, and replace the others")
                        .run(HintFlag::Trust.and(HintFlag::Replace(HintMembers::OTHERS))),
                );
        }

        let has_alarm = trusted.iter().all(|member| member.health == Health::Corrupt);
        let others = names(differing.clone(), ", ");
        let message = format!("the data of {others} differs from that of {}", names(trusted, ", "));
        let finding = Code::DataDiverged.refusal(message).details(self.evidence(live)).help(
            Hint::new(
                "replace the differing members while they are running, so that their data is kept",
            )
            .run(HintFlag::Replace(HintMembers::named(differing))),
        );

        if has_alarm {
            return finding
                .help("the alarm is on the members with the trusted data, so disarm it first: `etcdctl alarm disarm`");
        }
        if self.trust.is_some() {
            return finding;
        }
        finding.help(
            Hint::when("if the majority has the wrong data")
                .run(HintFlag::Trust.and(HintFlag::Replace(HintMembers::OTHERS))),
        )
    }

    /// Returns one line for each group, with its members and what they reported.
    pub(crate) fn evidence(&self, live: &Observation) -> Vec<String> {
        let describe = |group: &DataGroup| {
            format!("{}: {}", names(group.listed(live), ", "), group.evidence.as_str())
        };
        let mut lines: Vec<_> = self.groups.iter().map(describe).collect();
        lines.sort();
        lines
    }

    fn group_of(&self, member: MemberId) -> Option<&DataGroup> {
        self.groups.iter().find(|group| group.members.contains(&member))
    }
}

impl DataGroup {
    /// Returns the members of this group that are still in the cluster.
    fn listed<'l>(&self, live: &'l Observation) -> impl Iterator<Item = &'l LiveMember> {
        self.members.iter().filter_map(|id| live.member(*id))
    }
}

/// Returns the members' names, sorted and joined.
pub(crate) fn names<'l>(
    members: impl IntoIterator<Item = &'l LiveMember>,
    separator: &str,
) -> String {
    let mut names: Vec<_> = members.into_iter().map(ToString::to_string).collect();
    names.sort();
    names.join(separator)
}
