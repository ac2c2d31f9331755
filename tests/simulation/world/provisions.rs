//! What the `ssh` driver does for the file's `install` and `tls` sections, and what makes that work due.

use etcdplan::internal::{
    BinarySource, Finding, InstallationAnswer, Provided, Provision, Topology,
};
use serde_json::json;

use crate::story::{Authorities, CaFile, Incident, MINORS, Supply, release};
use crate::world::authorities::Usage;
use crate::world::bare_hosts::Lack;
use crate::world::certificates::{Certificate, DAY, Key, LIFETIME, Side};
use crate::world::driver::failed;
use crate::world::{Host, Power, SECOND, World};

/// One file of a provision. The numbers are places in its `tls`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostFile {
    Binary,
    Authorities(usize),
    Key(usize),
    Certificate(usize),
    Unit,
}

impl HostFile {
    /// In the order in which the driver renames them.
    pub(super) fn all(provision: &Provision) -> Vec<Self> {
        let mut all = Vec::from_iter(provision.binaries.as_ref().map(|_| Self::Binary));
        for (place, write) in provision.tls.iter().enumerate() {
            all.extend(write.authorities().map(|_| Self::Authorities(place)));
            all.extend(write.new_key_path().map(|_| Self::Key(place)));
            all.extend(write.certificate().map(|_| Self::Certificate(place)));
        }
        all.extend(provision.unit.as_ref().map(|_| Self::Unit));
        all
    }
}

impl Supply {
    pub(super) fn refusal(self) -> Finding {
        match self {
            Self::Archives => Finding::refusal("E0365", "cannot read the release"),
            Self::CaKey => Finding::refusal("E0366", "cannot read the CA's key"),
        }
    }
}

impl World {
    pub fn undergo(&mut self, incident: Incident) {
        match incident {
            Incident::DaysPass(days) => {
                self.pass(20 * SECOND);
                self.now += u32::from(days) * DAY;
                self.pass(20 * SECOND);
            }
            Incident::OtherBinary(number) => {
                let host = self.host(number);
                if host.power == Power::On && host.lacks.is_none() {
                    let old = host.installed;
                    host.installed = if old > *MINORS.start() { old - 1 } else { old + 1 };
                    host.is_installed_by_hook = false;
                }
            }
            Incident::Clock(number, minutes) => {
                self.host(number).minutes_ahead = minutes;
                self.pass(6 * SECOND);
            }
            Incident::OperatorClock(minutes) => self.operator_minutes_ahead = minutes,
            Incident::Without(supply) => _ = self.missing.insert(supply),
            Incident::With(supply) => _ = self.missing.remove(&supply),
        }
    }

    pub fn missing_for(&self, provision: &Provision) -> Vec<Supply> {
        let is_needed = |supply: &Supply| match supply {
            Supply::Archives => {
                provision.binaries.iter().any(|it| matches!(it.source, BinarySource::Archive(_)))
            }
            Supply::CaKey => provision.tls.iter().any(|write| write.certificate().is_some()),
        };
        self.missing.iter().copied().filter(is_needed).collect()
    }

    pub(super) fn read_installation(&mut self, host: &str) -> Result<InstallationAnswer, Finding> {
        let mut answer = InstallationAnswer::default();
        answer.version = self.reach(host)?.binary().map(release);
        "amd64".clone_into(&mut answer.architecture);
        Ok(answer)
    }

    pub(super) fn write_file(
        &mut self,
        provision: &Provision,
        file: HostFile,
        topology: &Topology,
        provided: &mut Provided,
    ) -> Result<(), Finding> {
        let (now, operator_clock) = (self.now, self.operator_clock());
        let host = self.reach(&provision.host)?;
        let path = |place: usize| provision.tls[place].path.as_str();
        match file {
            HostFile::Binary => return self.install(provision),
            HostFile::Authorities(place) => {
                let file = CaFile::from_pem(&provision.tls[place].authorities().unwrap().pem);
                let files = host.files_at_mut(path(place));
                files.trusted_before =
                    std::mem::replace(&mut files.trusted, file.0.into_iter().collect());
                files.trusted_since = now;
            }
            HostFile::Key(place) => host.files_at_mut(path(place)).key = Some(Key(now)),
            HostFile::Certificate(place) => {
                let (write, files) = (&provision.tls[place], host.files_at_mut(path(place)));
                let old_key = files.certificate.as_ref().map(|old| old.key);
                let key = if write.new_key_path().is_some() { files.key } else { old_key };
                let key = key.ok_or_else(|| failed("the host has lost its files"))?;
                let ca = Authorities::of(topology, Side::of_path(&write.path)).unwrap().ca;
                let new = issue(provision, place, &ca, key, operator_clock);
                provided.certificates.insert(write.path.clone(), new.fingerprint());
                files.certificate = Some(new);
            }
            HostFile::Unit if host.binary().is_some() => host.lacks = None,
            HostFile::Unit => return Err(failed("the host has lost its files")),
        }
        Ok(())
    }

    /// Stores the records that are written before the TLS files, or else those that are written `after` them.
    pub(super) fn write_records(
        &mut self,
        provision: &Provision,
        after: bool,
    ) -> Result<(), Finding> {
        for write in provision.records.iter().filter(|write| write.forgets == after) {
            self.reach(&provision.host)?
                .tls_records
                .insert(write.record.path.clone(), json!(write.record));
        }
        Ok(())
    }

    fn install(&mut self, provision: &Provision) -> Result<(), Finding> {
        let (binaries, now) = (provision.binaries.as_ref().unwrap(), self.now);
        let minor = binaries.version.minor;
        let fetched = match &binaries.source {
            BinarySource::Archive(_) => Some(minor),
            BinarySource::Peer { host, .. } => self.reach(host)?.binary(),
            BinarySource::Previous => self.reach(&provision.host)?.previous_binary,
        };
        if fetched != Some(minor) {
            return Err(failed("the new etcd does not run as that version"));
        }

        let host = self.reach(&provision.host)?;
        host.previous_binary = host.binary().filter(|old| *old != minor).or(host.previous_binary);
        (host.installed, host.has_got_binary) = (minor, true);
        host.is_installed_by_hook = host.process.is_some();
        host.untried_since = host.process.as_ref().map(|_| now);
        Ok(())
    }
}

impl Host {
    fn binary(&self) -> Option<u16> {
        (self.lacks != Some(Lack::Everything) || self.has_got_binary).then_some(self.installed)
    }
}

/// The certificate that the driver issues for one place in `provision.tls`.
fn issue(
    provision: &Provision,
    place: usize,
    ca: &CaFile,
    key: Key,
    own_clock: u64,
) -> Certificate {
    let (wanted, clocks) = (provision.tls[place].certificate().unwrap(), provision.clocks.unwrap());
    let expires = clocks.median.unsigned_abs() + LIFETIME.as_secs();
    let mut new = Certificate::new(ca, key, wanted.names.clone(), expires);
    new.begins = clocks.earliest.unsigned_abs().min(own_clock) - 3600;
    new.chain.extend(wanted.further_chain.iter().flat_map(|pem| CaFile::from_pem(pem).0));
    new.usages.retain(|usage| match usage {
        Usage::Server => wanted.is_for_servers,
        Usage::Client => wanted.is_for_clients,
    });
    new
}
