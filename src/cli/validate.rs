//! `etcdplan validate`: reports every problem in topology files, with its location.

use serde_json::json;

use crate::cli::args::{Validate, ValidateFormat};
use crate::cli::console::Console;
use crate::cli::{Exit, file};
use crate::finding::Finding;
use crate::report::{Report, failure, github};
use crate::text::Text;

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
        console.print_json(&format!("{:#}\n", json!({ "findings": all })))?;
    }
    Ok(Exit::after(&all))
}
