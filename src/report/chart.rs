//! The quorum chart. It is drawn as one cell per table row, and the cells join into one picture.
//!
//! Time runs downwards, like the steps. Each dot is a voter, and a line separates the voters needed for
//! quorum from those that may fail. The line stretches to any row height, so the chart fits any screen and
//! any plan, and the table provides its labels.

use maud::{Markup, html};

use crate::model::cluster::quorum::Standing;
use crate::report::Row;

/// The most voters that are drawn. No real cluster has more, but an input file may claim to.
const MOST: usize = 15;

/// Draws one cell per row, joining its quorum line to that of the row above.
pub(super) fn cells(rows: &[Row]) -> Vec<Markup> {
    let standings: Vec<Standing> = rows.iter().filter_map(|row| row.standing).collect();
    let places = standings.iter().map(|standing| standing.voters.max(standing.quorum())).max();
    let places = places.unwrap_or(0).min(MOST);
    let before = standings.first().into_iter().chain(&standings);
    let is_routine = rows.iter().filter(|row| row.standing.is_some()).map(|row| row.is_routine);
    let cells = before.zip(&standings).zip(is_routine);
    cells.map(|((before, now), is_routine)| cell(*before, *now, places, is_routine)).collect()
}

/// Draws one row of the chart. All lengths are in `em` or percent, so the style sheet sets the dot size, and the table
/// sets the height.
fn cell(before: Standing, now: Standing, places: usize, is_routine: bool) -> Markup {
    let Standing { voters, healthy } = now;
    let quorum = now.quorum();
    let (from, to) = (quorum.min(healthy), quorum.max(healthy));
    let room = if now.has_quorum() { "spare" } else { "missing" };
    let line = if now.can_lose() < 1 && !is_routine { "quorum tight" } else { "quorum" };

    html! {
        td.standing {
            svg.room width=(em(places)) height="1" aria-hidden="true" {}
            svg.chart width=(em(places)) role="img" aria-label=(now) {
                rect.core width=(em(from)) height="100%" {}
                rect class=(room) x=(em(from)) width=(em(to - from)) height="100%" {}
                @for voter in 0..voters.min(MOST) {
                    circle class=(dot(voter, now)) cx={ (voter) ".5em" } cy="50%" r=".3em" {}
                }
                line class=(line) x1=(em(quorum)) x2=(em(quorum)) y2="100%" {}
                line class=(line) x1=(em(before.quorum())) x2=(em(quorum)) {}
            }
        }
    }
}

fn dot(voter: usize, now: Standing) -> &'static str {
    match voter {
        _ if voter >= now.healthy => "down",
        _ if voter >= now.quorum() => "free",
        _ => "needed",
    }
}

fn em(length: usize) -> String {
    format!("{}em", length.min(MOST + 1))
}
