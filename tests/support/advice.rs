//! Checks that following a finding's help resolves the finding.

/// Follows the help of findings. `look` returns the output for a situation.
///
/// A story is a situation, followed by lines of the form `  HELP => SITUATION`: a help text, and the situation after
/// following it. Help text after `...` varies and is ignored. In the new situation, the finding must be gone and no
/// error may remain, unless the line ends with ` => CODE ...`. Then exactly those errors must remain, in that order.
pub fn follow(stories: &str, mut look: impl FnMut(&str) -> String) {
    let (mut situation, mut told, mut wrong) = ("", String::new(), Vec::new());
    for line in stories.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let Some(advice) = line.strip_prefix("  ") else {
            (situation, told) = (line, look(line));
            continue;
        };
        let (help, after) = advice.split_once(" => ").unwrap();
        let (after, expected) = after.split_once(" => ").unwrap_or((after, ""));
        let starts = help.split("...").next().unwrap();
        let found = findings(&told).into_iter().find(|(_, text)| text.contains(starts));
        let Some((finding, _)) = found else {
            wrong.push(format!("{situation}\n  {help}: not advised\n{told}"));
            continue;
        };

        let now = look(after);
        let remaining = error_codes(&now).join(" ");
        if findings(&now).iter().any(|(still, _)| *still == finding) {
            wrong.push(format!("{after}\n  {help}: leads nowhere\n{now}"));
        } else if remaining != expected {
            wrong.push(format!("{after}\n  {help}: leaves [{remaining}], not [{expected}]\n{now}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The code of each error or refusal in the output. One without a code is named by its first line.
fn error_codes(printed: &str) -> Vec<String> {
    let mut codes = Vec::new();
    for (first_line, text) in findings(printed) {
        // A warning begins with `Warning`, or with a code such as `W0302`.
        if !first_line.starts_with('W') {
            let code = text.split([' ', ':', '[', ']']).find(|word| is_code(word));
            codes.push(code.map_or(first_line, str::to_owned));
        }
    }
    codes
}

/// The findings in the output: the first line of each, and its whole text without line breaks.
fn findings(printed: &str) -> Vec<(String, String)> {
    let mut findings: Vec<(String, String)> = Vec::new();
    for line in printed.lines().map(|line| line.trim_start_matches("2> ").trim()) {
        let word = line.split(": ").next().unwrap_or_default();
        if is_code(word) || ["Error", "Refused", "Refusal", "NotYet", "Warning"].contains(&word) {
            findings.push((line.to_owned(), String::new()));
        }
        if let Some((_, text)) = findings.last_mut() {
            *text += &format!("{line} ");
        }
    }
    findings
}

fn is_code(word: &str) -> bool {
    let number = word.strip_prefix(['E', 'W']).unwrap_or_default();
    number.len() == 4 && number.bytes().all(|byte| byte.is_ascii_digit())
}
