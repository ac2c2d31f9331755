//! The name under which a recovery keeps the data of the lost cluster.

use crate::model::cluster::member::ClusterId;

/// The name that a recovery gives to the `member` directory and to a separate WAL directory
/// (`remove_data/put_aside_for_recovery.sh`). Both are renamed in place, because the data directory may be a mount
/// point.
pub(crate) fn aside(name: &str, cluster: ClusterId) -> String {
    format!("{}.{cluster}", name.trim_end_matches('/'))
}
