//! Certificates as operators make them, with `openssl`: it also writes those that `rcgen` cannot.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const CONFIGURATION: &str =
    "[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes
unique_subject=no\ndefault_md=sha256\npolicy=p\n[p]\ncommonName=supplied\n";

/// A folder of keys, `NAME.key`, and certificates, `NAME.crt`.
#[derive(Debug)]
pub struct Pki(PathBuf);

/// What a certificate is to be like.
#[derive(Clone, Copy, Debug)]
pub struct Order<'a> {
    /// The name of its key, which is also its common name.
    pub key: &'a str,
    /// The name of its CA's certificate and key. `None`: it signs itself.
    pub ca: Option<&'a str>,
    /// Its first and last day, counted from today.
    pub days: (i32, i32),
    /// Lines of an OpenSSL configuration.
    pub extensions: &'a str,
    /// The hash of its signature.
    pub hash: &'a str,
}

impl<'a> Order<'a> {
    /// The certificate of a CA.
    pub const fn ca(key: &'a str) -> Self {
        let extensions = "basicConstraints=critical,CA:TRUE";
        Self { key, ca: None, days: (-9, 900), extensions, hash: "sha256" }
    }

    /// A certificate that a CA signs.
    pub const fn signed(key: &'a str, ca: &'a str, extensions: &'a str) -> Self {
        Self { ca: Some(ca), extensions, ..Self::ca(key) }
    }
}

impl Pki {
    /// Creates the folder.
    pub fn new(folder: &Path) -> Self {
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join("index"), "").unwrap();
        fs::write(folder.join("ca.cnf"), CONFIGURATION).unwrap();
        Self(folder.to_owned())
    }

    /// A file in the folder.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Makes a key on a curve, such as `P-256`.
    pub fn key(&self, name: &str, curve: &str) {
        self.run(&format!(
            "openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:{curve} -out {name}.key"
        ));
    }

    /// Writes `NAME.crt`, and a key on P-256 if there is none.
    pub fn issue(&self, name: &str, Order { key, ca, days, extensions, hash }: Order<'_>) {
        if !self.file(&format!("{key}.key")).exists() {
            self.key(key, "P-256");
        }
        let ids = "subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid";
        fs::write(self.file("extensions"), format!("{ids}\n{extensions}\n")).unwrap();
        let signer = match ca {
            Some(ca) => format!("-cert {ca}.crt -keyfile {ca}.key"),
            None => format!("-selfsign -keyfile {key}.key"),
        };
        // The hour keeps the count of whole days the same while a test runs.
        let [begins, ends] =
            [days.0, days.1].map(|it| format!("$(date -u -d '{it} days 1 hour' +%y%m%d%H%M%SZ)"));
        self.run(&format!(
            "openssl req -config /dev/null -new -key {key}.key -subj /CN={key} -out request
            openssl ca -batch -notext -config ca.cnf -extfile extensions -md {hash} {signer} \
              -startdate {begins} -enddate {ends} -in request -out issued
            mv issued {name}.crt"
        ));
    }

    /// Runs shell commands in the folder, and returns what they print.
    pub fn run(&self, script: &str) -> String {
        let output =
            Command::new("sh").args(["-ec", script]).current_dir(&self.0).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }
}
