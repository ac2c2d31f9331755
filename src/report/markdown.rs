//! The report as a comment on GitHub or GitLab.

use std::fmt::Write as _;
use std::iter;

use anstyle::Style as Ink;

use crate::base::finding::{Finding, Severity};
use crate::base::text::{Style, Text};
use crate::report::aligned::aligned;
use crate::report::{Column, Depth, Report, Section, explanation, label};

/// How long a comment may be, in bytes: GitHub takes 65,536 characters.
const LIMIT: usize = 60_000;

/// A table with more rows is collapsed.
const LONG: usize = 20;

/// An invisible separator that prevents automatic links.
const BREAK: &str = "<!---->";

/// Writes the report. Parts that exceed the size limit are omitted and listed; findings have priority.
pub fn markdown(report: &Report) -> String {
    let (subject, headline) = (inline(&report.subject), inline(&report.headline));
    let mut comment = format!("{}\n### {subject} · {headline}\n\n", marker(report));
    comment.extend(report.notes.iter().map(|note| inline(note) + "\n\n"));

    let findings = super::without_repeats(&report.findings);
    let findings = findings.iter().map(|finding| (&*finding.code, alert(finding)));
    let sections = report.sections.iter().map(|part| (part.title, section(part)));
    let mut left_out = Vec::new();
    for (name, part) in findings.chain(sections) {
        if comment.len() + part.len() <= LIMIT {
            comment += &part;
        } else if !left_out.contains(&name) {
            left_out.push(name);
        }
    }
    if !left_out.is_empty() {
        let names = inline(&left_out.join(", ").into());
        comment.extend(["**Omitted to fit the comment size limit:** ", &names, "\n\n"]);
    }
    let facts = report.facts.iter();
    let facts: Vec<_> =
        facts.map(|(name, fact)| format!("{name} {}", code(fact.as_str()))).collect();
    comment + "<sub>" + &facts.join(" · ") + "</sub>\n"
}

/// The first line, which lets tools find the comment again: `<!-- etcdplan:v1 cluster=prod-eu id=… -->`.
fn marker(report: &Report) -> String {
    let facts = report.facts.iter().map(|(name, fact)| format!("{name}={} ", word(fact.as_str())));
    format!("<!-- etcdplan:v1 {}-->", facts.collect::<String>())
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

/// A finding in a coloured box.
fn alert(finding: &Finding) -> String {
    let colour = if finding.severity == Severity::Warning { "WARNING" } else { "CAUTION" };
    let (label, message) = (label(finding.severity), inline(&finding.message));
    let lines = explanation(finding);
    let lines = lines.iter().map(|line| format!("> - {}\n", inline(line)));
    let head = format!("> [!{colour}]\n> **{label}{message}** {}\n", code(&finding.code));
    iter::once(head).chain(lines).chain(["\n".to_owned()]).collect()
}

fn section(section: &Section) -> String {
    // Members read best as a coloured diff, and numbers as a table.
    let section = section.in_numbers();
    let body = if section.has_numbers() { table(&section) } else { difference(&section) };
    let title = section.title;
    if section.depth == Depth::Verbose || section.rows.len() > LONG {
        format!("<details><summary>{title}</summary>\n\n{body}\n</details>\n\n")
    } else {
        format!("**{title}**\n\n{body}\n")
    }
}

fn difference(section: &Section) -> String {
    let lines = aligned(section, usize::MAX, |_: Ink, text| text.to_owned());
    let lines: Vec<String> = lines.into_iter().skip(1).flatten().collect();
    let fence = "`".repeat(lines.iter().map(|line| ticks(line)).max().unwrap_or(0).max(2) + 1);
    // Diff highlighting marks a changed line with `!`, not `~`.
    let lines = lines.iter().map(|line| match line.strip_prefix('~') {
        Some(changed) => format!("!{changed}\n"),
        None => format!("{line}\n"),
    });
    format!("{fence}diff\n{}{fence}\n", lines.collect::<String>())
}

fn table(section: &Section) -> String {
    let is_signed = section.is_signed();
    let columns = section.columns.iter().map(|column| match column {
        Column::Text(heading) => (*heading, "---"),
        Column::Number(heading) => (*heading, "--:"),
    });
    let sign = is_signed.then_some(("", "---"));
    let (headings, rules): (Vec<_>, Vec<_>) = sign.into_iter().chain(columns).unzip();
    let row = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let rows = section.rows.iter().map(|line| {
        let sign = is_signed.then(|| code(line.sign.symbol()));
        let cells = line.cells.iter().map(|cell| match inline(&cell.text) {
            text if cell.is_alarming => format!("**{text}**"),
            text => text,
        });
        row(&sign.into_iter().chain(cells).collect::<Vec<_>>())
    });
    let head = [headings, rules].map(|cells| format!("| {} |\n", cells.join(" | ")));
    head.into_iter().chain(rows).collect()
}

/// Escapes inline text so that none of it becomes markup, a link or a mention.
fn inline(text: &Text) -> String {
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
