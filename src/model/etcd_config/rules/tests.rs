//! Each line of `cases.txt` is a bad setting, what etcd does with it, and the change that its hint asks for.

use super::{KeyAlgorithm, MemberSettings};
use crate::model::etcd_config::{SettingName, SettingValues};

const LISTENERS: &str =
    "listen-client-urls=https://127.0.0.1:2379 listen-peer-urls=https://127.0.0.1:2380";

fn effects(version: &str, flags: &str) -> String {
    let pairs =
        LISTENERS.split(' ').chain(flags.split(' ')).filter_map(|flag| flag.split_once('='));
    let values: SettingValues =
        pairs.map(|(flag, value)| (SettingName::from_flag(flag), value.into())).collect();
    let settings = MemberSettings {
        requested: values.keys().cloned().collect(),
        values,
        version: Some(version.parse().unwrap()),
        running_version: None,
        server_key: Some(KeyAlgorithm::Ecdsa),
        peer_key: Some(KeyAlgorithm::Ecdsa),
    };

    let problems = settings.problems();
    problems.iter().map(|problem| format!("{:?}", problem.effect)).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_bad_setting_is_found_and_its_remedy_resolves_it() {
    let lines = include_str!("cases.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let columns: Vec<_> = line.split(" | ").collect();
        let [version, flags, effect, remedy] = columns[..] else { panic!("{line}") };
        assert_eq!(effects(version, flags), effect, "{line}");

        let version = if remedy.contains('=') { version } else { remedy };
        assert_eq!(effects(version, &format!("{flags} {remedy}")), "", "{line}");
    }
}
