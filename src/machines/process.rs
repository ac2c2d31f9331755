//! The driver `process`: etcd on this machine, for sandboxes, rehearsals and tests.
//!
//! A member's files are under `process.root`, in one folder for each host that it has run on:
//! `infra0/127.0.0.11` has `data`, `etcd.log` and `etcd.pid`.

use std::env;
use std::fs;
use std::path::PathBuf;

use crate::base::finding::Finding;
use crate::base::url::Urls;
use crate::cluster::op::Op;
use crate::machines::script::{Host, MoveSource, Runner, Script};
use crate::machines::{Machines, SCRIPT_TIMEOUT, program_path};
use crate::plan::job::Job;

impl Machines {
    /// Sets the member's directories and programs for the scripts.
    pub(super) fn place_process(&self, job: &Job, host: &mut Host) {
        let process = self.topology.driver.process.clone().unwrap_or_default();
        let (home, found) = self.home(job);
        let text = |path: PathBuf| path.join("data").display().to_string();
        (host.runner, host.wal_dir, host.is_disabled) = (Some(Runner::Process), None, true);
        let is_move = matches!(job.op(), Op::MoveData { .. });
        let from = Some(text(found.clone().unwrap_or_default()));
        host.origin = is_move.then_some(MoveSource { host: None, data_dir: from, wal_dir: None });
        host.data_dir = Some(text(found.filter(|_| !is_move).unwrap_or(home)));
        host.etcd = Some(program_path(&self.folder, &process.etcd).display().to_string());
        host.etcdplan = env::current_exe().ok().map(|path| path.display().to_string());
    }

    /// The member's folder and, if its data is still under an earlier name or address, that old folder.
    /// Except in a move, data already in the member's folder wins, even if it is another member's.
    fn home(&self, job: &Job) -> (PathBuf, Option<PathBuf>) {
        let process = self.topology.driver.process.clone().unwrap_or_default();
        let root = self.folder.join(process.root);
        let folder = |name: &str, host: &str| root.join(folder_name(name)).join(folder_name(host));
        let has_data = |place: &PathBuf| place.join("data/member").exists();
        let home = folder(job.name(), &job.place().host);
        let Some(live) = &job.live else { return (home, None) };
        let hosts = match job.op() {
            Op::MoveData { from, .. } => [&*from.host; 2],
            _ if has_data(&home) => return (home, None),
            _ => [&live.client_urls, &live.peer_urls].map(Urls::first_host),
        };
        let name = live.name.as_ref().unwrap_or(job.name());
        (home, hosts.map(|host| folder(name, host)).into_iter().find(has_data))
    }

    /// After a change of name or address, stops the member and moves its data to the new folder.
    pub(super) async fn bring_home(&self, job: &Job) -> Result<(), Finding> {
        let (home, found) = self.home(job);
        let Some(old) = found else { return Ok(()) };
        let stop = job.stop_at(job.place());
        self.run(&Script::new(&stop, &self.host(&stop)), SCRIPT_TIMEOUT, &mut |_| {}).await?;
        fs::create_dir_all(&home)
            .and_then(|()| fs::rename(old.join("data"), home.join("data")))
            .map_err(|error| {
                Finding::error("E0003", format!("cannot make `{}`: {error}", home.display()))
            })
    }
}

/// Turns any name into a single safe path component.
fn folder_name(text: &str) -> String {
    let name = text.replace('/', "_");
    if name.starts_with('.') { format!("_{name}") } else { name }
}
