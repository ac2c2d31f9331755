use crate::model::etcd_config::fixture::{DROP_IN, Host, PACKAGED, UNIT, key};

/// Checks the lines of a unit after a write.
fn check(cases: &[(&str, &str, &str)]) {
    for (lines, write, expected) in cases {
        let mut host = Host::with_unit(lines);
        let files =
            host.write(&[write]).unwrap_or_else(|error| panic!("{lines} {write}: {error:?}"));
        assert_eq!(files, [UNIT], "{lines} {write}");
        assert_eq!(host.texts[UNIT], format!("[Service]\n{expected}\n"), "{lines} {write}");
    }
}

#[test]
fn a_flag_is_changed_in_its_own_form() {
    check(&[
        ("ExecStart=etcd -name a --cors b", "name=c", "ExecStart=etcd -name c --cors b"),
        ("ExecStart=etcd --name=a --name=b", "name=c", "ExecStart=etcd --name=a --name=c"),
        ("ExecStart=etcd '--name=a'", "name=it's", r"ExecStart=etcd '--name=it\'s'"),
        ("ExecStart=etcd --name=%H", "name=$a 5%", "ExecStart=etcd --name=\"$$a 5%%\""),
        ("ExecStart=etcd --name=\"\"", "name=a", "ExecStart=etcd --name=\"a\""),
        ("ExecStart=etcd --auto-tls", "auto-tls=false", "ExecStart=etcd --auto-tls=false"),
        ("ExecStart=sh -c 'etcd --name a'", "name=b c", r"ExecStart=sh -c 'etcd --name \'b c\''"),
        ("ExecStart=sh -c \"GOGC=1 etcd\"", "GOGC=2", "ExecStart=sh -c \"GOGC=2 etcd\""),
    ]);
}

#[test]
fn a_flag_is_added_like_the_last_one() {
    check(&[
        ("ExecStart=etcd --name a", "cors=b", "ExecStart=etcd --name a --cors b"),
        ("ExecStart=etcd --name a", "auto-tls=true", "ExecStart=etcd --name a --auto-tls=true"),
        ("ExecStart=etcd", "name=a", "ExecStart=etcd \\\n  --name=a"),
        (
            "ExecStart=etcd \\\r\n\t--name=a\r",
            "cors=b",
            "ExecStart=etcd \\\r\n\t--name=a \\\r\n\t--cors=b\r",
        ),
        ("ExecStart=etcd --name=a $MORE", "cors=b", "ExecStart=etcd --name=a --cors=b $MORE"),
        (
            "ExecStart=sh -c 'etcd --name=a >/l'",
            "cors=b",
            "ExecStart=sh -c 'etcd --name=a --cors=b >/l'",
        ),
    ]);
}

#[test]
fn a_flag_is_removed_with_its_line() {
    check(&[
        ("ExecStart=etcd --name a --cors b --name=c", "name", "ExecStart=etcd --cors b"),
        ("ExecStart=etcd \\\n  --name a \\\n  --cors b", "name", "ExecStart=etcd \\\n  --cors b"),
        ("ExecStart=etcd \\\n# c\n  --name a\nUser=u", "name", "ExecStart=etcd\n# c\nUser=u"),
        ("ExecStart=sh -c \"etcd --name 'a'\"", "name", "ExecStart=sh -c \"etcd\""),
    ]);
}

#[test]
fn a_variable_of_the_unit_is_changed_there() {
    let etcd = |lines: &str| format!("{lines}\nExecStart=etcd");
    for (lines, write, expected) in [
        ("Environment=A=1 \"B=2\"", "B=\"%", "Environment=A=1 \"B=\\\"%%\""),
        (
            "Environment=\"ETCD_NAME=a\"",
            "cors=b",
            "Environment=\"ETCD_NAME=a\"\nEnvironment=\"ETCD_CORS=b\"",
        ),
        ("Environment=A=1 B=2\nEnvironment=A=3", "A", "Environment=B=2"),
    ] {
        check(&[(&etcd(lines), write, &etcd(expected))]);
    }
}

#[test]
fn a_flag_from_a_variable_is_changed_in_that_variable() {
    for (command, text, write, expected) in [
        ("etcd --name ${N}", "N=a\n", "name=b", "N=b\n"),
        ("etcd --name=${N}", "", "name=b", "N=b\n"),
        ("etcd --name=${N}", "N=a\n", "name", ""),
        ("sh -c 'etcd --name \"$N\"'", "N='a'\n", "name=\"$b", "N='\"$b'\n"),
        ("sh -c 'etcd --name \"${N}\"'", "N='a'\n", "name=\"$b", "N='\\\"\\$b'\n"),
        ("etcd $A", "A=\"--name a --cors b\"\n", "name=c d", "A=\"--name 'c d' --cors b\"\n"),
        ("etcd $A", "A=\"--name a --cors b\"\n", "name", "A=\"--cors b\"\n"),
        ("etcd $A", "A=--name=a\n", "cors=b", "A=\"--name=a --cors=b\"\n"),
        (
            "etcd $A",
            "A=\"\\\n  --name=a \\\n\"\n",
            "cors=b",
            "A=\"\\\n  --name=a \\\n  --cors=b \\\n\"\n",
        ),
        ("sh -c 'etcd $A'", "A='--name=a'\n", "cors=b", "A='--name=a --cors=b'\n"),
    ] {
        let mut host =
            Host::with_unit(&format!("EnvironmentFile=/e\nExecStart={command}")).and("/e", text);
        let files =
            host.write(&[write]).unwrap_or_else(|error| panic!("{command} {write}: {error:?}"));
        assert_eq!((files, host.texts["/e"].as_str()), (vec!["/e".to_owned()], expected));
    }
}

#[test]
fn a_reference_is_overwritten_if_its_variable_cannot_take_the_value() {
    let unit = |flags: &str| format!("Environment=A=a\nExecStart=etcd {flags}");
    check(&[
        (&unit("--name=${ETCD_NAME}"), "name=b", &unit("--name=b")),
        (&unit("--name ${A}-1"), "name=b", &unit("--name b")),
        (&unit("--name ${A} --cors ${A}"), "name=b", &unit("--name b --cors ${A}")),
    ]);
}

#[test]
fn a_packaged_unit_is_overridden_by_a_drop_in() {
    let unit = "[Service]\nEnvironment=ETCD_CORS=a GOGC=1\nExecStart=etcd \\\n  --name=%H \\\n  --max-wals=5\n";
    let mut host = Host::new(&[(PACKAGED, unit)]).link(UNIT, PACKAGED);
    assert_eq!(host.write(&["max-wals=6", "cors=b", "GOGC"]).unwrap(), [DROP_IN]);
    let expected = "[Service]\nExecStart=\nExecStart=etcd \\\n  --name=%H \\\n  --max-wals=6\n\
                    Environment=ETCD_CORS=b\nEnvironment=GOGC=\n";
    assert_eq!(host.texts[DROP_IN], expected);
    assert_eq!(host.etcd().stored.for_variables.file, DROP_IN);
}

#[test]
fn the_drop_in_sorts_last_and_spares_other_instances() {
    let mut host =
        Host::new(&[("/etc/systemd/system/etcd@.service", "[Service]\nExecStart=etcd\n")])
            .and("/etc/systemd/system/etcd@.service.d/zzz.conf", "[Service]\nEnvironment=A=1\n")
            .named(&["etcd@a.service"]);
    let drop_in = "/etc/systemd/system/etcd@a.service.d/zzz_etcdplan.conf";
    assert_eq!(host.write(&["A=2"]).unwrap(), [drop_in]);
    assert_eq!(host.write(&["name=a"]).unwrap(), [drop_in]);
}

#[test]
fn an_edit_changes_only_the_file_that_its_place_names() {
    let unit = "EnvironmentFile=/usr/share/e\nEnvironmentFile=/a\nEnvironmentFile=/b\n\
                EnvironmentFile=-/c\nEnvironmentFile=-/d/*\nExecStart=etcd";
    let mut host =
        Host::with_unit(unit).and("/usr/share/e", "P=1").and("/a", "A=1\n").and("/b", "A=2\n");
    assert_eq!(host.write(&["A", "N=1"]).unwrap(), ["/b"]);
    assert_eq!(host.texts["/b"], "A=\nN=1\n");
    assert_eq!(host.write(&["P=2"]).unwrap(), ["/a"]);
}

#[test]
fn files_come_before_the_unit_that_names_them() {
    let mut host = Host::with_unit("EnvironmentFile=/var/e\nExecStart=etcd --name a");
    assert_eq!(host.write(&["name=b", "GOGC=1"]).unwrap(), ["/var/e", UNIT]);
}

#[test]
fn a_hidden_variable_is_written_as_a_flag() {
    let host = Host::with_unit("EnvironmentFile=/e\nUnsetEnvironment=ETCD_NAME\nExecStart=etcd");
    assert_eq!(host.etcd().stored.place_of(&key("name"), None).file, UNIT);
}

#[test]
fn an_edit_that_would_not_give_exactly_the_new_settings_is_refused() {
    for (lines, write, expected) in [
        (
            "Environment=ETCD_NAME=a\nExecStart=etcd --cors ${ETCD_NAME}",
            "name=b",
            "the edit would also change `ETCD_CORS`",
        ),
        (
            "Environment=N=5\nExecStart=etcd --max-wals=${N}",
            "max-wals",
            "after the edit, the flag `--max-wals` has no value",
        ),
        (
            "ExecStart=sh -c 'GOGC=$(nproc) etcd'",
            "GOGC=1",
            "changing `GOGC` in this file would not give etcd the new value",
        ),
        (
            "EnvironmentFile=/run/e\nExecStart=etcd",
            "name=b",
            "it belongs to a package or is generated, and no other file overrides it",
        ),
    ] {
        let mut host = Host::with_unit(lines).and("/run/e", "ETCD_NAME=a");
        assert_eq!(host.write(&[write]).unwrap_err().why, expected, "{lines}");
    }
}
