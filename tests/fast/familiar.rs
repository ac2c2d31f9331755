//! What people type without having read the manual.

use crate::sessions::{desk, play, run};

#[test]
fn sessions() {
    play("familiar.txt", include_str!("familiar.txt"), &desk());
}

#[test]
fn every_guess_gets_its_hint_and_every_hint_parses() {
    let desk = desk();
    let table = include_str!("../../src/cli/guesses.txt").lines();
    for (guesses, hints) in table.filter_map(|line| line.split_once(" => ")) {
        for guess in guesses.split(", ") {
            let command = if guess.starts_with('-') { "apply -f same.yaml" } else { "" };
            let told = run(desk.path(), &format!("etcdplan {command} {guess}"));
            assert!(
                told.contains(&format!(" `{guess}`  [E0001]")) && told.contains("unknown "),
                "{guess}: {told}"
            );
        }
        for command in
            hints.split('`').skip(1).step_by(2).filter(|span| span.starts_with("etcdplan "))
        {
            let parsed = etcdplan::internal::parser().try_get_matches_from(command.split(' '));
            assert!(!parsed.is_err_and(|why| why.use_stderr()), "{command}");
        }
    }
}
