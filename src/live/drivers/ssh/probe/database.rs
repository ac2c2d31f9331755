//! Fetches single pages of a member's database, so that no program has to be uploaded to read it.

use std::collections::BTreeMap;

use crate::base::finding::Finding;
use crate::live::drivers::ssh::probe::parse;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession, question};
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::storage::{DatabaseExcerpt, DatabaseReader, ExcerptQuery};
use crate::model::evidence::hosts::{DataDirectory, MemberSite, UnusedData};

/// The most round trips for one read. Each descends one level of the B+tree, and a damaged tree may have cycles.
const ROUNDS: usize = 12;

/// The most byte ranges fetched in one round trip. A damaged page may claim any number of children.
const RANGES_IN_A_ROUND: usize = 64;

impl ProbeSession<'_> {
    /// Fetches the database pages that `wanted` needs. Returns `None` if the database is missing or empty, or its pages
    /// cannot be stored.
    pub(super) async fn database(
        &self,
        member_dir: &str,
        wanted: ExcerptQuery<'_>,
    ) -> Result<Option<DatabaseExcerpt>, Finding> {
        let header = question("database_header", [member_dir]);
        let first = self.ask_one(header.clone()).await?;
        let Some(mut database) = excerpt(&first) else { return Ok(None) };

        let file = format!("{member_dir}/snap/db");
        for _ in 0..ROUNDS {
            let mut by_length = BTreeMap::<u64, Vec<u64>>::new();
            for range in database.lacking(wanted).into_iter().take(RANGES_IN_A_ROUND) {
                by_length.entry(range.end - range.start).or_default().push(range.start);
            }
            if by_length.is_empty() {
                break;
            }

            let asked = by_length.into_iter().map(|(length, offsets)| {
                let numbers = [length].into_iter().chain(offsets).map(|it| it.to_string());
                question("excerpt", [file.clone()].into_iter().chain(numbers))
            });
            let mut answers = self.ask(&asked.chain([header.clone()]).collect::<Vec<_>>()).await?;

            // etcd reuses pages once it has written another header.
            database.has_changed |= answers.pop().is_none_or(|now| now.0 != first.0);
            if answers.iter().any(|pages| add_pages(&mut database, pages).is_none()) {
                return Ok(None);
            }
        }

        Ok(Some(database))
    }

    /// Finds other copies of this member's data on the host whose last write is not found in the data in use.
    pub(super) async fn unused_data(
        &self,
        own: &DataDirectory,
    ) -> Result<Vec<UnusedData>, Finding> {
        let (mut found, member) = (Vec::new(), format!("{}/member", own.path));
        for record in self.ask_one(question("unused_data", [&own.path])).await?.records("path") {
            let data = parse::directory(&record, record.get("path").unwrap_or_default(), None).data;
            if data.owner.is_none() || data.owner != own.owner {
                continue;
            }

            let database = self.database(&data.path, ExcerptQuery::History).await?;
            let Some(last) = database.and_then(|it| it.last_write()) else { continue };
            let database = self.database(&member, ExcerptQuery::Write(&last)).await?;
            let has_other_history = match database.and_then(|it| it.write_at(&last)) {
                Some(write) if write == last => continue,
                Some(_) => true,
                // If a log still has its first entry, so has every earlier copy of it.
                None => own.first_entry.is_some() && own.first_entry != data.first_entry,
            };

            let idle_seconds = record.number("idle");
            let (path, revision) = (data.path, last.revision());
            found.push(UnusedData { path, revision, idle_seconds, has_other_history });
        }

        Ok(found)
    }
}

impl DatabaseReader for SshClient {
    async fn read(&self, site: &MemberSite, wanted: ExcerptQuery<'_>) -> Option<DatabaseExcerpt> {
        let session = ProbeSession::new(self, &site.host);
        session.database(&format!("{}/member", site.data()?.path), wanted).await.ok()?
    }
}

/// Whether the answer to `database_header` shows a damaged database.
pub(super) fn is_damaged(header: &ProbeAnswer) -> bool {
    excerpt(header).is_some_and(|database| database.is_damaged())
}

/// Starts an excerpt from the answer to `database_header`. Returns `None` if there is no database, or if its pages
/// cannot be stored on this machine.
fn excerpt(header: &ProbeAnswer) -> Option<DatabaseExcerpt> {
    let size = header.number("size").filter(|size| *size > 0)?;
    let mut database = DatabaseExcerpt::new(size).ok()?;
    add_pages(&mut database, header)?;
    Some(database)
}

fn add_pages(database: &mut DatabaseExcerpt, answer: &ProbeAnswer) -> Option<()> {
    for part in answer.records("at") {
        database.add(part.number("at")?, &part.bytes("bytes")?).ok()?;
    }
    Some(())
}
