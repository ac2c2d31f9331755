//! What the less common commands and flags do, without a cluster.

use etcdplan::internal::parser;

use crate::sessions::{desk, run};

#[test]
fn flags_have_their_effect() {
    let (stories, desk) = (include_str!("flags.txt"), desk());
    let commands = stories.lines().filter_map(|line| line.strip_prefix("$ "));
    let told: String = commands.map(|it| format!("$ {it}\n{}", run(desk.path(), it))).collect();
    crate::compare("flags.txt", stories, &told);
}

#[test]
fn overview_lists_every_command() {
    let overview = parser().render_help().to_string();
    for command in parser().get_subcommands().filter(|command| !command.is_hide_set()) {
        let line = format!(" {:<8}  {}\n", command.get_name(), command.get_about().unwrap());
        assert!(overview.contains(&line), "{line}");
    }
    assert!(overview.lines().all(|line| line.len() <= 80), "{overview}");
    assert!(overview.lines().count() < 24, "{overview}");
}

#[test]
fn the_short_help_fits_a_terminal_of_80_by_24() {
    let mut all = parser().term_width(80);
    all.build();
    for command in all.get_subcommands_mut() {
        let help = command.render_help().to_string();
        assert!(help.lines().count() < 24, "{help}");
        assert!(help.lines().all(|line| line.len() <= 80), "{help}");
    }
}

#[test]
fn the_help_shows_one_switch_for_the_hosts() {
    let mut all = parser();
    all.build();
    let flags = ["--refresh", "--no-refresh", "--hosts"];
    for command in all.get_subcommands_mut() {
        let expected: &[&str] = match command.get_name() {
            "plan" | "apply" => &["--refresh", "--no-refresh"],
            "status" | "doctor" | "observe" | "adopt" => &["--hosts"],
            _ => &[],
        };
        for help in [command.render_help(), command.render_long_help()] {
            let help = help.to_string();
            let shown: Vec<_> = flags.into_iter().filter(|flag| help.contains(flag)).collect();
            assert_eq!(shown, expected, "{help}");
        }
    }
}

#[test]
fn the_help_of_plan_has_what_scripts_need_and_sets_overrides_apart() {
    let mut all = parser();
    all.build();
    let plan = all.find_subcommand_mut("plan").unwrap();
    let short = plan.render_help().to_string();
    assert!(short.contains("--format") && short.contains("--detailed-exitcode"), "{short}");

    let long = plan.render_long_help().to_string();
    let order =
        ["Operations:", "--restart", "--destroy", "Overrides:", "--trust", "--allow-outage"];
    assert!(order.map(|words| long.find(words).unwrap()).is_sorted(), "{long}");
}

#[test]
fn arguments_are_consistent() {
    parser().debug_assert();
}
