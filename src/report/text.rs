//! The report for a terminal of 80 columns. What matters most comes last, above the prompt.
//!
//! It is always written in colour, which `anstream` strips where it is not supported. Colour never carries
//! information that the words and signs do not.

use anstyle::{AnsiColor, Style as Ink};
use textwrap::{Options, WordSeparator, WordSplitter};

use crate::base::finding::{Finding, Severity};
use crate::base::text::{Style, Text};
use crate::report::aligned::{ALARM, aligned, bare, colour};
use crate::report::{Depth, Report, Section, Sign, explanation, label, without_repeats};

const WIDTH: usize = 80;

/// The indentation of the remarks and reasons that are printed below a table row.
const BELOW_ROW: &str = "         ";

pub(super) const PLAIN: Ink = Ink::new();
pub(super) const STRONG: Ink = PLAIN.bold();
const FAINT: Ink = PLAIN.dimmed();
pub(super) const CAUTION: Ink = AnsiColor::Yellow.on_default().bold();

/// Renders a report for a terminal, at the given level of detail.
pub fn text(report: &Report, depth: Depth) -> String {
    let mut page = vec![paint(STRONG, &bare(&report.subject))];
    if depth == Depth::Verbose {
        for (name, fact) in report.facts.iter().skip(1) {
            page.push(paint(FAINT, &format!("  {name} {}", fact.as_str())));
        }
    }

    for section in report.sections.iter().filter(|section| section.depth <= depth) {
        page.push(String::new());
        match section.paragraphs() {
            Some(notes) => page.extend(notes.flat_map(|note| paragraph("", PLAIN, note))),
            None => page.extend(table(section, depth)),
        }
    }

    let findings = match depth {
        Depth::Normal => without_repeats(&report.findings),
        Depth::Verbose => report.findings.clone(),
    };
    for finding in &findings {
        page.push(String::new());
        page.extend(self::finding(label(finding.severity), finding));
    }

    page.push(String::new());
    page.push(paint(STRONG, report.headline.as_str()));
    page.extend(report.notes.iter().flat_map(|note| paragraph("", PLAIN, note)));
    page.join("\n") + "\n"
}

pub(super) fn table(section: &Section, depth: Depth) -> Vec<String> {
    let (section, remarks) = section.split_remarks();
    let section = section.in_numbers();
    // The lines of a diff are copied into files, so they stay whole.
    let room = if section.columns.len() == 1 { usize::MAX } else { WIDTH - 2 };
    let mut rows = aligned(&section, room, paint).into_iter();

    // The title shares the line of the headings if it fits, and goes above them otherwise.
    let headings: String = rows.next().into_iter().flatten().collect();
    let room = 2 + headings.len() - headings.trim_start().len();
    let title = paint(STRONG, section.title);
    let headings = headings.trim_start();
    let mut lines = match room.checked_sub(section.title.len()) {
        _ if headings.is_empty() => vec![title],
        Some(space @ 2..) => vec![format!("{title}{}{headings}", " ".repeat(space))],
        _ => vec![title, format!("{}{headings}", " ".repeat(room))],
    };

    for ((row, cells), remarks) in section.rows.iter().zip(rows).zip(remarks) {
        lines.extend(cells.iter().map(|line| format!("  {line}")));
        lines.extend(remarks.iter().flat_map(|remark| paragraph(BELOW_ROW, PLAIN, remark)));
        if depth == Depth::Verbose {
            lines.extend(row.reasons.iter().flat_map(|reason| paragraph(BELOW_ROW, FAINT, reason)));
        }
    }
    lines
}

/// Renders a finding, as in `Refused: removing m2 would lose quorum  [E0310]`, with its evidence and hints below.
pub(super) fn finding(label: &str, finding: &Finding) -> Vec<String> {
    let message = finding.message.as_str();
    let ink = if finding.severity == Severity::Warning { CAUTION } else { ALARM };
    let lines = wrap("", &format!("{label}{message}  [{}]", finding.code).into()).into_iter();
    let lines = lines.map(|line| match line.strip_prefix(label) {
        Some(rest) => paint(ink, label) + &paint(STRONG, rest),
        None => paint(STRONG, &line),
    });

    let below = explanation(finding);
    lines.chain(below.iter().flat_map(|line| paragraph("  ", evidence(line), line))).collect()
}

/// Returns the style of a finding's detail line: a diff colour if the line shows a changed setting, or else plain.
fn evidence(line: &Text) -> Ink {
    match line.as_str().get(..2) {
        Some("- ") => colour(Sign::Remove),
        Some("+ ") => colour(Sign::Add),
        _ => PLAIN,
    }
}

/// Wraps a paragraph, and colors each line.
pub(super) fn paragraph(margin: &str, ink: Ink, text: &Text) -> Vec<String> {
    wrap(margin, text).into_iter().map(|line| paint(ink, &line)).collect()
}

/// Wraps a paragraph. Commands are never split across lines, so that they can be copied.
fn wrap(margin: &str, text: &Text) -> Vec<String> {
    /// A non-breaking space.
    const FIXED: &str = "\u{a0}";

    if let Some(line) = text.as_verbatim() {
        return vec![format!("{margin}  {line}")];
    }

    let options = Options::new(WIDTH)
        .initial_indent(margin)
        .subsequent_indent(margin)
        .word_separator(WordSeparator::AsciiSpace)
        .word_splitter(WordSplitter::NoHyphenation)
        .break_words(false);
    let text = text.write(|style, run| match style {
        Style::Plain => run.to_owned(),
        Style::Code => format!("`{}`", run.replace(' ', FIXED)),
    });
    textwrap::wrap(&text, options).into_iter().map(|line| line.replace(FIXED, " ")).collect()
}

pub(super) fn paint(ink: Ink, text: &str) -> String {
    if text.trim().is_empty() { text.to_owned() } else { format!("{ink}{text}{ink:#}") }
}
