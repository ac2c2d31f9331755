//! The status of many clusters, with one line for each.

use crate::base::finding::Finding;
use crate::model::evidence::alarms::MemberAlarm;
use crate::plan::step_safety::unfinished_apply;
use crate::report::aligned::aligned;
use crate::report::status::hosts::{self, HostStatus};
use crate::report::text::paint;
use crate::report::{Cell, ClusterStatus, Column, Row, Section, Sign, code, counted, spare_voters};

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
    /// The hosts of a cluster in which no member answers. Empty without `--hosts`.
    pub silent_hosts: Vec<HostStatus>,
}

impl FleetClusterStatus {
    /// Renders a table with one line for each cluster, and one of any hosts. Lines are not wrapped, so that `grep`
    /// prints a whole cluster.
    pub(crate) fn table(all: &[Self]) -> String {
        let mut columns = vec![Column::Text("cluster"), Column::Text("file")];
        columns.extend(["voters", "can lose", "etcd"].map(Column::Number));
        columns.push(Column::Text("state"));
        let section = Section::new("Clusters", columns, all.iter().map(Self::row));

        let tables = [section].into_iter().chain(Self::host_table(all));
        let tables = tables.map(|table| aligned(&table, usize::MAX, paint).concat().join("\n"));
        let lines = tables.collect::<Vec<_>>().join("\n\n");
        let healthy = all.iter().filter(|file| file.problems().is_empty()).count();
        format!("{lines}\n\nHealthy: {healthy} of {}.\n", counted(all.len(), "cluster"))
    }

    /// Builds one table of all clusters' hosts. Returns `None` if no host was read.
    fn host_table(all: &[Self]) -> Option<Section> {
        let tables = all.iter().filter_map(|cluster| {
            let hosts = cluster.status.as_ref().map_or(&cluster.silent_hosts, |it| &it.hosts);
            let mut table = hosts::section(hosts)?;
            table.columns.insert(0, Column::Text("file"));
            for row in &mut table.rows {
                row.cells.insert(0, code(&cluster.file).into());
            }
            Some(table)
        });
        tables.reduce(|mut table, next| {
            table.rows.extend(next.rows);
            table
        })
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
            let is_new = |it: &Finding| status.warnings.iter().all(|own| own.code != it.code);
            let unfinished = unfinished_apply(&status.live).filter(is_new).into_iter();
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
    let can_lose = spare_voters(standing.can_lose(), false);
    [format!("{}/{}", standing.healthy, standing.voters).into(), can_lose, version.into()]
}

/// Formats the first finding, and the number of the others.
fn first_of(findings: &[Finding]) -> Option<String> {
    let (first, others) = findings.split_first()?;
    let more =
        if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
    Some(format!("{} [{}]{more}", first.message.as_str(), first.code))
}
