//! Follows the help of findings on real servers. The cases are in `advice.txt`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, thread};

use etcdplan::internal::Version;
use support::{Network, PASSWORD, Program, Servers, Tls, advice};
use tempfile::TempDir;

/// A folder with a sandbox, which is shut down on drop.
struct Workdir {
    folder: TempDir,
    variables: Vec<(&'static str, String)>,
}

impl Workdir {
    /// Runs a shell command and returns its output.
    fn run(&self, line: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(self.folder.path()).env_clear().stdin(Stdio::null());
        let output = shell.envs(self.variables.iter().cloned()).output().unwrap();
        let told = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        println!("$ {line}\n{told}");
        told
    }
}

impl Drop for Workdir {
    fn drop(&mut self) {
        self.run("etcdplan sandbox down; etcdplan sandbox down --dir other");
    }
}

#[test]
#[ignore = "long"]
fn advice_leads_on() {
    let needs_login =
        |it: &Program| it.version.parse::<Version>().unwrap() >= Version::new(3, 5, 28);
    let Some(program) = &Program::all_with("a login for the status", needs_login).pop() else {
        return;
    };
    thread::scope(|scope| {
        for stories in include_str!("advice.txt").split("\n## ") {
            let (_heading, stories) = stories.split_once('\n').unwrap();
            scope.spawn(move || follow(program, stories));
        }
    });
}

/// Follows the stories on new servers.
fn follow(program: &Program, stories: &str) {
    let network = Network::free();
    let mut users = Servers::start(program, 1, None, &[]);
    users.enable_users();
    let tls = Servers::start(program, 1, Some(Tls::MUTUAL), &[]);
    let folder = tempfile::tempdir().unwrap();
    let etcdplan = Path::new(env!("CARGO_BIN_EXE_etcdplan"));
    let path = [etcdplan, &program.path("etcd")].map(|it| it.parent().unwrap().to_owned());
    let path = env::join_paths(path.into_iter().chain(["/usr/bin", "/bin"].map(PathBuf::from)));
    let variables = vec![
        ("PATH", path.unwrap().into_string().unwrap()),
        ("PROGRAMS", format!("{}:/usr/bin:/bin", etcdplan.parent().unwrap().display())),
        ("ETCD", program.path("etcd").display().to_string()),
        ("HOME", folder.path().display().to_string()),
        ("PASSWORD", PASSWORD.to_owned()),
        ("ETCDPLAN_PASSWORD", PASSWORD.to_owned()),
        ("ETCDCTL_API", "3".to_owned()),
        ("ADDRESS", format!("{network}.11")),
        ("OTHER", format!("{network}.21")),
        ("USERS", users.client_url(1)),
        ("TLS", tls.client_url(1)),
        ("PKI", tls.file("").display().to_string()),
    ];
    let desk = Workdir { folder, variables };
    desk.run("etcdplan sandbox up --first-address $ADDRESS");
    assert!(fs::exists(desk.folder.path().join("sandbox/topology.yaml")).unwrap());
    advice::follow(stories, |line| desk.run(line.strip_prefix("$ ").unwrap()));
}
