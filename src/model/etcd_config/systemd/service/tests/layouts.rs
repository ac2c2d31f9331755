//! The layouts of common installers, each as a member has it and as a spare host without settings does.

use crate::model::etcd_config::fixture::{Host, PACKAGED, UNIT, key};
use crate::model::etcd_config::{SettingSyntax, SettingWrite};

const CONF: &str = "/etc/etcd/etcd.conf";

const SETTINGS: [(&str, &str); 7] = [
    ("name", "m1"),
    ("data-dir", "/var/lib/etcd"),
    ("listen-client-urls", "https://10.0.0.1:2379,https://127.0.0.1:2379"),
    ("initial-cluster", "m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380"),
    ("auto-compaction-retention", "8"),
    ("quota-backend-bytes", "4294967296"),
    ("peer-client-cert-auth", "true"),
];

struct Layout {
    member: Host,
    spare: Host,
    /// The file that has the settings.
    file: &'static str,
}

fn variables(quote: &str) -> String {
    SETTINGS.map(|(name, value)| format!("{}={quote}{value}{quote}\n", key(name))).concat()
}

fn with_file(spare: Host, file: &'static str, text: &str) -> Layout {
    Layout { member: spare.clone().and(file, text), spare, file }
}

fn debian() -> Layout {
    let unit = include_str!("../../../../../../tests/machines/etcd.service");
    with_file(Host::new(&[(PACKAGED, unit)]), "/etc/default/etcd", &variables(""))
}

fn kubespray() -> Layout {
    let unit = "User=root\nEnvironmentFile=/etc/etcd.env\nExecStart=/usr/local/bin/etcd";
    with_file(Host::with_unit(unit), "/etc/etcd.env", &variables(""))
}

fn hard_way() -> Layout {
    let flags = SETTINGS.map(|(name, value)| match value {
        "true" => format!(" \\\n  --{name}"),
        _ if value.starts_with('/') => format!(" \\\n  --{name}={value}"),
        _ => format!(" \\\n  --{name} {value}"),
    });
    let unit = |flags| format!("ExecStart=/usr/local/bin/etcd{flags}\nRestart=on-failure");
    let (member, spare) = (unit(flags.concat()), unit(String::new()));
    Layout { member: Host::with_unit(&member), spare: Host::with_unit(&spare), file: UNIT }
}

fn config_file() -> Layout {
    let lines = SETTINGS.map(|(name, value)| match name {
        "peer-client-cert-auth" => {
            "peer-transport-security:\n  client-cert-auth: true\n".to_owned()
        }
        "quota-backend-bytes" => format!("{name}: {value}\n"),
        _ => format!("{name}: \"{value}\"\n"),
    });
    let unit = format!("User=etcd\nExecStart=/usr/bin/etcd --config-file {CONF}");
    with_file(Host::with_unit(&unit), CONF, &lines.concat())
}

fn in_shell(command: &str) -> Host {
    let command = format!("/bin/bash -c \"GOMAXPROCS=$(nproc) {command}\"");
    Host::with_unit(&format!("User=etcd\nEnvironmentFile=-{CONF}\nExecStart={command}"))
}

fn rpm() -> Layout {
    let command = concat!(
        "env -u ETCD_NAME -u ETCD_DATA_DIR -u ETCD_LISTEN_CLIENT_URLS /usr/bin/etcd",
        r#" --name=\"${ETCD_NAME}\" --data-dir=\"${ETCD_DATA_DIR}\""#,
        r#" --listen-client-urls=\"${ETCD_LISTEN_CLIENT_URLS}\""#,
    );
    let packaged = "ETCD_NAME=\"default\"\nETCD_DATA_DIR=\"/var/lib/etcd/default.etcd\"\n";
    with_file(in_shell(command).and(CONF, packaged), CONF, &variables("\""))
}

fn autobase() -> Layout {
    with_file(in_shell("/usr/local/bin/etcd"), CONF, &variables("\""))
}

fn layouts() -> [Layout; 6] {
    [debian(), kubespray(), hard_way(), config_file(), rpm(), autobase()]
}

#[test]
fn a_member_has_its_settings_in_one_file() {
    for Layout { member, file, .. } in layouts() {
        let etcd = member.etcd();
        for (name, value) in SETTINGS {
            let setting = &etcd.stored.settings[&key(name)];
            assert_eq!([&setting.value, &setting.file, &setting.place.file], [value, file, file]);
        }
        let others = etcd.stored.values().len() - SETTINGS.len();
        assert_eq!(others, usize::from(etcd.stored.get(&key("config-file")).is_some()), "{file}");
        assert_eq!((etcd.stored.for_flags[0].file.as_str(), etcd.faults), (file, vec![]));
    }
}

#[test]
fn another_quota_changes_only_its_digits() {
    for Layout { mut member, file, .. } in layouts() {
        let expected = member.texts[file].replace("4294967296", "8589934592");
        assert_eq!(member.write(&["quota-backend-bytes=8589934592"]).unwrap(), [file]);
        assert_eq!(member.texts[file], expected);
    }
}

#[test]
fn a_setting_that_is_added_and_removed_leaves_no_trace() {
    for Layout { mut member, file, .. } in layouts() {
        let before = member.texts.clone();
        let rotation = r#"log-rotation-config-json={"maxsize":100, "a":"$b 5% \ #'"}"#;
        assert_eq!(member.write(&[rotation]).unwrap(), [file]);
        member.write(&["log-rotation-config-json"]).unwrap();
        assert_eq!(member.texts, before);
    }
}

#[test]
fn a_spare_host_becomes_like_its_peer() {
    for Layout { member, mut spare, file } in layouts() {
        let (peer, bare) = (member.etcd().stored, spare.etcd());
        assert_eq!(bare.faults, []);
        let write = |(name, value): (&str, &str)| {
            let like = &peer.settings[&key(name)].place.syntax;
            let place = bare.stored.place_of(&key(name), Some(like)).clone();
            SettingWrite { key: key(name), value: Some(value.to_owned()), place }
        };
        assert_eq!(spare.apply(&SETTINGS.map(write)).unwrap(), [file]);
        assert_eq!(spare.etcd().stored.settings, peer.settings);
    }
}

#[test]
fn every_place_that_a_spare_host_offers_takes_a_setting() {
    for Layout { spare, .. } in layouts() {
        for place in spare.etcd().stored.for_flags {
            let write =
                SettingWrite { key: key("cors"), value: Some("a b".into()), place: place.clone() };
            let mut host = spare.clone();
            assert_eq!(host.apply(&[write]).unwrap(), [place.file.as_str()]);
            assert_eq!(host.etcd().stored.settings[&key("cors")].place, place);
        }
    }
    let places = hard_way().spare.etcd().stored.for_flags.into_iter().map(|place| place.syntax);
    assert_eq!(places.collect::<Vec<_>>(), [SettingSyntax::ExecStart, SettingSyntax::Environment]);
}
