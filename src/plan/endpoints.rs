//! Which client URLs a plan adds and takes away.

use std::collections::BTreeSet;

use crate::base::url::{Url, Urls};
use crate::model::cluster::op::Op;
use crate::plan::{Plan, Step};

impl Plan {
    /// Returns the client URLs that only the file has, and those that only the cluster has. Applying the file adds the
    /// former and removes the latter.
    pub fn endpoints(&self) -> (Urls, Urls) {
        let now = self.base.members.iter().flat_map(|live| &live.client_urls);
        // A disk may list a member without its client URLs. That does not make them new.
        let unknown = self
            .base
            .members
            .iter()
            .filter(|live| live.name.is_some() && live.client_urls.is_empty());
        let stay = unknown.filter_map(|live| {
            self.topology.members.iter().find(|wanted| wanted.peer_urls == live.peer_urls)
        });
        let now = now.chain(stay.flat_map(|wanted| &wanted.client_urls));

        let then = self.topology.members.iter().flat_map(|wanted| &wanted.client_urls);
        let (now, then): (Vec<&Url>, Vec<&Url>) = (now.collect(), then.collect());
        let without = |urls: &[&Url], others: &[&Url]| -> Urls {
            let others: BTreeSet<_> = others.iter().collect();
            urls.iter().filter(|url| !others.contains(url)).map(|url| (*url).clone()).collect()
        };
        (without(&then, &now), without(&now, &then))
    }

    /// Returns the steps that take a client URL away, one for each member that loses one.
    pub(crate) fn departures(&self) -> Vec<&Step> {
        let (_, leave) = self.endpoints();
        let mut members = BTreeSet::new();
        let departs = |step: &&Step| {
            let live = step.member_id.and_then(|id| self.member(id));
            step.op().takes_down()
                && !matches!(step.op(), Op::Defragment { .. })
                && live.is_some_and(|live| live.client_urls.shares_any(&leave))
        };
        self.steps.iter().filter(departs).filter(|step| members.insert(step.member_id)).collect()
    }
}
