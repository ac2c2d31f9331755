//! The report as a comment on GitHub or GitLab.

mod advice;
mod many;

use std::fmt::Write as _;
use std::iter;

use anstyle::Style as Ink;

use crate::base::finding::{Finding, Severity};
use crate::base::text::{Style, Text};
use crate::report::aligned::aligned;
use crate::report::plan::CHANGE;
use crate::report::{
    Column, Report, Row, Section, is_same_block, label, shortened, without_repeats,
};

pub(crate) use many::markdown_overview;

/// How long a comment may be, in bytes: GitHub takes 65,536 characters.
const LIMIT: usize = 60_000;

/// The maximum length of a subject or a fact, in bytes. Everything else can be omitted to fit the size limit.
const LINE: usize = 1024;

/// The number of rows above which a table with numbers is collapsed.
const LONG: usize = 20;

/// An invisible separator that prevents automatic links.
const BREAK: &str = "<!---->";

/// A piece of a comment that is shown whole or not at all.
struct CommentPart {
    name: String,
    is_section: bool,
    text: String,
}

/// Renders a report as a Markdown comment.
///
/// Parts that exceed the size limit are omitted and listed; findings have priority. A change that is not shown whole
/// gets no id, because nobody can have reviewed it.
pub fn markdown(report: &Report) -> String {
    let mut parts = parts(report);
    let whole = comment(report, &parts, None);
    if whole.len() <= LIMIT {
        return whole;
    }

    let longest_notice = omissions(report, &parts);
    let mut room = LIMIT.saturating_sub(comment(report, &[], Some(longest_notice)).len());
    let mut omitted = Vec::new();
    for is_section in [false, true] {
        omitted.extend(parts.extract_if(.., |part| {
            if part.is_section != is_section {
                return false;
            }
            let left = room.checked_sub(part.text.len());
            room = left.unwrap_or(room);
            left.is_none()
        }));
    }

    comment(report, &parts, Some(omissions(report, &omitted)))
}

/// Renders a report's parts in reading order: refusals, the diff, warnings, steps, and the summary.
fn parts(report: &Report) -> Vec<CommentPart> {
    let findings = without_repeats(&report.findings);
    let (warnings, blockers): (Vec<_>, Vec<_>) =
        findings.iter().partition(|finding| finding.severity == Severity::Warning);
    let (folded, open): (Vec<_>, Vec<_>) =
        report.sections.iter().partition(|section| section.is_folded());
    let (tables, diffs): (Vec<_>, Vec<_>) = open
        .into_iter()
        .partition(|section| section.has_numbers() || section.paragraphs().is_some());

    let mut parts: Vec<_> = blockers.into_iter().map(alert).collect();
    parts.extend(diffs.into_iter().map(section));
    parts.extend(warnings.into_iter().map(alert));
    parts.extend(tables.into_iter().map(section));
    parts.extend(folded.into_iter().map(section));
    parts.extend(report.notes.iter().map(|note| CommentPart {
        name: "notes".to_owned(),
        is_section: false,
        text: inline(note) + "\n\n",
    }));
    parts
}

fn comment(report: &Report, parts: &[CommentPart], omissions: Option<String>) -> String {
    let is_whole = omissions.is_none();
    let facts = report.facts.iter().filter(|(name, _)| is_whole || *name != CHANGE);
    let mut comment = format!("{}### {}\n\n", marker(facts.clone()), heading(report));
    comment.extend(omissions);
    comment.extend(parts.iter().map(|part| part.text.as_str()));
    comment + &footer(facts)
}

fn footer<'r>(facts: impl Iterator<Item = &'r (&'static str, Text)>) -> String {
    let facts =
        facts.map(|(name, fact)| format!("{name} {}", code(&shortened(fact.as_str(), LINE))));
    format!("<sub>{}</sub>\n", facts.collect::<Vec<_>>().join(" · "))
}

fn heading(report: &Report) -> String {
    let subject = shortened(report.subject.as_str(), LINE).into();
    format!("{} · {}", inline(&subject), inline(&report.headline))
}

/// Renders the notice that lists the parts omitted for size.
fn omissions(report: &Report, omitted: &[CommentPart]) -> String {
    let mut names = Vec::new();
    for CommentPart { name, .. } in omitted {
        if !names.contains(&name.as_str()) {
            names.push(name.as_str());
        }
    }

    let names = inline(&names.join(", ").into());
    let way_on = if report.fact(CHANGE).is_some() {
        "> - a change that is not shown whole has no id here, so merging does not apply it\n\
         > - help: split the change into smaller pull requests, or review and apply it in a manual run"
    } else {
        "> - help: a manual run prints all of it"
    };
    format!("> [!CAUTION]\n> **Omitted to fit the comment size limit:** {names}\n{way_on}\n\n")
}

/// An invisible line, from which tools read the facts: `<!-- etcdplan:v1 cluster=prod-eu id=… -->`.
fn marker<'r>(facts: impl Iterator<Item = &'r (&'static str, Text)>) -> String {
    let facts =
        facts.map(|(name, fact)| format!("{name}={} ", word(&shortened(fact.as_str(), LINE))));
    format!("<!-- etcdplan:v1 {}-->\n", facts.collect::<String>())
}

/// Percent-encodes text as one word for an HTML comment, where `--` would end the comment.
fn word(text: &str) -> String {
    let mut word = String::new();
    for byte in text.bytes() {
        let is_dash = byte == b'-' && !word.is_empty() && !word.ends_with('-');
        if byte.is_ascii_alphanumeric() || b"._".contains(&byte) || is_dash {
            word.push(byte.into());
        } else {
            // Writing to a string does not fail.
            let _ = write!(word, "%{byte:02X}");
        }
    }

    match word.strip_suffix('-') {
        Some(head) => format!("{head}%2D"),
        None => word,
    }
}

/// Renders a finding as an alert, which GitHub and GitLab show as a colored box.
fn alert(finding: &Finding) -> CommentPart {
    let colour = if finding.severity == Severity::Warning { "WARNING" } else { "CAUTION" };
    let (label, message) = (label(finding.severity), inline(&finding.message));
    let lines = advice::explanation(finding);
    let lines = lines.chunk_by(is_same_block).map(quoted_block);
    let head = format!("> [!{colour}]\n> **{label}{message}** {}\n", code(&finding.code));
    let text = iter::once(head).chain(lines).chain(["\n".to_owned()]).collect();
    CommentPart { name: finding.code.to_string(), is_section: false, text }
}

/// Renders one line of a finding as a list item, or its verbatim lines as a code block.
fn quoted_block(lines: &[Text]) -> String {
    let code: Vec<_> = lines.iter().filter_map(Text::as_verbatim).collect();
    if let ([line], []) = (lines, &code[..]) {
        return format!("> - {}\n", inline(line));
    }

    let fence = fence(&code);
    format!("> {fence}\n> {}\n> {fence}\n", code.join("\n> "))
}

/// Returns a code fence that none of these lines can close.
fn fence(lines: &[impl AsRef<str>]) -> String {
    "`".repeat(lines.iter().map(|line| ticks(line.as_ref())).fold(2, usize::max) + 1)
}

fn section(section: &Section) -> CommentPart {
    if let Some(notes) = section.paragraphs() {
        let text = notes.map(|note| inline(note) + "\n\n").collect();
        return CommentPart { name: section.title.to_owned(), is_section: true, text };
    }

    // Members read best as a coloured diff, and numbers as a table.
    let body = if section.has_numbers() { table(section) } else { difference(section) };
    let (title, rows) = (section.title, section.split_remarks().0.rows.len());
    let text = if section.is_folded() || (section.has_numbers() && rows > LONG) {
        format!("<details><summary>{title}</summary>\n\n{body}\n</details>\n\n")
    } else {
        format!("**{title}**\n\n{body}\n")
    };
    CommentPart { name: title.to_owned(), is_section: true, text }
}

fn difference(section: &Section) -> String {
    let lines = aligned(section, usize::MAX, |_: Ink, text| text.to_owned());
    let lines: Vec<String> = lines.into_iter().skip(1).flatten().collect();
    let fence = fence(&lines);

    // Diff highlighting marks a changed line with `!`, not `~`.
    let lines = lines.iter().map(|line| match line.strip_prefix('~') {
        Some(changed) => format!("!{changed}\n"),
        None => format!("{line}\n"),
    });
    format!("{fence}diff\n{}{fence}\n", lines.collect::<String>())
}

fn table(section: &Section) -> String {
    let (section, remarks) = section.split_remarks();
    // Remarks go into a row's last cell before the voter counts.
    let (place, section) = (section.columns.len().saturating_sub(1), section.in_numbers());
    let is_signed = section.is_signed();

    let columns = section.columns.iter().map(|column| match column {
        Column::Text(heading) => (*heading, "---"),
        Column::Number(heading) => (*heading, "--:"),
    });
    let sign = is_signed.then_some(("", "---"));
    let (headings, rules): (Vec<_>, Vec<_>) = sign.into_iter().chain(columns).unzip();

    let rows = section.rows.iter().zip(&remarks);
    let rows = rows.map(|(row, remarks)| table_row(row, is_signed, (place, remarks)));
    let head = [headings, rules].map(|cells| format!("| {} |\n", cells.join(" | ")));
    head.into_iter().chain(rows).collect()
}

/// Renders one table row, and appends `remarks` to the cell at index `place`.
fn table_row(row: &Row, is_signed: bool, (place, remarks): (usize, &[Text])) -> String {
    let sign = is_signed.then(|| code(row.sign.symbol()));
    let cells = row.cells.iter().enumerate().map(|(index, cell)| {
        let mut text = inline(&cell.text);
        if cell.is_alarming {
            text = format!("**{text}**");
        }
        if index == place {
            for remark in remarks {
                text.extend(["<br>· ", &inline(remark)]);
            }
        }
        text
    });
    format!("| {} |\n", sign.into_iter().chain(cells).collect::<Vec<_>>().join(" | "))
}

/// Escapes inline text so that none of it becomes markup, a link or a mention.
pub(super) fn inline(text: &Text) -> String {
    text.write(|style, run| match style {
        Style::Plain => prose(run),
        Style::Code => code(run),
    })
}

/// A code span. Only backticks and, in a table, `|` are special inside it.
fn code(run: &str) -> String {
    let run = run.replace('|', "\\|");
    match (run.trim(), ticks(&run)) {
        ("", _) => String::new(),
        (_, 0) => format!("`{run}`"),
        (_, longest) => {
            let fence = "`".repeat(longest + 1);
            format!("{fence} {run} {fence}")
        }
    }
}

/// The length of the longest run of backticks.
fn ticks(text: &str) -> usize {
    text.split(|character| character != '`').map(str::len).max().unwrap_or(0)
}

/// Escapes text outside code spans.
fn prose(run: &str) -> String {
    let mut safe = String::new();
    for character in run.chars() {
        match character {
            '<' => safe += "&lt;",
            '>' => safe += "&gt;",
            '&' => safe += "&amp;",
            '\\' | '*' | '_' | '[' | ']' | '|' | '~' | '$' => safe.extend(['\\', character]),
            // At the beginning of a line they would make a heading or a list.
            '#' | '-' | '+' | '=' if safe.is_empty() => safe.extend(['\\', character]),
            _ => safe.push(character),
        }

        // Mentions, issue numbers and URLs would be linked automatically.
        let is_www = character == '.' && safe.to_ascii_lowercase().ends_with("www.");
        if matches!(character, '@' | '#') || is_www {
            safe += BREAK;
        }
    }

    safe.replace("://", &format!(":{BREAK}//"))
}
