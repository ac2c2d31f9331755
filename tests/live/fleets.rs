//! `doctor`, `backup` and `status --hosts` with several clusters, and the credentials of each.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use support::{PASSWORD, Program, Servers, Tls};
use tempfile::TempDir;

/// Two clusters of one member, described by `all/a.yaml` and `all/b.yaml`.
struct TwoClusters {
    a: Servers,
    b: Servers,
    folder: TempDir,
}

impl TwoClusters {
    fn start(tls: Option<Tls>) -> Self {
        let [a, b] = [(); 2].map(|()| Servers::start(&Program::all()[0], 1, tls, &[]));
        let fleet = Self { a, b, folder: TempDir::new().unwrap() };
        fs::create_dir(fleet.path("all")).unwrap();
        fleet.write_files(|_, _, _| {});
        fleet
    }

    /// Writes both topology files. `edit` gets each file's contents, its name and its servers.
    fn write_files(&self, edit: impl Fn(&mut Value, &str, &Servers)) {
        for (name, servers) in [("a", &self.a), ("b", &self.b)] {
            let member = json!({
                "name": "m1", "peerURLs": [servers.peer_url(1)], "clientURLs": [servers.client_url(1)],
            });
            let mut file = json!({
                "apiVersion": "etcdplan/v2", "cluster": { "name": name }, "members": [member],
                "driver": { "kind": "process", "process": { "etcd": servers.program.path("etcd"), "root": "hosts" } },
            });
            edit(&mut file, name, servers);
            fs::write(self.path(&format!("all/{name}.yaml")), file.to_string()).unwrap();
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Runs a command that may begin with variables, asserts its exit code, and returns both of its outputs.
    fn run(&self, line: &str, code: i32) -> (String, String) {
        let mut command = Command::new("env");
        let words = line.split(' ');
        command.args(
            words.map(|it| if it == "etcdplan" { env!("CARGO_BIN_EXE_etcdplan") } else { it }),
        );
        command.current_dir(&self.folder).env_clear().env("HOME", self.folder.path());
        let output = command.env("PATH", "/usr/bin:/bin").output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}\n{output:?}");
        (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
    }

    /// Returns the JSON lines of a command, which must be one for each file.
    fn documents(&self, line: &str, code: i32) -> [Value; 2] {
        let (printed, _) = self.run(&format!("{line} --format json"), code);
        let lines: Vec<Value> = printed.lines().map(|line| line.parse().unwrap()).collect();
        let [a, b] = lines.try_into().unwrap();
        assert_eq!([&a["file"], &b["file"]], ["all/a.yaml", "all/b.yaml"]);
        [a, b]
    }

    fn backups(&self) -> usize {
        fs::read_dir(self.path("saved")).unwrap().count()
    }
}

#[test]
fn a_cluster_that_is_down_stops_no_other() {
    let mut fleet = TwoClusters::start(None);
    let backup = "etcdplan backup -f all -o saved --keep 1";
    let [old_a, old_b] = fleet.documents(backup, 0);
    fleet.a.kill(1);

    let [a, b] = fleet.documents(backup, 1);
    assert_eq!(a["diagnostics"][0]["code"], "E0402");
    assert_eq!(b["deleted"], json!([old_b["path"]]));
    assert!(fleet.path(old_a["path"].as_str().unwrap()).exists());

    let (paths, errors) = fleet.run("etcdplan backup -q -f all/a.yaml -f all/b.yaml saved", 1);
    assert!(paths.starts_with("saved/b-") && paths.lines().count() == 1, "{paths}");
    assert!(errors.contains("topology file: `all/a.yaml`"), "{errors}");

    let [a, b] = fleet.documents("etcdplan doctor all --window 1s", 1);
    assert_eq!(a["diagnostics"][0]["code"], "E0402");
    assert_eq!(b["clusterID"], old_b["clusterID"]);
    assert!(b["keyspace"].is_object(), "{b}");

    let [a, b] = fleet.documents("etcdplan status -f all --hosts", 1);
    assert_eq!(a["hosts"][0]["host"], fleet.a.address(1));
    assert_eq!(b["hosts"][0]["host"], fleet.b.address(1));
    assert!(a["diagnostics"].is_array() && b["standing"]["healthy"] == 1, "{a}\n{b}");
    let (table, _) = fleet.run("etcdplan status -f all --hosts", 1);
    let is_host = |line: &str| line.contains("all/b.yaml") && line.contains(&fleet.b.address(1));
    assert!(table.lines().any(is_host) && table.ends_with("1 of 2 clusters.\n"), "{table}");
    let (metrics, _) = fleet.run("etcdplan status -f all --hosts --format prometheus", 0);
    assert!(metrics.contains("etcdplan_up{cluster=\"a\",file=\"all/a.yaml\"} 0"), "{metrics}");
}

#[test]
fn clusters_with_one_name_are_pruned_only_if_their_files_tell_them_apart() {
    let fleet = TwoClusters::start(None);
    fleet.write_files(|file, _, _| file["cluster"]["name"] = "same".into());
    let [a, b] = fleet.documents("etcdplan backup -f all -o saved", 0);

    let keep = "etcdplan backup -f all -o saved --keep 1";
    assert_eq!(fleet.run(keep, 1).1.matches("[E0462]").count(), 2);
    assert_eq!(fleet.backups(), 4);

    fleet.write_files(|file, name, _| {
        let id = &if name == "a" { &a } else { &b }["clusterID"];
        file["cluster"] = json!({ "name": "same", "id": id });
    });
    let kept = fleet.documents(keep, 0);
    assert!(kept.iter().all(|saved| fleet.path(saved["path"].as_str().unwrap()).exists()));
    assert_eq!(fleet.backups(), 2);
}

#[test]
fn nothing_is_pruned_while_a_file_is_invalid() {
    let fleet = TwoClusters::start(None);
    fleet.run("etcdplan backup -f all -o saved", 0);
    fleet.write_files(|file, name, _| {
        if name == "b" {
            file["typo"] = true.into();
        }
    });

    let (_, told) = fleet.run("etcdplan backup -f all -o saved --keep 1", 1);
    assert!(told.contains("[E0462]") && told.contains("cannot be loaded"), "{told}");
    assert_eq!(fleet.backups(), 3);
}

#[test]
fn each_cluster_has_its_own_credentials_unless_a_variable_overrides_them() {
    let tls = Tls { asks_clients: true, client: "nobody", server: None, until: 2099 };
    let mut fleet = TwoClusters::start(Some(tls));
    fleet.a.enable_users();
    fleet.b.enable_users();
    fleet.b.etcdctl(&["user", "add", "admin:other-secret"]);
    fleet.b.etcdctl(&["user", "grant-role", "admin", "root"]);
    fs::write(fleet.path("all/a.password"), PASSWORD).unwrap();
    fs::write(fleet.path("all/b.password"), "other-secret\n").unwrap();
    fleet.write_files(|file, name, servers| {
        file["connect"] = json!({
            "caFile": servers.file("ca.crt"), "certFile": servers.file("client.crt"), "keyFile": servers.file("client.key"),
            "user": if name == "a" { "root" } else { "admin" }, "passwordFile": format!("{name}.password"),
        });
    });
    fleet.documents("ETCDCTL_CACERT=missing ETCDCTL_PASSWORD=wrong etcdplan status -f all", 0);
    fleet.documents("etcdplan backup -f all -o saved", 0);

    let file = |name| fleet.a.file(name).display().to_string();
    let (ca, cert, key) = (file("ca.crt"), file("client.crt"), file("client.key"));
    for (variables, source, field) in [
        (format!("ETCDPLAN_CACERT={ca}"), "ETCDPLAN_CACERT", "caFile"),
        (format!("ETCDPLAN_CERT={cert} ETCDPLAN_KEY={key}"), "ETCDPLAN_CERT", "certFile"),
        (format!("ETCDPLAN_PASSWORD={PASSWORD}"), "ETCDPLAN_PASSWORD", "passwordFile"),
        (format!("ETCDPLAN_USER=root:{PASSWORD}-old"), "ETCDPLAN_USER", "user"),
    ] {
        let evidence = format!("comes from `{source}`, which overrides `connect.{field}`");
        for command in ["status", "doctor", "backup -o saved", "apply --yes"] {
            let line = format!("{variables} etcdplan {command} -f all/b.yaml --format json");
            let (printed, errors) = fleet.run(&line, 1);
            let told = printed + &errors;
            assert!(told.contains(&evidence) && !told.contains(PASSWORD), "{line}\n{told}");
        }

        // The field appears only in the evidence, and in the hint to unset the variable.
        let (comment, _) =
            fleet.run(&format!("{variables} etcdplan plan all/b.yaml --format markdown"), 1);
        let hint = format!("to use the file's `connect.{field}`, unset `{source}`");
        assert!(comment.contains(&evidence) && comment.contains(&hint), "{comment}");
        assert_eq!(comment.matches(&format!("`connect.{field}`")).count(), 2, "{comment}");
    }
}
