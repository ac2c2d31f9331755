//! How full each member's database is.

use crate::cluster::observation::LiveMember;
use crate::evidence::databases::Databases;
use crate::report::{Cell, Column, Depth, Row, Section, Sign, code};

/// A row for each of these members that answered.
pub(super) fn section(members: &[&LiveMember], databases: &Databases) -> Option<Section> {
    let rows = members.iter().filter_map(|member| {
        let database = databases.get(member)?;
        let known = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
        let full = known(member.percent_of_quota().map(|percent| format!("{percent} %")));
        let cells = [
            code(member).into(),
            database.revision.into(),
            member.db_size?.into(),
            database.in_use.into(),
            known(member.quota.map(|quota| quota.to_string())).into(),
            Cell { text: full.into(), is_alarming: member.is_nearly_full() },
        ];
        Some(Row::new(Sign::Same, cells))
    });
    let rows: Vec<_> = rows.collect();
    let numbers = ["revision", "size", "in use", "quota", "full"].map(Column::Number);
    let columns = [Column::Text("member")].into_iter().chain(numbers).collect();
    (!rows.is_empty()).then_some(Section {
        title: "Databases",
        depth: Depth::Normal,
        columns,
        rows,
    })
}
