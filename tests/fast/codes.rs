//! Every finding code has a section in `src/base/errors.md`, and every section's code is in use.

use std::collections::BTreeSet;
use std::path::Path;

#[test]
fn every_code_is_explained() {
    let pages = include_str!("../../src/base/errors.md");
    // A command must stay on one line to be highlighted and copied.
    assert!(pages.lines().all(|line| line.matches('`').count().is_multiple_of(2)));
    let sections = pages.lines().filter_map(|line| line.strip_prefix("## ")?.split(' ').next());
    let sections: Vec<&str> = sections.collect();
    assert!(sections.is_sorted_by(|one, next| one < next), "{sections:?}");

    let sources = crate::sources(Path::new("src"));
    let literals = sources.iter().flat_map(|(_, text)| text.split('"'));
    let used: BTreeSet<&str> = literals.filter(|word| is_code(word)).collect();
    let sections = BTreeSet::from_iter(sections);
    let (unexplained, unused) = (&used - &sections, &sections - &used);
    assert!(unexplained.is_empty() && unused.is_empty(), "{unexplained:?} {unused:?}");
}

/// Whether `word` looks like `E0310`.
fn is_code(word: &str) -> bool {
    let number = word.strip_prefix(['E', 'W']).unwrap_or_default();
    number.len() == 4 && number.bytes().all(|byte| byte.is_ascii_digit())
}
