//! Keys and archives as other programs write them. openssl judges each certificate.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::*;
use crate::base::amount::{now, seconds};
use crate::model::evidence::hosts::{
    CertificateSubject, CertifiedKey, Clocks, NewCertificate, ReasonToIssue,
};
use crate::model::topology::load;

const FILE: &str = "
apiVersion: etcdplan/v2
cluster: { name: prod }
driver: { kind: ssh }
install: { from: archives }
tls: { ca: ca.crt, caKey: ca.key }
members: [{ name: m1, address: 192.0.2.1 }]
";

const EC_KEY: &str = "openssl ecparam -genkey -name prime256v1 -out plain.key";
const RSA_KEY: &str = "openssl genrsa -traditional -out plain.key 2048";

/// A directory with a topology file's CA and archives.
struct Desk(TempDir);

impl Desk {
    /// Makes a CA with the key that `generate` writes, and stores that key with `convert`.
    fn with_ca(generate: &str, convert: &str) -> Self {
        let desk = Self(tempfile::tempdir().unwrap());
        desk.shell(generate);
        desk.shell(
            "openssl req -x509 -key plain.key -utf8 -subj '/O=Köln/OU=a/OU=b/CN=ca' -out ca.crt",
        );
        desk.shell(convert);
        desk
    }

    fn shell(&self, command: &str) -> String {
        let done = Command::new("sh").args(["-ec", command]).current_dir(&self.0).output().unwrap();
        assert!(done.status.success(), "{command}: {}", String::from_utf8_lossy(&done.stderr));
        String::from_utf8(done.stdout).unwrap()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    fn supplies(&self) -> Supplies {
        let mut topology = load("file.yaml", FILE.as_bytes()).unwrap().topology;
        topology.tls.as_mut().unwrap().certificates.insert("ca.crt".into(), self.read("ca.crt"));
        Supplies::new(&topology, self.0.path())
    }

    fn signer(&self, password: &str) -> Result<Signer, Finding> {
        self.supplies().signer(TlsSide::Clients, |_| Some(password.to_owned()))
    }

    /// Issues `own.crt`, and has openssl verify it for both usages.
    fn issue(&self, subject: CertificateSubject, key: CertifiedKey) {
        let new = NewCertificate { subject, key, ..new_certificate() };
        let now = Clocks::at(seconds(&now()).unwrap());
        let key = issue::stand_in_key().unwrap();
        let own = self.signer("secret").unwrap().issue(&new, Some(&key), now).unwrap();
        fs::write(self.0.path().join("own.crt"), own.to_pem()).unwrap();

        let verify = "openssl verify -CAfile ca.crt";
        self.shell(&format!("{verify} -purpose sslserver -verify_ip 2001:db8::1 own.crt"));
        self.shell(&format!("{verify} -purpose sslclient -verify_hostname a.example.org own.crt"));
        assert!(!own.is_authority() && own.begins < now.earliest - 600);
    }

    fn release(&self) -> Result<Vec<&'static str>, String> {
        let release = Release { version: "3.6.1".parse().unwrap(), architecture: "arm64".into() };
        let programs = release.programs(&Install { from: "archives".into() }, self.0.path());
        programs
            .map(|all| all.into_keys().collect())
            .map_err(|why| why.details[0].as_str().to_owned())
    }
}

fn new_certificate() -> NewCertificate {
    NewCertificate {
        is_admin: false,
        reason: ReasonToIssue::Missing,
        subject: CertificateSubject::CommonName("m1".into()),
        names: BTreeSet::from(["192.0.2.1", "2001:db8::1", "*.example.org"].map(str::to_owned)),
        is_for_servers: true,
        is_for_clients: true,
        key_path: "own.key".into(),
        key: CertifiedKey::NewEcdsa,
        further_chain: Vec::new(),
    }
}

#[test]
fn every_format_of_a_key_signs() {
    let encrypt =
        |tool: &str| format!("openssl {tool} -in plain.key -passout pass:secret -out ca.key");
    let generate =
        |algorithm: &str| format!("openssl genpkey -algorithm {algorithm} -out plain.key");
    let copy = "cp plain.key ca.key";
    for (generate, convert) in [
        (RSA_KEY, copy),
        (RSA_KEY, "openssl pkey -in plain.key -out ca.key"),
        (RSA_KEY, &encrypt("rsa -traditional -des3")),
        (RSA_KEY, &encrypt("pkey -aes256")),
        (EC_KEY, copy),
        (EC_KEY, r"cat ca.crt plain.key | sed 's/$/\r/' >ca.key"),
        (EC_KEY, &encrypt("ec -aes128")),
        (EC_KEY, &encrypt("ec -aes256")),
        (EC_KEY, &encrypt("pkey -des3")),
        (EC_KEY, &encrypt("pkcs8 -topk8 -scrypt")),
        (&EC_KEY.replace("prime256v1", "secp384r1"), copy),
        (&EC_KEY.replace("prime256v1", "secp521r1"), copy),
        (&generate("EC -pkeyopt ec_paramgen_curve:P-521"), copy),
        (&generate("ed25519"), copy),
    ] {
        println!("{generate}; {convert}");
        let subject = CertificateSubject::CommonName("m1".into());
        Desk::with_ca(generate, convert).issue(subject, CertifiedKey::NewEcdsa);
    }
}

#[test]
fn a_renewal_keeps_the_subject_and_the_key() {
    let desk = Desk::with_ca(EC_KEY, "cp plain.key ca.key");
    desk.shell(
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout old.key -utf8 -subj '/O=a/O=Köln/CN=m1' \
         -out old.crt",
    );
    let old = Certificate::from_pem(&desk.read("old.crt")).unwrap();
    let subject = CertificateSubject::Copied { name: old.subject.name, from: old.der.clone() };
    desk.issue(subject, CertifiedKey::Kept(old.der));

    let identity = |file| desk.shell(&format!("openssl x509 -noout -subject -pubkey -in {file}"));
    assert_eq!(identity("own.crt"), identity("old.crt"));
}

#[test]
fn no_name_is_signed_that_the_ca_may_not_sign() {
    let desk = Desk::with_ca(EC_KEY, "cp plain.key ca.key");
    desk.shell(
        "openssl req -x509 -key ca.key -subj /CN=ca -addext \
         'nameConstraints=permitted;DNS:example.org' -out ca.crt",
    );
    let issue = |name: &str| {
        let new = NewCertificate { names: [name.to_owned()].into(), ..new_certificate() };
        let now = Clocks::at(seconds(&now()).unwrap());
        desk.signer("").unwrap().issue(&new, Some(&issue::stand_in_key().unwrap()), now)
    };
    assert_eq!(issue("a.example.org").unwrap().names, ["a.example.org"]);
    assert!(issue("example.com").unwrap_err().to_string().contains("name constraints"));
}

#[test]
fn an_unusable_key_is_refused_with_its_cause() {
    let encrypted = "openssl pkey -aes256 -in plain.key -passout pass:secret -out ca.key";
    for (convert, password, code, cause) in [
        ("true", "", Code::CaKeyAbsent, "cannot read"),
        ("ln -s /dev/zero ca.key", "", Code::CaKeyAbsent, "not a regular file"),
        (encrypted, "", Code::CaKeyAbsent, "is encrypted"),
        (encrypted, "wrong", Code::CannotIssue, "the password does not open it"),
        ("cp ca.crt ca.key", "", Code::CannotIssue, "has no private key"),
        ("openssl genrsa -out ca.key 2048", "", Code::CannotIssue, "is not the key of the CA"),
    ] {
        let refusal = Desk::with_ca(EC_KEY, convert).signer(password).err().unwrap();
        assert!(refusal.is(code) && refusal.message.as_str().contains(cause), "{refusal:?}");
    }
}

#[test]
fn only_an_archive_with_its_listed_digest_is_unpacked() {
    let desk = Desk(tempfile::tempdir().unwrap());
    let (name, archive) = ("etcd-v3.6.1-linux-arm64", "archives/etcd-v3.6.1-linux-arm64.tar.gz");
    desk.shell(&format!(
        "mkdir archives {name} && echo a | tee {name}/etcd {name}/etcdctl {name}/README"
    ));
    assert!(desk.release().unwrap_err().starts_with("cannot read `etcd-v3.6.1"));

    desk.shell(&format!("tar -czf {archive} {name} && touch archives/SHA256SUMS"));
    assert!(desk.release().unwrap_err().contains("has no line"));

    for list in ["sha256sum", "sha256sum --binary"] {
        desk.shell(&format!(r"{list} {archive} | sed 's/$/\r/' >archives/SHA256SUMS"));
        assert_eq!(desk.release().unwrap(), ["etcd", "etcdctl"]);
    }

    desk.shell(&format!("echo >>{archive}"));
    assert!(desk.release().unwrap_err().contains("does not have the digest"));
}
