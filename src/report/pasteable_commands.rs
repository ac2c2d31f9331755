//! Completes the commands in hints, so that they can be pasted.
//!
//! A rule does not know the command line, and writes `etcdplan apply -f FILE`. Plans and JSON keep those words, so that
//! no id depends on how a command was typed.

use std::mem;
use std::ops::Range;
use std::path::Path;

use crate::base::finding::Finding;
use crate::base::help::markup::{HintMarkup, HintProgram, MarkupSpan};
use crate::base::help::{Hint, HintStep};
use crate::base::local_path::local_path;
use crate::base::text::acts;
use crate::report::Report;
use crate::report::plan::FILE;

/// Inserts the topology file and the connection flags into each suggested command that needs a cluster.
pub(crate) fn complete(findings: &mut [Finding], file: &str, connection: &[String]) {
    // A pipe cannot be read again.
    if matches!(file, "" | "-" | "/dev/stdin")
        || file.starts_with("/dev/fd/")
        || file.starts_with("/proc/")
    {
        return;
    }

    let file = if file.starts_with('-') { &format!("./{file}") } else { file };
    let target =
        shell_words::join(["-f", file].into_iter().chain(connection.iter().map(String::as_str)));
    if !is_shown_as_it_is(&target) {
        return;
    }

    for help in findings.iter_mut().flat_map(|finding| &mut finding.help) {
        fill_in(help, |arguments, place| match for_issue(arguments, file) {
            Some(whole) => *arguments = vec![whole],
            None => drop(arguments.splice(place, [target.clone()])),
        });
    }
}

/// Completes the arguments of `issue`. It connects to nothing, and a rule gives its `--out` as seen from the topology
/// file.
fn for_issue(arguments: &[String], file: &str) -> Option<String> {
    let mut words = shell_words::split(&arguments.join(" ")).ok()?;
    let [command, _, placeholder, _, _, out, ..] = &mut words[..] else { return None };
    if command != "issue" {
        return None;
    }
    *out = local_path(Path::new(file).parent()?, out).display().to_string();
    file.clone_into(placeholder);
    Some(shell_words::join(words))
}

/// Lets `fill` edit the arguments of each command that needs a cluster.
fn fill_in(help: &mut Hint, fill: impl Fn(&mut Vec<String>, Range<usize>)) {
    let mut parts = HintMarkup::from(&*help);
    for part in &mut parts.0 {
        if let MarkupSpan::Command { program: HintProgram::Etcdplan, arguments } = part
            && let Some(place) = place_of_file(arguments)
        {
            fill(arguments, place);
        }
    }
    *help = parts.into();
}

/// Completes the suggested commands when there is no topology file.
///
/// `doctor` gets the flags in `access`, which let it read the hosts. Other commands are preceded by a hint to `adopt`
/// into the next of `files`. That is a separate hint, because the file may contain a guess, or need an edit.
pub(crate) fn complete_without_file(
    findings: &mut [Finding],
    mut files: impl Iterator<Item = String>,
    access: &str,
) {
    for finding in findings {
        let needs_file = |help: &Hint| HintMarkup::from(help).0.iter().any(needs_file);
        let (mut file, has_command) = (None, finding.help.iter().any(needs_file));
        for mut help in mem::take(&mut finding.help) {
            if help.order.is_alternative() {
                file = None;
            }
            if file.is_none()
                && (needs_file(&help) || (has_command && help.step == HintStep::Edit))
                && let Some(name) = files.next()
            {
                let adopt = format!("write a topology file: `etcdplan adopt {access} -o {name}`");
                let [first, second] = help.preceded_by(Hint::new(adopt));
                finding.help.push(first);
                (help, file) = (second, Some(name));
            }

            fill_in(&mut help, |arguments, place| {
                if is_doctor(arguments) {
                    *arguments = vec![format!("doctor {access}")];
                } else if let Some(file) = &file {
                    arguments.splice(place, [format!("-f {file}")]);
                }
            });
            finding.help.push(help);
        }
    }
}

fn needs_file(part: &MarkupSpan) -> bool {
    matches!(part, MarkupSpan::Command { program: HintProgram::Etcdplan, arguments }
        if place_of_file(arguments).is_some() && !is_doctor(arguments))
}

fn is_doctor(arguments: &[String]) -> bool {
    arguments.first().is_some_and(|command| command == "doctor")
}

/// Whether a hint would display `words` unchanged. Escaped text would be pasted as a different command.
pub(crate) fn is_shown_as_it_is(words: &str) -> bool {
    !words.contains(|character| character == '`' || acts(character))
}

impl Report {
    /// Inserts the report's topology file and the `connection` flags into the commands that its findings suggest.
    pub(crate) fn complete_commands(&mut self, connection: &[String]) {
        if let Some(file) = self.fact(FILE).map(str::to_owned) {
            complete(&mut self.findings, &file, connection);
        }
    }
}

/// Returns the range of arguments to replace with `-f` and the topology file, or `None` if the command needs no file.
fn place_of_file(arguments: &[String]) -> Option<Range<usize>> {
    let words: Vec<_> = arguments.iter().map(String::as_str).collect();
    match words[..] {
        [_, "-f", "FILE", ..] => Some(1..3),
        ["recover" | "status" | "observe", ..] if !words.contains(&"-f") => Some(1..1),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::help::{HintFlag, HintOrder, HintSubcommand};

    fn completed(help: &str, file: &str) -> String {
        let mut findings = [Finding::error("E0001", "").help(help)];
        complete(&mut findings, file, &["--user".into(), "ada".into()]);
        findings[0].help[0].text().as_str().to_owned()
    }

    #[test]
    fn doctor_needs_no_file() {
        let words = "`etcdplan doctor -f FILE --hosts`, or `etcdplan recover -f FILE`";
        let mut findings = [Finding::error("E0402", "").help(words)];
        complete_without_file(&mut findings, [].into_iter(), "--endpoints a --hosts");
        let expected = "`etcdplan doctor --endpoints a --hosts`, or `etcdplan recover -f FILE`";
        assert_eq!(findings[0].help[0].text().as_str(), expected);
    }

    #[test]
    fn each_way_has_its_file_written_in_a_step_of_its_own() {
        let mut findings = [Finding::error("W0305", "")];
        let start = Hint::new("start it").run(HintSubcommand::Apply.with([HintFlag::restart("a")]));
        let helps = [
            Hint::new("stop it"),
            Hint::new("add it to `members`").edits_file().next(),
            Hint::new("let it join").run(HintSubcommand::Apply).next(),
            Hint { order: HintOrder::Alternative, title: Some("to keep its data".into()), ..start },
        ];
        findings[0].help = helps.into();
        complete_without_file(&mut findings, ["1", "2"].map(str::to_owned).into_iter(), "-H");
        let expected = [
            "stop it",
            "then write a topology file: `etcdplan adopt -H -o 1`",
            "then add it to `members`",
            "then let it join: `etcdplan apply -f 1`",
            "or, to keep its data: write a topology file: `etcdplan adopt -H -o 2`",
            "then start it: `etcdplan apply -f 2 --restart a`",
        ];
        assert_eq!(findings[0].help, expected.map(Into::into));
    }

    #[test]
    fn only_the_topology_file_is_filled_in() {
        assert_eq!(
            completed("`etcdplan recover --backup FILE`", "-a b.yaml"),
            "`etcdplan recover -f './-a b.yaml' --user ada --backup FILE`"
        );
        for same in ["`etcdplan salvage DIR -o FILE`", "`etcdplan status -f FILES.yaml`"] {
            assert_eq!(completed(same, "a.yaml"), same);
        }
        for file in ["-", "/dev/fd/63", "a`b"] {
            assert_eq!(completed("`etcdplan plan -f FILE`", file), "`etcdplan plan -f FILE`");
        }
    }
}
