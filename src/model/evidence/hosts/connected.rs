//! Who is connected to the client URLs that a plan removes.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use crate::base::url::Url;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{MemberSites, SiteProbeResult};

impl MemberSites {
    /// Returns the facts as a plan has them.
    pub(crate) fn without_connections(&self) -> Self {
        let mut all = self.clone();
        all.take_connected(&Observation::default(), &[]);
        all
    }

    /// Takes all connections out of the facts, which a plan's id covers, and returns those to the `removed` URLs.
    pub(crate) fn take_connected(
        &mut self,
        live: &Observation,
        removed: &[Url],
    ) -> BTreeMap<Url, BTreeSet<String>> {
        let mut all = BTreeMap::<_, BTreeSet<_>>::new();
        for site in &mut self.0 {
            let SiteProbeResult::Facts(facts) = &mut site.probe else { continue };
            let connected = mem::take(&mut facts.readiness.connected);
            let urls = site
                .member_id
                .and_then(|id| live.member(id))
                .into_iter()
                .flat_map(|it| &it.client_urls);
            for url in urls.filter(|url| removed.contains(url)) {
                let from = connected.iter().filter(|it| Some(it.port) == url.port());
                from.for_each(|it| _ = all.entry(url.clone()).or_default().insert(it.from.clone()));
            }
        }
        all
    }
}
