//! Reads and compares the databases of several members, wherever they are, by a few pages of each.

use futures_util::future::join_all;

use super::excerpt::{DatabaseExcerpt, ExcerptQuery, WriteFingerprint};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{DatabaseHistory, MemberSite, SiteProbeResult};

/// A reader of the database at a site, whether local or remote.
pub(crate) trait DatabaseReader {
    /// Reads an excerpt with the pages for `wanted`. Returns `None` if the database cannot be read.
    async fn read(&self, site: &MemberSite, wanted: ExcerptQuery<'_>) -> Option<DatabaseExcerpt>;
}

/// Reads each site's database history, and compares the last writes of sites that are split from each other. Does
/// nothing if all data is being served and no host sets `force-new-cluster`.
pub(crate) async fn add_histories(
    sites: &mut [&mut MemberSite],
    live: &Observation,
    reader: &impl DatabaseReader,
) {
    let is_forced = |site: &MemberSite| site.facts().is_ok_and(|facts| facts.forced_in.is_some());
    if !sites.iter().any(|site| site.has_idle_data(live) || is_forced(site)) {
        return;
    }

    let read = sites.iter().map(async |site| {
        site.data()?;
        let database = reader.read(site, ExcerptQuery::History).await?;
        Some((database.history()?, database.last_write()))
    });
    let mut last_writes = Vec::new();
    for (found, site) in join_all(read).await.into_iter().zip(&mut *sites) {
        let (history, last_write) = found.unzip();
        set_history(site, history);
        last_writes.push(last_write.flatten());
    }

    let all: Vec<&MemberSite> = sites.iter().map(|site| &**site).collect();
    let compared = all.iter().zip(&last_writes).map(async |(site, last)| {
        let (mut history, last) = (site.history()?.clone(), last.as_ref());
        let others = all.iter().filter(|other| site.is_apart_from(other, &live.members));
        let answers = others
            .map(async |other| Some((other.host.clone(), has_write(other, last?, reader).await?)));
        history.last_write_on.extend(join_all(answers).await.into_iter().flatten());
        Some(history)
    });
    for (history, site) in join_all(compared).await.into_iter().zip(sites) {
        set_history(site, history);
    }
}

/// Whether a site's database has this write. Returns `None` if that is unknown: a missing write may have been
/// compacted, unless the database has not reached its revision.
async fn has_write(
    site: &MemberSite,
    write: &WriteFingerprint,
    reader: &impl DatabaseReader,
) -> Option<bool> {
    if site.history()?.revision.is_some_and(|revision| revision < write.revision()) {
        return Some(false);
    }
    let database = reader.read(site, ExcerptQuery::Write(write)).await?;
    Some(database.write_at(write)? == *write)
}

fn set_history(site: &mut MemberSite, history: Option<DatabaseHistory>) {
    if let SiteProbeResult::Facts(facts) = &mut site.probe {
        facts.data.history = history;
    }
}

/// The reader for databases on this machine.
pub(crate) struct LocalDatabases;

impl DatabaseReader for LocalDatabases {
    async fn read(&self, site: &MemberSite, _: ExcerptQuery<'_>) -> Option<DatabaseExcerpt> {
        DatabaseExcerpt::whole(format!("{}/member/snap/db", site.data()?.path).as_ref())
    }
}
