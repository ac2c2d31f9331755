//! Runs the commands from the manual and the CI examples against a sandbox.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use support::Program;
use tempfile::TempDir;

/// Simulates an operator who confirms on a terminal. Always shuts down the sandbox on exit.
const OPERATOR: &str = r#"
unset CI
trap 'command etcdplan sandbox down --dir "$XDG_STATE_HOME/sandbox" || :' EXIT
ssh() { :; }
aws() { gzip --test; }
etcdplan() {
  case $* in
  *--from-host*) ;; # It needs hosts, so `tests/machines` runs it.
  apply*--yes) command etcdplan "$@" ;;
  apply*) echo "$ANSWER" | script -qec "etcdplan $*" /dev/null ;;
  *) command etcdplan "$@" ;;
  esac
}
"#;

/// Starts the cluster that the manual calls prod-eu.
const PROD_EU: &str = "
etcdplan sandbox up
cd sandbox
cp topology.yaml prod-eu.yaml
";

/// Makes infra0 the leader, as the tutorial shows it.
const FIRST_LEADS: &str = r#"
all=$(grep -o 'http://[0-9.]*:2379' sandbox/topology.yaml | paste -sd,)
etcdctl --endpoints "$all" move-leader "$(etcdctl --endpoints "$all" member list | grep infra0 | cut -d, -f1)"
"#;

const LOSE_TWO: &str = "
kill -KILL $(cat members/infra[12]/*/etcd.pid)
rm -r members/infra[12]
";

#[test]
fn a_cluster_is_adopted_changed_and_watched() {
    let edit = r"
        sed -i 's/infra2/infra3/; s/\.13:/.14:/' prod-eu.yaml
        grep ^driver: topology.yaml >>prod-eu.yaml
        ANSWER=prod-eu
    ";
    let commands = |page| blocks(page, "prod-eu.yaml").concat();
    let later = ["change", "reference/documents", "tasks/ci", "tasks/space", "tasks/monitoring"];
    let later = later.map(commands).concat();
    let output = run(&Program::all()[0], &[PROD_EU, &commands("adopt"), edit, &later]);
    assert!(output.contains("Apply complete! 1 added, 0 changed, 1 destroyed."), "{output}");
    assert!(!output.contains("look at prod-eu"), "{output}");
}

/// The servers of a test share a busy machine, so `doctor` may well find a slow disk.
#[test]
fn a_cluster_is_examined() {
    let backup = "mkdir backups; mv $(etcdplan backup -f prod-eu.yaml .) backups/prod-eu-2026-11-24T115547Z.db";
    let commands = blocks("tasks/doctor", "etcdplan").concat().replace('\n', " || [ $? = 3 ]\n");
    let output =
        run(&Program::all()[0], &[PROD_EU, backup, &commands, "grep -c Latency doctor.html"]);
    assert_eq!(output.matches("Space by prefix").count(), 2, "{output}");
}

/// `tests/forge` runs the examples for GitHub and GitLab.
#[test]
fn atlantis_plans_and_applies() {
    let settings = fs::read_to_string("examples/ci/atlantis.yaml").unwrap();
    let commands = settings.lines().filter_map(|line| line.trim().strip_prefix("- run: "));
    let commands = commands.collect::<Vec<_>>().join("\n");
    let variables = "PROJECT_NAME=prod-eu PLANFILE=prod-eu.tfplan";
    let output = run(&Program::all()[0], &[PROD_EU, variables, &commands]);
    assert!(output.contains("No changes."), "{output}");
}

#[test]
fn the_tutorial_replaces_a_member_and_recovers() {
    for program in Program::all() {
        let script = blocks("tasks/tutorial", "").concat().replacen(
            "sed -i",
            &format!("{FIRST_LEADS}sed -i"),
            1,
        );
        let output = run(&program, &["ANSWER=sandbox", &script]);
        assert_is_printed("tasks/tutorial", &output);
        assert_eq!(output.matches("Apply complete!").count(), 2, "{}: {output}", program.version);
    }
}

#[test]
#[ignore = "long"]
fn a_setting_is_undone_with_and_without_a_quorum() {
    let change = "
        echo 'host: { env: { ETCD_MAX_WALS: \"7\" } }' >>prod-eu.yaml
        etcdplan apply -f prod-eu.yaml --yes
        cp topology.yaml prod-eu.yaml
    ";
    let kill = "for pid in $(cat members/*/*/etcd.pid); do kill -KILL $pid; while [ -e /proc/$pid/exe ]; do sleep 0.1; done; done";
    let check = "etcdplan plan -f prod-eu.yaml --detailed-exitcode";
    let commands = blocks("tasks/interrupted", "etcdplan").split_off(1);
    let script =
        [PROD_EU, "ANSWER=yes", change, &commands[0], check, change, kill, &commands[1], check];
    let output = run(&Program::all()[0], &script);
    assert_eq!(output.matches("default will apply").count(), 2, "{output}");
}

#[test]
fn every_way_back_from_a_lost_quorum_is_planned() {
    let recovery = |word| blocks("tasks/recovery", word).concat();
    let restore = |word| blocks("tasks/restore", word).concat();
    let planned = |commands: String| commands.replace("etcdplan apply", "etcdplan recover");
    let script = [
        PROD_EU,
        "mkdir -p lib backups && ln -s $PWD/members/infra0/*/data lib/etcd",
        &blocks("tasks/backups", "etcdplan").concat(),
        "mv backups/*-rev*.db backups/prod-eu-2026-11-24T115547Z.db",
        &planned(restore("--allow-outage")),
        LOSE_TWO,
        &format!("{} || [ $? = 3 ]", recovery("etcdplan status").trim()),
        "pid=$(cat members/infra0/*/etcd.pid) && kill -KILL $pid",
        "while [ -e /proc/$pid/exe ]; do sleep 0.1; done",
        &planned(restore("infra2 --backup")),
        &planned(recovery("--in-place")),
        &planned(recovery("/var/lib/etcd")),
        "ANSWER=sandbox",
        &recovery("prod-eu.yaml --lost infra1 --lost infra2\n"),
    ];
    let output = run(&Program::all()[0], &script);
    // The name of a backup would make the table of steps too wide.
    let restores = output.lines().filter(|line| line.contains(" from the backup  "));
    assert_eq!(restores.filter(|line| line.ends_with("no quorum")).count(), 2, "{output}");
    assert!(output.contains("Apply complete!"), "{output}");
}

#[test]
fn a_named_sandbox_grows_step_by_step_and_is_kept() {
    let script = r#"
        etcdplan sandbox up --members 1 --name 'a: b'
        sed -i '$ { p; s/infra0/infra1, role: learner/; s/\.11:/.12:/g }' sandbox/topology.yaml
        export ETCDPLAN_STATE_DIR=journals
        apply='etcdplan apply -f sandbox/topology.yaml --yes --pause'
        printf '\nno\n' | script -qec "$apply" /dev/null || echo "exit code $?"
        [ "$(etcdplan sandbox status | grep -c pid)" = 1 ]
        echo | script -qec "$apply" /dev/null
        ls journals/*/*.jsonl
        etcdplan sandbox down --keep-data
        [ "$(etcdplan sandbox status | grep -c ended)" = 2 ]
    "#;
    let output = run(&Program::all()[0], &[script]);
    for said in ["a: b", "Stopped after 1 of 2 steps", "exit code 5", "Apply complete!"] {
        assert!(output.contains(said), "{said}: {output}");
    }
}

#[test]
fn an_unfinished_apply_is_continued_by_pasting_its_help() {
    let script = r#"
        etcdplan sandbox up
        etcdplan apply -f sandbox/topology.yaml --restart all --until 1 --yes
        cd sandbox
        etcdplan plan -f topology.yaml | grep -F 'etcdplan status -f topology.yaml'
        printf '\n' | script -qec 'etcdplan apply -f topology.yaml' /dev/null
        command=$(etcdplan status -f topology.yaml | grep -oP 'to continue: .\K[^`]+')
        printf 'y\nno\n' | script -qec "$command" /dev/null || echo "exit code $?"
        printf 'sandbox\n' | script -qec "$command" /dev/null
        etcdplan show

        etcdplan apply -f topology.yaml --restart all --until 1 --yes
        printf 'abandon\n' | script -qec 'etcdplan apply -f topology.yaml' /dev/null
        etcdplan plan -f topology.yaml --detailed-exitcode
    "#;
    let output = run(&Program::all()[0], &[script]);
    for said in
        ["is accepted", "E0007", "Apply complete!", "stopped  restart infra0, infra1, infra2"]
    {
        assert!(output.contains(said), "{said}: {output}");
    }
}

#[test]
fn deleted_keys_come_back_from_the_history_and_from_a_backup() {
    let page = |word| blocks("tasks/restore", word).concat();
    let prepare = r#"
        export ETCDCTL_ENDPOINTS=https://192.0.2.11:2379
        keys() { etcdctl get --prefix /app/ -w json | jq -c '[.kvs[] | [.key, .value]]'; }
        compact() { etcdctl compact "$(etcdctl put other 1 -w json | jq .header.revision)"; }
        printf 'a\0\377\n\n' | etcdctl put '/app/two words'
        printf '\nput "/app/\\x00\\xff\\x22\\n" "\\x5c"\n\n\n' | etcdctl txn
        etcdctl put -- /app/flag --help
        etcdctl put /app/empty ''
        etcdctl put /app/rewritten new
        expected=$(keys)
        etcdctl put /app/rewritten old
        etcdctl put /app/lock held --lease "$(etcdctl lease grant 9999 | cut -d ' ' -f 2)"
        compact
        mkdir backups
        mv "$(etcdplan backup -f prod-eu.yaml .)" backups/prod-eu-2026-11-24T115547Z.db
    "#;
    let accident = "etcdctl del --prefix /app/; etcdctl put /app/rewritten new";
    let check = r#"[ "$(keys)" = "$expected" ]"#;
    let start = PROD_EU.replace("sandbox up", "sandbox up --members 1");
    let script = [
        &start,
        prepare,
        accident,
        &page("undelete --prefix /app/\n"),
        check,
        accident,
        "compact",
        "undelete --prefix /app/ --write || echo exit code $?",
        &page("/app/ --backup"),
        check,
    ];
    for program in Program::all() {
        let output = run(&program, &script);
        assert_eq!(output.matches("would write: ").count(), 4, "{output}");
        assert_eq!(output.matches("wrote: ").count(), 8, "{output}");
        assert!(output.contains("with --backup.\nexit code 1"), "{output}");
    }
}

/// `tests/machines/kubernetes-page` does this under a real Kubernetes.
#[test]
fn a_namespace_comes_back_as_before_its_deletion_began() {
    let script = r"
        etcdplan sandbox up --members 1
        export ETCDCTL_ENDPOINTS=https://192.0.2.11:2379
        printf 'k8s\0\377\n\6Active' | etcdctl put /registry/namespaces/shop
        printf 'k8s\0\377 f:ownerReferences' | etcdctl put /registry/pods/shop/adopted
        for key in services/specs/shop/a a.io/carts/shop/a pods/shop2/a pods/b/shop a.io/shop/a; do
          etcdctl put /registry/$key intact
        done
        for _ in 1 2; do printf 'k8s\0\377\n\13Terminating' | etcdctl put /registry/namespaces/shop; done
        etcdctl put /registry/a.io/carts/shop/a marked
        undelete --namespace shop --write || echo exit code $?
        etcdctl del --prefix /registry/
        undelete --namespace shop --write
        etcdctl get /registry/namespaces/shop | grep -q Active
        etcdctl get /registry/a.io/carts/shop/a | grep -q intact
    ";
    let output = run(&Program::all()[0], &[script]);
    assert!(output.contains("still Terminating") && output.contains("exit code 1"), "{output}");
    let written = output.lines().filter_map(|line| line.strip_prefix("wrote: \"/registry/"));
    assert_eq!(
        written.map(|key| key.trim_end_matches('"')).collect::<Vec<_>>(),
        ["services/specs/shop/a", "a.io/carts/shop/a", "pods/shop/adopted", "namespaces/shop"]
    );
}

/// The shell blocks of a page of the manual that contain `word`.
fn blocks(name: &str, word: &str) -> Vec<String> {
    let page = fs::read_to_string(format!("docs/{name}.md")).unwrap();
    let blocks = page.split("```sh\n").skip(1).filter_map(|part| part.split("```").next());
    let blocks: Vec<_> = blocks.filter(|block| block.contains(word)).map(str::to_owned).collect();
    assert!(!blocks.is_empty(), "{name} has no block with {word}");
    blocks
}

/// Runs a script in its own folder and subnet. Every command must succeed.
fn run(program: &Program, script: &[&str]) -> String {
    let network = support::Network::free();
    let first = format!("{network}.11");
    let script = script
        .join("\n")
        .replace("sandbox up", &format!("sandbox up --first-address {first}"))
        .replace("https://192.0.2.11", &format!("http://{first}"))
        // A sandbox has neither TLS nor ssh.
        .replace(
            "--cacert ca.crt --cert client.crt --key client.key --hosts --ssh-user ops",
            "--force",
        )
        .replace("/var/", "");
    let folder = TempDir::new().unwrap();
    let programs = [Path::new(env!("CARGO_BIN_EXE_etcdplan")), &program.path("etcd")];
    let path = programs.map(|it| it.parent().unwrap().to_owned());
    let examples = fs::canonicalize("examples").unwrap();
    let path = path.into_iter().chain([examples, "/usr/bin".into(), "/bin".into()]);
    let ran = Command::new("bash")
        .args(["-ec", &format!("exec 2>&1\n{OPERATOR}\n{script}")])
        .current_dir(folder.path())
        .env("PATH", env::join_paths(path).unwrap())
        .env("SHELL", "/bin/sh")
        .env("XDG_STATE_HOME", folder.path())
        .output()
        .unwrap();
    let output = String::from_utf8(ran.stdout).unwrap();
    assert!(ran.status.success(), "{}: {output}", program.version);
    output
}

/// The host does not answer until the timer has shown three different times, so the test waits for no fixed time.
#[test]
fn the_timer_advances_while_a_host_holds_back_its_answer() {
    let script = r#"
        etcdplan sandbox up --members 1
        sed 's/^driver:.*/driver: { kind: ssh }/' sandbox/topology.yaml >ssh.yaml
        mkdir bin
        echo '#!/bin/sh' >bin/ssh
        cat >>bin/ssh <<'END'
case " $* " in *" -G "*) exit ;; esac
timeout 120 sh -c 'until [ "$(grep -aoE "waiting for [0-9.]+ +[0-9]+s" screen | sort -u | wc -l)" -ge 3 ]; do sleep 0.1; done' && touch seen
exit 255
END
        chmod +x bin/ssh
        TERM=xterm PATH=$PWD/bin:$PATH script -qfc 'etcdplan plan ssh.yaml --refresh' screen </dev/null
        [ -e seen ]
    "#;
    assert!(run(&Program::all()[0], &[script]).contains("Reading the cluster: waiting for"));
}

/// Each line of a `console` block must be printed, in order and without gaps, except at `…`. Numbers may differ.
fn assert_is_printed(page: &str, output: &str) {
    let shape = |line: &str| {
        let shown =
            anstream::adapter::strip_str(line.trim_end().rsplit('\r').next().unwrap()).to_string();
        let words = shown
            .split_whitespace()
            .map(|word| if word.contains(|c: char| c.is_ascii_digit()) { "#" } else { word });
        words.collect::<Vec<_>>().join(" ").replace('✓', "+") + "\n"
    };
    let (text, printed) = (
        fs::read_to_string(format!("docs/{page}.md")).unwrap(),
        output.lines().map(shape).collect::<String>(),
    );
    let blocks = text.split("```").filter_map(|block| block.strip_prefix("console\n"));
    for part in blocks.flat_map(|block| block.split("…\n")) {
        assert!(
            printed.contains(&part.lines().map(shape).collect::<String>()),
            "{part}\nis not in\n{output}"
        );
    }
}
