//! Checks whether a certificate was issued for a key. The host sends only the key's public half.

use x509_parser::pem::Pem;
use x509_parser::public_key::PublicKey;

use crate::live::drivers::ssh::probe::session::ProbeAnswer;

/// Whether a certificate matches a key, given the answers to `readable` and `public_key`. Returns `None` if either
/// could not be read.
pub(super) fn matches(certificate: &ProbeAnswer, key: &ProbeAnswer) -> Option<bool> {
    let number = public_number(&certificate.0)?;
    if key.get("none").is_some() {
        return Some(false);
    }
    Some(key.bytes("public")?.windows(number.len()).any(|bytes| bytes == number))
}

/// The part of a certificate's public key that is the same in the encodings of OpenSSL and OpenSSH.
fn public_number(text: &str) -> Option<Vec<u8>> {
    let pem = Pem::iter_from_buffer(text.as_bytes()).next()?.ok()?;
    let certificate = pem.parse_x509().ok()?;
    let key = certificate.public_key();
    let bits = &*key.subject_public_key.data;
    let number = match key.parsed().ok()? {
        PublicKey::RSA(rsa) => rsa.modulus,
        // A compressed point has only this coordinate.
        PublicKey::EC(_) => bits.get(1..=bits.len() / 2)?,
        _ => bits,
    };
    (!number.is_empty()).then(|| number.to_vec())
}

#[cfg(test)]
mod tests {
    use support::Pki;

    use super::*;
    use crate::live::drivers::script::probe_functions;

    #[test]
    fn a_certificate_matches_only_its_own_key() {
        if !support::has_tool("openssl") || !support::has_tool("ssh-keygen") {
            return;
        }

        let folder = tempfile::tempdir().unwrap();
        let pki = Pki::new(folder.path());
        let ask = |question: &str| {
            let folder = folder.path().display();
            ProbeAnswer(
                pki.run(&format!("{}\nset +eu; cd {folder}; {question}; true", probe_functions())),
            )
        };
        for kind in ["rsa:2048", "ec -pkeyopt ec_paramgen_curve:P-521", "ed25519"] {
            pki.run(&format!(
                "for it in old new; do
                  openssl req -config /dev/null -x509 -newkey {kind} -nodes -subj /CN=m -keyout $it.key -out $it.crt
                done
                cat new.crt new.key >both; chmod 644 both"
            ));
            let certificate = ask("account root ''; readable new.crt");
            let compare = |question: &str| matches(&certificate, &ask(question));
            let without_openssl = (kind != "ed25519").then_some("openssl() { false; }; ");
            for host in [""].into_iter().chain(without_openssl) {
                let files = ["new.key", "both", "old.key", "new.crt", "missing"];
                let found = files.map(|file| compare(&format!("{host}public_key {file}")));
                assert_eq!(
                    found,
                    [Some(true), Some(true), Some(false), Some(false), None],
                    "{kind} {host}"
                );
            }
            assert_eq!(
                compare("PATH=$PWD/bin; grep() { [ \"$2\" != ENCRYPTED ]; }; public_key new.key"),
                None
            );
        }
    }
}
