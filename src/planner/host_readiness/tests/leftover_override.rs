//! Overrides that the file no longer has, on a host that joins again or on the peer that it inherits from.

use super::fixture::Bed;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::originals::HostOriginal;
use crate::planner::host_readiness::preflight::review;

const KEY: &str = "ETCD_SNAPSHOT_COUNT";

/// Gives a host the value 5000, which an apply wrote over `original`.
fn override_on(bed: &mut Bed, host: usize, original: &str, is_overwritten: bool) {
    bed.store(host, KEY, "5000");
    let original = HostOriginal { value: original.to_owned(), is_overwritten };
    bed.host(host).originals.insert(SettingName::named(KEY), original);
}

/// Returns the value that the plan writes, after checking that `apply` would write it too.
fn written(bed: &Bed) -> Option<String> {
    let planned = bed.review();
    let applied = review(&bed.plan(), &bed.hosts, Some(&planned.settings));
    assert_eq!((applied.findings, applied.settings), (planned.findings, planned.settings));
    bed.written().iter().find_map(|line| Some(line.strip_prefix(KEY)?.strip_prefix('=')?.into()))
}

#[test]
fn a_reused_host_gets_its_original_back() {
    for original in ["", "20000"] {
        let mut bed = Bed::replacement();
        override_on(&mut bed, 4, original, false);
        assert_eq!(written(&bed).as_deref(), Some(original));
    }
}

#[test]
fn a_reused_host_without_an_original_inherits_like_a_fresh_one() {
    let mut bed = Bed::replacement();
    override_on(&mut bed, 4, "", false);
    bed.store(3, KEY, "20000");
    assert_eq!(written(&bed).as_deref(), Some("20000"));
}

#[test]
fn an_override_is_not_inherited_from_the_member_that_leaves() {
    let mut bed = Bed::replacement();
    override_on(&mut bed, 3, "", false);
    assert_eq!(written(&bed), None);
}

#[test]
fn a_value_stays_if_the_file_has_it_or_someone_else_wrote_it() {
    let mut bed = Bed::replacement();
    override_on(&mut bed, 4, "", true);
    assert_eq!(written(&bed), None);

    override_on(&mut bed, 4, "", false);
    bed.ask_for(KEY, "5000");
    assert_eq!(written(&bed), None);
}
