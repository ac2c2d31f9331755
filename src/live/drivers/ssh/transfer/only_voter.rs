//! Makes the move of the only voter resumable. While that voter is down, the intent cannot be read from the
//! cluster. So the last observation and the intent are stored on the new host until the move ends.

use crate::base::finding::{Code, Finding};
use crate::base::text::sha256;
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::transfer::STALL;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::recording::Recording;
use crate::model::topology::{DataPolicy, MemberSpec};
use crate::plan::assumed_health::with_voters_down;
use crate::plan::job::Job;

/// The directory on the new host that holds the record of the only voter's move.
///
/// It is fixed, because finding the data directory would need a probe of the old host, which only the record names.
const FOLDER: &str = "/var/lib/etcdplan";

const WRITE: &str = r#"set -eu
umask 077
mkdir -p "${FILE%/*}"
head -c "$SIZE" >"$FILE.new"
[ "$(sha256sum <"$FILE.new" | cut -d ' ' -f 1)" = "$DIGEST" ]
sync "$FILE.new"
mv -f "$FILE.new" "$FILE"
sync "${FILE%/*}""#;

const READ: &str = r#"[ ! -e "$FILE" ] || { cat "$FILE" && echo; }"#;

const REMOVE: &str =
    r#"rm -f "$FILE"; { sync "${FILE%/*}" && rmdir "${FILE%/*}"; } 2>/dev/null || true"#;

impl SshDriver {
    /// Stores the last observation before the voter is stopped. `None` deletes it, once the cluster answers again.
    pub(in crate::live) async fn record_outage(
        &self,
        last: Option<&Recording>,
    ) -> Result<(), Finding> {
        match last {
            Some(last) => self.run_on_record(WRITE, &last.to_json()).await.map(drop),
            None => self.run_on_record(REMOVE, "").await.map(drop),
        }
    }

    pub(in crate::live::drivers) async fn recorded_outage(
        &self,
    ) -> Result<Option<Recording>, Finding> {
        let text = self.run_on_record(READ, "").await?;
        if text.is_empty() {
            return Ok(None);
        }
        let Some(entry) = self.only_voter() else { return Ok(None) };

        let last = Recording::from_json(&text)?;
        let base = last.evidence.intent.as_ref().map(|intent| &intent.base);
        let is_left = |voter: &&LiveMember| last.live.member(voter.id).is_some();
        let Some(voter) = base.and_then(|base| base.voters().find(is_left)) else {
            return Ok(None);
        };

        // If etcd runs on the old host, it may be serving clients even though etcdplan cannot reach it.
        let start = Job::start(entry.name.clone(), self.topology.place_of(voter));
        let job = Job { live: Some(voter.clone()), ..start };
        let is_down = self.probe(&job).await?.facts.process.is_none();
        Ok(is_down.then(|| with_voters_down(last)))
    }

    fn only_voter(&self) -> Option<&MemberSpec> {
        let mut voters = self.topology.voters();
        voters.next().filter(|first| first.data == DataPolicy::Copy && voters.next().is_none())
    }

    /// Runs a script on the only voter's new host, and returns its output. `FILE` is the path of the move's record.
    async fn run_on_record(&self, script: &str, input: &str) -> Result<String, Finding> {
        let Some(entry) = self.only_voter() else {
            return Ok(String::new());
        };

        let (host, digest) = (entry.address(), sha256(input.as_bytes()));
        let name: String =
            sha256(entry.peer_urls.to_string().as_bytes()).chars().take(16).collect();
        let size = input.len();
        let script =
            format!("FILE={FOLDER}/move-{name}.json DIGEST={digest} SIZE={size}\n{script}");

        let message = format!("cannot use the record of the move of {} on `{host}`", entry.name);
        let failed = Code::MoveRecordUnavailable
            .error(message)
            .help(format!("check that root can read and write `{FOLDER}` on that host"));
        let mut call =
            self.client.start(host, &script, STALL, "access the record of a move", failed).await?;
        call.write(input.as_bytes()).await?;
        Ok(call.lines().await?.join("\n"))
    }
}
