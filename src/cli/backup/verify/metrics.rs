//! The results of `backup verify`, for the textfile collector of Prometheus.

use crate::base::finding::Finding;
use crate::cli::args::Verify;
use crate::cli::backup::verify::Checked;
use crate::cli::file;
use crate::report::gauges::{Gauges, label};

/// Replaces the file of `--metrics` in one step, so that the collector never reads half of it.
pub(super) fn write(asked: &Verify, all: &[Checked<'_>], now: i64) -> Result<(), Finding> {
    let Some(path) = &asked.metrics else { return Ok(()) };
    let mut page = Gauges::default();
    for Checked { argument, file, result } in all {
        let cluster = file.as_ref().and_then(|file| file.cluster.clone()).unwrap_or_default();
        page.common = vec![
            // The collector refuses equal series, also from two files.
            label("check", if asked.restore { "restore" } else { "verify" }),
            label("cluster", cluster.name),
            label("cluster_id", cluster.id.unwrap_or_default()),
            label("path", argument.display()),
        ];
        page.gauge("backup_ok", "Whether the backup has passed the check.");
        page.sample(&[], u8::from(result.is_ok()));
        page.gauge("backup_checked_timestamp_seconds", "When the backup was checked.")
            .sample(&[], now);
        if let Some(time) = file.as_ref().and_then(|file| file.taken_at) {
            page.gauge("backup_timestamp_seconds", "When the backup was taken.").sample(&[], time);
        }
        if let Ok(backup) = result {
            page.gauge("backup_bytes", "The size of the backup's database.")
                .sample(&[], backup.bytes);
            page.gauge("backup_keys", "The keys in the backup.").sample(&[], backup.keys);
        }
    }
    file::replace(path, &page.text(), 0o644)
}
