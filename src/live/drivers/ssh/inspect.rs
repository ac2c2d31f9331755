//! Reads the data directory of a member by running `etcdplan inspect` on its host.

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::probe::{ProbeFailure, ProbedHost, connects_to_any};
use crate::model::cluster::survey::DiskState;
use crate::model::evidence::databases::{QUOTA, quota_setting};
use crate::model::evidence::default_ids::{DEFAULT_IDS, rename_hints};
use crate::model::evidence::disks::HostStates;
use crate::model::evidence::hosts::DataState;
use crate::model::evidence::v2::Inspection;
use crate::plan::data_owner::InspectedData;
use crate::plan::job::Job;

impl SshDriver {
    /// Inspects the data directory of a job's member, and adds the other facts about its host to `states`.
    pub(in crate::live::drivers) async fn inspect(
        &self,
        job: &Job,
        states: &mut HostStates,
    ) -> Result<InspectedData, Finding> {
        self.uploads.hash_ahead();
        let name = || job.member.clone();
        let mut probed = match self.try_probe(job).await {
            Ok(probed) => probed,
            Err(ProbeFailure { why, api_server }) => {
                let is_up = self.client.is_up_despite(&job.place().host, &why);
                if is_up { &mut states.unreadable } else { &mut states.unreachable }.insert(name());
                states.api_servers.extend(api_server.map(|server| (name(), *server)));
                return Err(why);
            }
        };
        states.api_servers.extend(probed.facts.api_server.clone().map(|server| (name(), server)));
        probed.find_orphaned_data().await?;
        probed.add_crashes().await?;
        if probed.facts.data.state != DataState::Whole {
            probed.add_mounts().await?;
        }

        states.crashing.extend(probed.facts.may_crash_again().then(name));
        states.supervised.extend(probed.is_supervised().then(name));
        states.supervisors.insert(name(), probed.facts.supervisor.clone());
        states.settings.extend(probed.facts.host_settings().map(|settings| (name(), settings)));
        let unmounted = probed.facts.boot.mounts.iter().find(|mount| mount.awaits_mount());
        states.unmounted.extend(unmounted.map(|mount| (name(), mount.clone())));
        if probed.facts.awaits_kubeadm && probed.has_only_a_kubelet() {
            states.awaiting_kubeadm.insert(name());
        }

        let Some(found) = self.read_data(job, &probed).await? else {
            return Ok(InspectedData::Empty);
        };

        if probed.facts.data.owner == Some(DEFAULT_IDS) {
            states.rename_hints.insert(name(), rename_hints(probed.host(), &probed.facts));
        }
        if found.disk.state == DiskState::Stopped || probed.facts.may_crash_again() {
            states
                .installed
                .extend(probed.installed_version().await?.map(|version| (name(), version)));
        }
        let quota = probed.facts.settings().and_then(|values| quota_setting(values.get(QUOTA)));
        states.quotas.extend(quota.map(|quota| (name(), quota)));

        let (disk, own) = (&found.disk, job.entry.as_ref().map(|entry| &entry.peer_urls));
        let listed = disk.current_list().iter().find(|member| member.id == disk.member);
        // Test the connections to the old peers only if the member has a new address in the file. Otherwise they
        // are probably reachable, and each peer that is off would cost seconds.
        if disk.state == DiskState::Runs && listed.map(|member| &member.peer_urls) != own {
            let peers = disk.lists.iter().flatten().filter(|member| member.id != disk.member);
            let urls: Vec<_> = peers.flat_map(|member| &member.peer_urls).collect();
            let connects = connects_to_any(&self.client, probed.host(), &urls).await?;
            states.cut_off.extend((connects == Some(false)).then(name));
        }

        Ok(InspectedData::Found(found.into()))
    }

    /// Runs `etcdplan inspect` on the host. Nothing is uploaded to a host that has no data.
    async fn read_data(
        &self,
        job: &Job,
        probed: &ProbedHost<'_>,
    ) -> Result<Option<Inspection>, Finding> {
        let data = probed.facts.data.clone();
        let cannot =
            Code::HostTaskFailed.error(format!("cannot inspect the data on `{}`", probed.host()));
        if data.state == DataState::Empty && data.aside.is_empty() {
            // A guessed directory that is empty does not prove that the data is lost. Reporting it as empty could
            // advise the operator to restore a backup while all disks are intact.
            if data.is_guess && !probed.has_only_a_kubelet() && !probed.is_bare().await? {
                return Err(cannot
                    .detail("cannot find the member's data directory")
                    .help("if its unit was deleted or masked, repair that first")
                    .help(Hint::name_data_dir(None)));
            }
            return Ok(None);
        }

        let program = self.uploads.program(&self.client, probed).await?;
        let wal = data.wal_dir.iter().flat_map(|wal| ["--wal-dir", wal.as_str()]);
        let arguments: Vec<_> = [&*program, "inspect", &data.path].into_iter().chain(wal).collect();
        let output = probed
            .run_on_data(&arguments)
            .await?
            .map_err(|output| cannot.details(output.lines()))?;
        Inspection::from_json(&job.member, &output)
    }
}
