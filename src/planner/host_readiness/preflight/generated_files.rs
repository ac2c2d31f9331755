//! Warns before the plan edits a file that a configuration tool manages.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::text::listed;
use crate::model::evidence::hosts::MemberChanges;
use crate::planner::host_readiness::preflight::PreflightChecker;

impl PreflightChecker<'_> {
    /// Returns a warning for each generated file that the plan writes to. kubespray's file has a warning of its own.
    pub(super) fn of_generated_files(&self, written: &[MemberChanges]) -> Vec<Finding> {
        let mut edited = BTreeMap::<_, BTreeSet<_>>::new();
        for MemberChanges { member, host, changes, .. } in written {
            let start = self.jobs.iter().find(|job| job.starts() && job.member == *member);
            let Some(facts) = start.and_then(|start| self.facts(start).ok()) else { continue };
            for file in &facts.generated_files {
                let is_of_kubespray =
                    facts.kubespray_file().is_some_and(|it| it.path() == file.path);
                if !is_of_kubespray && changes.iter().any(|change| change.place.file == file.path) {
                    edited.entry((&file.path, &file.tool)).or_default().insert(format!("`{host}`"));
                }
            }
        }

        let warnings = edited.into_iter().map(|((path, tool), hosts)| {
            let tool = tool.as_deref().unwrap_or("another tool");
            Code::EditsGeneratedFile
                .warning(format!("the next run of {tool} may undo the edit of `{path}`"))
                .detail(format!("on {}, its header says that it is generated", listed(hosts)))
                .help("make the same change in that tool's inventory or template")
        });
        warnings.collect()
    }
}
