//! Renders a table as lines of text with aligned columns.

use std::iter;

use anstyle::{AnsiColor, Style as Ink};
use textwrap::{Options, WordSeparator, WordSplitter, core::display_width};

use crate::base::text::Text;
use crate::report::{Cell, Column, Row, Section, SectionKind, Sign};

pub(super) const ALARM: Ink = AnsiColor::Red.on_default().bold();

/// Renders the headings, then each row, as lines. Most text columns need no heading. If the table is wider than
/// `room`, the widest columns are wrapped.
pub(super) fn aligned(
    section: &Section,
    room: usize,
    paint: impl Fn(Ink, &str) -> String,
) -> Vec<Vec<String>> {
    let headings = section.columns.iter().map(|column| match column {
        Column::Text(_) if section.kind != SectionKind::Labeled => "",
        Column::Text(heading) | Column::Number(heading) => heading,
    });
    let headings = Row::new(Sign::Same, headings);
    let rows: Vec<&Row> = iter::once(&headings).chain(&section.rows).collect();

    let texts =
        rows.iter().map(|row| row.cells.iter().map(|cell| vec![bare(&cell.text)]).collect());
    let texts: Vec<RowCellLines> = texts.collect();
    let limits = narrowed(&texts, &section.columns, room);
    let texts: Vec<RowCellLines> = texts.into_iter().map(|row| wrapped(row, &limits)).collect();

    let widths = widths(&texts);
    let rows = rows.into_iter().zip(&texts);
    rows.map(|(row, texts)| lines(row, texts, &section.columns, &widths, &paint)).collect()
}

/// The lines of each cell of a row.
type RowCellLines = Vec<Vec<String>>;

fn widths(rows: &[RowCellLines]) -> Vec<usize> {
    let mut widths = Vec::new();
    for cells in rows {
        widths.resize(cells.len().max(widths.len()), 0);
        for (width, lines) in widths.iter_mut().zip(cells) {
            *width = lines.iter().map(|line| display_width(line)).fold(*width, usize::max);
        }
    }
    widths
}

/// Returns column widths that fit `room` if possible, by narrowing the widest text columns. Words are never split,
/// because operators copy names and addresses.
fn narrowed(rows: &[RowCellLines], columns: &[Column], room: usize) -> Vec<usize> {
    let words = |(cell, column): (&Vec<String>, &Column)| match column {
        Column::Text(_) => cell.join(" ").split(' ').map(Into::into).collect(),
        Column::Number(_) => cell.clone(),
    };
    let words = rows.iter().map(|row| row.iter().zip(columns).map(words).collect());
    let (mut widths, least) = (widths(rows), widths(&words.collect::<Vec<RowCellLines>>()));

    let excess = widths.iter().map(|width| width + 2).sum::<usize>().saturating_sub(room);
    for _ in 0..excess {
        let columns = widths.iter_mut().zip(&least).filter(|(width, least)| **width > **least);
        let Some((widest, _)) = columns.max_by_key(|(width, _)| **width) else { break };
        *widest -= 1;
    }
    widths
}

fn wrapped(cells: RowCellLines, limits: &[usize]) -> RowCellLines {
    let wrap = |(lines, limit): (Vec<String>, &usize)| {
        let options = Options::new(*limit).word_separator(WordSeparator::AsciiSpace);
        let options = options.word_splitter(WordSplitter::NoHyphenation);
        let lines = lines.iter().flat_map(|line| textwrap::wrap(line, &options));
        lines.map(Into::into).collect()
    };
    cells.into_iter().zip(limits).map(wrap).collect()
}

fn lines(
    row: &Row,
    texts: &RowCellLines,
    columns: &[Column],
    widths: &[usize],
    paint: impl Fn(Ink, &str) -> String,
) -> Vec<String> {
    let height = texts.iter().map(Vec::len).max().unwrap_or(0);
    let line = |index: usize| {
        let sign = if index == 0 { row.sign.symbol() } else { " " };
        let mut line = paint(colour(row.sign), sign) + " ";
        for (((cell, lines), column), width) in row.cells.iter().zip(texts).zip(columns).zip(widths)
        {
            let text = lines.get(index).map_or("", String::as_str);
            let space = " ".repeat(width.saturating_sub(display_width(text)));
            let text = paint(ink(row, cell, *column), text);
            line.extend(match column {
                Column::Text(_) => [text, space, "  ".into()],
                Column::Number(_) => [space, text, "  ".into()],
            });
        }
        line.trim_end().to_owned()
    };
    (0..height).map(line).collect()
}

fn ink(row: &Row, cell: &Cell, column: Column) -> Ink {
    match column {
        _ if cell.is_alarming => ALARM,
        Column::Text(_) => colour(row.sign),
        Column::Number(_) => Ink::new(),
    }
}

/// Returns the color for a sign: red for a removal, yellow for a change, and green for an addition.
pub(super) fn colour(sign: Sign) -> Ink {
    match sign {
        Sign::Same => Ink::new(),
        Sign::Remove => AnsiColor::Red.on_default(),
        Sign::Change => AnsiColor::Yellow.on_default(),
        Sign::Add => AnsiColor::Green.on_default(),
    }
}

/// The text without the backticks around names.
pub(crate) fn bare(text: &Text) -> String {
    text.write(|_, run| run.to_owned())
}
