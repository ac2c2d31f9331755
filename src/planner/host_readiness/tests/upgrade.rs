//! The checks of the hosts for a change of version.

use super::fixture::Bed;
use crate::base::version::Version;
use crate::model::etcd_config::{SettingName, SettingSyntax};

/// All hosts have this version, and the file names it.
fn upgrade(mut bed: Bed, version: &str) -> Bed {
    bed.topology.cluster.version = version.parse().ok();
    for number in 1..=3 {
        let readiness = &mut bed.host(number).readiness;
        match &mut readiness.images {
            Some(images) => images.push(format!("registry/etcd:{version}-0")),
            None => readiness.version = version.parse().ok(),
        }
    }
    bed
}

fn codes(bed: &Bed) -> Vec<String> {
    let codes = bed.review().findings.into_iter().map(|finding| finding.code.to_string());
    codes.filter(|code| code != "W0514").collect()
}

fn store_flag(bed: &mut Bed, name: &'static str, value: &str) {
    bed.store(1, name, value);
    bed.stored(1).get_mut(&SettingName::named(name)).unwrap().place.syntax =
        SettingSyntax::ExecStart;
}

#[test]
fn a_removed_flag_is_refused_and_a_removed_variable_is_told() {
    for bed in [Bed::new("m1 m2 m3"), Bed::new("m1 m2 m3").with_pods()] {
        let mut bed = upgrade(bed, "3.6.16");
        store_flag(&mut bed, "ETCD_ENABLE_V2", "false");
        store_flag(&mut bed, "ETCD_EXPERIMENTAL_MEMORY_MLOCK", "true");
        bed.store(2, "ETCD_EXPERIMENTAL_ENABLE_V2V3", "/v2");
        bed.store(3, "ETCD_V2_DEPRECATION", "not-yet");
        assert_eq!(codes(&bed), ["E0526", "E0526", "W0526"], "{}", bed.findings());
        for name in ["ETCD_ENABLE_V2", "ETCD_EXPERIMENTAL_ENABLE_V2V3", "ETCD_V2_DEPRECATION"] {
            bed.assert_finds(&format!("`{name}: \"\"`"));
            bed.ask_for(name, "");
        }
        assert_eq!(codes(&bed), [""; 0]);
    }
}

#[test]
fn a_proxy_setting_matters_only_as_a_flag() {
    let mut bed = upgrade(Bed::new("m1 m2 m3"), "3.6.16");
    bed.store(2, "ETCD_PROXY", "off");
    store_flag(&mut bed, "ETCD_PROXY", "off");
    bed.assert_finds("remove that flag on the host");

    bed.store(1, "ETCD_PROXY", "");
    assert_eq!(codes(&bed), [""; 0]);
}

#[test]
fn an_experimental_flag_is_told_its_successor() {
    let mut bed = upgrade(Bed::new("m1 m2 m3").with_pods(), "3.7.3");
    bed.live.members.iter_mut().for_each(|member| member.version = "3.6.16".parse().ok());
    store_flag(&mut bed, "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "true");
    store_flag(&mut bed, "ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s");
    for (old, new, value) in [
        ("INITIAL_CORRUPT_CHECK", "ETCD_FEATURE_GATES", "InitialCorruptCheck=true"),
        ("WATCH_PROGRESS_NOTIFY_INTERVAL", "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s"),
    ] {
        bed.assert_finds(&format!("`{new}: \"{value}\"`"));
        bed.ask_for(&format!("ETCD_EXPERIMENTAL_{old}"), "");
        bed.ask_for(new, value);
    }
    // The running etcd binary comes from the old image.
    bed.host(1).readiness.rejection = Some("flag provided but not defined: -feature-gates".into());
    assert_eq!(codes(&bed), [""; 0]);
}

#[test]
fn a_variable_of_the_file_must_keep_its_effect() {
    const CHECK: &str = "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK";
    let with = |runs: &str, to, env: &[(&str, &str)]| {
        let mut bed = upgrade(Bed::new("m1 m2 m3"), to);
        bed.live.members.iter_mut().for_each(|member| member.version = runs.parse().ok());
        for (name, value) in env {
            bed.ask_for(name, value);
        }
        let findings = bed.plan_from(&bed.recording()).findings;
        let codes = findings.into_iter().map(|finding| finding.code.to_string());
        codes.filter(|code| code.ends_with("0526")).collect::<Vec<_>>()
    };

    assert_eq!(with("3.6.16", "3.7.3", &[(CHECK, "true")]), ["E0526"; 3]);
    assert_eq!(with("3.6.16", "3.7.3", &[(CHECK, "")]), [""; 0]);
    let gate = ("ETCD_FEATURE_GATES", "InitialCorruptCheck=true");
    assert_eq!(with("3.6.16", "3.7.3", &[(CHECK, "true"), gate]), ["W0526"; 3]);
    assert_eq!(with("3.5.30", "3.6.16", &[("ETCD_ENABLE_V2", "true")]), ["E0526"; 3]);
    assert_eq!(with("3.5.30", "3.6.16", &[("ETCD_ENABLE_V2", "false")]), ["W0526"; 3]);
}

#[test]
fn no_start_skips_a_minor_version() {
    let mut bed = upgrade(Bed::new("m1 m2 m3"), "3.6.16");
    bed.host(2).readiness.version = "3.7.3".parse().ok();
    let findings = bed.findings();
    assert!(
        findings.contains("3.7.3 is installed") && !findings.contains("to plan that"),
        "{findings}"
    );

    let mut bed = Bed::replacement();
    bed.host(4).readiness.version = "3.7.3".parse().ok();
    bed.assert_finds("m4 must run etcd 3.5.30");
    bed.host(4).readiness.version = "3.6.16".parse().ok();
    assert_eq!(codes(&bed), ["E0374"], "{}", bed.findings());
}

#[test]
fn a_dead_member_does_not_come_back_with_a_later_minor_version() {
    let mut bed = Bed::restart();
    let dead = &mut bed.live.members[2];
    (dead.health, dead.version) = (crate::model::cluster::member::Health::Dead, None);
    bed.host(3).readiness.version = "3.6.16".parse().ok();
    bed.assert_finds("m3 would start with etcd 3.6.16, but the cluster has 3.5");
}

#[test]
fn a_peer_with_a_later_binary_does_not_spread_it() {
    let mut bed = Bed::replacement();
    bed.host(1).readiness.version = "3.6.16".parse().ok();
    bed.assert_lacks("is needed");
}

#[test]
fn the_bugs_of_a_version_that_only_a_host_shows_are_told() {
    let mut bed = Bed::replacement();
    bed.host(4).readiness.version = "3.5.2".parse().ok();
    for peer in 1..=3 {
        bed.host(peer).readiness.version = "3.5.1".parse().ok();
    }
    assert_eq!(codes(&bed), ["W0304"], "{}", bed.findings());
}

/// The members go back to an older etcd, and the first one has these flags.
fn going_back(mut bed: Bed, runs: &str, to: &str, flags: &[(&'static str, &str)]) -> Bed {
    bed = upgrade(bed, to);
    bed.live.members.iter_mut().for_each(|member| member.version = runs.parse().ok());
    // The cluster is still on the older minor version, so restarts suffice.
    bed.live.version = to.parse().ok().map(|to| Version { patch: 0, ..to });
    for (name, value) in flags {
        store_flag(&mut bed, name, value);
    }
    bed
}

#[test]
fn a_flag_that_the_older_etcd_lacks_is_refused_with_its_older_form() {
    let flags = [
        ("ETCD_FEATURE_GATES", "InitialCorruptCheck=true"),
        ("ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s"),
    ];
    for bed in [Bed::new("m1 m2 m3"), Bed::new("m1 m2 m3").with_pods()] {
        let mut bed = going_back(bed, "3.6.16", "3.5.30", &flags);
        assert_eq!(codes(&bed), ["E0526"; 2], "{}", bed.findings());
        for (name, value) in [
            ("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "true"),
            ("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s"),
        ] {
            bed.assert_finds(&format!("`{name}: \"{value}\"`"));
            bed.ask_for(name, value);
        }
        for (name, _) in flags {
            bed.ask_for(name, "");
        }
        assert_eq!(codes(&bed), [""; 0]);
    }
}

#[test]
fn an_older_patch_lacks_flags_and_an_older_minor_version_lacks_gates() {
    let pods = || Bed::new("m1 m2 m3").with_pods();
    let tls = [("ETCD_TLS_MIN_VERSION", "TLS1.3")];
    let findings = going_back(pods(), "3.5.30", "3.5.7", &tls).findings();
    assert!(findings.contains("with which etcd 3.5.7 does not start"), "{findings}");
    assert_eq!(codes(&going_back(pods(), "3.5.30", "3.5.8", &tls)), [""; 0]);

    // etcd rejects an unknown gate in a variable too.
    let mut bed = going_back(pods(), "3.7.3", "3.6.16", &[]);
    bed.store(1, "ETCD_FEATURE_GATES", "InitialCorruptCheck=true");
    bed.store(2, "ETCD_FEATURE_GATES", "InitialCorruptCheck=true,PriorityRequest=false");
    assert_eq!(codes(&bed), ["E0526"], "{}", bed.findings());
}

#[test]
fn a_binary_that_was_replaced_under_a_running_member_is_named() {
    let with_installed = |version: &str| {
        let mut bed = Bed::new("m1 m2 m3");
        bed.live.version = "3.5.0".parse().ok();
        bed.topology.cluster.version = "3.5.30".parse().ok();
        bed.host(2).readiness.version = version.parse().ok();
        bed
    };

    assert_eq!(with_installed("3.5.30").findings(), "");
    with_installed("3.5.16")
        .assert_finds("etcd 3.5.16 is installed, but `cluster.version` is 3.5.30");
    with_installed("3.4.23").assert_finds(
        "W0520: `10.0.0.2`: etcd 3.4.23 is installed, which cannot open data of etcd 3.5",
    );
}
