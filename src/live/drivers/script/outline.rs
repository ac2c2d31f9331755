//! What a script does, in a few lines. The operator reads this instead of the script.

use crate::base::text::Text;
use crate::live::drivers::script::ScriptInputs;
use crate::model::cluster::op::{Op, Origin};
use crate::model::evidence::secret_values::WITHHELD;
use crate::plan::job::Job;

const STOP: &str = "Stop etcd, and disable it at boot.";
const KEEP_DOWN: &str = "Make sure that etcd is stopped, and cannot start again.";

/// Lists what a job's script does on its host, in order.
pub(super) fn outline(job: &Job, host: &ScriptInputs) -> Vec<Text> {
    let name = job.name();
    let data = match &job.place().data_dir {
        Some(path) => format!("the data directory `{path}`"),
        None => "the data directory".to_owned(),
    };
    let is_own = format!("Check that {data} belongs to `{name}`.");

    let lines = match job.op() {
        Op::Start { .. } if job.is_new() => {
            start(host, format!("Check that {data} is empty."), "Enable and start etcd.")
        }
        Op::Start { .. } => start(host, is_own, "Enable and start etcd."),
        Op::Restart { version: None, .. } => start(host, is_own, "Restart etcd."),
        Op::Restart { version: Some(version), .. } => {
            start(host, is_own, &format!("Restart etcd, which must have version {version}."))
        }
        Op::Stop { .. } => vec![is_own, STOP.to_owned()],
        Op::Wipe { .. } => {
            vec![is_own, KEEP_DOWN.to_owned(), "Delete that data, with its WAL.".to_owned()]
        }
        Op::PutAside { .. } => vec![
            KEEP_DOWN.to_owned(),
            format!(
                "Rename the directory `member` in {data}, and any WAL directory. Nothing is deleted."
            ),
        ],
        Op::MoveData { from, .. } => vec![
            format!("Make sure that etcd on `{}` is stopped, and cannot start again.", from.host),
            format!("Copy its data into {data}. Any data there is renamed to `member.old-TIME`."),
            "Rename the original to `member.moved-away`.".to_owned(),
        ],
        Op::Restore { from: Origin::Backup { path, .. }, .. } => {
            vec![format!("Restore the backup `{path}` into {data}, as a new cluster.")]
        }
        Op::Restore { from: Origin::Log, .. } => {
            vec![format!("Restore the renamed data into {data}, as a new cluster.")]
        }
        Op::ForceNewCluster { .. } => vec![
            is_own,
            "Run etcd once on the loopback address, with `--force-new-cluster`.".to_owned(),
        ],
        // Steps that use etcd's API have no script, and a reboot has its own outline.
        _ => Vec::new(),
    };

    lines.into_iter().map(Text::from).collect()
}

pub(super) fn of_reboot(job: &Job) -> Vec<Text> {
    vec![
        format!("Check that the data directory belongs to `{}`.", job.name()).into(),
        "Check that etcd starts at boot, with the same version and without `force-new-cluster`."
            .into(),
        "Reboot the host.".into(),
    ]
}

fn start(host: &ScriptInputs, check: String, start: &str) -> Vec<String> {
    let settings = if host.may_write_settings {
        "Write these settings into etcd's environment file. Keep any listeners on localhost:"
    } else {
        "Check that etcd has these settings:"
    };

    let mut lines = vec![check, settings.to_owned()];
    lines.extend(host.settings.iter().map(|(name, value)| format!("  `{name}={value}`")));
    if host.may_write_settings && host.settings.values().any(|value| value == WITHHELD) {
        lines.push("Make that file readable only by its owner.".to_owned());
    }
    lines.push(start.to_owned());
    lines
}
