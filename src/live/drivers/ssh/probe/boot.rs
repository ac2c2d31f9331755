//! Reads a host's boot id, and checks what would start and be mounted after a reboot.

use std::fs;

use crate::base::finding::{Code, Finding};
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::probe::disks::listed_mount;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::parse::RawProcess;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession, question};
use crate::model::etcd_config::ContainerEngine;
use crate::model::evidence::hosts::{BootFacts, HostFacts, Supervisor};
use crate::model::record::reboots::BootId;

impl SshDriver {
    /// Reads a host's current boot id. Fails with a "not yet" finding while the host is shutting down.
    pub(in crate::live) async fn boot_id(&self, host: &str) -> Result<BootId, Finding> {
        let session = ProbeSession::new(&self.client, host);
        let answer = session.ask_one("current_boot".to_owned()).await?;
        if answer.get("ending").is_some() {
            return Err(Code::MemberBlocksReboots.not_yet(format!("`{host}` is shutting down")));
        }

        let id = answer.get("boot").map(|id| BootId(id.to_owned()));
        id.ok_or_else(|| session.cannot_look().detail("it shows no boot id"))
    }
}

/// Builds the probe command that checks whether etcd would start, and its disks be mounted, after a reboot. If
/// this command `may_reboot` the host, it also asks where the login comes from.
pub(super) fn next_boot(facts: &HostFacts, may_reboot: bool) -> String {
    let units = match &facts.supervisor {
        Supervisor::Unit(unit) => question("disabled_units", [&unit.name]),
        Supervisor::Kubelet(_) => "disabled_units $(units_for_pods)".to_owned(),
        Supervisor::Engine(standalone) => match standalone.container.engine {
            ContainerEngine::Docker => "disabled_units docker.service".to_owned(),
            ContainerEngine::Podman => "disabled_units podman-restart.service".to_owned(),
        },
        Supervisor::Unknown => ":".to_owned(),
    };
    format!("{units}; {}{}", mounts(facts), if may_reboot { "; login" } else { "" })
}

pub(super) fn mounts(facts: &HostFacts) -> String {
    question("mounts", [&facts.data.path].into_iter().chain(&facts.data.wal_dir))
}

impl HostInventory<'_> {
    pub(super) fn boot_facts(&self, facts: &HostFacts, answer: &ProbeAnswer) -> BootFacts {
        let get = |name| answer.get(name).map(str::to_owned);
        let own = facts.process.as_ref().map(|own| own.pid);
        let own = self.processes.iter().find(|process| Some(process.pid) == own);
        let is_other = |other: &&RawProcess| own.is_none_or(|own| own.database != other.database);
        let others = self.processes.iter().filter(is_other);

        BootFacts {
            disabled_units: answer.all("disabled").map(str::to_owned).collect(),
            volatile_mount: get("volatile"),
            unlisted_mount: get("unlisted"),
            mounts: answer.parse("point", listed_mount),
            other_etcds: others.map(|process| process.data_dir.clone()).collect(),
            runs_etcdplan: answer.get("boot").is_some_and(is_this_boot),
            login_from: get("from"),
        }
    }
}

/// Whether a boot id is that of the machine or the container that etcdplan itself runs in. `boot_id` in
/// `reboot/boot.sh` prints both forms.
fn is_this_boot(id: &str) -> bool {
    let Ok(kernel) = fs::read_to_string("/proc/sys/kernel/random/boot_id") else { return false };
    let mut words = id.split(' ');
    let is_own_namespace = |namespace: &str| {
        fs::read_link("/proc/self/ns/pid").is_ok_and(|own| own.as_os_str() == namespace)
    };
    words.next() == Some(kernel.trim()) && words.next().is_none_or(is_own_namespace)
}
