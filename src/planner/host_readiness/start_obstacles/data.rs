//! Whether a member will find its data at its start, or a new member an empty directory.

use std::path::Path;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintFlag, HintMembers, HintPremise, HintTask};
use crate::base::version::unknown;
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::databases::{QUOTA, quota_setting};
use crate::model::evidence::hosts::{Container, DataState, HostFacts, SupervisingUnit, WalOwner};
use crate::plan::start_settings::data_dir;
use crate::plan::step_safety::{NextQuota, QuotaSituation};
use crate::planner::host_readiness::start_obstacles::{StartContext, StartTrigger, missing_data};
use crate::planner::progress::stale::disks::another_recovery;

/// Checks that etcd will use the directory that was probed. The other checks and the guards of the scripts
/// cover only that directory.
pub(super) fn directory_matches_settings(start: &StartContext<'_>) -> Vec<Finding> {
    let (data, member) = (&start.facts.data, &start.job.member);
    if start.facts.stored.is_none() {
        return Vec::new();
    }

    let is_same_path =
        |next: &str, path: &str| SettingName::DATA_DIR.is_same(Some(next), Some(path));
    let is_arriving = start.job.is_new() || start.job.replaces_cluster();
    let is_at_root = |next: &str| {
        !start.values.contains_key(&SettingName::DATA_DIR) && next.rfind('/') == Some(0)
    };

    match data_dir(start.values, &start.facts.supervisor) {
        Some(next) if is_arriving && is_at_root(&next) => start
            .refusal(format!("no data directory is set for {member}, so etcd would use `{next}`"))
            .help("set `host.dataDir` in the topology file")
            .into(),
        Some(next) if is_same_path(&next, &data.path) || is_same_path(&next, &data.real_path) => {
            Vec::new()
        }
        Some(next) => start
            .refusal(format!(
                "{member} would start with the data directory `{next}` instead of `{}`",
                data.path
            ))
            .help(match &start.job.place().data_dir {
                Some(named) if is_same_path(named, &data.path) => {
                    format!("set `ETCD_DATA_DIR` to `{}` in its settings on the host", data.path)
                }
                _ => format!("set the correct directory in the file: `dataDir: {}`", data.path),
            })
            .into(),
        None => start
            .refusal(format!(
                "the data directory of {member} is not in any `hostPath` volume of its pod"
            ))
            .help("write a directory that the manifest mounts: `host.dataDir`")
            .into(),
    }
}

pub(super) fn is_readable(start: &StartContext<'_>) -> Vec<Finding> {
    let data = &start.facts.data;
    if data.state != DataState::Unreadable || start.job.is_new() {
        return Vec::new();
    }

    let refusal = start.refusal(format!("`{}` has {}", data.path, data.state));
    match start.facts.readiness.version.filter(|version| version.is_unknown()) {
        Some(version) => refusal
            .detail(format!("it may be intact: {}", version.describe_as_unknown()))
            .help(unknown::use_newer_release()),
        None => refusal.help(Hint::replace_if_lost(&start.job.member)),
    }
    .into()
}

/// Checks that the data belongs to this member. Only a new member may start without data: any other member
/// would have forgotten its votes.
pub(super) fn belongs_to_member(start: &StartContext<'_>) -> Vec<Finding> {
    let (job, data) = (start.job, &start.facts.data);
    let (member, path) = (&job.member, &data.path);
    let own = job
        .live
        .as_ref()
        .zip(job.cluster)
        .map(|(live, cluster)| WalOwner { member: live.id, cluster });
    let replaced = job.kind.replaced_cluster();
    // A resumed recovery finds the data of members that have already joined. Its plan cannot know their ids.
    let has_joined = |owner: &WalOwner| {
        job.is_new()
            && replaced.is_some_and(|(_, restored)| owner.cluster == restored)
            && start.members.iter().all(|lost| lost.id != owner.member)
    };

    if let Some(owner) = data.owner.filter(|owner| Some(*owner) != own && !has_joined(owner)) {
        return foreign_data(start, owner).into();
    }

    if start.facts.process.as_ref().is_some_and(|it| it.has_deleted_database) && !job.is_new() {
        return deleted_database(start).into();
    }

    match data.state {
        DataState::Whole => Vec::new(),
        DataState::Empty | DataState::EmptyLog | DataState::WithoutLog if job.is_new() => {
            Vec::new()
        }
        DataState::Empty
            if job.live.as_ref().is_some_and(|live| live.health == Health::Healthy) =>
        {
            start
                .refusal(format!("{member} is running, but `{path}` does not have its data"))
                .help(Hint::name_data_dir(job.place().data_dir.as_deref()))
                .help(Hint::replace_if_lost(member))
                .into()
        }
        state if job.is_new() => start
            .refusal(format!("`{path}` has {state}"))
            .help("empty the directory, or choose another directory: `host.dataDir`")
            .into(),
        DataState::Unreadable => Vec::new(),
        state => {
            // A start without the disk leaves a few files in its place.
            if let Some(refusal) = missing_data::not_mounted(start) {
                return refusal.into();
            }
            let mut refusal = missing_data::lost(start);
            refusal.help = missing_data::ways_to_find_data(start.host(), start.facts);
            let place = job.place();
            let path = match state {
                DataState::Empty => Some(Hint::name_data_dir(place.data_dir.as_deref())),
                DataState::WithoutLog if place.wal_dir.is_none() => Some(
                    HintPremise::Mistake
                        .when("if its WAL is at another path")
                        .say("set `host.walDir`"),
                ),
                _ => None,
            };
            refusal.help.extend(path);
            refusal.help(Hint::replace_if_lost(member)).into()
        }
    }
}

/// The refusal for a data directory that belongs to `owner`, and not to the member that would start.
fn foreign_data(start: &StartContext<'_>, owner: WalOwner) -> Finding {
    let (job, member, path) = (start.job, &start.job.member, &start.facts.data.path);
    if job.kind.replaced_cluster().is_some_and(|(lost, new)| ![lost, new].contains(&owner.cluster))
    {
        let evidence = format!("`{}` has data of cluster {}", start.host(), owner.cluster);
        return another_recovery(evidence);
    }

    let is_itself = |live: &LiveMember| {
        let mut addresses = start.facts.machine.addresses.values().flatten();
        (live.id, job.cluster) == (owner.member, Some(owner.cluster))
            && live.name.as_ref() == Some(member)
            && job.entry.iter().all(|entry| !entry.peer_urls.shares_host(&live.peer_urls))
            && addresses.any(|address| address == live.peer_urls.first_host())
    };
    if start.members.iter().any(is_itself) {
        let stay = format!("to give {member} that address, add `data: inPlace` to its entry");
        return start
            .refusal(format!("this is another address of the host on which {member} runs"))
            .detail(format!("`{path}` has its data"))
            .help(HintTask::StayInPlace.say(stay).about([member]).edits_file());
    }

    let elsewhere = HintPremise::Mistake
        .say("if the member belongs elsewhere on this host: `host.unit`, `host.dataDir`");
    let stays = |live: &&LiveMember| {
        live.id == owner.member
            && Some(owner.cluster) == job.cluster
            && live.health == Health::Healthy
            && live.name.as_ref() != Some(member)
    };
    if let Some(other) = start.members.iter().find(stays) {
        return start
            .refusal(format!("`{path}` has the data of another member, {other}, which is running"))
            .help(HintTask::CorrectSetup.say(format!("correct the `host.address` of {member}")))
            .help(elsewhere);
    }

    let rename =
        shell_words::join(["mv", &format!("{path}/member"), &format!("{path}/member.old")]);
    start
        .refusal(format!("`{path}` has the data of another member, and not that of {member}"))
        .detail(format!("it is member {} of cluster {}", owner.member, owner.cluster))
        .help(elsewhere)
        .help(
            HintPremise::Confirmed
                .say(format!(
                    "if nobody needs that data, stop its etcd and rename the directory: `{rename}`"
                ))
                .asks(HintTask::StopForeignEtcd)
                .asks(HintTask::MoveForeignData),
        )
}

fn deleted_database(start: &StartContext<'_>) -> Finding {
    let (job, member, path) = (start.job, &start.job.member, &start.facts.data.path);
    // A snapshot of a deleted file hangs in etcd 3.4.23 and 3.5.16, so the backup comes from a peer.
    let mut healthy =
        start.members.iter().filter(|it| it.health == Health::Healthy && it.role == Role::Voter);
    let peer = healthy.find(|it| job.live.iter().all(|own| own.id != it.id));
    let source = peer.map_or_default(|peer| format!(" --trust {}", HintMembers::named([peer])));
    start
        .refusal(format!("the database of {member} was deleted from `{path}`"))
        .detail("it still serves from the open file, which is lost when its process ends")
        .details(
            peer.is_none().then_some("if the backup fails, copy that file from `/proc/PID/fd`"),
        )
        .help(format!(
            "do not stop or restart it, and save a backup first: `etcdplan backup -f FILE --out \
             backups{source}`"
        ))
        .help(Hint::new("replace it").run(HintFlag::replace(member)).next())
}

/// Checks the owner and permissions of the data, and warns if a new member's directory does not exist yet.
pub(super) fn is_accessible(start: &StartContext<'_>) -> Vec<Finding> {
    let (readiness, user) = (&start.facts.readiness, start.facts.supervisor.user());
    let data = &start.facts.data;
    let on_data = |command: &[&str]| {
        let folders = [&data.real_path].into_iter().chain(&data.wal_dir).map(String::as_str);
        shell_words::join(command.iter().copied().chain(folders))
    };
    // If etcd once ran as root, it left files that root owns, and it would exit when it needs one of them.
    let faults = [
        readiness.foreign_file.as_ref().map(|file| {
            (format!("`{file}` does not belong to {user}"), on_data(&["chown", "-R", user]))
        }),
        readiness.closed_file.as_ref().map(|file| {
            (
                format!("the mode of `{file}` denies access to {user}"),
                on_data(&["chmod", "-R", "u+rwX"]),
            )
        }),
        readiness.closed_folder.as_ref().map(|folder| {
            let problem = format!(
                "{user} cannot access `{folder}`, which is on the path to the data or the WAL"
            );
            // etcd makes a new WAL directory beside the final one.
            let is_written = start.job.is_new()
                && data.wal_dir.iter().any(|wal| Path::new(wal).parent() == Some(folder.as_ref()));
            let command =
                if is_written { ["chown", user, folder] } else { ["chmod", "a+x", folder] };
            (problem, shell_words::join(command))
        }),
    ];
    let (problems, commands): (Vec<_>, Vec<_>) = faults.into_iter().flatten().unzip();
    let closed = problems.split_first().map(|(first, others)| {
        let help = Hint::default().run_on_host(format!("sudo {}", commands.join(" && sudo ")));
        start.refusal(first).details(others).help(help)
    });

    let sandbox = start.facts.supervisor.sandbox();
    let is_unexpected = |folder: &&String| {
        let is_new_volume = |container: &Container| {
            container.mounts.iter().any(|mount| mount.host == format!("{folder}/_data"))
        };
        start.job.is_new()
            && !start.facts.supervisor.container().is_some_and(is_new_volume)
            && !sandbox.is_some_and(|sandbox| sandbox.owns(folder))
    };
    let missing = readiness.missing_folder.iter().filter(is_unexpected).map(|folder| {
        start
            .warning(
                Code::CreatesDataDir,
                format!("`{folder}` does not exist, and will be created"),
            )
            .detail("if this directory should be on a separate disk, that disk is not mounted")
    });

    closed.into_iter().chain(missing).collect()
}

/// Checks that the systemd unit may write to the data and WAL directories. A hardened unit sees most directories
/// read-only, and etcd creates a new log in a sibling of its WAL directory.
pub(super) fn is_writable_for_unit(start: &StartContext<'_>) -> Vec<Finding> {
    let HostFacts { supervisor, data, readiness, .. } = start.facts;
    let Some(SupervisingUnit { name, sandbox, .. }) = supervisor.plain_unit() else {
        return Vec::new();
    };
    let links = &readiness.links;
    let log = data.wal_dir.as_ref().map(|wal| [wal, links.get(wal).unwrap_or(wal)]);
    let log = log.map(|paths| {
        paths.map(|wal| match wal.rsplit_once('/') {
            Some((parent, _)) if start.job.is_new() && !parent.is_empty() => parent,
            _ => wal.as_str(),
        })
    });

    let problem = |[path, real]: [&str; 2]| {
        let refusal = start.refusal(format!("`{name}` may not write to `{path}`"));
        if readiness.has_made_up_user && start.job.arrives() && !sandbox.owns(path) {
            let help = "choose a directory in its `StateDirectory=`: `host.dataDir`, `host.walDir`";
            return Some(refusal.detail("the unit has `DynamicUser=yes`").help(help));
        }
        let directive =
            sandbox.forbids_writing(path, links).and(sandbox.forbids_writing(real, links))?;
        let exemption =
            if directive.starts_with("PrivateTmp") { "BindPaths" } else { "ReadWritePaths" };
        let help = format!("add `{exemption}={path}` to the unit in a drop-in file");
        Some(refusal.detail(format!("the unit has `{directive}`")).help(help))
    };

    [[&*data.path, &*data.real_path]].into_iter().chain(log).filter_map(problem).collect()
}

/// Checks that the database fits the quota when the host starts etcd by itself, as after a boot. The safety gate
/// applies the same rule to planned starts.
pub(super) fn fits_quota(start: &StartContext<'_>) -> Vec<Finding> {
    if start.occasion == StartTrigger::AsPlanned || start.facts.stored.is_none() {
        return Vec::new();
    }
    let Some(quota) = quota_setting(start.values.get(QUOTA)) else { return Vec::new() };

    let voters = start.members.iter().filter(|member| member.role == Role::Voter);
    let size = voters.filter_map(|member| member.db_size).max();
    let others = start.members.iter().filter_map(|member| member.quota).min();
    let present = start.job.live.as_ref().and_then(|live| live.quota).or(others);
    let next = NextQuota { quota, present, size, situation: QuotaSituation::Restart };

    let found = next.finding(&start.job.member).filter(|it| it.severity > Severity::Warning);
    let on_host = |it: Finding| Finding {
        details: it.details,
        help: it.help,
        ..start.refusal(it.message.as_str())
    };
    found.map(on_host).into_iter().collect()
}
