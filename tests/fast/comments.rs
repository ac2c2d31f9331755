//! The comment and the page for many clusters, and the advice in a comment. `comments.txt` has one whole comment.

use std::fs;

use etcdplan::internal::{
    ClusterId, FORMAT_VERSION, Finding, LastApply, Observation, failure, json, markdown,
};
use tempfile::TempDir;

use crate::report::{HOSTILE, rendered, tags};
use crate::sessions::run;
use crate::shared::notation::Notation as _;

const LIMIT: usize = 60_000;
const THREE: &str = "voters=(m1* m2 m3)";
const SETTING: &str = "host: { env: { ETCD_MAX_WALS: '7' } }";
/// This only causes a warning.
const IGNORED: &str = "host: { env: { ETCD_INITIAL_CLUSTER_TOKEN: x } }";

/// One cluster: how it is, and what its file says.
#[derive(Clone, Copy)]
struct Site<'a> {
    live: &'a str,
    runs: &'a str,
    is_unfinished: bool,
    members: &'a [u8],
    version: &'a str,
    /// More lines of the file.
    more: &'a str,
}

const UNCHANGED: Site<'_> = Site {
    live: THREE,
    runs: "3.5.30",
    is_unfinished: false,
    members: &[1, 2, 3],
    version: "3.5.30",
    more: "",
};
const UPGRADE: Site<'_> = Site { version: "3.5.32", ..UNCHANGED };
const REPLACEMENT: Site<'_> = Site { members: &[1, 2, 4], ..UNCHANGED };
const REFUSED: Site<'_> = Site { live: "voters=(m1* m2! m3)", ..REPLACEMENT };
const BROKEN: Site<'_> = Site { more: "polcy: {}", ..UNCHANGED };

/// Files and recordings. Each cluster gets its own id, addresses, and names, which end in `domain`.
fn repository<'a>(domain: &str, sites: impl IntoIterator<Item = Site<'a>>) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("sites")).unwrap();
    for (number, site) in (1_u64..).zip(sites) {
        let name = |member: &str| format!("{member}.s{number}{domain}");
        let mut live: Observation = site.live.notation();
        live.format_version = FORMAT_VERSION.into();
        live.observed_at = "2026-11-24T11:55:47Z".into();
        live.cluster_id = ClusterId::new(0xa000 + number);
        live.last_apply = site.is_unfinished.then(|| LastApply {
            plan_id: "0bee".into(),
            by: "ci".into(),
            raft_index: 0,
            finished: false,
        });
        for member in &mut live.members {
            member.name = member.name.as_deref().map(|old| name(old).into());
            member.version = site.runs.parse().ok();
        }
        let entries = site.members.iter().map(|member| {
            let (name, host) = (name(&format!("m{member}")), format!("http://10.0.0.{member}"));
            format!("- {{ name: {name}, peerURLs: [{host}:2380], clientURLs: [{host}:2379] }}\n")
        });
        let (Site { version, more, .. }, id) = (site, live.cluster_id);
        let file = format!(
            "apiVersion: etcdplan/v2\ncluster: {{ name: s{number}, id: {id}, version: {version} }}\n{more}\nmembers:\n{}",
            entries.collect::<String>()
        );
        let network = format!("10.{}.{}.", number / 256, number % 256);
        for (end, text) in [("yaml", file), ("json", json::write(&live))] {
            let path = folder.path().join(format!("sites/s{number:03}.{end}"));
            fs::write(path, text.replace("10.0.0.", &network)).unwrap();
        }
    }
    folder
}

fn planned(folder: &TempDir, format: &str) -> String {
    run(folder.path(), &format!("etcdplan plan -f sites --live sites --format {format} >out"));
    fs::read_to_string(folder.path().join("out")).unwrap()
}

fn comment<'a>(sites: impl IntoIterator<Item = Site<'a>>) -> String {
    planned(&repository("", sites), "markdown")
}

/// The id in each marker.
fn ids(comment: &str) -> Vec<Option<&str>> {
    let markers = comment.lines().take_while(|line| line.starts_with("<!-- etcdplan:v1 "));
    markers.map(|line| line.split(' ').find_map(|word| word.strip_prefix("change="))).collect()
}

fn reports(comment: &str) -> usize {
    comment.matches("\n#### ").count()
}

#[test]
fn the_worst_comes_first_and_only_what_is_well_is_folded() {
    let sites = [
        UNCHANGED,
        UPGRADE,
        Site { live: "voters=(m1 m2 m3*)", ..UPGRADE },
        REPLACEMENT,
        REPLACEMENT,
        Site { is_unfinished: true, ..UNCHANGED },
        Site { live: "voters=(m1* m2 m3!)", ..UNCHANGED },
        Site { live: "voters=(m1^ m2! m3!)", ..UNCHANGED },
        REFUSED,
        BROKEN,
        Site { more: IGNORED, ..UNCHANGED },
        UNCHANGED,
    ];
    let folder = repository("", sites);
    let comment = planned(&folder, "markdown");
    let mut told = comment.clone();
    for (number, id) in (1..).zip(ids(&comment)) {
        told = id.map(|id| told.replace(id, &format!("ID{number}"))).unwrap_or(told);
    }
    crate::compare("comments.txt", include_str!("comments.txt"), &told);

    let page = planned(&folder, "html");
    let (table, rest) = page.split_once("</table>").unwrap();
    let names = table
        .split_once("<table")
        .unwrap()
        .1
        .split("<code>")
        .skip(1)
        .filter_map(|cell| cell.split_once('<'));
    let names: Vec<_> = names.map(|(name, _)| name).filter(|name| name.starts_with('s')).collect();
    assert_eq!(names.join(" "), "s8 s9 sites/s010.yaml s2 s3 s4 s5 s6 s7 s11");
    assert!(rest.split_once("<summary>3 unchanged clusters").unwrap().1.contains(">s12<"));
    assert_eq!(page.matches("<article>").count(), reports(&comment));
}

#[test]
fn a_hundred_equal_changes_are_shown_once_with_all_ids() {
    let leaders = ["m1", "m2", "m3", "m4", "m5"]
        .map(|leader| "voters=(m1 m2 m3 m4 m5)".replace(leader, &format!("{leader}*")));
    let sites = leaders.iter().cycle().take(100);
    let sites =
        sites.map(|live| Site { live, members: &[1, 2, 3, 4, 5], more: SETTING, ..UPGRADE });
    let comment = planned(&repository(".etcd.eu-central-1.compute.internal", sites), "markdown");
    assert!(comment.len() <= LIMIT);
    assert_eq!((reports(&comment), ids(&comment).iter().flatten().count()), (1, 100), "{comment}");
    assert!(comment.contains("+ ETCD_MAX_WALS=7") && !comment.contains("only for"), "{comment}");
}

#[test]
fn a_difference_in_substance_is_shown() {
    let hook = |program| format!("hooks: {{ beforeStop: [{program}] }}");
    let (drain, reboot, other_value) = (hook("drain"), hook("reboot"), SETTING.replace('7', "8"));
    let sites = [
        UPGRADE,
        Site { version: "3.5.31", ..UPGRADE },
        Site { runs: "3.5.33", ..UPGRADE },
        Site { is_unfinished: true, ..UPGRADE },
        Site { more: &drain, ..UPGRADE },
        Site { more: &reboot, ..UPGRADE },
        Site { more: SETTING, ..UPGRADE },
        Site { more: &other_value, ..UPGRADE },
        REPLACEMENT,
        Site { more: "policy: { wipeRemoved: true }", ..REPLACEMENT },
    ];
    let comment = comment([sites, sites].concat());
    assert!(comment.contains("· 20 with changes."), "{comment}");
    assert_eq!(comment.matches("and 1 more like it").count(), sites.len(), "{comment}");
}

#[test]
fn two_identical_plans_are_shown_once_with_the_names_of_both() {
    let two = comment([REPLACEMENT; 2]);
    assert!(reports(&two) == 1 && two.contains("sites/s002.yaml  m4.s2, m3.s2"), "{two}");
    assert!(comment([REPLACEMENT; 5]).contains("Removes 5 members"));
}

/// The `plan` and `can lose` cells of a cluster's row, and the whole comment.
fn row(site: Site<'_>) -> (String, String) {
    let comment = comment([site]);
    let cells = comment.lines().find_map(|line| line.strip_prefix("| 1 | `s1` | "));
    (cells.expect(&comment).trim_end_matches(" |").to_owned(), comment)
}

#[test]
fn the_table_names_the_kind_of_change_and_is_bold_only_for_danger() {
    let minor = Site { version: "3.6.16", runs: "3.5.32", ..UNCHANGED };
    let alone = Site { live: "voters=(m1* m2 m3!)", members: &[1], ..UNCHANGED };
    for (site, expected) in [
        (UPGRADE, "upgrade to 3.5.32 | 0"),
        (Site { runs: "3.5.33", ..UPGRADE }, "downgrade to 3.5.32 | 0"),
        (Site { more: SETTING, ..UPGRADE }, "upgrade to 3.5.32, change settings | 0"),
        (Site { more: SETTING, ..UNCHANGED }, "3 restarts for settings | 0"),
        (Site { members: &[1, 2, 3, 4, 5], ..UNCHANGED }, "add `m4.s1` and `m5.s1` | 1"),
        (minor, "**upgrade to 3.6.16 (a revert cannot undo it)** | 0"),
        (REPLACEMENT, "**replace `m3.s1` (a revert cannot undo it)** | 1"),
        (alone, "**remove `m2.s1` and `m3.s1` (a revert cannot undo it); m3.s1 is dead** | **0**"),
    ] {
        let (cells, comment) = row(site);
        assert_eq!(cells, expected, "{comment}");
    }
}

#[test]
fn an_ordinary_rolling_restart_raises_no_alarm() {
    let calm = "1 with changes. One member is interrupted at a time, so the quorum holds.\n";
    let (_, comment) = row(UPGRADE);
    assert!(comment.contains(calm), "{comment}");
    assert!(!comment.contains("**0**") && !comment.contains("CAUTION"), "{comment}");
    let page = planned(&repository("", [UPGRADE]), "html");
    assert!(!page.contains("<strong>") && !page.contains("quorum tight"), "{page}");

    // The same number is a danger if it lasts.
    let (_, comment) = row(Site { members: &[1], ..UNCHANGED });
    assert!(
        comment.contains("`m2.s1` and `m3.s1` from `s1`. Some steps tolerate no failure."),
        "{comment}"
    );
}

#[test]
fn each_format_says_what_is_unchecked_and_what_cannot_be_undone() {
    let minor = Site { version: "3.6.16", runs: "3.5.32", ..UNCHANGED };
    let everything = "driver: { kind: ssh }\nconnect: { user: ops }\nhooks: { beforeStop: [drain] }\n\
                      policy: { backupDir: backups, wipeRemoved: true }";
    for (site, notes) in [
        (UPGRADE, "the quorum holds. No backup is taken."),
        (
            minor,
            "No backup is taken. A revert cannot undo the upgrade to etcd 3.6. \
             Going back to 3.5 needs --downgrade.",
        ),
        (
            Site { more: everything, ..REPLACEMENT },
            "Step 1 saves a backup. A revert cannot undo the removal of m3.s1 and the deletion of the old data. \
             Not checked until apply: the hosts, the hooks and the user's root role.",
        ),
    ] {
        let folder = repository("", [site]);
        for format in ["text", "markdown", "html"] {
            let output = planned(&folder, format).replace("</p><p>", " ");
            let output =
                ["`", "<code>", "</code>"].iter().fold(output, |all, it| all.replace(it, ""));
            let words = output.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(words.contains(notes), "{output}");
            assert_eq!(words.contains("Not checked"), notes.contains("Not checked"), "{output}");
            assert_eq!(words.contains("A revert"), notes.contains("A revert"), "{output}");
        }
    }
}

#[test]
fn the_table_has_no_column_that_repeats_the_order() {
    assert!(!comment([REPLACEMENT, UPGRADE]).contains("| details |"));
    assert!(comment([UPGRADE, REPLACEMENT]).contains("| details |"));
}

#[test]
fn a_warning_that_only_some_clusters_have_names_them() {
    let comment = comment([UPGRADE, Site { more: IGNORED, ..UPGRADE }, UPGRADE]);
    assert_eq!(reports(&comment), 1, "{comment}");
    assert!(comment.contains("> - only for `sites/s002.yaml`\n"), "{comment}");
}

#[test]
fn a_change_that_is_not_shown_gets_no_id() {
    let hooks = [70_000, 25_000, 25_001, 25_002, 1]
        .map(|length| format!("hooks: {{ beforeStop: [{}] }}", "x".repeat(length)));
    let folder = repository("", hooks.iter().map(|more| Site { more, ..UPGRADE }));
    let (comment, plans) = (planned(&folder, "markdown"), planned(&folder, "json"));
    let plans = plans.lines().map(|line| json::read::<serde_json::Value>(line).unwrap());
    let all: Vec<_> = plans.map(|plan| plan["changeID"].as_str().unwrap().to_owned()).collect();
    let mentions: Vec<_> = all.iter().map(|id| comment.matches(id).count()).collect();
    assert_eq!(mentions, [0, 2, 2, 0, 2]);
    assert!(comment.len() <= LIMIT && comment.contains("size limit: 2 clusters"));

    let alone = run(
        folder.path(),
        "etcdplan plan -f sites/s001.yaml --live sites/s001.json --format markdown",
    );
    assert!(!alone.contains(&all[0]) && alone.contains("has no id here"), "{alone}");
}

#[test]
fn the_limit_holds_for_any_number_of_files() {
    let folder = repository(&".abcdefghi".repeat(20), [UPGRADE; 90]);
    let comment = planned(&folder, "markdown");
    assert!(comment.len() <= LIMIT && comment.contains("Not shown"), "{comment}");
    assert_eq!(ids(&comment).len(), 90);
    for (number, id) in (1..).zip(ids(&comment)) {
        assert_eq!(id.is_some(), comment.contains(&format!("m1.s{number}.")), "{number}");
    }

    let folder = repository("", []);
    for number in 0..300 {
        fs::write(folder.path().join(format!("sites/{number:+>100}.yaml")), "").unwrap();
    }
    let comment = planned(&folder, "markdown");
    assert!(comment.len() <= LIMIT && comment.contains("300 clusters · 300 failed."), "{comment}");
    assert!(comment.contains("the table also lacks"), "{comment}");
}

#[test]
fn a_refusal_does_not_look_like_no_changes() {
    let [unchanged, refused, broken] =
        [UNCHANGED, REFUSED, BROKEN].map(|site| repository("", [site]));
    for format in ["text", "markdown", "html", "github", "mermaid", "dot", "gitlab"] {
        let [calm, refusal, error] =
            [&unchanged, &refused, &broken].map(|folder| planned(folder, format));
        assert!(refusal.contains("refused") || refusal.contains("failed"), "{refusal}");
        for output in [refusal, error] {
            assert!(
                output != calm && !output.contains("No changes") && !output.contains("Plan: "),
                "{output}"
            );
        }
    }
}

#[test]
fn names_of_files_stay_text_in_the_overview() {
    let shape = |name: &str| {
        let folder = repository("", [UPGRADE; 2]);
        let sites = folder.path().join("sites");
        for end in ["yaml", "json"] {
            let new = format!("t{}.{end}", name.replace('/', ""));
            fs::rename(sites.join(format!("s002.{end}")), sites.join(new)).unwrap();
        }
        tags(&rendered(&planned(&folder, "markdown"))) + &tags(&planned(&folder, "html"))
    };
    let calm = shape("calm");
    for name in HOSTILE {
        assert_eq!(shape(name), calm, "{name}");
    }
}

#[test]
fn notes_name_no_flag() {
    let more = "driver: { kind: ssh }";
    let synced = format!("driver: {{ kind: ssh }}\n{SETTING}");
    let sites = [UNCHANGED, UPGRADE, REPLACEMENT]
        .map(|site| [Site { more, ..site }, Site { more: &synced, ..site }]);
    let comment = comment(sites.concat());
    assert!(
        comment.lines().all(|line| !line.contains("`--") || line.contains("manual run")),
        "{comment}"
    );
    for fact in ["The hosts were not read.", "its client URL goes away"] {
        assert!(comment.contains(fact), "{comment}");
    }
}

#[test]
fn help_says_what_a_pull_request_cannot_do() {
    let shown = |help| markdown(&failure("a.yaml", &[Finding::refusal("E0310", "no").help(help)]));
    for help in ["replace it: `--replace m3`", "if it is lost: `etcdplan recover`"] {
        assert!(shown(help).contains(&format!("a pull request cannot do this): {help}\n")));
    }
    for help in ["set `data: copy`", "raise `--election-timeout`", "see `etcdplan explain E0512`"] {
        assert!(shown(help).contains(&format!("help: {help}\n")));
    }
    assert!(shown("name the CA: `--cacert`").contains("help: name the CA: `connect.caFile`\n"));
}
