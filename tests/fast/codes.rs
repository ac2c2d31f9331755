//! Findings get their codes from the table in `src/base/finding/code.rs`.

use std::path::Path;

/// The public constructors of `Finding` accept any text, so the compiler cannot check this.
#[test]
fn no_code_is_a_literal_outside_the_table() {
    for (path, text) in crate::sources(Path::new("src")) {
        let path = path.to_str().unwrap();
        if ["tests", "fixture", "finding/code.rs"].iter().any(|it| path.contains(it)) {
            continue;
        }

        let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines();
        for line in lines.filter(|line| !line.trim_start().starts_with("//")) {
            assert!(!line.split('"').any(is_code), "{path}: {line}");
        }
    }
}

/// Whether `word` looks like `E0310`.
fn is_code(word: &str) -> bool {
    let number = word.strip_prefix(['E', 'W']).unwrap_or_default();
    number.len() == 4 && number.bytes().all(|byte| byte.is_ascii_digit())
}
