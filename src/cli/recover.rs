//! Recovery from a lost quorum: `recover` plans it, and `inspect` and `salvage` run on the hosts.

use std::path::absolute;

use tokio::time::Instant;

use crate::base::amount::now;
use crate::base::finding::{Finding, Severity, code};
use crate::base::json;
use crate::cli::args::{DataDir, Format, Recover, Salvage, command_line};
use crate::cli::backup::verify::read_back;
use crate::cli::console::Console;
use crate::cli::file::{self, Wanted};
use crate::cli::live::{START, look_until_settled};
use crate::cli::output::Results;
use crate::cli::plan::print;
use crate::cli::{Exit, block_on, until_interrupted};
use crate::cluster::member::Name;
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::quorum::Standing;
use crate::cluster::survey::{Backup, DiskState, Survey};
use crate::etcd::{Cluster, Settings, backup_source};
use crate::evidence::v2::{self, Inspection, Witness};
use crate::plan::recovery::{self, RecoveryOptions, Revisions};
use crate::storage::{Contents, Replay, Unpacked, contents, inspection};
use crate::topology::Driver;

/// `etcdplan recover`: surveys the surviving members and disks, and plans a recovery. Changes nothing.
pub(super) fn run(args: &Recover, console: Console) -> Result<Exit, Vec<Finding>> {
    let wanted = file::topology(&args.file)?;
    let settings = args.connection.settings(Some(&wanted))?;
    let (backup, contents) = backup(args, &wanted.topology.driver)?.unzip();
    let password = settings.password.as_ref().map(|password| password.0.as_str());
    let about_backup = contents.as_ref().map(|it| it.warnings(settings.user.as_deref(), password));
    let lost = args.lost.iter().map(|name| name.as_str().into()).collect();
    let mut found = Found {
        survey: Survey { observed_at: now(), backup, lost, ..Survey::default() },
        options: RecoveryOptions {
            in_place: args.in_place,
            allow_outage: args.allow_outage,
            ..RecoveryOptions::default()
        },
    };
    block_on(async {
        let began = Instant::now();
        found.add_disks(args, &wanted, console).await?;
        found.add_members(&wanted, settings, contents.map(|it| it.revision), began).await
    })?;
    let plan = recovery::document(&wanted.topology, &found.survey, &wanted.source, &found.options)
        .with_policy(&wanted.extra_policy)
        .with_findings(about_backup.unwrap_or_default());
    if args.output.has_json() {
        file::read_back(&plan)?;
    }
    Results::from(&plan).write(&args.output)?;
    print(&plan, args.output.format, args.output.verbose, console)?;
    // Other formats go to a program or a file, so repeat the reasons on standard error.
    if !plan.applyable && args.output.format != Format::Text {
        console.report(&plan.findings);
    }
    let Some(out) = &args.out else { return Ok(Exit::after(&plan.findings)) };
    file::save(&plan, out)?;
    if plan.applyable && args.output.format == Format::Text {
        let apply = command_line(&["apply", &out.to_string_lossy()], &["file", "allow_outage"]);
        console.note(format!("To perform it: `{apply}`"));
    }
    Ok(Exit::after(&plan.findings))
}

/// The evidence so far.
struct Found {
    survey: Survey,
    options: RecoveryOptions,
}

impl Found {
    async fn add_disks(
        &mut self,
        args: &Recover,
        wanted: &Wanted,
        console: Console,
    ) -> Result<(), Finding> {
        let machines = wanted.machines()?.with_host_program(args.host_program.path());
        let mut remains = machines.remains(&wanted.topology).await;
        machines.take_news().into_iter().for_each(|line| console.note(line));
        // A host that cannot be inspected is only a warning: its member counts as unseen.
        let warning = |finding| Finding { severity: Severity::Warning, ..finding };
        console.report(&remains.failures.into_iter().map(warning).collect::<Vec<_>>());
        for (name, path) in &args.disk {
            let name = Name::from(name.as_str());
            let disk = Inspection::from_json(&name, &file::text(path)?)?;
            remains.inspections.insert(name, disk);
        }
        for (member, found) in remains.inspections {
            let name = format!("the disk of `{member}`");
            self.options
                .v2_keys
                .extend(found.as_ref().map(|it| Witness { name, keys: it.v2_keys }));
            self.survey.disks.insert(member, found.map(|it| it.disk));
        }
        self.options.hosts = remains.hosts;
        Ok(())
    }

    /// Asks every member that a disk or the backup lists: it may have moved, or be missing from the file.
    async fn add_members(
        &mut self,
        wanted: &Wanted,
        mut settings: Settings,
        backup_revision: Option<u64>,
        mut began: Instant,
    ) -> Result<(), Vec<Finding>> {
        settings.lost = recovery::recover(&wanted.topology, &self.survey, &wanted.source).base;
        let on_disks = self.survey.disks().flat_map(|disk| disk.lists.iter().flatten());
        let listed = on_disks.flat_map(|member| &member.client_urls);
        let listed = listed.chain(settings.lost.members.iter().flat_map(|it| &it.client_urls));
        settings.members = settings.members.iter().chain(listed).cloned().collect();
        if self.shows_majority_down(wanted, &settings.lost) {
            began = began.checked_sub(START).unwrap_or(began);
        }
        // If no disk has a member list, the plan explains how to inspect the disks.
        let is_unknown = settings.lost.members.is_empty();
        let is_silence = |it: &Finding| {
            it.severity == Severity::NotYet && (it.code != code::MAY_HAVE_QUORUM || is_unknown)
        };
        let cluster = Cluster::new(settings)?;
        let live = match look_until_settled(&cluster, began).await {
            Ok(live) => live,
            // Continue only if no member answers. A member that rejects us may be alive.
            Err(findings) if findings.iter().all(is_silence) => return Ok(()),
            Err(findings) => return Err(findings),
        };
        self.options.v2_keys.extend(cluster.v2_keys(&live).await);
        self.options.revisions = revisions(&cluster, &live, backup_revision).await;
        self.survey.live = Some(live);
        Ok(())
    }

    /// Whether so many hosts have no process that it is pointless to wait for members that are starting.
    fn shows_majority_down(&self, wanted: &Wanted, lost: &Observation) -> bool {
        let may_start = |voter: &&LiveMember| {
            let entry = wanted.topology.members.iter().find(|it| it.peer_urls == voter.peer_urls);
            let disk = entry.and_then(|entry| self.survey.disks.get(&entry.name));
            disk.is_none_or(|disk| disk.as_ref().is_some_and(|it| it.state == DiskState::Runs))
        };
        let (voters, healthy) = (lost.voters().count(), lost.voters().filter(may_start).count());
        voters > 0 && !Standing { voters, healthy }.has_quorum()
    }
}

async fn revisions(
    cluster: &Cluster,
    live: &Observation,
    backup: Option<u64>,
) -> Option<Revisions> {
    let (backup, (_, endpoint)) = (backup?, backup_source(live).ok()?);
    Some(Revisions { backup, live: cluster.revision(endpoint).await.ok()?.try_into().ok()? })
}

/// The backup to restore, verified, and what it holds.
fn backup(args: &Recover, driver: &Driver) -> Result<Option<(Backup, Contents)>, Vec<Finding>> {
    let Some(path) = &args.backup else { return Ok(None) };
    if driver.restores_by_hand() {
        Unpacked::refuse_packed(path)?;
    }
    // Make the path absolute: scripts and programs that run elsewhere use it too.
    let file = Unpacked::open(&absolute(path).unwrap_or(path.clone()))?;
    let mut backup = file.read()?;
    if let Some(program) = &args.etcdutl {
        let refusal = |finding| Finding { severity: Severity::Refusal, ..finding };
        block_on(async { Ok(read_back(&file, program).await.map_err(refusal)?) })?;
    }
    if args.foreign_backup {
        backup.members.clear();
    }
    Ok(Some((backup, contents(file.path())?)))
}

/// `etcdplan inspect`: what a data directory holds, as JSON for people and for `recover --disk`.
pub(super) fn inspect_disk(args: &DataDir, console: Console) -> Result<Exit, Vec<Finding>> {
    let disk = inspection(&args.dir, args.wal_dir.as_deref())?;
    console.print_json(&json::write(&disk))
}

/// `etcdplan salvage`: a database file with everything that a data directory holds.
pub(super) fn salvage_disk(args: &Salvage, console: Console) -> Result<Exit, Vec<Finding>> {
    let DataDir { dir, wal_dir } = &args.data;
    let (wal_dir, quota) = (wal_dir.as_deref(), args.quota_backend_bytes);
    let replay =
        Replay { data_dir: dir, wal_dir, etcd: &args.etcd, quota, may_link: args.may_link };
    let disk = block_on(until_interrupted(async {
        Ok(match &args.out {
            Some(file) => {
                let found = replay.to_file(file).await?;
                let disk = Witness { name: "this disk".to_owned(), keys: found.v2_keys };
                console.report(v2::warning("the database file", &[disk], None).as_slice());
                found.disk
            }
            None => replay.in_place().await?,
        })
    }))?;
    console.note(format!(
        "member {} of cluster {}, up to {}",
        disk.member,
        disk.cluster,
        disk.log.end()
    ));
    console.print(&format!("{}\n", args.out.as_ref().unwrap_or(dir).display()))
}
