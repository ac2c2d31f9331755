//! How far a restore has come, and the commands that finish it or back out of it.

use super::{UnfinishedWork, names_flag};
use crate::base::finding::Finding;
use crate::base::help::{Hint, HintCommand, HintFlag, HintSubcommand};
use crate::model::cluster::member::{ClusterId, Name, Role};
use crate::model::cluster::op::Origin;
use crate::model::evidence::hosts::{DataState, DatabaseHistory, MemberSite};
use crate::model::evidence::restored_data::UnstartedRestore;

/// The stage of an unfinished restore. A restore that has only stopped members leaves no trace, so it has no stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestoreStage {
    /// API servers are stopped, and nothing else shows an unfinished restore.
    ApiServersStopped,
    /// Old data is renamed, or a host has restored data, and the new cluster has not started.
    DataRenamed,
    /// The new cluster has started, or the survivor's data was rewritten in place.
    Started,
}

impl UnfinishedWork {
    /// The stage of the unfinished restore. Returns `None` if there is no sign of one.
    pub(crate) fn restore_stage(&self) -> Option<RestoreStage> {
        if self.intent().is_some_and(|it| it.steps.iter().any(|step| step.op().replaces_cluster()))
        {
            return Some(RestoreStage::Started);
        }

        let has_renamed_data = self.renamed().next().is_some();
        if self.has_new_cluster() {
            if has_renamed_data && !self.has_grown() && self.intent().is_none() {
                return Some(RestoreStage::Started);
            }
        } else if self.serving().is_none() && (has_renamed_data || self.restored().is_some()) {
            return Some(RestoreStage::DataRenamed);
        }

        let is_parked = self.parked().next().is_some() && self.intent().is_none();
        is_parked.then_some(RestoreStage::ApiServersStopped)
    }

    /// Whether a restore has renamed this member's data, and no etcd has run on its host since.
    pub(crate) fn has_renamed_data_of(&self, member: &Name) -> bool {
        self.renamed().any(|site| site.entry.as_ref() == Some(member))
    }

    pub(super) fn describe_restore(&self) -> Vec<String> {
        let Some(stage) = self.restore_stage() else { return Vec::new() };
        let mut lines = Vec::new();
        if stage != RestoreStage::ApiServersStopped {
            lines.extend(on_hosts("the old data is renamed and kept on", self.renamed()));
        }
        if let Some((site, data)) = self.restored() {
            lines.push(format!(
                "`{}` has data restored from {}, and has not started on it",
                site.host,
                data.source()
            ));
        }
        lines.extend(on_hosts("the Kubernetes API server is stopped on", self.parked()));
        if stage != RestoreStage::Started {
            let unread = self.sites.0.iter().filter(|site| site.facts().is_err());
            lines.extend(on_hosts("not checked for restored data:", unread));
        }
        lines
    }

    pub(super) fn continue_restore(&self, stage: RestoreStage, finding: &mut Finding) {
        match (stage, self.serving()) {
            (RestoreStage::DataRenamed, _) => {
                finding.help.extend(self.plan_again().into_iter().map(Hint::unchecked));
            }
            (_, None) => {
                let start =
                    Hint::new("plan the start of what it has stopped").run(HintSubcommand::Recover);
                finding.help.push(start.unchecked());
            }
            (_, Some(live)) => {
                let mut hint = if stage == RestoreStage::Started {
                    Hint::when("to continue, which loses no more data")
                } else {
                    Hint::when("to start what it has stopped")
                };
                if let Some(edit) = self.set_cluster_id(hint.clone(), live.cluster_id) {
                    finding.help.push(edit);
                    hint = Hint::new("apply the file").next();
                }
                self.offer(finding, hint.run(self.start_command()));
            }
        }
    }

    /// Returns the hints that bring the old cluster back, or an error that says why that is impossible. The list is
    /// empty if only API servers were stopped.
    pub(super) fn undo_restore(&self, stage: RestoreStage) -> Result<Vec<Hint>, &'static str> {
        match stage {
            RestoreStage::ApiServersStopped => Ok(Vec::new()),
            RestoreStage::DataRenamed => self.rename_all_back(),
            RestoreStage::Started => {
                let live = self
                    .serving()
                    .ok_or("the restored cluster may already have accepted writes")?;
                let title = "to back out, which takes a new restore and loses all writes since this one started";
                let words = format!(
                    "with `cluster.id` set to `{}`, restore a backup of the old cluster",
                    live.cluster_id
                );
                let restore = HintSubcommand::Recover
                    .with([HintFlag::Backup("BACKUP".into()), HintFlag::AllowOutage]);
                Ok(vec![Hint::alternative(title).say(words).run(restore).unchecked()])
            }
        }
    }

    /// Returns the hints for continuing a restore whose cluster has not started.
    fn plan_again(&self) -> Vec<Hint> {
        // A host that was not read is not known to be lost, so `recover` itself asks about it.
        let without_data = self.emptied().filter(|site| !self.has_old_data(site));
        let lost: Vec<_> =
            without_data.filter_map(|site| site.entry.as_ref()).map(HintFlag::lost).collect();
        let recover = |backup: Option<&str>| {
            let backup = backup.map(|path| HintFlag::Backup(shell_words::quote(path).into_owned()));
            HintSubcommand::Recover.with(backup.into_iter().chain(lost.clone()))
        };

        let Some((site, data)) = self.restored() else {
            return vec![
                Hint::when("to continue from a backup, which loses all later writes")
                    .run(recover(Some("BACKUP"))),
                Hint::when("to continue from the newest disk instead").run(recover(None)),
            ];
        };

        let lead = Hint::when(format!("to continue, which loses {}", data.lost_writes()));
        match data.origin() {
            Some(Origin::Backup { path, .. }) => {
                vec![lead.say("plan it again with that backup or a copy").run(recover(Some(path)))]
            }
            Some(Origin::Log) => vec![lead.say("plan it again").run(recover(None))],
            None => {
                // Data of unknown origin is started only if the file names its cluster.
                let unnamed = site.owner().filter(|new| self.named_cluster() != Some(new.cluster));
                let edit = unnamed.map(|new| new.cluster.written_by(lead.clone()));
                let start = if edit.is_some() { Hint::default().next() } else { lead };
                let start =
                    start.say("plan the start of the restored member").run(HintSubcommand::Recover);
                edit.into_iter()
                    .chain([
                        start,
                        Hint::new("let the others join").run(HintSubcommand::Apply).next(),
                    ])
                    .collect()
            }
        }
    }

    /// Makes `hint` tell the operator to set `cluster.id` to `id`. Returns `None` unless the file has a different id.
    fn set_cluster_id(&self, hint: Hint, id: ClusterId) -> Option<Hint> {
        (self.named_cluster()? != id).then(|| id.written_by(hint))
    }

    fn named_cluster(&self) -> Option<ClusterId> {
        self.file.as_ref()?.cluster.id
    }

    /// Builds the `apply` command that also starts the stopped members and API servers.
    fn start_command(&self) -> HintCommand {
        let stopped =
            names_flag(HintFlag::Restart, self.down().filter_map(|it| it.name.clone()).collect());
        HintSubcommand::Apply
            .with(stopped.into_iter().chain(self.parked().next().map(|_| HintFlag::Refresh)))
    }

    fn rename_all_back(&self) -> Result<Vec<Hint>, &'static str> {
        let old = self.old_cluster().ok_or("the old data was not found")?;
        let with_old_data = self.sites.0.iter().filter(|site| self.has_old_data(site)).count();
        if with_old_data * 2 <= self.sites.0.len() {
            return Err("the old data was not found on a majority of the hosts");
        }

        let mut hints: Vec<_> =
            self.sites.0.iter().filter_map(|site| self.rename_back(site)).collect();
        hints.extend(self.set_cluster_id(Hint::default(), old));
        hints.push(
            Hint::new("plan the start of the old cluster").run(HintSubcommand::Recover).unchecked(),
        );

        let mut hints = hints.into_iter();
        let title =
            Hint::alternative(format!("to back out, which brings cluster {old} back as it was"));
        let first = hints.next().map(|hint| Hint { words: hint.words, step: hint.step, ..title });
        Ok(first.into_iter().chain(hints.map(Hint::next)).collect())
    }

    /// Builds the hint that puts a host's old data back. The restored data gets a name that no recovery looks for.
    fn rename_back(&self, site: &MemberSite) -> Option<Hint> {
        let (data, old) = (&site.facts().ok()?.data, self.old_cluster()?);
        let rename = |from: &str, to: &str| shell_words::join(["sudo", "mv", "-T", from, to]);

        let mut commands = Vec::new();
        for path in [format!("{}/member", data.path)].iter().chain(&data.wal_dir) {
            let path = path.trim_end_matches('/');
            if let (Some(new), Some(_)) = (data.owner, &data.unstarted_restore) {
                commands.push(rename(path, &format!("{path}-unused-{}", new.cluster)));
            }
            if self.renamed().any(|it| it == site) {
                commands.push(rename(&format!("{path}.{old}"), path));
            }
        }
        if commands.is_empty() {
            return None;
        }
        Some(
            Hint::new("put the old data back")
                .run_on_host(commands.join(" && "))
                .at(format!("`{}`", site.host)),
        )
    }

    /// The host with restored data on which etcd has never started.
    fn restored(&self) -> Option<(&MemberSite, &UnstartedRestore)> {
        self.sites.0.iter().find_map(|site| Some((site, unstarted_restore(site)?)))
    }

    /// The hosts whose Kubernetes API server is stopped.
    fn parked(&self) -> impl Iterator<Item = &MemberSite> {
        self.sites.0.iter().filter(|site| site.api_server().is_some_and(|it| it.is_stopped))
    }

    /// Returns the id of the cluster that a restore replaces, or `None` if nothing shows it or the hosts disagree.
    fn old_cluster(&self) -> Option<ClusterId> {
        if let Some(id) = self.restored().and_then(|(_, data)| data.marker.as_ref()?.replaces) {
            return Some(id);
        }

        // If the file's cluster was never renamed, all renamed data is left over from earlier restores.
        if let Some(id) = self.named_cluster()
            && !self.emptied().any(|site| has_renamed(site, id))
        {
            return Some(id);
        }

        // The file may still name the cluster from before the last finished restore.
        let mut ids = self.emptied().filter_map(|site| site.facts().ok()?.data.last_renamed);
        let first = ids.next()?;
        ids.all(|id| id == first).then_some(first)
    }

    /// The hosts that have no data in place, or only restored data on which etcd has never started.
    fn emptied(&self) -> impl Iterator<Item = &MemberSite> {
        self.sites.0.iter().filter(|site| {
            let is_empty = site
                .facts()
                .is_ok_and(|it| it.data.state == DataState::Empty && it.process.is_none());
            is_empty || unstarted_restore(site).is_some()
        })
    }

    /// The hosts on which the old cluster's data is renamed, and no member has run since.
    fn renamed(&self) -> impl Iterator<Item = &MemberSite> {
        self.emptied().filter(|site| self.keeps_old_data(site))
    }

    /// Whether a host has the old cluster's data in a renamed directory.
    fn keeps_old_data(&self, site: &MemberSite) -> bool {
        self.old_cluster().is_some_and(|old| has_renamed(site, old))
    }

    fn has_old_data(&self, site: &MemberSite) -> bool {
        self.keeps_old_data(site) || self.used().any(|it| it == site)
    }

    /// The hosts with data in place on which etcd has run.
    fn used(&self) -> impl Iterator<Item = &MemberSite> {
        self.sites
            .0
            .iter()
            .filter(|site| site.data().is_some() && unstarted_restore(site).is_none())
    }

    /// Whether a recovered cluster has run.
    fn has_new_cluster(&self) -> bool {
        let Some(old) = self.old_cluster() else { return false };
        let is_new = |site: &MemberSite| {
            // A recovery in place keeps the id. Its survivor has dropped the others, which then join with new data.
            let is_survivor =
                site.history().is_some_and(|it| voters(it) == 1 && !it.removed.is_empty());
            site.owner().is_some_and(|it| it.cluster != old)
                || is_survivor
                || self.keeps_old_data(site)
        };
        let is_alone = self.serving().is_some_and(|live| live.voters().count() == 1);
        self.used().any(is_new) || is_alone || self.live.iter().any(|live| live.cluster_id != old)
    }

    /// Whether the recovered cluster has a second voter.
    fn has_grown(&self) -> bool {
        match self.serving() {
            Some(live) => live.voters().count() > 1,
            None => self.used().filter_map(MemberSite::history).any(|history| voters(history) > 1),
        }
    }
}

fn has_renamed(site: &MemberSite, cluster: ClusterId) -> bool {
    site.facts().is_ok_and(|facts| facts.data.aside.contains(&format!("member.{cluster}")))
}

fn unstarted_restore(site: &MemberSite) -> Option<&UnstartedRestore> {
    let facts = site.facts().ok().filter(|facts| facts.process.is_none())?;
    facts.data.unstarted_restore.as_ref()
}

fn voters(history: &DatabaseHistory) -> usize {
    history.members.iter().filter(|member| member.role == Role::Voter).count()
}

/// Formats `lead` followed by the names of these hosts. Returns `None` if there are no hosts.
fn on_hosts<'s>(lead: &str, sites: impl Iterator<Item = &'s MemberSite>) -> Option<String> {
    let hosts: Vec<_> = sites.map(|site| format!("`{}`", site.host)).collect();
    (!hosts.is_empty()).then(|| format!("{lead} {}", hosts.join(", ")))
}
