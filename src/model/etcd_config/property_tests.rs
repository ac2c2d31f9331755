//! What holds for every unit, file and value.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::model::etcd_config::fixture::{Host, key, writes};
use crate::model::etcd_config::systemd::generated_units::Generator;
use crate::model::etcd_config::{EtcdPod, FetchedFiles};

const KUBEADM: &str = include_str!("pod/kubeadm.yaml");

/// Text that is dense with what the readers treat specially.
const DENSE: &str =
    r#"([-aN1= \t\r\n"'\\$%#;:,`(){}\[\]&*|<>~!@]|\PC|name|--name|\$\{N\}|: |- ){0,24}"#;

/// Hosts that have the name in a different place each, between lines that must stay.
fn places() -> Vec<Host> {
    let with_file = |command: &str, text: &str| {
        let unit = format!("# before\nEnvironmentFile=/e\nExecStart={command}\n# after");
        Host::with_unit(&unit).and("/e", &format!("# before\n{text}\n# after\n"))
    };
    let with_script =
        |command: &str| with_file("/s", "").and("/s", &format!("#!/bin/sh\n{command}\n# after\n"));
    let quadlet = |line: &str| {
        let text = format!("[Container]\nImage=etcd\n{line}\n# after\n");
        Host::new(&[("/etc/containers/systemd/etcd.container", &text)])
    };
    vec![
        with_file("docker run -e ETCD_NAME=old etcd", ""),
        with_file("docker run --env=ETCD_NAME=${N} etcd", "N=old"),
        with_file("sh -c 'podman run etcd etcd --name old'", ""),
        with_script("docker run -e ETCD_NAME=old etcd"),
        with_script("docker run etcd etcd --name=\"old\" \"$@\""),
        quadlet("Environment=ETCD_NAME=old"),
        quadlet("Exec=etcd --name old"),
        with_file("etcd", "ETCD_NAME=old"),
        with_file("etcd", "ETCD_NAME='old'"),
        with_file("etcd", " ETCD_NAME=\"old\" "),
        with_file("etcd\nEnvironment=A=1 ETCD_NAME=old", ""),
        with_file("etcd \\\n --name old \\\n --cors=a", ""),
        with_file("etcd '--name=old'", ""),
        with_file("etcd --name=${N}", "N=old"),
        with_file("etcd $N", "N=--name=old"),
        with_file("etcd $N\nEnvironment=\"N=--name 'old'\"", ""),
        with_file("sh -c 'etcd --name old'", ""),
        with_file(r#"sh -c "etcd --name=\"old\"""#, ""),
        with_file(r#"sh -c "etcd --name=\"${N}\"""#, "N=\"old\""),
        with_file(r#"sh -c "etcd --name=\"$N\"""#, "N=old"),
        with_file("sh -c 'ETCD_NAME=old etcd'", ""),
        with_file("etcd --config-file /c", "").and("/c", "cors: a\nname: old # a\nmax-wals: 5\n"),
        with_file("etcd --config-file /c", "").and("/c", "{\n  cors: a,\n  name: 'old'\n}\n"),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: std::env::var("PROPTEST_CASES").map_or(32, |cases| cases.parse().unwrap()),
        rng_seed: RngSeed::Fixed(0),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_text_is_refused_or_takes_a_write(text in DENSE, is_removal in any::<bool>()) {
        let (write, expected) = if is_removal { ("name", None) } else { ("name=b", Some("b")) };
        for mut host in [
            Host::with_unit(&format!("{text}\nExecStart=etcd")),
            Host::with_unit(&format!("Environment=N={text}\nExecStart=etcd {text}")),
            Host::with_unit(&format!("ExecStart=sh -c 'etcd {text}'")),
            Host::with_unit("EnvironmentFile=/e\nExecStart=etcd $N").and("/e", &format!("N={text}")),
            Host::with_unit("EnvironmentFile=/e\nExecStart=sh -c ${N}").and("/e", &format!("N=etcd {text}")),
            Host::with_unit(&format!("ExecStart=docker run {text} etcd")),
            Host::with_unit("ExecStart=docker run --env-file /e etcd").and("/e", &text),
            Host::with_unit("ExecStart=etcd --config-file /c").and("/c", &text),
        ] {
            if host.service().unwrap().etcd.is_ok() && host.write(&[write]).is_ok() {
                let stored = host.etcd().stored;
                prop_assert_eq!(stored.get(&key("name")), expected);
            }
        }
        let manifest = KUBEADM.replace("--name=m1", &text);
        if let Some(Ok(stored)) = EtcdPod::read("/m", &manifest, &FetchedFiles::default()).map(|pod| pod.stored) {
            let edits = EtcdPod::edit("/m", &manifest, &FetchedFiles::default(), &writes(&stored, &[write]));
            for edit in edits.unwrap_or_default() {
                let stored = EtcdPod::read("/m", &edit.text, &FetchedFiles::default()).unwrap().stored.unwrap();
                prop_assert_eq!(stored.get(&key("name")), expected);
            }
        }
    }

    #[test]
    fn any_value_is_read_as_it_was_written_and_other_lines_stay(value in DENSE) {
        prop_assume!(!value.is_empty());
        let write = format!("name={value}");
        for before in places() {
            let mut after = before.clone();
            let files = after.write(&[&write]);
            prop_assert!(files.is_ok(), "{files:?} {:?}", before.texts);
            let stored = after.etcd().stored;
            prop_assert_eq!(stored.get(&key("name")), Some(value.as_str()));
            for (path, text) in &before.texts {
                let Some((head, tail)) = text.split_once("old") else {
                    prop_assert_eq!(&after.texts[path], text);
                    continue;
                };
                let (head, tail) = (head.rsplit_once('\n').unwrap().0, tail.split_once('\n').unwrap().1);
                prop_assert!(after.texts[path].starts_with(head) && after.texts[path].ends_with(tail));
            }
        }

        let stored = EtcdPod::read("/m", KUBEADM, &FetchedFiles::default()).unwrap().stored.unwrap();
        let edits = EtcdPod::edit("/m", KUBEADM, &FetchedFiles::default(), &writes(&stored, &[&write])).unwrap();
        let changed = edits[0].text.lines().zip(KUBEADM.lines()).filter(|(new, old)| new != old);
        prop_assert_eq!(changed.map(|(_, old)| old).collect::<Vec<_>>(), ["    - --name=m1"]);
    }

    #[test]
    fn a_compose_service_takes_any_value(value in DENSE) {
        prop_assume!(!value.is_empty());
        for lines in [
            "environment:\n- ETCD_NAME=old",
            "environment: {ETCD_NAME: 'old'}",
            "env_file: /plain",
            "env_file: /quoted",
            "command: [etcd, --name, old]",
            "command: etcd --name=old --cors a",
            "command: >\n  etcd\n  --name old\n  --cors a",
        ] {
            let mut host = Host::with_compose(lines).and("/plain", "ETCD_NAME=old").and("/quoted", "ETCD_NAME='old'");
            let files = host.write_compose(&[&format!("name={value}")]);
            prop_assert!(files.is_ok(), "{files:?} {lines}");
            let stored = host.composed().unwrap().remove(0).stored.unwrap();
            prop_assert_eq!(stored.get(&key("name")), Some(value.as_str()));
        }
    }

    #[test]
    fn any_compose_text_is_refused_or_takes_a_write(text in DENSE) {
        for mut host in [
            Host::with_compose(&format!("command: etcd --name {text}")),
            Host::with_compose(&format!("environment: {text}")),
            Host::with_compose("env_file: /e").and("/e", &format!("ETCD_NAME={text}")),
        ] {
            if host.composed().is_ok() && host.write_compose(&["name=b"]).is_ok() {
                let stored = host.composed().unwrap().remove(0).stored.unwrap();
                prop_assert_eq!(stored.get(&key("name")), Some("b"));
            }
        }
    }

    #[test]
    fn an_edit_changes_only_the_files_that_were_planned(seed in any::<u64>()) {
        let mut generator = Generator::new(seed);
        let mut host = generator.host();
        if let Some(Ok(etcd)) = host.service().map(|service| service.etcd) {
            let writes = generator.writes(&etcd.stored);
            for file in host.apply(&writes).unwrap_or_default() {
                prop_assert!(writes.iter().any(|write| write.place.file == file));
                prop_assert!(file.starts_with("/etc/"));
            }
        }
    }
}
