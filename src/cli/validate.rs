//! `etcdplan validate`: reports every problem in topology files, with its location.

use serde_json::json;

use crate::base::finding::{Code, Finding, FindingSet};
use crate::base::text::Text;
use crate::cli::Exit;
use crate::cli::args::{ValidateArgs, ValidateFormat};
use crate::cli::console::Console;
use crate::cli::fleet::Fleet;
use crate::model::topology::TopologyContents;
use crate::planner::likely_mistakes::invalid_settings::{fail_validation, problems_in};
use crate::report::{Report, diagnostics, failure, github};

pub(super) fn run(args: &ValidateArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let paths = [&args.files[..], &args.file].concat();
    let fleet = Fleet::for_change(&paths, args.recursive)?;
    // Without `--recursive`, the files may be alternatives for one cluster.
    let duplicates = args.recursive.then(|| fleet.duplicates(&[]));
    let mut all = Vec::from_iter(fleet.skipped_folders.clone());
    all.extend(args.recursive.then(|| fleet.find_order(&paths).err()).flatten());
    if args.format != ValidateFormat::Json {
        console.report(&all);
    }

    let mut reported = FindingSet::default();
    for read in &fleet.files {
        let file = Text::from(read.path.display());
        let (mut verdict, mut findings) = match &read.contents {
            Ok(TopologyContents::Cluster(wanted)) => {
                let mut findings = wanted.warnings.clone();
                findings.extend(problems_in(&wanted.topology));
                ("valid", findings)
            }
            Ok(TopologyContents::Shared { warnings }) => {
                ("valid as a shared file", warnings.clone())
            }
            Err(findings) => ("invalid", findings.clone()),
        };
        fail_validation(&mut findings);
        if findings.iter().any(|finding| finding.is(Code::InvalidSettingInFile)) {
            verdict = "invalid";
        }
        if let Some(refusal) = duplicates.as_ref().and_then(|all| all.finding(read)) {
            verdict = "refused";
            findings.push(refusal);
        }

        // Every file that extends a shared file has the findings of that file.
        findings.retain(|finding| finding.at.is_empty() || !reported.contains(finding));
        for finding in findings.iter().filter(|finding| !finding.at.is_empty()) {
            reported.insert(finding);
        }
        match args.format {
            ValidateFormat::Text => {
                console.report(&findings);
                console.print(&format!("{}: {verdict}\n", file.as_str()))?;
            }
            ValidateFormat::Github => {
                let report = failure(file.as_str(), &findings);
                console.print(&github(&Report { headline: verdict.into(), ..report }))?;
            }
            ValidateFormat::Json => {}
        }
        all.extend(findings);
    }

    if args.format == ValidateFormat::Json {
        console.print_document(&json!({ "findings": all, "diagnostics": diagnostics(&all) }))?;
    }
    Ok(Exit::after(&all))
}
