//! Whether SELinux lets systemd run etcd, and lets etcd use its files.

use crate::base::finding::Finding;
use crate::base::help::Hint;
use crate::model::evidence::hosts::{FileAccess, SelinuxDenial};
use crate::planner::host_readiness::start_obstacles::StartContext;

pub(super) fn allows_the_start(start: &StartContext<'_>) -> Vec<Finding> {
    let denials = start.facts.readiness.selinux.denials.iter();
    let lasting =
        denials.filter(|denial| denial.access != FileAccess::Run || !start.awaits_install);
    lasting.map(|denial| refusal(start, denial)).collect()
}

pub(super) fn gap(start: &StartContext<'_>) -> Option<String> {
    let gap = "what SELinux allows: its policy could not be asked about this unit";
    start.facts.readiness.selinux.is_incomplete.then(|| gap.to_owned())
}

fn refusal(start: &StartContext<'_>, denial: &SelinuxDenial) -> Finding {
    let SelinuxDenial { access, path, label, domain, mislabelled } = denial;
    let action = match access {
        FileAccess::Run => "systemd run",
        FileAccess::Read => "etcd read",
        FileAccess::Write => "etcd write to",
    };
    let help = match mislabelled {
        Some(path) => {
            Hint::default().run_on_host(format!("sudo restorecon -RF {}", shell_words::quote(path)))
        }
        None => {
            Hint::new("give that path the label of etcd's own files: see `etcdplan explain E0512`")
        }
    };

    start
        .refusal(format!("SELinux does not let {action} `{path}`"))
        .detail(format!("the policy denies `{domain}` that access to the label `{label}`"))
        .help(help)
}
