//! What the recording of a fleet leaves out, because everyone who can read a repository may see it.

use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{HostFacts, SiteProbeResult};
use crate::model::evidence::recording::Evidence;
use crate::model::evidence::secret_values::OTHER;
use crate::model::topology::Topology;

impl Evidence {
    /// Hides the values of the hosts' variables that neither etcd nor the file knows. No name shows whether they are
    /// secret.
    pub(crate) fn hide_foreign_settings(&mut self, file: &Topology) {
        for site in self.hosts.iter_mut().flat_map(|hosts| &mut hosts.0) {
            let entry = site.entry.as_ref().and_then(|name| file.member(name));
            let is_named = |key: &SettingName| {
                entry.is_some_and(|entry| entry.host.env.contains_key(key.as_str()))
                    || site.member_id.is_some_and(|id| self.settings.contains(id, key))
            };
            if let SiteProbeResult::Facts(facts) = &mut site.probe {
                facts.hide_foreign_settings(&is_named);
            }
        }
    }
}

impl HostFacts {
    fn hide_foreign_settings(&mut self, is_named: &impl Fn(&SettingName) -> bool) {
        let stored = self.stored.iter_mut().flat_map(|stored| &mut stored.settings);
        let running = self.process.iter_mut().flat_map(|process| &mut process.settings).flatten();
        let of_etcd = stored.map(|(key, setting)| (key, &mut setting.value)).chain(running);

        let unknown =
            of_etcd.filter(|(key, _)| may_be_secret(key)).chain(&mut self.other_variables);
        for (_, value) in unknown.filter(|(key, value)| !is_named(key) && !value.is_empty()) {
            OTHER.clone_into(value);
        }
        if let Some(relocation) = &mut self.relocation {
            relocation.destination.hide_foreign_settings(is_named);
        }
    }
}

/// The URL of the discovery service has a token. The checks of a start read the variables that choose the program.
fn may_be_secret(key: &SettingName) -> bool {
    const OF_PROGRAM: [&str; 2] = ["ETCD_IMAGE", "ETCD_UNSUPPORTED_ARCH"];
    let name = key.as_str();
    let is_unknown = name.starts_with("ETCD") && !key.is_known();
    name == "ETCD_DISCOVERY" || (is_unknown && !OF_PROGRAM.iter().any(|it| name.starts_with(it)))
}
