//! What a plan does to a Kubernetes control plane on the members' hosts, and what it leaves to kubeadm.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{ApiServer, HostFacts, ManifestState, MemberSite, Supervisor};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::planner::host_readiness::preflight::PreflightChecker;

/// The shell command that prints a `kubeadm join` for a control-plane host. If the certificate upload fails, it prints
/// no join command, rather than a worker's.
const PRINT_JOIN: &str = "sudo sh -c 'key=$(kubeadm certs certificate-key) && kubeadm init phase \
    upload-certs --upload-certs --certificate-key $key && kubeadm token create \
    --print-join-command --certificate-key $key'";

impl PreflightChecker<'_> {
    pub(super) fn effects_on_api_servers(&self) -> Vec<Finding> {
        let Self { plan, hosts, .. } = self;
        let mut left = hosts.api_servers();
        left.retain(|host, it| {
            it.is_stopped && plan.paused_api_servers().all(|own| own.host != host)
        });
        let mut findings: Vec<_> = left.iter().map(|(host, it)| it.still_stopped(host)).collect();

        // The steps of a recovery show what happens to each of them.
        if !plan.is_recovery() && !hosts.api_servers().is_empty() {
            findings.extend(hosts.0.iter().filter_map(|site| self.loss_for_good(site)));
            findings.extend(self.losses_for_a_while());
        }

        // A certificate that has expired goes unnoticed until a restart ends the open connections.
        if plan.steps.iter().any(|step| step.op().starts()) {
            let broken = hosts
                .api_certificates()
                .filter(|finding| finding.is(Code::ApiServerCertificateRejected));
            findings.extend(broken.map(Finding::into_warning));
        }
        findings
    }

    /// The refusal of a join that only kubeadm can perform, with the commands for it.
    pub(super) fn kubeadm_join(&self, job: &Job, facts: &HostFacts) -> Option<Finding> {
        let Supervisor::Kubelet(kubelet) = &facts.supervisor else { return None };
        let is_fresh =
            facts.awaits_kubeadm || (!kubelet.runs && kubelet.state == ManifestState::Absent);
        if !is_fresh || !job.is_new() || self.plan.purpose() != PlanPurpose::Change {
            return None;
        }

        let serves = |site: &&MemberSite| {
            self.member_at(site).is_some_and(|it| it.health == Health::Healthy)
        };
        let peer = self.hosts.0.iter().filter(|site| site.api_server().is_some()).find(serves)?;

        let (host, entry) = (&job.place().host, job.entry.as_ref()?);
        let message = format!("`{host}` has to join the control plane with `kubeadm join`");
        let mut finding = Code::KubeadmJoinRequired.refusal(message).detail(format!(
            "its kubelet runs no pod until then, and kubeadm itself adds the member {}",
            entry.name
        ));

        let earlier = self.plan.steps.iter().filter(|step| Some(step.number) < job.step);
        for removal in earlier.filter(|step| step.op() == &Op::Remove) {
            let old = removal.member_id.and_then(|id| self.plan.base.member(id)?.name.as_ref());
            let delete = old.map(|name| shell_words::join(["kubectl", "delete", "node", name]));
            finding.help.extend(delete.map(|it| format!("delete the old Node: `{it}`").into()));
        }

        let name = entry.peer_urls.first()?.canonical_host();
        let address = facts.resolved.get(&name).and_then(|own| own.first()).unwrap_or(&name);
        let flags = ["--node-name", &entry.name, "--apiserver-advertise-address", address];
        let flags = shell_words::join(flags);
        let is_compared = entry.host.env.is_empty() || self.plan.settings_base().is_some();
        let sync = (!is_compared).then_some(HintFlag::Refresh);

        Some(
            finding
                .help(format!("print the join command on `{}`: `{PRINT_JOIN}`", peer.host))
                .help(format!(
                    "run that command as root on `{host}`, with these flags added: `{flags}`"
                ))
                .help(Hint::new("finish the change").run(HintSubcommand::Apply.with(sync)).next()),
        )
    }

    /// Warns that `apply` stops before a join that kubeadm must perform.
    ///
    /// Returns `None` if nothing but maintenance comes before the join. Earlier steps are worth doing, because kubeadm
    /// needs every member to answer.
    pub(super) fn stop_for_kubeadm(&self, job: &Job) -> Option<Finding> {
        let (steps, member) = (&self.plan.steps, &job.member);
        let add = self.plan.steps_of(member).find(|it| matches!(it.op(), Op::AddLearner { .. }))?;
        let has_work = steps.iter().take(add.position - 1).any(|step| !step.op().is_upkeep());
        has_work.then(|| {
            Code::StopsForKubeadmJoin
                .warning(format!("`apply` stops before it would add {member}"))
                .detail(format!(
                    "`{}` has to join with `kubeadm join`, which adds that member",
                    job.place().host
                ))
                .detail(
                    "`apply` then prints the commands, and a second `apply` finishes the change",
                )
        })
    }

    /// Warns if the API server on this host may permanently lose its only etcd member.
    fn loss_for_good(&self, site: &MemberSite) -> Option<Finding> {
        let (host, member) = (&site.host, self.member_at(site)?);
        if !self.leaves_for_good(member) {
            return None;
        }

        let message = match (site.api_server(), site.facts()) {
            (Some(server), _)
                if self.others_of(server, member).all(|it| self.leaves_for_good(it)) =>
            {
                format!("the API server on `{host}` loses its only member permanently: {member}")
            }
            (None, Err(_) | Ok(HostFacts { supervisor: Supervisor::Kubelet(_), .. }))
                if member.health.may_run() =>
            {
                format!("{member} leaves `{host}`, which may be a control-plane host")
            }
            _ => return None,
        };

        let finding = Code::ApiServerLosesMember.warning(message)
            .detail("without its member, an API server fails every request, and the Node stays in Kubernetes");
        if self.plan.purpose() == PlanPurpose::Destroy {
            return Some(finding);
        }
        Some(
            finding
                .help(format!(
                    "if `kubeadm join` has added {member} and you want to keep it, add it to the \
                     file"
                ))
                .help(
                    "if you are removing the host, take it out of the load balancer first; \
                     afterwards, delete its Node and run `kubeadm reset` there",
                ),
        )
    }

    /// Warns of the API servers that are unavailable while a step takes their member down.
    fn losses_for_a_while(&self) -> Option<Finding> {
        let is_hit = |site: &&MemberSite| {
            site.api_server().zip(self.member_at(site)).is_some_and(|(server, member)| {
                member.health.may_run()
                    && self.has_step_for(member, Op::takes_down)
                    && !self.leaves_for_good(member)
                    && self.others_of(server, member).all(|other| !other.health.may_run())
            })
        };
        let hit: Vec<_> = self.hosts.0.iter().filter(is_hit).map(|site| &*site.host).collect();

        let message = match hit[..] {
            [] => return None,
            [host] => format!("the API server on `{host}` is unavailable while its member is down"),
            _ => format!(
                "the API servers on `{}` are each unavailable while their member is down",
                hit.join("`, `")
            ),
        };
        let waits = "`apply` waits until an API server that was ready is ready again";
        Some(Code::ApiServerPauses.warning(message).detail(waits))
    }

    /// The members that an API server uses besides its `own`.
    fn others_of(&self, server: &ApiServer, own: &LiveMember) -> impl Iterator<Item = &LiveMember> {
        self.plan.base.members.iter().filter(move |other| {
            let mut remote = server.etcd_servers.iter().filter(|url| !url.is_localhost());
            other.id != own.id && remote.any(|url| other.client_urls.iter().any(|it| it.is_at(url)))
        })
    }

    /// Whether the plan removes or stops this member, and starts no member on its host.
    fn leaves_for_good(&self, member: &LiveMember) -> bool {
        let host = self.plan.topology.place_of(member).host;
        self.has_step_for(member, |op| matches!(op, Op::Remove | Op::Stop { .. }))
            && !self.jobs.iter().any(|job| job.starts() && job.place().host == host)
    }

    fn has_step_for(&self, member: &LiveMember, is_meant: impl Fn(&Op) -> bool) -> bool {
        self.plan.steps.iter().any(|step| step.member_id == Some(member.id) && is_meant(step.op()))
    }

    pub(super) fn member_at(&self, site: &MemberSite) -> Option<&LiveMember> {
        self.plan.base.member(site.member_id?)
    }
}
