//! Parses a wrapper script that consists of one command, after any comments and `set -e`.

use crate::model::etcd_config::program_names::ProgramKind;
use crate::model::etcd_config::systemd::environment::UnitEnvironment;
use crate::model::etcd_config::systemd::shell::{ALL_ARGUMENTS, SimpleCommand};
use crate::model::etcd_config::text::quoting::Quote;
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{FetchedFile, program_names};

/// Whether this is a script that names Docker or podman.
pub(super) fn names_engine(file: &FetchedFile) -> bool {
    let mut words = program_names::script(file).into_iter().flat_map(program_names::rough_words);
    words.any(|word| program_names::engine(word, None).is_some())
}

/// Parses the script's only command, with `arguments` in place of `"$@"`. The error names the unsupported construct.
pub(super) fn read(
    file: &FetchedFile,
    arguments: &[TracedText],
    environment: &UnitEnvironment,
) -> Result<SimpleCommand, &'static str> {
    let text = file.text.as_deref().unwrap_or_default();
    let first_line = text.lines().next().unwrap_or_default().trim_start_matches("#!");
    let mut interpreter = first_line
        .split_whitespace()
        .skip_while(|word| ProgramKind::named(word) == ProgramKind::Env);
    if interpreter.next().map(ProgramKind::named) != Some(ProgramKind::Shell)
        || !interpreter.all(is_harmless_option)
    {
        return Err("an interpreter other than a plain shell");
    }
    if environment.text("BASH_ENV").is_some() {
        return Err("`BASH_ENV`, which loads another script");
    }

    let preamble = text.split_inclusive('\n').take_while(|line| is_preamble(line));
    let start = preamble.map(|line| line.chars().count()).sum();
    let script = TracedText::file(&file.path, text);
    let mut command = SimpleCommand::read(&script.slice(start..script.len()), environment)?;

    // Without quotes, the shell splits the arguments again, and expands their patterns.
    let are_plain = !arguments.iter().any(|word| word.text().contains([' ', '\t', '\n', '*', '?']));
    let expand = |word: TracedText| {
        let is_all = word.len() == 1 && word.unknown() == Some(ALL_ARGUMENTS);
        if is_all && (are_plain || word.quote() == Quote::Double) {
            arguments.to_vec()
        } else {
            vec![word]
        }
    };
    command.words = command.words.into_iter().flat_map(expand).collect();
    Ok(command)
}

fn is_preamble(line: &str) -> bool {
    let mut words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
    words.next().is_none_or(|first| first == "set" && words.all(is_harmless_option))
}

fn is_harmless_option(word: &str) -> bool {
    matches!(word, "errexit" | "nounset" | "pipefail" | "xtrace")
        || word
            .strip_prefix('-')
            .is_some_and(|letters| letters.chars().all(|c| "Eeuxo".contains(c)))
}
