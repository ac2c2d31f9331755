//! Checks for limits that block writes. etcd validates none of them, and keeps serving reads.

use super::SettingEffect::{BlocksRequests, Risky};
use super::{MemberSettings, SettingProblem};

/// The smallest encoded put: a one-byte key, no value, and the request id that etcd adds.
const SMALLEST_WRITE_BYTES: u64 = 16;

/// A request limit at or below which a run is certain to fail, because every progress record is larger.
const TOO_SMALL_FOR_RECORDS: u64 = 1024;

/// The largest usable limit. etcd converts its limits to signed integers, so a larger one becomes negative.
const LARGEST_LIMIT: u64 = i64::MAX.unsigned_abs();

/// The bytes that etcd adds to the request limit before converting it to a signed integer (`grpcOverheadBytes`).
const GRPC_OVERHEAD_BYTES: u64 = 512 << 10;

/// The size below which a quota or a request limit was probably meant in KiB, MiB or GiB.
const SMALL_BYTES: u64 = 128 << 10;

/// The smallest reasonable limit on operations or streams. Ordinary clients can exceed a lower one.
const SMALL_COUNT: u64 = 16;

pub(super) fn problems(settings: &MemberSettings) -> Vec<SettingProblem> {
    let rules = [request_size, transaction_size, streams, quota];
    rules.iter().filter_map(|rule| rule(settings)).collect()
}

/// Checks the request size limit, which `processInternalRaftRequestOnce` in `etcdserver/v3_server.go` enforces.
fn request_size(settings: &MemberSettings) -> Option<SettingProblem> {
    const NAME: &str = "ETCD_MAX_REQUEST_BYTES";

    let bytes = settings.number(NAME)?;
    let usable = SMALLEST_WRITE_BYTES..=LARGEST_LIMIT - GRPC_OVERHEAD_BYTES;
    let (effect, rejected) = if !usable.contains(&bytes) {
        (BlocksRequests, "every write".to_owned())
    } else if bytes <= TOO_SMALL_FOR_RECORDS {
        (BlocksRequests, format!("writes larger than {bytes} bytes, including etcdplan's own"))
    } else if bytes < SMALL_BYTES {
        (Risky, format!("writes larger than {bytes} bytes"))
    } else {
        return None;
    };

    let problem = format!("with `{NAME}={bytes}`, etcd rejects {rejected}");
    let remedy =
        "give the limit in bytes; the default is 1572864, and there is no value for unlimited";
    Some(SettingProblem::new(effect, problem, remedy))
}

/// Checks the limit on operations per transaction, which `checkTxnRequest` in `v3rpc/key.go` enforces.
fn transaction_size(settings: &MemberSettings) -> Option<SettingProblem> {
    const NAME: &str = "ETCD_MAX_TXN_OPS";

    let operations = settings.number(NAME)?;
    let (effect, rejected) = match operations {
        SMALL_COUNT..=LARGEST_LIMIT => return None,
        1..SMALL_COUNT => (Risky, "all but the smallest transactions"),
        _ => (BlocksRequests, "every transaction"),
    };

    let problem = format!("with `{NAME}={operations}`, etcd rejects {rejected}");
    let remedy = "allow at least the default of 128 operations; there is no value for unlimited";
    Some(SettingProblem::new(effect, problem, remedy))
}

/// Checks for a very low limit on concurrent streams per connection. Zero selects a default.
fn streams(settings: &MemberSettings) -> Option<SettingProblem> {
    const NAME: &str = "ETCD_MAX_CONCURRENT_STREAMS";

    let streams = settings.number(NAME).filter(|streams| (1..SMALL_COUNT).contains(streams))?;
    let problem = format!(
        "with `{NAME}={streams}`, a client's watches and leases can block its other requests"
    );
    Some(SettingProblem::new(Risky, problem, "allow at least 100 streams"))
}

/// Checks for a quota so small that its unit is probably wrong. `plan/step_safety/quota.rs` compares the quota with the
/// actual database.
fn quota(settings: &MemberSettings) -> Option<SettingProblem> {
    const NAME: &str = "ETCD_QUOTA_BACKEND_BYTES";

    let bytes = settings.number(NAME).filter(|bytes| (1..SMALL_BYTES).contains(bytes))?;
    let problem = format!("with `{NAME}={bytes}`, even a nearly empty database is full");
    Some(SettingProblem::new(Risky, problem, "give the quota in bytes; the default is 2147483648"))
}
