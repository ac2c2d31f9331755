//! What the operator does for each task of a hint.

use etcdplan::internal::{ClusterId, HintTask};

use crate::help::chores::Chore;
use crate::help::commands::{map_flags, members_in};
use crate::help::edits::{self, voters};
use crate::help::reading::Reader;
use crate::story::{Command, FaultKind, File, Flags, MINORS, Switch};
use crate::world::{HEARTBEAT, QUOTA, in_effect};

/// The effect of one task.
pub(super) enum Work {
    /// The task asks for something that cannot be done, or that is done already.
    Impossible,
    Chores(Vec<Chore>),
    Edit(File),
    Command(Command),
    /// An earlier command runs again, with its own file.
    Continue(File, Command),
}

impl Reader<'_> {
    /// The `file` has the edits of the hint's earlier tasks.
    #[expect(clippy::too_many_lines, reason = "one arm for each task")]
    pub(super) fn work(self, task: &HintTask, mut file: File) -> Work {
        let mend = |defect| chores(self.each_host().map(|host| Chore::Mend(host, defect)));
        let on_each_host = |chore: fn(u8) -> Chore| chores(self.each_host().map(chore));
        let run = |command: Option<Command>| command.map_or(Work::Impossible, Work::Command);
        match task {
            HintTask::Repeat | HintTask::Defer => Work::Command(self.command.clone()),
            HintTask::Apply => Work::Command(Command::Apply(Flags::default())),
            HintTask::Run(command) => run(self.typed(command)),
            HintTask::LeaveOutLost(name) => run(map_flags(self.command, |mut flags| {
                flags.lost.retain(|lost| lost != name);
                flags
            })),
            HintTask::SaveRecovery => run(map_flags(self.command, |mut flags| {
                flags.switches.retain(|switch| *switch != Switch::AtOnce);
                flags
            })),
            HintTask::ContinueApply => self
                .earlier_command()
                .map_or(Work::Impossible, |(file, command)| Work::Continue(file, command)),
            HintTask::PassEndpoints => chores([Chore::PassEndpoints]),

            HintTask::SetVersion(minor) => {
                edit(MINORS.contains(minor).then_some(File { minor: *minor, ..file }))
            }
            HintTask::SetRunningVersion => {
                edit(self.running_minor().map(|minor| File { minor, ..file }))
            }
            HintTask::FinishDowngrade => edit(
                self.downgrade()
                    .map(|older| File { minor: self.goal.minor.clamp(older, older + 1), ..file }),
            ),
            HintTask::CancelDowngrade => {
                edit(self.downgrade().map(|older| File { minor: older + 1, ..file }))
            }
            HintTask::SetQuota(bytes) => {
                edit(Some(File { quota: Some(bytes.div_ceil(1 << 24)), ..file }))
            }
            HintTask::SetValues(originals) => {
                let original = |name| Some(in_effect(name, originals.get(name)?.as_ref()));
                let quota = file.quota.or(original(QUOTA).map(|bytes| bytes >> 24));
                let heartbeat = file.heartbeat.or(original(HEARTBEAT));
                edit(Some(File { quota, heartbeat, ..file }))
            }
            HintTask::SetClusterId(id) => {
                let newest = self.world().newest().map(|replica| replica.cluster);
                chores(id.map(ClusterId::new).or(newest).map(Chore::NameCluster))
            }
            HintTask::DeleteIds => chores([Chore::ForgetClusterId]),
            HintTask::SetDataDir => chores([Chore::NameDataDir]),
            HintTask::WaiveBackup => chores([Chore::WaiveBackup]),
            HintTask::AddPutAside => chores([Chore::AddPutAside]),
            HintTask::ListMembers => {
                edit(self.entries_as_they_are().map(|members| File { members, ..file }))
            }
            HintTask::UndoEdits => edit(self.without_edits(&file)),
            HintTask::AddEntry { peers, clients } => {
                edit(Some(edits::with_entry(file, peers, clients)))
            }
            HintTask::AddEntryFor(command) => {
                edit(self.with_missing_member(members_in(command), file))
            }
            HintTask::RestoreEntry if self.hosts().into_iter().any(|host| self.is_gone(host)) => {
                Work::Impossible
            }
            HintTask::RestoreEntry | HintTask::CorrectAddress => {
                edit(Some(self.with_named_members(file)))
            }
            HintTask::RemoveEntry => {
                edit(self.without(self.members(), file).filter(|file| *file != self.life.file))
            }
            HintTask::BringBackOrRemove => {
                let lost = self.members().into_iter().filter(|member| !self.has_data(member));
                edit(self.without(lost.collect(), file))
            }
            HintTask::ReplaceHost => edit(Some(self.with_new_hosts(file))),
            HintTask::StayInPlace => edit(Some(self.with_data_in_place(file))),
            HintTask::AddVoter => edit(self.with_another_voter(&file)),
            HintTask::GrowToThree => edit(self.with_three_voters(&file)),
            HintTask::TrustNewCa => edit(Some(self.with_present_issuer(file))),
            HintTask::KeepOldCa => edit(Some(self.with_named_cas(file))),
            HintTask::SeparatePeers => edit(Some(self.with_peer_section(file))),
            HintTask::RenewCa => {
                file.tls.renew();
                edit(Some(file))
            }
            HintTask::IssueClient(_) => {
                file.tls.client = Some(file.tls.clients.issuer().original());
                edit(Some(file))
            }
            HintTask::KeepHttpUrls => {
                file.members.iter_mut().for_each(|entry| entry.has_tls = false);
                edit(Some(file))
            }
            HintTask::RecordName => chores([Chore::RecordName]),

            HintTask::PowerOn => chores(self.power_on()),
            HintTask::SetUpHost => on_each_host(Chore::SetUp),
            HintTask::Install(minor) if !MINORS.contains(minor) => Work::Impossible,
            HintTask::Install(minor) => chores(self.install(*minor)),
            HintTask::InstallVersionOfFile => chores(self.install(self.life.file.minor)),
            HintTask::FixCause if self.hint.tasks.len() == 1 && self.hint.command().is_none() => {
                chores(self.fix_causes())
            }
            // The rest of the hint is still worth a try if no log shows a cause.
            HintTask::FixCause => Work::Chores(self.fix_causes()),
            // The world has no firewalls, no wrong addresses and no unknown faults. `next_advice` asks `status --hosts` for
            // the command that continues a restore.
            HintTask::CorrectSetup | HintTask::ContinueRestore => Work::Impossible,
            HintTask::CorrectSetting => mend(FaultKind::BadSetting),
            HintTask::CorrectClocks => chores([Chore::CorrectClocks]),
            HintTask::WriteOwnAddress => on_each_host(Chore::WriteOwnAddress),
            HintTask::DeleteForceNewCluster => on_each_host(Chore::DeleteForce),
            HintTask::PutCaBack => on_each_host(Chore::PutCaBack),
            HintTask::CheckMount => chores(self.mount_hidden_data()),
            HintTask::Mount => mend(FaultKind::Unmounted),
            HintTask::MakeWritable => mend(FaultKind::ReadOnly),
            HintTask::FreeDiskSpace => mend(FaultKind::FullDisk),
            HintTask::BringBack => chores(self.bring_back(self.hosts())),
            HintTask::BringBackAll => {
                chores(self.bring_back(self.world().hosts.keys().copied().collect()))
            }
            HintTask::StartIfDown => Work::Chores(self.bring_back(self.hosts())),
            HintTask::Restart => on_each_host(Chore::RestartIfRunning),
            HintTask::RestartAll => {
                let running = self.world().hosts.iter().filter(|(_, host)| host.process.is_some());
                chores(running.map(|(number, _)| Chore::RestartIfRunning(*number)))
            }
            HintTask::Enable => on_each_host(Chore::Enable),
            HintTask::Disable => on_each_host(Chore::StopForGood),
            HintTask::RenameData => on_each_host(Chore::MoveDataAway),
            HintTask::StopForeignEtcd => chores(self.of_strangers(Chore::StopForGood)),
            HintTask::MoveForeignData => chores(self.of_strangers(Chore::MoveDataAway)),
        }
    }
}

fn chores(all: impl IntoIterator<Item = Chore>) -> Work {
    let all = Vec::from_iter(all);
    if all.is_empty() { Work::Impossible } else { Work::Chores(all) }
}

fn edit(file: Option<File>) -> Work {
    file.filter(|file| voters(&file.members).count() > 0).map_or(Work::Impossible, Work::Edit)
}
