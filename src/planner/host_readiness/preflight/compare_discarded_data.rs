//! Compares the data that a plan renames or deletes with the data that stays.

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::model::cluster::member::Health;
use crate::model::evidence::hosts::{MemberSite, MemberSites};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;

/// Warns of each host whose data the plan renames or deletes, if that data may have writes that the cluster lacks.
///
/// Only ordinary changes are checked: a recovery compares the logs themselves, and has its own warnings.
pub(crate) fn warnings(plan: &Plan, jobs: &[Job], hosts: &MemberSites) -> Vec<Finding> {
    if plan.purpose() != PlanPurpose::Change {
        return Vec::new();
    }

    let serving = plan.base.members.iter().filter(|member| member.health == Health::Healthy);
    let staying: Vec<_> = serving.filter_map(|member| hosts.of_member(member.id)).collect();
    let takes_data = |job: &&Job| job.op().clears_data() || (job.starts() && job.is_new());
    let all: Vec<_> = hosts.0.iter().collect();
    let is_set_aside = |site: &&MemberSite| {
        jobs.iter().filter(takes_data).any(|job| job.site(hosts) == Some(site))
            && site.may_have_own_writes(&staying, &all, &plan.base.members)
    };

    let warning = |site: &MemberSite| {
        let (host, path) = (&site.host, &site.data()?.path);
        let message =
            format!("`{host}`: `{path}` may have acknowledged writes that the cluster lacks");
        let revision = site.history().and_then(|history| history.revision);
        Code::MayDiscardUniqueWrites
            .warning(message)
            .detail("a new member on that host does not take them over")
            .details(revision.map(|revision| format!("that data has revision {revision}")))
            .help(Hint::ask_doctor("to compare both sides first"))
            .into()
    };

    hosts.0.iter().filter(is_set_aside).filter_map(warning).collect()
}
