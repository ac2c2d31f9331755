use std::process::Command;

use super::{FlagType, path_of};
use crate::model::etcd_config::fixture::Host;

fn host(text: &str) -> Host {
    Host::with_unit("ExecStart=/usr/bin/etcd --config-file /c").and("/c", text)
}

#[test]
fn keys_are_read_as_their_flags() {
    for (text, expected) in [
        ("name: a # b\nname: 'c'\n", "name=c"),
        (
            "enable-v2: yes\nquota-backend-bytes: 8e9\n",
            "enable-v2=true | quota-backend-bytes=8000000000",
        ),
        ("grpc-keepalive-timeout: 20000000000\n", "grpc-keepalive-timeout=20s"),
        ("log-outputs:\n- a\n- b\ncipher-suites: [c]\n", "cipher-suites=c | log-outputs=a,b"),
        ("peer-transport-security:\n  cert-file: /p\n", "peer-cert-file=/p"),
        ("client-transport-security: {auto-tls: true}\n", "auto-tls=true"),
        ("discovery-config: {token: t}\n", "discovery-token=t"),
        ("cert-file: /c\npeer-cert-file: /p\ndata_dir: /d\nwal-dir:\nname: a\n", "name=a"),
        ("{\n\t\"name\": \"a\",\n\t\"max-wals\": 5\n}\n", "max-wals=5 | name=a"),
        ("name: >-\n  a\n  b\n", "name=a b"),
    ] {
        let host = host(text);
        assert_eq!(
            host.shown().replace("config-file=/c | ", "").replace(" | config-file=/c", ""),
            expected
        );
        assert_eq!(host.etcd().faults, [], "{text}");
    }
}

#[test]
fn the_file_hides_all_other_flags_and_their_variables() {
    let unit = "Environment=ETCD_NAME=a ETCD_CONFIG_FILE=c ETCD_VERIFY=all GOGC=50\n\
                WorkingDirectory=/srv\nExecStart=/usr/bin/etcd --name b --data-dir /d";
    let host = Host::with_unit(unit).and("/srv/c", "max-wals: 5");
    assert_eq!(host.shown(), "config-file=c | max-wals=5 | ETCD_VERIFY=all | GOGC=50");
    assert_eq!(host.etcd().faults, []);
}

#[test]
fn a_file_that_etcd_refuses_is_a_fault() {
    for (text, expected) in [
        ("name: 5", "`name` must be a string, in quotes if it looks like a number"),
        ("max-wals: '5'", "`max-wals` must be an integer, without quotes"),
        ("log-outputs: stderr", "`log-outputs` must be a list of strings"),
        ("name: a\n  b: c", "line 2 is invalid YAML"),
        ("ETCD_NAME=a", "it is not a YAML mapping"),
    ] {
        let faults: Vec<_> = host(text).etcd().faults.into_iter().map(|fault| fault.why).collect();
        assert_eq!(faults, [expected]);
    }
}

#[test]
fn an_edit_keeps_every_other_byte() {
    for (text, write, expected) in [
        ("name:  'a'  # b\r\n", "name=it's", "name:  'it''s'  # b\r\n"),
        ("name: \"a\" # b\n", "name=c", "name: \"c\" # b\n"),
        ("name: a\n", "name=5", "name: \"5\"\n"),
        ("name: a\n", "name=no", "name: \"no\"\n"),
        ("name: # a\nmax-wals: 5\n", "name=b", "name: b # a\nmax-wals: 5\n"),
        ("name: |\n  a\n\nmax-wals: 5\n", "name=b", "name: b\n\nmax-wals: 5\n"),
        ("name: \"a\" # b\n\n# c\n", "data-dir=/d", "name: \"a\" # b\ndata-dir: \"/d\"\n\n# c\n"),
        (
            "name: a\r\n",
            "auto-compaction-retention=8",
            "name: a\r\nauto-compaction-retention: \"8\"\r\n",
        ),
        ("name: a", "enable-pprof=1", "name: a\nenable-pprof: true"),
        ("name: a\nwal-dir:\n", "max-wals=5", "name: a\nwal-dir:\nmax-wals: 5\n"),
        ("# a", "grpc-keepalive-timeout=1.5s", "# a\ngrpc-keepalive-timeout: 1500000000\n"),
        ("", "later-size=5", "later-size: 5\n"),
        ("log-outputs:\n  - a\n# b\n", "log-outputs=c,d", "log-outputs:\n  - c\n  - d\n# b\n"),
        ("log-outputs: [a] # b\n", "log-outputs=c,d", "log-outputs: [\"c\", \"d\"] # b\n"),
        ("name: a\n", "key-file=/k", "name: a\nclient-transport-security:\n  key-file: /k\n"),
        (
            "socket-options:\n    reuse-port: true\nname: a\n",
            "socket-reuse-address=true",
            "socket-options:\n    reuse-port: true\n    reuse-address: true\nname: a\n",
        ),
        (
            "socket-options:\nname: a\n",
            "socket-reuse-port=true",
            "socket-options:\n  reuse-port: true\nname: a\n",
        ),
        ("{ name: a }", "cors=b,c", "{ name: a, \"cors\": \"b,c\" }"),
        ("{}", "name=a", "{\"name\": \"a\"}"),
        ("{\n  \"name\": \"a\"\n}", "max-wals=5", "{\n  \"name\": \"a\",\n  \"max-wals\": 5\n}"),
        ("{\n  \"name\": \"a\",\n  \"max-wals\": 5\n}", "max-wals", "{\n  \"name\": \"a\"\n}"),
        ("name: a\n# b\nmax-wals: 5\nname: c # d\n", "name", "# b\nmax-wals: 5\n"),
    ] {
        let mut host = host(text);
        host.write(&[write]).unwrap_or_else(|error| panic!("{text:?} {write}: {error:?}"));
        assert_eq!(host.texts["/c"], expected, "{text:?} {write}");
    }
}

#[test]
fn a_value_that_the_file_cannot_have_is_refused() {
    for (write, expected) in [
        ("max-wals=many", "the value of `ETCD_MAX_WALS` must be an integer, without quotes"),
        ("peer-crl-file=/r", "`ETCD_PEER_CRL_FILE` cannot be set in a configuration file"),
    ] {
        assert_eq!(host("").write(&[write]).unwrap_err().why, expected);
    }
}

/// The heartbeat is too slow for the election timeout, so etcd ends after it has decoded the file.
#[test]
#[ignore = "long: needs the releases of etcd in target/etcd"]
fn every_release_takes_the_types_that_are_written() {
    let releases = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/target/etcd")).unwrap();
    let programs = releases.map(|release| release.unwrap().path().join("etcd"));
    let programs: Vec<_> = programs.filter(|program| program.exists()).collect();
    assert!(!programs.is_empty(), "no etcd was found");
    for program in programs {
        let run = |arguments: &[&str]| {
            let output = Command::new(&program).args(arguments).output().unwrap();
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
        };
        let help = run(&["--help"]);
        let flags = help.lines().filter_map(|line| line.strip_prefix("  --")?.split(' ').next());
        let mut host = host("");
        // These need special values, or exclude other flags.
        let is_special = |flag: &str| {
            ["proxy", "v2-deprecation", "feature-gates"].contains(&flag)
                || flag.starts_with("discovery")
                || flag.contains("log-rotation")
                || flag
                    .strip_prefix("experimental-")
                    .is_some_and(|new| help.contains(&format!("  --{new}")))
        };
        for flag in flags.filter(|flag| path_of(flag).is_some() && !is_special(flag)) {
            let value = match (flag, FlagType::of_flag(flag).unwrap_or_else(|| panic!("{flag}"))) {
                ("heartbeat-interval", _) => "5000",
                ("log-level", _) => "info",
                ("initial-cluster-state", _) => "new",
                ("logger", _) => "zap",
                ("log-format", _) => "json",
                ("log-outputs", _) => "stderr",
                ("cors", _) | (_, FlagType::Urls) => "http://127.0.0.1:1",
                (_, FlagType::Duration) => "1.5s",
                _ => "1",
            };
            host.write(&[&format!("{flag}={value}")]).unwrap();
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, &host.texts["/c"]).unwrap();
        let output = run(&["--config-file", file.path().to_str().unwrap()]);
        assert!(
            output.contains("should be at least as 5 times"),
            "{}: {output}",
            program.display()
        );
    }
}
