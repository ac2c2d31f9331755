//! The move of the only voter. While it is down, nobody can read the intent in the cluster. So its new host has
//! the last look before the stop, and that intent, for as long as the move lasts.

use crate::base::finding::Finding;
use crate::base::text::sha256;
use crate::cluster::observation::LiveMember;
use crate::evidence::recording::Recording;
use crate::machines::ssh::SshDriver;
use crate::machines::ssh::transfer::shell::Shell;
use crate::plan::job::Job;
use crate::topology::{DataPolicy, MemberSpec};

/// The data directory is not known without a look at the old host, which only this record names.
const FOLDER: &str = "/var/lib/etcdplan";

const WRITE: &str = r#"set -eu
umask 077
mkdir -p "${FILE%/*}"
cat >"$FILE.new"
[ "$(sha256sum <"$FILE.new" | cut -d ' ' -f 1)" = "$DIGEST" ]
sync "$FILE.new"
mv -f "$FILE.new" "$FILE"
sync "${FILE%/*}""#;

const READ: &str = r#"[ ! -e "$FILE" ] || cat "$FILE""#;

const REMOVE: &str = r#"rm -f "$FILE"; rmdir "${FILE%/*}" 2>/dev/null || true"#;

impl SshDriver {
    /// Records the cluster before its only voter is stopped.
    pub(in crate::machines) async fn record_outage(&self, last: &Recording) -> Result<(), Finding> {
        self.work_on_record(WRITE, &last.to_json()).await.map(drop)
    }

    /// Removes the record, once the cluster answers again.
    pub(in crate::machines) async fn end_outage(&self) -> Result<(), Finding> {
        self.work_on_record(REMOVE, "").await.map(drop)
    }

    /// The cluster as it is while its only voter is down for a move. `None`: nothing shows such a move.
    pub(in crate::machines) async fn recorded_outage(&self) -> Result<Option<Recording>, Finding> {
        let (text, entry) = (self.work_on_record(READ, "").await?, self.only_voter());
        let Some(entry) = entry.filter(|_| !text.is_empty()) else {
            return Ok(None);
        };
        let last = Recording::from_json(&text)?;
        let base = last.evidence.intent.as_ref().map(|intent| &intent.base);
        let is_left = |voter: &&LiveMember| last.live.member(voter.id).is_some();
        let Some(voter) = base.and_then(|base| base.voters().find(is_left)) else {
            return Ok(None);
        };
        // A member that runs there may well serve others than us.
        let start = Job::start(entry.name.clone(), self.topology.place_of(voter));
        let job = Job { live: Some(voter.clone()), ..start };
        let is_down = self.probe(&job).await?.facts.process.is_none();
        Ok(is_down.then(|| last.with_voters_down()))
    }

    fn only_voter(&self) -> Option<&MemberSpec> {
        let mut voters = self.topology.voters();
        voters.next().filter(|first| first.data == DataPolicy::Copy && voters.next().is_none())
    }

    async fn work_on_record(&self, script: &str, input: &str) -> Result<String, Finding> {
        let Some(entry) = self.only_voter() else {
            return Ok(String::new());
        };
        let (host, digest) = (entry.address(), sha256(input.as_bytes()));
        let name: String =
            sha256(entry.peer_urls.to_string().as_bytes()).chars().take(16).collect();
        let script = format!("FILE={FOLDER}/move-{name}.json DIGEST={digest}\n{script}");
        let message = format!("cannot use the record of the move of {} on `{host}`", entry.name);
        let failed = Finding::error("E0532", message)
            .help(format!("see that root can read and write `{FOLDER}` there"));
        Ok(Shell::start(&self.client, host, &script, failed)?
            .answer(input, |_| {})
            .await?
            .join("\n"))
    }
}
