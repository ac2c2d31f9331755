//! Checks that the manual's commands run, its outputs are current, and its links resolve.
//!
//! A `sh` block followed by a `text` block runs verbatim; `BLESS=1` updates the output. All other commands
//! need a cluster: only their usage is checked here, and `live/manual.rs` runs them.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::flag_reference::describe;

/// The path and text of every page.
fn pages() -> Vec<(PathBuf, String)> {
    let others = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "tests/README.md"];
    let pages = others.map(PathBuf::from).into_iter().chain(pages_below(Path::new("docs")));
    pages.map(|page| (page.clone(), fs::read_to_string(page).unwrap())).collect()
}

fn pages_below(folder: &Path) -> Vec<PathBuf> {
    let mut pages = Vec::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            pages.extend(pages_below(&path));
        } else if path.extension().is_some_and(|kind| kind == "md") {
            pages.push(path);
        }
    }
    pages
}

#[test]
fn the_index_lists_every_page() {
    let index = fs::read_to_string("docs/README.md").unwrap();
    for page in pages_below(Path::new("docs")) {
        let link = page.strip_prefix("docs").unwrap().display().to_string();
        assert!(link == "README.md" || index.contains(&format!("]({link})")), "{link}");
    }
}

/// Runs a script in `folder` with a clean environment, and returns all its output. `PATH` is etcdplan's
/// directory followed by `path`.
fn run(script: &str, folder: &Path, path: &str) -> String {
    let program = Path::new(env!("CARGO_BIN_EXE_etcdplan")).parent().unwrap();
    let output = Command::new("/bin/sh")
        .args(["-c", &format!("exec 2>&1\n{script}")])
        .current_dir(folder)
        .env_clear()
        .env("PATH", format!("{}{path}", program.display()))
        .env("HOME", folder)
        .env("LANG", "C.UTF-8")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned() + "\n"
}

#[test]
fn pages_show_what_is_printed() {
    let desk = TempDir::new().unwrap();
    for folder in ["examples", "schemas"] {
        symlink(fs::canonicalize(folder).unwrap(), desk.path().join(folder)).unwrap();
    }
    for (page, text) in pages() {
        let mut parts: Vec<String> = text.split("```").map(str::to_owned).collect();
        for at in 1..parts.len() {
            let next = parts.get(at + 2).is_some_and(|next| next.starts_with("text\n"));
            if let Some(script) = parts[at].strip_prefix("sh\n").filter(|_| next) {
                parts[at + 2] = "text\n".to_owned() + &run(script, desk.path(), ":/usr/bin:/bin");
            }
            let yaml = parts[at].strip_prefix("yaml\n");
            if let Some(topology) = yaml.filter(|yaml| yaml.contains("\napiVersion: ")) {
                fs::write(desk.path().join("page.yaml"), topology).unwrap();
                let told = run("etcdplan validate page.yaml", desk.path(), "");
                assert_eq!(told, "page.yaml: valid\n", "{}", page.display());
            }
        }
        crate::compare(&format!("../../{}", page.display()), &text, &parts.join("```"));
    }
}

/// `live/manual.rs` compares those of the tutorial with a real run.
#[test]
fn no_other_page_has_a_console_block() {
    for (page, text) in pages() {
        assert_eq!(
            text.contains("```console"),
            page.ends_with("tutorial.md"),
            "{}",
            page.display()
        );
    }
}

#[test]
fn the_flag_reference_comes_from_the_parser() {
    let mut page = "# Flags\n\nThis page is generated from `--help`. [Commands](commands.md) explains exit codes and variables.\n".to_owned();
    describe(&etcdplan::internal::parser(), "etcdplan", &mut page);
    let path = "docs/reference/flags.md";
    crate::compare(&format!("../../{path}"), &fs::read_to_string(path).unwrap(), &page);
}

#[test]
fn commands_are_right_usage() {
    for (page, text) in pages() {
        let text = text.replace(" \\\n", " ");
        let blocks = text.split("```").skip(1).step_by(2).flat_map(str::lines);
        let blocks = blocks.map(str::trim_start);
        // In prose, two words are only a command's name, not a full invocation.
        let prose =
            text.split("```").step_by(2).flat_map(|part| part.split('`').skip(1).step_by(2));
        let prose = prose.filter(|code| code.matches(' ').count() > 1);
        for command in blocks.chain(prose).filter(|text| text.starts_with("etcdplan ")) {
            // Keep away from the developer's real machines and data.
            let command = command.replace("192.0.2.11:2379", "127.0.0.1:1").replace("/var/", "");
            let command = command.replace("10.77.0.11:2379", "127.0.0.1:1");
            let desk = TempDir::new().unwrap();
            // The default file stands for `-f`. It is empty, so the command goes no further.
            fs::write(desk.path().join("etcdplan.yaml"), "").unwrap();
            let told = run(&command, desk.path(), "");
            assert!(!told.contains("[E0001]"), "{}: {command}\n{told}", page.display());
        }
    }
}

#[test]
fn the_long_help_has_every_flag_of_a_command_in_the_manual() {
    let (desk, mut helps) = (TempDir::new().unwrap(), BTreeMap::new());
    for (page, text) in pages() {
        for line in text
            .split(['\n', '`', '|', '#', '&'])
            .filter_map(|it| it.trim().strip_prefix("etcdplan "))
        {
            // The flags after `--` are those of etcdctl.
            let words: Vec<_> = line.split([' ', '=']).take_while(|word| *word != "--").collect();
            let length =
                if words[0] == "sandbox" || words.get(1) == Some(&"verify") { 2 } else { 1 };
            let command = words[..length.min(words.len())].join(" ");
            for flag in
                words.iter().filter(|word| word.starts_with("--") && !command.starts_with('-'))
            {
                let help = helps.entry(command.clone());
                let help = help
                    .or_insert_with(|| run(&format!("etcdplan {command} --help"), desk.path(), ""));
                assert!(help.contains(flag), "{}: {command} {flag}", page.display());
            }
        }
    }
    assert!(helps.len() > 5);
}

#[test]
fn links_lead_somewhere() {
    let html = |text: &str| {
        let mut options = comrak::Options::default();
        options.extension.header_id_prefix = Some(String::new());
        options.extension.table = true;
        comrak::markdown_to_html(text, &options)
    };
    for (page, text) in pages() {
        let whole = html(&text);
        let targets = whole.split("href=\"").skip(1).chain(text.split("src=\"").skip(1));
        for link in targets.map(|rest| rest.split('"').next().unwrap()) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            if file.starts_with("https://") {
                continue;
            }
            let file = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            assert!(file.exists(), "{}: {link}", page.display());
            let is_there = || html(&fs::read_to_string(&file).unwrap());
            assert!(
                anchor.is_empty() || is_there().contains(&format!("id=\"{anchor}\"")),
                "{}: {link}",
                page.display()
            );
        }
    }
}
