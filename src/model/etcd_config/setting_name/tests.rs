use super::*;
use crate::model::etcd_config::SettingSyntax;
use crate::model::etcd_config::fixture::key;

#[test]
fn only_some_keys_have_a_flag() {
    assert_eq!(SettingName::DATA_DIR.flag().as_deref(), Some("data-dir"));
    for name in ["ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY", "ETCD_name", "ETCD_", "GOGC", "image"] {
        assert_eq!(SettingName::from_variable(name).flag(), None, "{name}");
    }
}

#[test]
fn values_are_compared_by_meaning() {
    for (name, one, other, expected) in [
        ("initial-cluster", "a=http://a:1,b=http://b:1", "b=http://B:1/,a=http://a:1", true),
        ("initial-cluster", "a=http://a:1,b=http://b:1", "b=http://a:1,a=http://b:1", false),
        ("listen-client-urls", "http://a:1,http://b:1", "http://b:1, http://a:1", true),
        ("listen-client-urls", "http://a:1", "https://a:1", false),
        ("auto-tls", "True", "1", true),
        ("auto-tls", "yes", "no", false),
        ("quota-backend-bytes", "0x10", "16", true),
        ("quota-backend-bytes", "010", "10", false),
        ("experimental-corrupt-check-time", "1.5h", "1h30m", true),
        ("grpc-keepalive-timeout", "20s", "20ms", false),
        ("later-interval", "1s", "1000000000", true),
        ("later-name", "01", "1", false),
        ("data-dir", "/var/lib/etcd/", "/var/lib/etcd", true),
        ("data-dir", "/", "", false),
        ("name", "1", "01", false),
        ("cipher-suites", "A,B", "B,A", false),
    ] {
        assert_eq!(key(name).is_same(Some(one), Some(other)), expected, "{name} {one} {other}");
    }
    assert!(SettingName::NAME.is_same(Some(""), None));
    assert!(SettingName::is_true("t") && !SettingName::is_true("yes"));
}

#[test]
fn a_line_is_shown_in_the_syntax_of_its_place() {
    let in_file = || Box::new(SettingSyntax::EnvironmentFile);
    let variable = SettingSyntax::Variable { name: "NODE".into(), syntax: in_file() };
    let flags = SettingSyntax::FlagInVariable { name: "ARGS".into(), syntax: in_file() };
    for (syntax, name, value, expected) in [
        (SettingSyntax::EnvironmentFile, "name", "a b", r#"ETCD_NAME="a b""#),
        (SettingSyntax::Environment, "name", "5% b", r#"Environment="ETCD_NAME=5%% b""#),
        (SettingSyntax::ExecStart, "name", "$a", "--name=$$a"),
        (SettingSyntax::Assignment, "GOGC", "50", "GOGC=50"),
        (variable, "name", "a", "NODE=a"),
        (flags, "name", "a", r#"ARGS="... --name=a""#),
        (SettingSyntax::ConfigFile, "name", "5", r#"name: "5""#),
        (
            SettingSyntax::ConfigFile,
            "peer-cert-file",
            "/c",
            "peer-transport-security: { cert-file: /c }",
        ),
        (SettingSyntax::ConfigFile, "log-outputs", "a,b", r#"log-outputs: ["a", "b"]"#),
        (SettingSyntax::Manifest, "name", "a", "- --name=a"),
        (SettingSyntax::Manifest, "image", "etcd:3.6", "image: etcd:3.6"),
        (SettingSyntax::ManifestVariable, "GOGC", "50", r#"- { name: GOGC, value: "50" }"#),
    ] {
        assert_eq!(syntax.line(&key(name), value), expected);
    }
}
