use crate::model::etcd_config::fixture::{BINARY, Host, PACKAGED, UNIT};

const ETCD: &str = "[Service]\nExecStart=/usr/bin/etcd\n";

fn setting(name: &str) -> String {
    format!("[Service]\nEnvironment=LAST={name} {}=1\n", name.to_uppercase())
}

#[test]
fn the_first_file_of_the_search_path_is_the_unit() {
    let host = Host::new(&[(PACKAGED, ETCD), ("/etc/systemd/user/etcd.service", ETCD)]);
    assert_eq!(host.service().unwrap().files, [PACKAGED]);
    assert_eq!(host.clone().and(UNIT, ETCD).service().unwrap().files, [UNIT]);
    assert!(host.link(UNIT, "/dev/null").service().is_none());
    assert!(Host::new(&[]).service().is_none());
}

#[test]
fn drop_ins_apply_by_their_file_names() {
    let host = Host::new(&[("/lib/systemd/system/my-etcd@.service", ETCD)])
        .named(&["my-etcd@a.service", "alias@a.service"])
        .and("/etc/systemd/system/service.d/1.conf", &setting("all"))
        .and("/run/systemd/system/my-.service.d/2.conf", &setting("prefix"))
        .and("/etc/systemd/system/alias@a.service.d/3.conf", &setting("alias"))
        .and("/etc/systemd/system/my-etcd@a.service.d/4.conf", &setting("own"))
        .and("/etc/systemd/system/my-etcd@.service.d/4.conf", &setting("hidden"))
        .and("/lib/systemd/system/my-etcd@.service.d/5.conf", &setting("template"))
        .and("/lib/systemd/system/my-etcd@a.service.d/6.conf", &setting("masked"))
        .link("/etc/systemd/system/my-etcd@a.service.d/6.conf", "/dev/null")
        .and("/etc/systemd/system/my-etcd@a.service.d/7.conf.old", &setting("backup"));
    assert_eq!(host.shown(), "ALIAS=1 | ALL=1 | LAST=template | OWN=1 | PREFIX=1 | TEMPLATE=1");
}

#[test]
fn variables_are_set_by_the_rules_of_systemd() {
    for (lines, expected) in [
        ("Environment=A=1 \"B=2 3\" C='4 5'", "A=1 | B=2 3 | C=4 5"),
        ("  Environment = A=1 \\\n# B=2\n  C=3\r", "A=1 | C=3"),
        ("Environment=A=1\nEnvironment=\nEnvironment=B=2", "B=2"),
        (r"Environment=A=\x41\s\101\u00e4\\ 'B=\''", "A=A A\u{e4}\\ | B='"),
        (r"Environment=A=1 wrong 1B=2 C=\q D=4", "A=1"),
        ("Environment=A=$B B=100%% C=%", "A=$B | B=100% | C=%"),
        (
            "Environment=A=%H,%l,%m,%n,%N,%p,%i,%S,%E,%t",
            "A=h1.example.com,h1,0123abcd,etcd.service,etcd,etcd,,/var/lib,/etc,/run",
        ),
        ("[Unit]\nEnvironment=A=1\n[Service]\nEnvironment=B=2", "B=2"),
        ("EnvironmentFile=/e/1\nEnvironment=A=0 C=0", "A=1 | B=1 | C=0"),
        ("EnvironmentFile=/e/2\nEnvironmentFile=-/e/1\nEnvironmentFile=-/e/3", "A=1 | B=1"),
        ("EnvironmentFile=/e/*", "A=2 | B=1"),
        ("EnvironmentFile=/e/1\nEnvironmentFile=\nEnvironmentFile=\"/e/2\"", ""),
        ("UnsetEnvironment=A B=2 C=3\nEnvironmentFile=/e/1\nEnvironment=C=3", "B=1"),
    ] {
        let host = Host::with_unit(&format!("{lines}\nExecStart=/usr/bin/etcd"));
        assert_eq!(host.and("/e/1", "A=1\nB=1").and("/e/2", "A=2").shown(), expected, "{lines}");
    }
}

#[test]
fn an_instance_and_the_manager_give_values() {
    let unit = "[Service]\nStateDirectory=etcd/%i\nExecStart=/usr/bin/etcd --name %I --data-dir ${STATE_DIRECTORY}";
    let mut host =
        Host::new(&[("/etc/systemd/system/etcd@.service", unit)]).named(&["etcd@a-b.service"]);
    host.manager.environment.insert("ETCD_MAX_WALS".into(), "5".into());
    assert_eq!(host.shown(), "data-dir=/var/lib/etcd/a-b | max-wals=5 | name=a/b");
}

#[test]
fn the_command_is_followed_to_etcd() {
    for (command, expected) in [
        ("-+/usr/bin/etcd --name \"a b\" \\\n --cors='c'd", "cors=cd | name=a b"),
        ("@/usr/bin/etcd other --name a", "name=a"),
        (":/usr/bin/etcd --name $${N}", "name=$${N}"),
        ("etcd --name ${N}$$-$N${NONE} $NONE", "name=a b$-$N"),
        ("/usr/bin/etcd --name ${N:-c} --cors \\;", "cors=; | name=${N:-c}"),
        (r"/bin/sh -c 'etcd --name a\\${NONE} b'", "name=a b"),
        ("/usr/bin/etcd $ARGS", "cors=c d | max-wals=5"),
        ("/bin/sh -c 'exec etcd --name \"$N\" $NONE >>/log 2>&1'", "name=a b"),
        (
            "/bin/bash -ec \"GOMAXPROCS=$(nproc) GOGC=$N etcd --name=\\\"${N}\\\";\"",
            "name=a b | GOGC=a b",
        ),
        (r#"/bin/sh -c "etcd --name '$N'\\ \"\\$\" # --cors c""#, "name=$N $"),
        ("/usr/bin/env -u N ETCD_NAME=c nice -n -5 ionice -c2 taskset -c 0-3 etcd", "name=c"),
    ] {
        let variables = "Environment='N=a b' \"ARGS=--max-wals 5 --cors='c d'\"";
        let host = Host::with_unit(&format!("{variables}\nExecStart={command}"));
        let etcd = host.and("/usr/bin/etcd", BINARY).etcd();
        let mut stored = etcd.stored;
        stored.settings.retain(|key, _| !["N", "ARGS"].contains(&key.as_str()));
        assert_eq!(crate::model::etcd_config::fixture::shown(&stored), expected, "{command}");
        assert_eq!((etcd.program.as_str(), etcd.faults), ("/usr/bin/etcd", vec![]), "{command}");
    }
}

#[test]
fn a_bare_name_is_looked_up_in_one_round_trip() {
    let host = Host::with_unit("EnvironmentFile=/e\nExecStart=etcd3")
        .and("/usr/bin/etcd3", BINARY)
        .and("/usr/local/bin/etcd3", BINARY);
    assert_eq!(host.etcd().program, "/usr/local/bin/etcd3");
    let read = |files: &_| {
        drop(crate::model::etcd_config::SystemdService::read(&host.names, &host.manager, files));
    };
    assert_eq!(host.fetch(read).1, 2);
}

#[test]
fn what_is_not_understood_is_named() {
    for (command, may_run_etcd, expected) in [
        ("/opt/run --now", true, "`/opt/run` is a wrapper script"),
        ("/bin/sh /opt/run", true, "`/opt/run` is a wrapper script"),
        ("/opt/etcd", true, "`/opt/etcd` is a wrapper script"),
        (
            "/usr/bin/nerdctl run quay.io/coreos/etcd:v3.5.21",
            true,
            "`ExecStart=` runs a container with `nerdctl`",
        ),
        ("/bin/sh -c 'etcd | tee /log'", true, "the script of `sh -c` has a pipeline"),
        ("/bin/sh -c '. /e && etcd'", true, "the script of `sh -c` has more than one command"),
        ("/bin/bash -c 'source /usr/bin/etcd'", true, "`ExecStart=` loads a script with `source`"),
        ("/bin/bash -lc etcd", true, "`ExecStart=` gives `bash` an option other than `-ceux`"),
        (
            "/bin/sh -c 'etcd --name $(hostname)'",
            true,
            "an argument of etcd has a command substitution",
        ),
        ("/bin/sh -c 'ETCD_NAME=`hostname` etcd'", true, "`ETCD_NAME` has a command substitution"),
        (
            "/bin/sh -c 'etcd --name ${N:-a}'",
            true,
            "an argument of etcd has an expansion of the shell",
        ),
        ("/bin/sh -c 'etcd --cors *'", true, "an argument of etcd has an expansion of the shell"),
        (
            "etcd --data-dir ${HOME}",
            true,
            "an argument of etcd has a variable that systemd sets at the start",
        ),
        ("etcd --name %b", true, "an argument of etcd has an unknown `%` specifier"),
        ("etcd --name 'a", true, "`ExecStart=` has a quote that is not closed"),
        (
            "etcd 'a\nExecStart=\nExecStart=etcd",
            true,
            "`ExecStart=` has a quote that is not closed",
        ),
        ("etcd ; etcd", true, "`ExecStart=` has several commands"),
        ("etcd\nExecStart=etcd", true, "the unit has several `ExecStart=`"),
        (
            "etcd\nRootDirectory=/srv",
            true,
            "`RootDirectory=` makes etcd see different paths than the host does",
        ),
        ("etcd gateway start", false, "`etcd gateway` is not a member"),
        ("etcdctl snapshot save etcd", false, "`ExecStart=` runs `etcdctl`, not etcd"),
        ("/bin/tar -cf /b /var/lib/etcd", false, "`ExecStart=` runs `tar`, not etcd"),
        ("kube-apiserver --etcd-servers=a", false, "`ExecStart=` runs `kube-apiserver`, not etcd"),
    ] {
        let script = "#!/bin/sh\nexec /usr/bin/etcd\n";
        let host = Host::with_unit(&format!("ExecStart={command}"));
        let service = host.and("/opt/run", script).and("/opt/etcd", script).service().unwrap();
        assert_eq!(service.etcd.unwrap_err().why, expected);
        assert_eq!(service.may_run_etcd, may_run_etcd, "{command}");
    }
}

#[test]
fn a_unit_that_is_not_understood_still_tells_its_user_and_its_paths() {
    let unit = "User=etcd\nGroup=ssl\nSupplementaryGroups=a b\nSupplementaryGroups=c\n\
                WorkingDirectory=-/srv\nEnvironmentFile=-/e\nExecStart=/opt/run http://a:1";
    let host = Host::with_unit(unit)
        .and("/e", "D=/data")
        .and("/opt/run", "#!/bin/sh\netcd --wal-dir=/wal");
    let service = host.service().unwrap();
    assert_eq!((service.user.as_deref(), service.group.as_deref()), (Some("etcd"), Some("ssl")));
    assert_eq!(service.groups, ["a", "b", "c"]);
    assert_eq!(service.working_directory, "/srv");
    assert_eq!(service.named_paths, ["/data", "/e", "/opt/run", "/srv", "/wal"]);
}

#[test]
fn what_makes_a_start_fail_is_a_fault() {
    let conflict = "`ETCD_NAME` and the flag `--name` are both set, which etcd does not allow";
    for (lines, expected) in [
        ("Environment=ETCD_NAME=\nExecStart=etcd --name a", &[conflict][..]),
        ("Environment=ETCD_NAME=a\nExecStart=env -u ETCD_NAME etcd --name a", &[]),
        ("ExecStart=etcd --name a \\ \n --cors b", &["argument 3 of etcd is not a flag"]),
        ("EnvironmentFile=/a\nExecStart=etcd", &[]),
        (
            "EnvironmentFile=/a\nEnvironmentFile=/b\nExecStart=etcd",
            &["this environment file is missing"],
        ),
        ("EnvironmentFile=/a\nExecStart=etcd --name a", &["this environment file is missing"]),
        ("EnvironmentFile=/a/*\nExecStart=etcd", &["this environment file is missing"]),
    ] {
        let faults = Host::with_unit(lines).etcd().faults;
        assert_eq!(faults.iter().map(|fault| &fault.why).collect::<Vec<_>>(), expected, "{lines}");
    }
}

#[test]
fn the_unit_that_a_release_wrote_is_read_and_edited() {
    for state in ["created", "upgraded"] {
        let file = |path: &str| {
            std::fs::read_to_string(format!("tests/released/4c11215b/hosts/{state}{path}")).unwrap()
        };
        let settings = "/etc/default/etcd";
        let mut host = Host::new(&[(UNIT, &file(UNIT)), (settings, &file(settings))]);
        assert!(host.shown().contains("=/etc/etcd/pki/peer-ca.crt"), "{}", host.shown());
        assert_eq!(host.write(&["name=other"]).unwrap(), [settings]);
    }
}
