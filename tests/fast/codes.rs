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

/// The place that makes a finding must be found from the place that acts on it.
#[test]
fn a_code_with_a_constant_is_a_literal_nowhere_else() {
    let constants = include_str!("../../src/base/finding/code.rs");
    for (path, text) in crate::sources(Path::new("src")) {
        let path = path.to_str().unwrap();
        if ["tests", "finding/code.rs", "finding_order.rs"].iter().any(|it| path.contains(it)) {
            continue;
        }
        let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines();
        let code = lines.filter(|line| !line.trim_start().starts_with("//"));
        for word in code.flat_map(|line| line.split('"')).filter(|word| is_code(word)) {
            assert!(!constants.contains(word), "{path}: {word}");
        }
    }
}

/// Whether `word` looks like `E0310`.
fn is_code(word: &str) -> bool {
    let number = word.strip_prefix(['E', 'W']).unwrap_or_default();
    number.len() == 4 && number.bytes().all(|byte| byte.is_ascii_digit())
}
