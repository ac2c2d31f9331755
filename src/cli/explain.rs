//! `etcdplan explain`: what a code means.

use crate::cli::Exit;
use crate::cli::console::{Console, paint};
use crate::finding::Finding;
use crate::spelling::nearest;
use crate::text::Text;

/// One heading per code: `## E0310 Quorum would be lost`.
const PAGES: &str = include_str!("../errors.md");

pub(super) fn run(code: Option<&str>, console: Console) -> Result<Exit, Vec<Finding>> {
    let Some(asked) = code else {
        let titles = pages().map(|page| page.lines().next().unwrap_or_default());
        return console.print(&(titles.collect::<Vec<_>>().join("\n") + "\n"));
    };
    let asked = asked.to_uppercase();
    let Some(page) = pages().find(|page| page.starts_with(&asked) && !asked.is_empty()) else {
        let finding = Finding::error("E0001", format!("unknown code `{asked}`"));
        let codes = pages().filter_map(|page| page.split(' ').next());
        let help = match nearest(&asked, codes) {
            Some(code) => format!("did you mean `{code}`?"),
            None => "list all codes: `etcdplan explain`".to_owned(),
        };
        return Err(finding.help(help).into());
    };
    let lines = page.trim_end().lines().map(|line| paint(&Text::from(line)) + "\n");
    console.print(&lines.collect::<String>())
}

/// The page of each code, without the leading `## `.
fn pages() -> impl Iterator<Item = &'static str> {
    PAGES.split("\n## ").skip(1)
}
