//! The results of `backup verify`, for the textfile collector of Prometheus.

use std::fs::File;
use std::io::Read as _;

use crate::base::finding::{Code, Finding};
use crate::cli::args::VerifyArgs;
use crate::cli::backup::verify::BackupCheckResult;
use crate::cli::file;
use crate::report::gauges::{Gauges, label};

/// Refuses to overwrite a file that holds something other than metrics. In `--metrics backups/*.db`, the flag would
/// take the first backup as its value.
pub(super) fn check_is_replaceable(asked: &VerifyArgs) -> Result<(), Finding> {
    let Some(path) = &asked.metrics else { return Ok(()) };
    if !file::can_be_read_again(path) || path.starts_with("/dev/stdout") {
        return Ok(());
    }

    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(7).read_to_end(&mut start));
    if read.is_ok() && b"# HELP ".starts_with(&start) {
        return Ok(());
    }

    let message = format!("`--metrics` would replace `{}`, which holds no metrics", path.display());
    Err(Code::FileExists.error(message).help("name another file"))
}

/// Writes the results to the `--metrics` file, if one is given. The write is atomic, so that the collector never reads
/// a partial file.
pub(super) fn write(
    asked: &VerifyArgs,
    all: &[BackupCheckResult<'_>],
    now: i64,
) -> Result<(), Finding> {
    let Some(path) = &asked.metrics else { return Ok(()) };

    let mut page = Gauges::default();
    for BackupCheckResult { argument, file, result } in all {
        let cluster = file.as_ref().and_then(|file| file.cluster.clone()).unwrap_or_default();
        page.common = vec![
            // The collector rejects duplicate series even across files, so this label tells the two checks apart.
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
