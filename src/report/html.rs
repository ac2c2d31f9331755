//! The report as a page for a browser: one file that loads nothing and runs nothing.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use sha2::{Digest as _, Sha256};

use crate::base::finding::{Finding, Severity};
use crate::base::text::{Style, Text};
use crate::report::aligned::bare;
use crate::report::overview::{self, ClusterGroup, OverviewCluster, PlansOverview};
use crate::report::{
    Cell, Column, PlanOrFailure, Report, ReportAudience, Row, Section, chart, explanation, label,
    spare_voters,
};

pub(super) const STYLE: &str = include_str!("style.css");

const OVERVIEW_STYLE: &str = include_str!("overview/style.css");

/// Renders a report as a self-contained HTML page.
pub fn html(report: &Report) -> String {
    let title = format!("{} · {}", bare(&report.subject), report.headline.as_str());
    page(&title, STYLE, &body(report))
}

/// Renders the plans of several files as one HTML page.
pub(crate) fn html_overview(files: &[PlanOrFailure]) -> String {
    let overview = PlansOverview::new(files, ReportAudience::Operator);
    let (subject, headline) = (overview.subject(), overview.headline());
    let (unchanged, others): (Vec<_>, Vec<_>) =
        overview.groups.iter().partition(|group| group.is_unchanged());

    let (mut rows, mut folded_rows) = (Vec::new(), Vec::new());
    for group in &overview.groups {
        for cluster in &group.clusters {
            let row = cluster.row(Some(group.number));
            if cluster.is_folded() { &mut folded_rows } else { &mut rows }.push((cluster, row));
        }
    }

    let body = html! {
        header {
            p { "etcdplan · " (subject) }
            h1.refused[overview.is_blocked()] { (inline(&headline)) }
        }
        main {
            (clusters(rows, &others))
            @if !unchanged.is_empty() {
                details { summary { (overview.unchanged()) } (clusters(folded_rows, &unchanged)) }
            }
        }
    };

    page(&format!("{subject} · {}", bare(&headline)), &[STYLE, OVERVIEW_STYLE].concat(), &body)
}

/// Wraps `body` in a complete page, which may use the given style sheet and load nothing else.
pub(super) fn page(title: &str, style: &str, body: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(policy(style));
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) }
                style { (PreEscaped(style)) }
            }
            body { (body) }
        }
    };
    page.into_string()
}

fn body(report: &Report) -> Markup {
    let worst = report.findings.first().map(|finding| finding.severity);
    html! {
        header {
            p { "etcdplan · " (inline(&report.subject)) }
            h1 class=[worst.map(class)] { (inline(&report.headline)) }
        }
        main { (findings_and_sections(report)) }
        (facts(report))
    }
}

/// A table of clusters, and the report of each group.
fn clusters(rows: Vec<(&OverviewCluster, Row)>, groups: &[&ClusterGroup]) -> Markup {
    html! {
        // On a narrow screen the table scrolls, which a keyboard can do only if it takes the focus.
        @if !rows.is_empty() { div.overview tabindex="0" { (table(&overview::table(rows))) } }
        @for report in groups.iter().filter_map(|group| group.report(group.clusters.len())) {
            article {
                h2.title { (inline(&report.subject)) " · " (inline(&report.headline)) }
                (findings_and_sections(&report))
                @if !report.facts.is_empty() { (facts(&report)) }
            }
        }
    }
}

/// Renders a report's main content in the same order as Markdown: refusals, the change, warnings, steps, and the
/// summary.
fn findings_and_sections(report: &Report) -> Markup {
    let findings = super::without_repeats(&report.findings);
    let (warnings, blockers): (Vec<_>, Vec<_>) =
        findings.iter().partition(|finding| finding.severity == Severity::Warning);
    let is_change = |section: &&Section| !section.has_numbers() && !section.is_folded();

    html! {
        @for blocker in blockers { (finding(label(blocker.severity), blocker)) }
        @for change in report.sections.iter().take_while(is_change) { (section(change)) }
        @for warning in warnings { (finding(label(warning.severity), warning)) }
        @for other in report.sections.iter().skip_while(is_change) { (section(other)) }
        @if !report.notes.is_empty() {
            section { h2 { "Summary" } @for note in &report.notes { p { (inline(note)) } } }
        }
    }
}

fn facts(report: &Report) -> Markup {
    html! {
        footer {
            @for (name, fact) in &report.facts {
                span { (name) " " code { (fact.as_str()) } } " "
            }
        }
    }
}

/// The Content Security Policy, which allows only the page's own style sheet.
fn policy(style: &str) -> String {
    let digest = BASE64_STANDARD.encode(Sha256::digest(style));
    format!("default-src 'none'; style-src 'sha256-{digest}'; base-uri 'none'; form-action 'none'")
}

pub(super) fn finding(label: &str, finding: &Finding) -> Markup {
    html! {
        section class={ "finding " (class(finding.severity)) } {
            h2 {
                span.label { (label) } (inline(&finding.message)) " "
                span.code { (finding.code) }
            }
            @for lines in explanation(finding).chunk_by(super::is_same_block) {
                @match lines {
                    [line] if line.as_verbatim().is_none() => p { (inline(line)) },
                    _ => pre { @for line in lines.iter().filter_map(Text::as_verbatim) { span { (line) } } },
                }
            }
        }
    }
}

pub(super) fn section(section: &Section) -> Markup {
    if let Some(notes) = section.paragraphs() {
        return html! { section { h2 { (section.title) } @for note in notes { p { (inline(note)) } } } };
    }

    let body = if section.columns.len() == 1 { difference(section) } else { table(section) };
    html! {
        @if section.is_folded() {
            details { summary { (section.title) } (body) }
        } @else {
            section { h2 { (section.title) } (body) }
        }
    }
}

fn difference(section: &Section) -> Markup {
    html! {
        pre { @for row in &section.rows { @for cell in &row.cells {
            span class=(row.sign.class()) { (row.sign.symbol()) " " (bare(&cell.text)) "\n" }
        } } }
    }
}

fn table(section: &Section) -> Markup {
    let (section, remarks) = &section.split_remarks();
    let is_signed = section.is_signed();
    let chart = chart::cells(&section.rows);

    html! {
        table {
            thead { tr {
                @if is_signed { th scope="col" { span.hidden { "change" } } }
                @for column in &section.columns { @match column {
                    Column::Text("") | Column::Number("") => td {},
                    Column::Text(heading) => th scope="col" { (heading) },
                    Column::Number(heading) => th.number scope="col" { (heading) },
                } }
                @if !chart.is_empty() {
                    th scope="col" { "voters" }
                    th.number scope="col" { "can lose" }
                }
            } }
            tbody { @for (index, (row, remarks)) in section.rows.iter().zip(remarks).enumerate() {
                tr class=(row.sign.class()) {
                    @if is_signed { td.sign { span { (row.sign.symbol()) } } }
                    (cells(section, row, remarks))
                    @if let (Some(drawing), Some(standing)) = (chart.get(index), row.standing) {
                        (drawing)
                        td.number { (cell(&spare_voters(standing.can_lose(), row.is_routine))) }
                    }
                }
            } }
        }
        @if !chart.is_empty() { p.legend {
            "Each dot is a voter, dashed if it is down. "
            "The cluster works as long as every dot left of the line is a healthy voter."
        } }
    }
}

/// The cells of a row, with its remarks and reasons below the last one.
fn cells(section: &Section, row: &Row, remarks: &[Text]) -> Markup {
    let last = row.cells.len().saturating_sub(1);
    html! {
        @for (index, (text, column)) in row.cells.iter().zip(&section.columns).enumerate() {
            td class=[matches!(column, Column::Number(_)).then_some("number")] {
                (cell(text))
                @if index == last {
                    @for remark in remarks { small.effect { (inline(remark)) } }
                    @for reason in &row.reasons { small { (inline(reason)) } }
                }
            }
        }
    }
}

pub(super) fn cell(cell: &Cell) -> Markup {
    let text = inline(&cell.text);
    if cell.is_alarming {
        html! { strong { (text) } }
    } else {
        text
    }
}

fn class(severity: Severity) -> &'static str {
    if severity == Severity::Warning { "warning" } else { "refused" }
}

pub(super) fn inline(text: &Text) -> Markup {
    let run = |style, run: &str| match style {
        Style::Plain => html! { (run) },
        Style::Code => html! { code { (run) } },
    };
    PreEscaped(text.write(|style, text| run(style, text).into_string()))
}
