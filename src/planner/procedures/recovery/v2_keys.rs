//! The keys of the v2 API in a recovery. A restore uses only the database, which does not contain them.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag};
use crate::model::cluster::member::Name;
use crate::model::evidence::v2::{self, V2Keys};
use crate::planner::procedures::recovery::roster::Roster;
use crate::planner::procedures::recovery::{choose_survivor, force_new_cluster};

/// Refuses a restore that would drop v2 keys, if they were seen and `--in-place` would keep them. Otherwise returns a
/// warning, unless the cluster appears to have no such keys.
pub(super) fn check_restore(roster: &Roster<'_>) -> Result<Option<Finding>, Finding> {
    let reports = &roster.remains.v2_keys;
    let Some(warning) = v2::warning("the new cluster", reports, Some(roster.topology)) else {
        return Ok(None);
    };
    let Some(survivor) = survivor_in_place(roster) else { return Ok(Some(warning)) };

    let keep = Hint::when("to keep the v2 keys").run(HintFlag::InPlace);
    if !reports.iter().any(|report| report.keys == V2Keys::Present) {
        return Ok(Some(warning.help(keep)));
    }

    let salvage = format!(
        "stop `{survivor}` if it runs, run `etcdplan salvage DIR -o FILE` on its host, and pass \
         that file with `--backup`"
    );
    Err(Code::RestoreWouldDropV2Keys
        .refusal("a restore would drop the cluster's v2 API keys")
        .details(warning.details)
        .help(keep)
        .help(Hint::alternative("to drop them").say(salvage).changes_flags()))
}

/// Returns the member that `recover --in-place` would continue with, or `None` if that command would be refused or has
/// a backup.
fn survivor_in_place<'r>(roster: &'r Roster<'_>) -> Option<&'r Name> {
    if roster.survey.backup.is_some() {
        return None;
    }

    let survivor = choose_survivor::choose(roster, None, true).ok()?;
    force_new_cluster::beginning(roster, survivor.member, survivor.spec).ok()?;
    Some(&survivor.member.name)
}

#[cfg(test)]
mod tests {
    use crate::model::cluster::survey::{Backup, ListedMember};
    use crate::model::evidence::recording::Recording;
    use crate::model::evidence::v2::{V2Keys, V2KeysReport};
    use crate::model::topology::Topology;
    use crate::planner::make::make;
    use crate::planner::request::PlanRequest;
    use crate::planner::request::PlanTask;
    use crate::shared::notation::Notation as _;

    /// What is left after m2 and m3 were lost.
    fn left(keys: V2Keys) -> Recording {
        let mut seen = Recording::default();
        let remains = &mut seen.evidence.remains;
        remains.survey = "voters=(m1-@15 m2-- m3--)".notation();
        remains.survey.lost = ["m2", "m3"].map(Into::into).into();
        remains.v2_keys = vec![V2KeysReport { name: "m1".to_owned(), keys }];
        seen
    }

    /// Returns whether the recovery can be applied, and its finding about v2 keys.
    fn recover(file: &str, seen: &Recording, in_place: bool) -> (bool, String) {
        let topology: Topology = file.notation();
        let request = PlanRequest { task: PlanTask::Recover { in_place }, ..<_>::default() };
        let plan = make(&topology.into(), seen, &request);
        let found = plan.findings.iter().find(|it| ["E0596", "W0489"].contains(&&*it.code));
        (plan.applyable, found.map_or_default(ToString::to_string))
    }

    #[test]
    fn keys_that_were_seen_are_not_dropped() {
        let seen = left(V2Keys::Present);
        let (applyable, found) = recover("m1 m2 m3", &seen, false);
        assert!(!applyable && found.contains("E0596") && found.contains("--in-place"), "{found}");
        assert_eq!(recover("m1 m2 m3", &seen, true), (true, String::new()));
    }

    #[test]
    fn keys_that_were_not_seen_block_nothing() {
        let (applyable, found) = recover("m1 m2 m3", &left(V2Keys::Unknown), false);
        assert!(applyable && found.contains("W0489") && found.contains("--in-place"), "{found}");
        assert_eq!(recover("m1 m2 m3", &left(V2Keys::Absent), false), (true, String::new()));
    }

    #[test]
    fn keys_that_cannot_be_kept_block_nothing() {
        let mut seen = left(V2Keys::Present);
        let at_new_address = recover("m1@4 m2 m3", &seen, false);

        let survey = &mut seen.evidence.remains.survey;
        let members: Vec<ListedMember> = survey.disks().next().unwrap().current_list().to_vec();
        survey.backup = Some(Backup { members, ..Backup::default() });
        for (applyable, found) in [at_new_address, recover("m1 m2 m3", &seen, false)] {
            assert!(applyable && found.contains("W0489") && !found.contains("help"), "{found}");
        }
    }
}
