//! Runs a command for each cluster in turn, and prints each result as soon as it is known.

use serde_json::{Value, json};

use crate::base::amount::now;
use crate::base::finding::Finding;
use crate::base::text::listed;
use crate::cli::console::Console;
use crate::cli::file::LoadedTopology;
use crate::cli::fleet::{Fleet, FleetFile};
use crate::cli::{Exit, activity};
use crate::report::{OUTPUT_VERSION, code, diagnostics};

impl Fleet {
    /// Runs `command` for every cluster, even if some fail, and returns the worst exit code.
    ///
    /// With `--format json`, each cluster gets one line. So a `command` that has printed its document must report any
    /// further error itself, instead of returning it.
    pub(in crate::cli) async fn one_at_a_time(
        &self,
        console: Console,
        mut command: impl AsyncFnMut(&LoadedTopology, Console) -> Result<Exit, Vec<Finding>>,
    ) -> Result<Exit, Vec<Finding>> {
        let duplicates = self.duplicates(&[]);
        let (mut exits, mut failed) = (Vec::new(), Vec::new());

        for file in self.clusters() {
            let console = console.for_file(&file.path);
            console.early_result(format!("{}:", code(file.path.display())));
            activity::begin("Reading the cluster");

            let running = async { command(file.wanted()?, console).await };
            let exit = match Box::pin(running).await {
                Ok(exit) => exit,
                Err(why) if console.reports_json => {
                    console.print_document(&failure_document(file, &why))?;
                    Exit::after(&why)
                }
                Err(why) => console.fail(&why),
            };
            let exit = Exit::worst(&[exit, console.fail(duplicates.finding(file).as_slice())]);

            exits.push(exit);
            failed.extend((exit != Exit::Done).then(|| code(file.path.display())));
        }

        if !failed.is_empty() {
            console.early_result(format!("These clusters need attention: {}.", listed(failed)));
        }
        Ok(Exit::worst(&exits))
    }
}

/// Returns the JSON document of a cluster for which a command has no result.
pub(in crate::cli) fn failure_document(file: &FleetFile, why: &[Finding]) -> Value {
    json!({
        "formatVersion": OUTPUT_VERSION,
        "clusterName": file.wanted().ok().map(|wanted| &wanted.topology.cluster.name),
        "observedAt": now(),
        "diagnostics": diagnostics(why),
    })
}
