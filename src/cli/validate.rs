//! `etcdplan validate`: reports every problem in topology files, with its location.

use serde_json::json;

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cli::args::{Validate, ValidateFormat};
use crate::cli::console::Console;
use crate::cli::{Exit, file};
use crate::report::{Report, diagnostics, failure, github};

pub(super) fn run(args: &Validate, console: Console) -> Result<Exit, Vec<Finding>> {
    let mut all = Vec::new();
    for path in file::topologies(&args.files)? {
        let file = Text::from(path.display());
        let (verdict, findings) = match file::topology(&path) {
            Ok(wanted) => ("valid", wanted.warnings),
            Err(findings) => ("invalid", findings),
        };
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
        let document = json!({ "findings": all, "diagnostics": diagnostics(&all) });
        console.print_json(&format!("{document:#}\n"))?;
    }
    Ok(Exit::after(&all))
}
