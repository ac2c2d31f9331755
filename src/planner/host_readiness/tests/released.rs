//! The TLS files that a release wrote on a host.

use std::fs;

use crate::model::evidence::hosts::Certificate;

fn read(state: &str, name: &str) -> Certificate {
    let path = format!("tests/released/4c11215b/hosts/{state}/etc/etcd/pki/{name}");
    Certificate::from_pem(&fs::read_to_string(path).unwrap()).unwrap()
}

#[test]
fn certificates_and_their_previous_copies_are_read() {
    for (name, authorities) in [("server.crt", "ca.crt"), ("peer.crt", "peer-ca.crt")] {
        for state in ["created", "upgraded"] {
            let certificate = read(state, name);
            assert!(certificate.names.contains(&"10.77.0.11".to_owned()), "{name}");
            assert_eq!(certificate.issuer, read(state, authorities).subject, "{name}");
        }
        let added = read("upgraded", authorities).following;
        assert_eq!(added.iter().map(|it| &*it.subject.name).collect::<Vec<_>>(), ["CN=next"]);
    }
    for name in ["server.crt", "ca.crt", "peer-ca.crt"] {
        assert_eq!(read("upgraded", &format!(".{name}.previous")), read("created", name));
    }
}
