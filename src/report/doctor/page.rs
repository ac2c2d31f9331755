//! Renders the result of `doctor` as an HTML page, with charts of latencies and of space usage.
//!
//! The charts are SVG with lengths in percent, because the Content Security Policy forbids `style` attributes.

use std::time::Duration;

use maud::{Markup, html};

use super::DoctorReport;
use super::tables::{self, LatencyPercentiles, LatencyRow};
use crate::base::amount::{Size, latency};
use crate::base::finding::Severity;
use crate::model::evidence::keyspace::{Keyspace, SpaceUsage};
use crate::report::aligned::bare;
use crate::report::html::{self, STYLE, inline, section};
use crate::report::{Depth, counted};

/// The range of the logarithmic latency scale: from the limit divided by this factor, to the limit multiplied by it.
const SPAN: f64 = 100.0;

impl DoctorReport {
    /// Renders the report as a page.
    pub fn html(&self) -> String {
        let examination = &self.examination;
        let headline = self.headline();
        let lists = examination.keyspace.iter().flat_map(|keys| {
            [
                tables::largest_keys(keys, Depth::Verbose),
                tables::most_rewritten_keys(keys, Depth::Verbose),
            ]
        });
        let lists = lists.chain([
            tables::processes(examination),
            tables::events(examination),
            tables::databases(examination),
        ]);
        let timings = LatencyRow::all(examination);

        let body = html! {
            header {
                p { "etcdplan doctor · " (inline(&self.subject)) }
                h1.refused[!self.findings.is_empty()] { (headline) }
            }
            main {
                @for problem in self.problems() { (html::finding("Problem: ", problem)) }
                @if !timings.is_empty() { (latencies(&timings)) }
                @if let Some(keys) = &examination.keyspace { (space(keys)) }
                @for note in &self.warnings { (html::finding("Note: ", note)) }
                @for list in lists.filter(|list| !list.rows.is_empty()) { div.scrolls { (section(&list)) } }
                @if !examination.not_measured.is_empty() {
                    section { h2 { "Not measured" } @for line in self.not_measured(Depth::Verbose) { p { (inline(&line)) } } }
                }
            }
            footer {
                @for line in tables::summary(examination) { p { (inline(&line)) } }
                span { "seen " code { (self.observed_at) } }
            }
        };

        let style = [STYLE, include_str!("page.css")].concat();
        html::page(&format!("{} · {headline}", bare(&self.subject)), &style, &body)
    }
}

fn latencies(timings: &[LatencyRow]) -> Markup {
    html! { section {
        h2 { "Latency" }
        p.legend {
            "Each bar runs from the median to the 99th percentile: the \
    upper one now, the lower one since the member's "
            "start. With fewer than 100 samples, a dot shows the \
    median. Red is a problem, and amber a note. The line is "
            "the limit, and each tick is a factor of ten."
        }
        table.charted { @for group in timings.chunk_by(|one, next| one.kind == next.kind) { @if let [first, ..] = group {
            thead { tr {
                th scope="col" { (first.kind) }
                th.limit scope="col" { "limit " (limits(group)) }
                th.number scope="col" { "now" }
                th.number scope="col" { "since start" }
            } }
            tbody { @for timing in group { tr {
                td { (inline(&(&timing.subject).into())) }
                td.bars { (ranges(timing)) }
                td.number { (html::cell(&timing.cell(timing.now))) }
                td.number { (html::cell(&timing.cell(timing.since_start))) }
            } } }
        } } }
    } }
}

/// Formats the latency limit of a group of rows: `10 ms`, or `150 ms to 330 ms` if it depends on the member.
fn limits(group: &[LatencyRow]) -> String {
    let all = || group.iter().map(|timing| timing.limit);
    let mut ends: Vec<_> = all().min().into_iter().chain(all().max()).map(latency).collect();
    ends.dedup();
    ends.join(" to ")
}

/// Draws a latency's bars, from the median to the 99th percentile, against its limit.
fn ranges(timing: &LatencyRow) -> Markup {
    let place = |time: Duration| {
        let decades = time.div_duration_f64(timing.limit).log(SPAN);
        // A limit of zero can give NaN.
        if decades.is_nan() { 0.0 } else { 50.0 + 50.0 * decades.clamp(-1.0, 1.0) }
    };

    let range = |times: Option<LatencyPercentiles>, y: &str, class: &str| {
        let Some(times) = times else { return html! {} };
        let state = match timing.severity_of(times) {
            None => "within",
            Some(Severity::Warning) => "noted",
            Some(_) => "over",
        };
        html! { line class={ (class) " " (state) } x1=(percent(place(times.median))) x2=(percent(place(times.end()))) y1=(y) y2=(y) {} }
    };

    html! { svg aria-hidden="true" {
        rect.beyond x="50%" width="50%" height="100%" {}
        @for x in ["25%", "75%"] { line.tick x1=(x) x2=(x) y2="100%" {} }
        line.bound x1="50%" x2="50%" y2="100%" {}
        (range(timing.now, "35%", "range"))
        (range(timing.since_start, "70%", "range earlier"))
    } }
}

fn space(keys: &Keyspace) -> Markup {
    let prefixes = tables::shown_prefixes(keys, Depth::Normal).into_iter();
    let rows = [("all keys".to_owned(), keys.total)]
        .into_iter()
        .chain(prefixes.map(|prefix| (tables::name(prefix), prefix.usage)));

    html! { section {
        h2 { "Space by prefix" }
        p.legend { "Blue is the current values, and amber their history. Each prefix includes the longer ones." }
        table.charted {
            thead { tr {
                th scope="col" { "prefix" }
                td {}
                @for heading in ["keys", "live", "history"] { th.number scope="col" { (heading) } }
            } }
            tbody { @for (name, usage) in rows { tr {
                td { (inline(&name.into())) }
                td.bars { (bar(usage, keys.total)) }
                td.number { (usage.keys) }
                td.number { (Size(usage.live_bytes)) }
                td.number title=(counted(usage.history_revisions, "old revision")) { (Size(usage.history_bytes)) }
            } } }
        }
    } }
}

fn bar(usage: SpaceUsage, total: SpaceUsage) -> Markup {
    let share = |bytes: u64| {
        let per_mille =
            u16::try_from(bytes.saturating_mul(1000) / total.bytes().max(1)).unwrap_or_default();
        percent(f64::from(per_mille) / 10.0)
    };

    html! { svg aria-hidden="true" {
        rect.live y="25%" width=(share(usage.live_bytes)) height="50%" {}
        rect.history x=(share(usage.live_bytes)) y="25%" width=(share(usage.history_bytes)) height="50%" {}
    } }
}

fn percent(value: f64) -> String {
    format!("{value:.1}%")
}
