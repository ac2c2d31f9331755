//! Puts an account, binaries, TLS files and a unit on a host, in one script. Every file travels on that script's input,
//! except for private keys, which `member_keys.rs` generates on the host.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use crate::base::amount::{day, now, seconds};
use crate::base::finding::{Code, Finding};
use crate::live::drivers::script::for_provision;
use crate::live::drivers::ssh::member_keys::{GENERATED, NewKey};
use crate::live::drivers::ssh::script_runner::log_sent;
use crate::live::drivers::ssh::{SshDriver, peer_programs};
use crate::live::supplies::issue;
use crate::live::supplies::release::{FileContent, Programs};
use crate::model::evidence::hosts::{
    Certificate, Clocks, NewCertificate, ReasonToIssue, TlsContent, TlsRecord, TlsWrite,
};
use crate::plan::provisioning::{Account, Binaries, BinarySource, PROGRAMS, Provided, Provision};

/// How long a host may take to accept one block of a file, or to sync them all.
const SILENCE: Duration = Duration::from_secs(300);

/// The script for one provision, and the files on its input.
#[derive(Default)]
struct ProvisionScript<'a> {
    calls: Vec<Vec<String>>,
    input: Vec<Content<'a>>,
    /// The paths of the files, in the order in which they replace the old ones.
    paths: Vec<String>,
    provided: Provided,
}

enum Content<'a> {
    Program(&'a FileContent),
    Text(FileContent),
}

impl SshDriver {
    /// Fetches the release that a provision needs, and issues each certificate as a trial. Returns a refusal for each
    /// failure.
    pub(in crate::live) async fn fetch_supplies(&self, provision: &Provision) -> Vec<Finding> {
        let trial = |write: &TlsWrite| {
            let key = issue::stand_in_key().ok()?;
            self.issue(write, write.certificate()?, Some(&key), provision.clocks).err()
        };
        let mut refusals: Vec<_> = provision.tls.iter().filter_map(trial).collect();
        refusals.dedup();

        if let Some(Binaries { version, source: BinarySource::Archive(architecture), .. }) =
            &provision.binaries
        {
            refusals.extend(self.supplies.release(*version, architecture).await.err());
        }
        refusals
    }

    pub(in crate::live) async fn provide(
        &self,
        provision: &Provision,
    ) -> Result<Provided, Finding> {
        let Provision { member, host, user, account, binaries, tls, records, clocks, unit } =
            provision;
        let programs = match binaries {
            Some(binaries) => Some(self.programs(binaries, host).await?),
            None => None,
        };

        let mut script = ProvisionScript::default();
        if let Some(account) = account {
            script.create_account(user, account);
        }
        if let Some((binaries, programs)) = binaries.as_ref().zip(programs.as_deref()) {
            script.install(binaries, programs, host);
        }
        let keys = self.new_keys(tls).await?;
        records.iter().filter(|it| !it.forgets).for_each(|it| script.write_record(&it.record));
        // Keys come before their certificates. One that shares a file with its certificate is written with it.
        for (path, key) in keys.iter().filter(|(path, _)| tls.iter().all(|it| it.path != **path)) {
            let is_admin = tls
                .iter()
                .filter_map(TlsWrite::certificate)
                .any(|it| it.is_admin && it.key_path == **path);
            script.write_key(path, String::new(), key, if is_admin { "root" } else { user });
        }
        for write in tls {
            match &write.content {
                TlsContent::Authorities(new) => script.write_authorities(write, &new.pem),
                TlsContent::Certificate(new) => {
                    let key = write.new_key_path().and_then(|path| keys.get(path));
                    let public = key.map(|key| key.public.as_str());
                    let certificate = self.issue(write, new, public, *clocks)?;
                    script.write_certificate(write, new, &certificate, key, user);
                }
            }
        }
        records.iter().filter(|it| it.forgets).for_each(|it| script.write_record(&it.record));
        if let Some(unit) = unit {
            script.receive_text(
                &format!("/etc/systemd/system/{}", unit.name),
                unit.text.clone(),
                "644",
                "root",
            );
            script.say(format!("created the unit `{}` on `{host}`", unit.name));
        }
        script.calls.push(["replace".to_owned()].into_iter().chain(script.paths.clone()).collect());
        if unit.is_some() {
            script.call(["systemctl", "daemon-reload"]);
        }

        let failed =
            Code::HostTaskFailed.error(format!("cannot write the files of {member} on `{host}`"));
        self.run_provision(script, host, failed).await
    }

    async fn run_provision(
        &self,
        script: ProvisionScript<'_>,
        host: &str,
        failed: Finding,
    ) -> Result<Provided, Finding> {
        let ProvisionScript { calls, input, mut provided, .. } = script;
        let mut call =
            self.client.start(host, &for_provision(&calls), SILENCE, "write files", failed).await?;
        for FileContent { bytes, .. } in input.iter().map(Content::file) {
            log_sent(host, bytes.len(), "fill a file");
            for block in bytes.chunks(1 << 20) {
                call.write(block).await?;
            }
        }

        let said = call.lines().await?.into_iter().map(|line| format!("{line} on `{host}`").into());
        provided.lines.splice(0..0, said);
        Ok(provided)
    }

    async fn programs(
        &self,
        Binaries { version, program, source, .. }: &Binaries,
        host: &str,
    ) -> Result<Arc<Programs>, Finding> {
        match source {
            BinarySource::Archive(architecture) => {
                self.supplies.release(*version, architecture).await
            }
            BinarySource::Peer { host, program } => {
                self.peer_programs.current(&self.client, host, program).await
            }
            BinarySource::Previous => peer_programs::previous(&self.client, host, program).await,
        }
    }

    fn issue(
        &self,
        write: &TlsWrite,
        new: &NewCertificate,
        new_key: Option<&str>,
        of_hosts: Option<Clocks>,
    ) -> Result<Certificate, Finding> {
        // This machine is a client too, so the certificate must also have begun by its clock.
        let own = seconds(&now()).unwrap_or_default();
        let of_hosts = of_hosts.unwrap_or(Clocks::at(own));
        let clocks = Clocks { earliest: of_hosts.earliest.min(own), ..of_hosts };
        let ask = |question| self.client.login.terminal.as_ref()?.ask_secret(question);
        self.supplies.signer(write.signing_side(), ask)?.issue(new, new_key, clocks).map_err(
            |why| {
                Code::CannotIssue
                    .refusal(format!("cannot issue `{}` for {}", write.path, write.member))
                    .detail(why)
            },
        )
    }
}

impl Content<'_> {
    const fn file(&self) -> &FileContent {
        match self {
            Self::Program(file) => file,
            Self::Text(file) => file,
        }
    }
}

impl<'a> ProvisionScript<'a> {
    fn call<const N: usize>(&mut self, words: [&str; N]) {
        self.calls.push(words.map(str::to_owned).into());
    }

    fn say(&mut self, line: String) {
        self.provided.lines.push(line.into());
    }

    fn receive(&mut self, path: &str, content: Content<'a>, mode: &str, owner: &str) {
        let FileContent { bytes, sha256 } = content.file();
        self.call(["receive", path, &bytes.len().to_string(), sha256, mode, owner]);
        self.input.push(content);
        self.paths.push(path.to_owned());
    }

    fn receive_text(&mut self, path: &str, text: String, mode: &str, owner: &str) {
        self.receive(path, Content::Text(text.into_bytes().into()), mode, owner);
    }

    fn create_account(
        &mut self,
        user: &str,
        Account { groups, working_directory, environment_files, unused_unit }: &Account,
    ) {
        if let Some(unit) = unused_unit {
            self.call(["disable_unit", unit]);
        }
        self.calls.push([&["create_user".to_owned(), user.to_owned()], &groups[..]].concat());
        if let Some(folder) = working_directory.as_ref().filter(|folder| folder.starts_with('/')) {
            self.call(["create_directory", user, folder]);
        }
        for file in environment_files {
            self.call(["create_empty", file]);
        }
    }

    fn install(
        &mut self,
        Binaries { version, program, packaged, .. }: &Binaries,
        programs: &'a Programs,
        host: &str,
    ) {
        for name in PROGRAMS.into_iter().filter(|name| !packaged.contains(name)) {
            if let Some(content) = programs.get(name) {
                self.receive(
                    &Binaries::path_beside(program, name),
                    Content::Program(content),
                    "755",
                    "root",
                );
            }
        }
        self.call(["check_version", program, &version.to_string()]);
        self.say(format!("installed etcd {version} on `{host}`"));
    }

    fn write_authorities(&mut self, TlsWrite { path, host, .. }: &TlsWrite, pem: &str) {
        self.receive_text(path, pem.to_owned(), "644", "root");
        self.say(format!("wrote the CAs to `{path}` on `{host}`"));
    }

    fn write_record(&mut self, record: &TlsRecord) {
        self.receive_text(&record.stored_at(), format!("{}\n", json!(record)), "644", "root");
    }

    /// Writes a file that ends with a new key.
    fn write_key(&mut self, path: &str, certificates: String, key: &NewKey, user: &str) {
        self.receive_text(path, certificates + GENERATED, "600", user);
        self.call(["append_key", path, &key.variable]);
    }

    fn write_certificate(
        &mut self,
        write: &TlsWrite,
        new: &NewCertificate,
        certificate: &Certificate,
        key: Option<&NewKey>,
        user: &str,
    ) {
        let TlsWrite { path, host, .. } = write;
        let chain: String = certificate.all().map(Certificate::to_pem).collect();
        match key {
            Some(key) if new.key_path == *path => self.write_key(path, chain, key, user),
            Some(_) => self.receive_text(path, chain, "644", "root"),
            None => {
                self.receive_text(path, chain, "644", "root");
                self.call(["keep_rights", path]);
            }
        }

        let day = day(certificate.expires);
        let verb = if new.reason == ReasonToIssue::Missing { "issued" } else { "renewed" };
        self.say(format!("{verb} `{path}` on `{host}`, until {day}"));
        self.provided.certificates.insert(path.clone(), certificate.der.clone());
    }
}
