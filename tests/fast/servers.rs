//! etcd's responses to membership calls, in `servers.txt`. This test checks the simulated servers, and
//! `tests/live/refusals.rs` checks real ones.

use etcdplan::internal::Severity;

use crate::simulated_servers::Servers;
use crate::{action, cluster};

#[test]
fn simulated_servers_refuse_what_real_ones_refuse() {
    let stories = include_str!("servers.txt");
    let mut servers = Servers::default();
    let told = stories.lines().map(|line| {
        if line.starts_with("voters") {
            servers = cluster(line).into();
        }
        let Some(deed) = line.strip_prefix("  ") else { return format!("{line}\n") };
        let (deed, is_call) = deed.split_once(": ").map_or((deed, false), |(call, _)| (call, true));
        if deed == "6 s later" {
            servers.settle();
            return format!("{line}\n");
        }
        match servers.perform(&action(deed)) {
            Ok(()) if is_call => format!("  {deed}: done\n"),
            Ok(()) => {
                servers.catch_up();
                format!("{line}\n")
            }
            Err(finding) if finding.severity == Severity::NotYet => {
                format!("  {deed}: not yet, {}\n", finding.message.as_str())
            }
            Err(finding) => format!("  {deed}: refused, {}\n", finding.message.as_str()),
        }
    });
    let told: String = told.collect();
    crate::compare("servers.txt", stories, &told);
}
