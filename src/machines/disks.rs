//! What is in the members' data directories, by whichever way the driver has to look there.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use crate::base::finding::Finding;
use crate::cluster::member::Name;
use crate::cluster::survey::{Disk, DiskState, HostStates};
use crate::evidence::disks::DiskInspections;
use crate::evidence::hosts::DataState;
use crate::evidence::v2::Inspection;
use crate::machines::Machines;
use crate::machines::probe::Probed;
use crate::machines::ssh::Ssh;
use crate::plan::job::Job;
use crate::storage;
use crate::topology::{DriverKind, Topology};

/// What a driver finds in a data directory.
pub(super) enum Inspected {
    /// This driver cannot look there.
    NotPossible,
    Empty,
    Found(Box<Inspection>),
}

impl Machines {
    /// Inspects the data directory of each member in the file, and returns a finding for each failure.
    /// `None`: the directory has no data. The map is empty if the driver cannot inspect disks.
    pub async fn disks(&self, topology: &Topology) -> (BTreeMap<Name, Option<Disk>>, Vec<Finding>) {
        let remains = self.remains(topology).await;
        (remains.disks(), remains.failures)
    }

    /// [`disks`](Self::disks), with all else that the hosts show.
    pub(crate) async fn remains(&self, topology: &Topology) -> DiskInspections {
        let looks = topology.members.iter().map(async |entry| {
            let (job, mut states) = (Job::at_home(entry), HostStates::default());
            let found = match &self.ssh {
                Some(ssh) => self.inspect_over_ssh(ssh, &self.revealed(&job), &mut states).await,
                None => self.inspect(&job).await,
            };
            (entry.name.clone(), found, states)
        });
        let mut all = DiskInspections::default();
        for (name, found, HostStates { unreachable, supervised, cut_off }) in join_all(looks).await
        {
            all.hosts.unreachable.extend(unreachable);
            all.hosts.supervised.extend(supervised);
            all.hosts.cut_off.extend(cut_off);
            match found {
                Ok(Inspected::NotPossible) => {}
                Ok(Inspected::Empty) => drop(all.inspections.insert(name, None)),
                Ok(Inspected::Found(disk)) => drop(all.inspections.insert(name, Some(*disk))),
                Err(finding) => all.failures.push(finding),
            }
        }
        all
    }

    /// Looks into a data directory without ssh.
    pub(super) async fn inspect(&self, job: &Job) -> Result<Inspected, Finding> {
        let job = &self.revealed(job);
        let found = if self.topology.driver.kind == DriverKind::Process {
            storage::inspection(self.host(job).data_dir.unwrap_or_default().as_ref(), None)?
        } else if let Some(output) = self.run_check(job).await? {
            Inspection::from_json(&job.member, &output)?
        } else {
            return Ok(Inspected::NotPossible);
        };
        Ok(found.map_or(Inspected::Empty, |disk| Inspected::Found(disk.into())))
    }

    async fn inspect_over_ssh(
        &self,
        ssh: &Ssh,
        job: &Job,
        states: &mut HostStates,
    ) -> Result<Inspected, Finding> {
        let name = || job.member.clone();
        let mut probed =
            self.probe(ssh, job).await.inspect_err(|_| states.unreachable.extend([name()]))?;
        states.supervised.extend(probed.is_supervised().then(name));
        let Some(found) = self.read_data(ssh, job, &mut probed).await? else {
            return Ok(Inspected::Empty);
        };
        let (disk, own) = (&found.disk, job.entry.as_ref().map(|entry| &entry.peer_urls));
        let listed = disk.current_list().iter().find(|it| it.id == disk.member);
        // Peers that are where they were may well be reachable, and asking for those that are off takes seconds.
        if disk.state == DiskState::Runs && listed.map(|it| &it.peer_urls) != own {
            let peers = disk.lists.iter().flatten().filter(|it| it.id != disk.member);
            let urls: Vec<_> = peers.flat_map(|it| &it.peer_urls).collect();
            states.cut_off.extend(probed.reaches_none(&urls).await?.then(name));
        }
        Ok(Inspected::Found(found.into()))
    }

    /// What `etcdplan inspect` finds there. An empty host needs no program.
    async fn read_data(
        &self,
        ssh: &Ssh,
        job: &Job,
        probed: &mut Probed<'_>,
    ) -> Result<Option<Inspection>, Finding> {
        let data = probed.facts.data.clone();
        let cannot =
            Finding::error("E0511", format!("cannot inspect the data on `{}`", probed.host()));
        if data.state == DataState::Empty && data.aside.is_empty() {
            // The operator must not be advised to restore a backup while all disks are intact.
            if data.is_guess && !probed.is_bare() {
                return Err(cannot
                    .detail("cannot find the member's data directory")
                    .help("write the name of its unit into the file, or its directory: `host.unit`, `host.dataDir`"));
            }
            return Ok(None);
        }
        let program = self.uploads.program(ssh, probed).await?;
        let wal = data.wal_dir.iter().flat_map(|wal| ["--wal-dir", wal.as_str()]);
        let words: Vec<_> = [&*program, "inspect", &data.path].into_iter().chain(wal).collect();
        let output = probed.run(&words).await?.map_err(|said| cannot.details(said.lines()))?;
        Inspection::from_json(&job.member, &output)
    }
}
