//! Checks that following a finding's help resolves the finding.

/// Follows the help of findings. A story is a situation, followed by lines of the form
/// `  HELP => SITUATION`: a help text, and the situation after following it, in which the finding must be
/// gone. Help text after `...` varies and is ignored. `look` returns the output for a situation.
pub fn follow(stories: &str, mut look: impl FnMut(&str) -> String) {
    let (mut situation, mut told, mut wrong) = ("", String::new(), Vec::new());
    for line in stories.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let Some(advice) = line.strip_prefix("  ") else {
            (situation, told) = (line, look(line));
            continue;
        };
        let (help, after) = advice.split_once(" => ").unwrap();
        let starts = help.split("...").next().unwrap();
        let found = findings(&told).into_iter().find(|(_, text)| text.contains(starts));
        let Some((finding, _)) = found else {
            wrong.push(format!("{situation}\n  {help}: not advised\n{told}"));
            continue;
        };
        let now = look(after);
        if findings(&now).iter().any(|(still, _)| *still == finding) {
            wrong.push(format!("{after}\n  {help}: leads nowhere\n{now}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The findings in the output: the first line of each, and its whole text without line breaks.
fn findings(printed: &str) -> Vec<(String, String)> {
    let mut findings: Vec<(String, String)> = Vec::new();
    for line in printed.lines().map(|line| line.trim_start_matches("2> ").trim()) {
        let word = line.split(": ").next().unwrap_or_default();
        let is_code = word.len() == 5 && word.ends_with(|last: char| last.is_ascii_digit());
        if is_code || ["Error", "Refused", "Refusal", "NotYet", "Warning"].contains(&word) {
            findings.push((line.to_owned(), String::new()));
        }
        if let Some((_, text)) = findings.last_mut() {
            *text += &format!("{line} ");
        }
    }
    findings
}
