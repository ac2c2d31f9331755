//! Validates the values of `policy`, `hooks` and `connect` that their types allow, but that cannot work.

use crate::base::amount::TimeSpan;
use crate::base::finding::Code;
use crate::model::topology::api_version::ApiVersion;
use crate::model::topology::connect::Credentials;
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::{BackupPolicy, Connect, DriverKind, Topology};

/// `version` is the one that the file states.
pub(in crate::model::topology) fn options(
    file: &Topology,
    version: ApiVersion,
    out: &mut TopologyFindings,
) {
    policy(file, version, out);
    for (hook, program) in file.hooks.programs() {
        super::command("/hooks", hook.into(), "hook", program, out);
    }
    ssh_access(&file.connect, out);
}

fn policy(
    Topology { policy, driver, .. }: &Topology,
    version: ApiVersion,
    out: &mut TopologyFindings,
) {
    let refreshes = policy.refresh == Some(true);
    if refreshes && driver.kind != DriverKind::Ssh {
        out.report(
            Code::InconsistentDriverConfig,
            ["/policy/refresh"],
            "`policy.refresh` needs the `ssh` driver",
            "write `driver: { kind: ssh }`, or delete `refresh`: the settings are compared without it",
        );
    }
    // Only a v1 file of an earlier release may say `false`.
    if policy.sync_settings == Some(false) && (version == ApiVersion::V2 || refreshes) {
        let help = "delete it: plans always compare the settings";
        out.invalid_value("/policy", "syncSettings", help);
    }

    // `1M` is a month, and no timeout would end that wait.
    if policy.min_healthy_time > Some(TimeSpan::minutes::<{ 24 * 60 }>()) {
        let help =
            "write a duration of up to a day, such as `30s` or `2m`, or `0s` to turn the wait off";
        out.invalid_value("/policy", "minHealthyTime", help);
    }
    if policy.backup == Some(BackupPolicy::BeforeApply)
        && policy.backup_dir.as_ref().is_none_or(String::is_empty)
    {
        let help = "add `backupDir: backups`: a directory, relative to this file";
        out.report(Code::MissingField, ["/policy/backup"], "missing field `backupDir`", help);
    }
}

fn ssh_access(connect: &Connect, out: &mut TopologyFindings) {
    if connect.ssh_like.as_ref().is_some_and(String::is_empty) {
        let help = "write a host as you name it to ssh: `sshLike: cp1`";
        out.invalid_value("/connect", "sshLike", help);
    }

    let files =
        [("/connect/certFile", &connect.cert_file), ("/connect/keyFile", &connect.key_file)];
    if connect.credentials == Credentials::Host
        && let Some((at, _)) = files.into_iter().find(|(_, file)| file.is_some())
    {
        let message = "the file names two sources of the client certificate";
        let help = "delete `credentials`, or `certFile` and `keyFile`";
        out.report(Code::InconsistentDriverConfig, ["/connect/credentials", at], message, help);
    }
}
