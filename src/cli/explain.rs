//! `etcdplan explain`: what a code means.

use serde_json::{Value, json};

use crate::base::finding::code::is_warning;
use crate::base::finding::{Code, Finding};
use crate::base::spelling::nearest;
use crate::base::text::Text;
use crate::cli::Exit;
use crate::cli::args::TextOrJson;
use crate::cli::console::{Console, paint};

/// The explanations of all codes, with one heading per code: `## E0310 Quorum would be lost`.
const PAGES: &str = include_str!("../base/errors.md");

pub(super) fn run(
    codes: &[String],
    format: TextOrJson,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let shown: Vec<_> = if codes.is_empty() {
        pages().filter_map(|page| page.lines().next()).collect()
    } else {
        codes.iter().map(|code| find(code)).collect::<Result<_, _>>()?
    };

    if format == TextOrJson::Json {
        let codes: Value = shown.into_iter().map(as_json).collect();
        return console.print_document(&json!({ "codes": codes }));
    }

    let text = shown.join("\n");
    let lines = text.trim_end().lines().map(|line| paint(&Text::from(line)) + "\n");
    console.print(&lines.collect::<String>())
}

/// Returns the explanation of an error or warning code. Case, brackets, leading zeros and the `E` prefix are optional.
fn find(asked: &str) -> Result<&'static str, Finding> {
    let asked = asked.to_uppercase();
    let bare = asked.trim_matches(|c: char| !c.is_alphanumeric());
    let letter = if bare.starts_with('W') { 'W' } else { 'E' };
    let code = format!("{letter}{:0>4}", bare.trim_start_matches(letter));

    let page = |start: &str| pages().find(|page| page.starts_with(start) && !start.is_empty());
    page(&asked).or_else(|| page(&code)).ok_or_else(|| {
        let codes = pages().filter_map(|page| page.split(' ').next());
        let help = match nearest(&asked, codes) {
            Some(code) => format!("did you mean `{code}`?"),
            None => "list all codes: `etcdplan explain`".to_owned(),
        };
        Code::Usage.error(format!("unknown code `{asked}`")).help(help)
    })
}

/// Converts a code's page, or only its heading, to a JSON object.
fn as_json(page: &str) -> Value {
    let (heading, text) = page.split_once('\n').unwrap_or((page, ""));
    let (code, title) = heading.split_once(' ').unwrap_or_default();
    let severity = if is_warning(code) { "warning" } else { "error" };
    let fields = [("code", code), ("severity", severity), ("title", title), ("text", text)];
    fields.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}

/// The page of each code, without the leading `## `.
fn pages() -> impl Iterator<Item = &'static str> {
    PAGES.split("\n## ").skip(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_that_only_saved_plans_have_is_explained() {
        assert!(find("W0382").unwrap().contains("earlier releases"));
    }
}
