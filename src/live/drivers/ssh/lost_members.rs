//! Looks for a lost member on its old host. The host is only probed: nothing is uploaded to it.

use crate::base::finding::Finding;
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::probe::{ProbeTarget, ProbedHost};
use crate::model::evidence::lost_members::{HostWait, OldHost, RemainingEtcd};
use crate::plan::data_owner::has_ids_of;
use crate::plan::job::Job;

impl SshDriver {
    pub(in crate::live) async fn find_lost_member(&self, job: &Job, wait: HostWait) -> OldHost {
        let host = &job.place().host;
        // A host of the file is needed for other work, which gives it the full timeout.
        let is_in_file = self.topology.members.iter().any(|entry| entry.address() == host);
        if wait == HostWait::Short
            && !is_in_file
            && let Err(why) = self.client.check_answers_soon(host).await
        {
            return OldHost::Unread(why.message);
        }
        self.search_old_host(job).await.unwrap_or_else(|why| OldHost::Unread(why.message))
    }

    async fn search_old_host(&self, job: &Job) -> Result<OldHost, Finding> {
        let host = &job.place().host;
        let by_file = ProbeTarget::of_job(job, &self.topology, None);
        // The member's entry may have had its own unit and directories, so the file's defaults come second.
        let by_ids = by_file.without_location();
        let has_defaults = by_file.supervisor.is_some() || by_file.data_dir.is_some();

        let mut has_unknown_etcd = false;
        for target in [by_ids].into_iter().chain(has_defaults.then_some(by_file)) {
            let probed = Box::pin(ProbedHost::find(&self.client, target, None)).await;
            let probed = probed.map_err(|failure| failure.why)?;
            let (runs, starter) = (probed.facts.process.is_some(), probed.starter());
            let owner = probed.facts.data.owner;
            if owner.is_some_and(|owner| has_ids_of(job, owner.member, owner.cluster))
                && (runs || starter.is_some())
            {
                return Ok(OldHost::HasMember(RemainingEtcd { host: host.clone(), runs, starter }));
            }
            has_unknown_etcd |= probed.runs_etcd_without_ids();
        }

        if has_unknown_etcd {
            let why = format!("`{host}` runs an etcd whose ids cannot be read");
            return Ok(OldHost::Unread(why.into()));
        }
        Ok(OldHost::Clear)
    }
}
