//! Changes over ssh that are stopped after every step.

use crate::bed::folder;
use crate::stories::{etcdplan, members, topology};

/// The new h3 takes the host of the old one, first with the file and then with a saved plan.
pub(crate) fn a_replacement_continues() {
    let (file, saved) =
        (topology().display().to_string(), folder().join("plan.json").display().to_string());
    let h3 =
        || members().lines().find(|line| line.contains(", h3,")).map(|line| line[..12].to_owned());
    for source in [&["-f", &file, "--replace", "h3"][..], &[&saved]] {
        let (plan, _) = etcdplan(
            &["plan", "-f", &file, "--replace", "h3", "-o", &saved, "--format", "json"],
            0,
        );
        let plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
        let mut ids = vec![h3()];
        for step in 1..=plan["summary"]["steps"].as_u64().unwrap() {
            etcdplan(&[&["apply", "--yes", "--until", &step.to_string()], source].concat(), 0);
            ids.push(h3());
        }
        ids.dedup();
        assert!(matches!(&ids[..], [Some(old), None, Some(new)] if old != new), "{ids:?}");
        etcdplan(&["plan", "-f", &file, "--detailed-exitcode"], 0);
    }
}
