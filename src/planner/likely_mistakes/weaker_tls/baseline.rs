//! The members that a start is compared with, and what is known about their settings.

use std::collections::BTreeSet;

use super::weakening::{self, Weakening};
use crate::base::url::Urls;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{SettingValues, urls};
use crate::model::evidence::given_settings::settings_of;
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::listening::Traffic;
use crate::plan::start_settings::LISTENERS;

/// How the settings that were neither read nor recorded are filled in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Certainty {
    /// They are taken to stay as they are, unless the file removes them. This can refuse a plan.
    Proven,
    /// They are taken from the entries of the peers, and a check that the file turns off counts as on. This only warns.
    Guessed,
}

/// The members that a start must be no weaker than.
pub(super) struct Baseline<'a> {
    plan: &'a Plan,
    job: &'a Job,
    /// Each member, with its settings if they were read.
    members: Vec<(&'a LiveMember, Option<SettingValues>)>,
    /// The traffic that is not compared, because the member list shows that the started member has it without TLS.
    plain_traffic: Vec<Traffic>,
}

impl<'a> Baseline<'a> {
    /// Chooses the member itself. One that is new on its host is compared with its predecessor of the same name if that
    /// was `read`, or else with all members that were read, or else with all members.
    pub(super) fn new(
        plan: &'a Plan,
        job: &'a Job,
        read: impl Fn(&LiveMember) -> Option<SettingValues>,
    ) -> Self {
        let has_run = plan.base.members.iter().filter(|member| member.name.is_some());
        let mut members: Vec<_> = has_run.map(|member| (member, read(member))).collect();

        let has_own = members
            .iter()
            .any(|(member, values)| is_own(job, member) && (values.is_some() || !job.arrives()));
        if has_own {
            members.retain(|(member, _)| is_own(job, member));
        } else if members.iter().any(|(_, values)| values.is_some()) {
            members.retain(|(_, values)| values.is_some());
        }
        Self { plan, job, members, plain_traffic: Vec::new() }
    }

    /// Chooses the peers whose `running` settings were read. Returns `None` if there are none, or if the member itself
    /// runs and is not replaced.
    pub(super) fn of_peers(
        plan: &'a Plan,
        job: &'a Job,
        running: impl Fn(&LiveMember) -> Option<SettingValues>,
    ) -> Option<Self> {
        let (own, peers): (Vec<_>, Vec<_>) =
            plan.base.members.iter().partition(|member| is_own(job, member));
        if !job.joins_as_new() && own.iter().any(|member| running(member).is_some()) {
            return None;
        }

        let applied = applied_settings(plan, job, &own);
        let mut members = Vec::new();
        for peer in peers {
            if let Some(mut values) = running(peer) {
                values.extend(applied.clone());
                members.push((peer, Some(values)));
            }
        }

        let is_plain = |traffic: &Traffic| {
            let mut urls = own.iter().flat_map(|member| traffic.advertised_by(member));
            urls.any(|url| !url.is_https() && !url.is_localhost())
        };
        let plain_traffic = Traffic::BOTH.into_iter().filter(is_plain).collect();
        (!members.is_empty()).then_some(Self { plan, job, members, plain_traffic })
    }

    pub(super) fn is_of_peers(&self) -> bool {
        self.members.iter().any(|(member, _)| !is_own(self.job, member))
    }

    /// Returns the ways in which the start is weaker than every one of these members. `settings_after` computes the
    /// settings of the start from those of a member.
    pub(super) fn weakenings(
        &self,
        certainty: Certainty,
        settings_after: impl Fn(&SettingValues) -> SettingValues,
    ) -> BTreeSet<Weakening> {
        let Some(entry) = &self.job.entry else { return BTreeSet::new() };
        let each = self.members.iter().map(|(member, read)| {
            let mut before = read.clone().unwrap_or_else(|| self.recorded(member, certainty));
            let after = settings_after(&before);
            if read.is_none() {
                self.fill_in(&mut before, &after, certainty);
            }
            weakening::between(member, &before, entry, &after)
        });
        let mut found = each.reduce(|all, next| &all & &next).unwrap_or_default();
        found.retain(|weakening| !self.plain_traffic.contains(&weakening.traffic()));
        found
    }

    /// Returns the settings that a member was last given.
    fn recorded(&self, member: &LiveMember, certainty: Certainty) -> SettingValues {
        let record = self.plan.settings_base().and_then(|base| base.given.0.get(&member.id));
        let Some(record) = record else {
            return if certainty == Certainty::Guessed {
                self.of_entries()
            } else {
                <_>::default()
            };
        };
        record.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect()
    }

    /// Returns the settings that the entries of all other members name. Only with the `process` driver is an entry all
    /// that a member has, so that one without them is likely a mistake.
    fn of_entries(&self) -> SettingValues {
        let topology = &self.plan.topology;
        if !topology.driver.capabilities().runs_locally {
            return SettingValues::new();
        }

        let others = topology.members.iter().filter(|entry| entry.name != self.job.member);
        let shared = others.map(settings_of).reduce(|mut shared, next| {
            shared.retain(|key, _| next.contains_key(key) && !LISTENERS.contains(key));
            shared
        });
        shared.unwrap_or_default()
    }

    /// Adds the settings that the record lacks to `before`.
    fn fill_in(&self, before: &mut SettingValues, after: &SettingValues, certainty: Certainty) {
        let Some(entry) = &self.job.entry else { return };
        let asked = settings_of(entry);
        // An outage may hide the record, so the file may have been applied long ago.
        let has_record = self.plan.settings_base().is_some() && !self.plan.is_recovery();
        let is_guess = certainty == Certainty::Guessed;

        for (key, value) in after {
            if before.contains_key(key) {
                continue;
            }

            let present = if LISTENERS.contains(key) {
                // The member list shows the scheme of the advertised URLs.
                let advertised = entry.client_urls.iter().chain(&entry.peer_urls);
                let is_extra =
                    |port| advertised.clone().all(|it| it.is_https() || it.port() != port);
                let listed = urls(&asked, key);
                let extra = listed.iter().filter(|url| !has_record && is_extra(url.port()));
                extra.cloned().collect::<Urls>().to_string()
            } else if asked.contains_key(key)
                && ((weakening::is_removal(key, value) && (has_record || is_guess))
                    || (weakening::turns_check_off(key, value) && is_guess))
            {
                // Any value that turns the protection on will do.
                "true".to_owned()
            } else {
                value.clone()
            };
            before.insert(key.clone(), present);
        }
    }
}

/// Returns the file's settings that the member is on record as having, which may make it differ from its peers. An
/// outage may hide the record, so then all of them count.
fn applied_settings(plan: &Plan, job: &Job, own: &[&LiveMember]) -> SettingValues {
    let mut named = job.entry.as_ref().map_or_default(settings_of);
    if let Some(base) = plan.settings_base().filter(|_| !plan.is_recovery()) {
        named.retain(|key, value| {
            own.iter().any(|member| base.given.get(member.id, key) == Some(value.as_str()))
        });
    }
    named
}

fn is_own(job: &Job, member: &LiveMember) -> bool {
    job.live.iter().any(|live| live.id == member.id) || member.name.as_ref() == Some(&job.member)
}
