//! `etcdplan etcdctl` without ssh, which runs this machine's program.

use support::Program;

use crate::desk::Desk;

/// Runs it with a variable that leads elsewhere, and returns its exit code and its output.
fn etcdctl(desk: &Desk, file: &str, arguments: &str) -> (Option<i32>, String) {
    let mut command = desk.command(&format!("etcdctl -f sandbox/{file} -- {arguments}"));
    command.env("PATH", desk.etcd.parent().unwrap()).env("ETCDCTL_ENDPOINTS", "127.0.0.1:1");
    let output = command.output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn it_runs_against_the_files_cluster_and_no_other() {
    for program in Program::all() {
        let desk = Desk::with_sandbox(&program);
        assert_eq!(etcdctl(&desk, "topology.yaml", "put a b"), (Some(0), "OK\n".to_owned()));
        assert_eq!(etcdctl(&desk, "topology.yaml", "lease revoke 1").0, Some(1));

        desk.run("apply -f sandbox/topology.yaml --yes", 0);
        for (field, value, code) in
            [("id", "00000000000000aa", "E0201"), ("name", "staging", "E0549")]
        {
            desk.edit("topology.yaml", "other.yaml", |file| file["cluster"][field] = value.into());
            let (exit, told) = etcdctl(&desk, "other.yaml", "del a");
            assert!(exit == Some(3) && told.contains(code), "{told}");
        }
        assert_eq!(etcdctl(&desk, "topology.yaml", "get a").1, "a\nb\n");
    }
}
