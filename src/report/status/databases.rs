//! How full each member's database is.

use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::databases::Databases;
use crate::report::{Cell, Row, Section, Sign, code};

/// Builds the table of database sizes, with a row for each of the given members that answered.
pub(super) fn section(members: &[&LiveMember], databases: &Databases) -> Option<Section> {
    let rows = members.iter().filter_map(|member| {
        let database = databases.get(member)?;
        let full = Cell::or_dash(member.percent_of_quota().map(|percent| format!("{percent} %")));
        let cells = [
            code(member).into(),
            database.revision.into(),
            member.db_size?.into(),
            database.in_use.into(),
            Cell::or_dash(member.quota),
            Cell { is_alarming: member.is_nearly_full(), ..full },
        ];
        Some(Row::new(Sign::Same, cells))
    });

    let numbers = ["revision", "size", "in use", "quota", "full"];
    Section::table("Databases", &["member"], &numbers, rows).unless_empty()
}
