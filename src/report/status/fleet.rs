//! The status of many clusters, with one line for each.

use serde_json::{Value, json};

use crate::base::finding::Finding;
use crate::etcd::MemberAlarm;
use crate::report::aligned::aligned;
use crate::report::text::paint;
use crate::report::{
    Cell, ClusterStatus, Column, Depth, OUTPUT_VERSION, Row, Section, SectionKind, Sign, can_lose,
    code, counted, diagnostics,
};
use crate::safety::unfinished_apply;

/// The status of one topology file's cluster, in a command with several files.
#[derive(Debug)]
pub(crate) struct FleetClusterStatus {
    pub file: String,
    /// The cluster's name, or `None` if the file is invalid.
    pub name: Option<String>,
    /// The cluster's status, or the errors that prevented reading it.
    pub status: Result<ClusterStatus, Vec<Finding>>,
    /// The cluster's alarms. They are fetched only for the Prometheus format.
    pub alarms: Vec<MemberAlarm>,
}

impl FleetClusterStatus {
    /// Renders a table with one line for each cluster. Lines are not wrapped, so that `grep` prints a whole cluster.
    pub(crate) fn table(all: &[Self]) -> String {
        let mut columns = vec![Column::Text("cluster"), Column::Text("file")];
        columns.extend(["voters", "can lose", "etcd"].map(Column::Number));
        columns.push(Column::Text("state"));
        let rows = all.iter().map(Self::row).collect();
        let section = Section {
            kind: SectionKind::Table,
            title: "Clusters",
            depth: Depth::Normal,
            columns,
            rows,
        };

        let lines = aligned(&section, usize::MAX, paint).concat().join("\n");
        let healthy = all.iter().filter(|file| file.problems().is_empty()).count();
        format!("{lines}\n\nHealthy: {healthy} of {}.\n", counted(all.len(), "cluster"))
    }

    /// Returns the cluster's JSON status with a `file` field. A cluster without a status has `diagnostics` instead.
    pub(crate) fn document(&self, now: &str) -> Value {
        let mut document = match &self.status {
            Ok(status) => json!(status.document()),
            Err(findings) => json!({
                "formatVersion": OUTPUT_VERSION,
                "clusterName": self.name,
                "observedAt": now,
                "diagnostics": diagnostics(findings),
            }),
        };

        if let Value::Object(fields) = &mut document {
            fields.insert("file".into(), json!(self.file));
        }
        document
    }

    fn row(&self) -> Row {
        let name = self.name.as_ref().map_or("-".to_owned(), code);
        let mut cells: Vec<Cell> = vec![name.into(), code(&self.file).into()];
        cells.extend(self.status.as_ref().map_or_else(|_| ["-"; 3].map(Cell::from), numbers));
        cells.push(self.state());
        Row::new(Sign::Same, cells)
    }

    fn state(&self) -> Cell {
        if let Some(problems) = first_of(self.problems()) {
            return Cell { text: problems.into(), is_alarming: true };
        }

        let warnings = self.status.as_ref().ok().and_then(|status| {
            let unfinished = unfinished_apply(&status.live).into_iter();
            let all = unfinished.chain(status.data.warning()).chain(status.warnings.clone());
            first_of(&all.collect::<Vec<_>>())
        });
        warnings.map_or("healthy".into(), |warnings| format!("healthy, but {warnings}").into())
    }

    fn problems(&self) -> &[Finding] {
        let (Ok(ClusterStatus { findings, .. }) | Err(findings)) = &self.status;
        findings
    }
}

fn numbers(ClusterStatus { live, .. }: &ClusterStatus) -> [Cell; 3] {
    let standing = live.standing();
    let versions = || live.members.iter().filter_map(|member| member.version);
    let version = match versions().min().zip(versions().max()) {
        Some((oldest, newest)) if oldest != newest => format!("{oldest} to {newest}"),
        Some((only, _)) => only.to_string(),
        None => "-".to_owned(),
    };
    [format!("{}/{}", standing.healthy, standing.voters).into(), can_lose(standing), version.into()]
}

/// Formats the first finding, and the number of the others.
fn first_of(findings: &[Finding]) -> Option<String> {
    let (first, others) = findings.split_first()?;
    let more =
        if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
    Some(format!("{} [{}]{more}", first.message.as_str(), first.code))
}
