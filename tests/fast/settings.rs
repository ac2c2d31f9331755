//! Connection settings: problems with the TLS files and credentials that users supply.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::mpsc::channel;
use std::thread;

use etcdplan::internal::{Cluster, Password, Settings, Urls};
use rcgen::{CertificateParams, KeyPair};
use support::Tls;

#[test]
fn files_that_cannot_be_used() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| Some(folder.path().join(name));
    for name in ["one", "two"] {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::default().self_signed(&key).unwrap();
        fs::write(folder.path().join(format!("{name}.crt")), certificate.pem()).unwrap();
        fs::write(folder.path().join(format!("{name}.key")), key.serialize_pem()).unwrap();
    }
    fs::write(folder.path().join("text"), "pLaNtEd-sEcReT\n").unwrap();
    fs::write(folder.path().join("p521.key"), P521).unwrap();
    let none = Settings::default;
    let pair = |cert, key| Settings { cert_file: file(cert), key_file: file(key), ..none() };
    let cases = [
        (pair("one.crt", "one.key"), "", ""),
        (Settings { ca_file: file("missing"), ..none() }, "E0450", "No such file"),
        (Settings { ca_file: file("text"), ..none() }, "E0450", "it has no certificate"),
        (pair("one.crt", "text"), "E0450", "cannot use"),
        (pair("one.crt", "two.key"), "E0452", "together"),
        (pair("one.crt", "p521.key"), "E0452", "is for a different key"),
        (Settings { key_file: None, ..pair("one.crt", "") }, "E0455", "the client key is missing"),
        (Settings { cert_file: None, ..pair("", "one.key") }, "E0455", "certificate is missing"),
        (
            Settings { user: Some("root".to_owned()), ..none() },
            "E0453",
            "no password for user `root`",
        ),
    ];
    for (settings, code, words) in cases {
        let told =
            Cluster::new(settings).map_or_else(|finding| finding.to_string(), |_| String::new());
        assert!(told.starts_with(code) && told.contains(words), "{code} {words}: {told}");
        assert!(!told.contains("pLaNtEd-sEcReT") && told.is_empty() == code.is_empty(), "{told}");
    }
}

/// Member lists and topology files can name any URL. Once TLS is configured, no plain URL gets the password.
#[test]
fn no_password_goes_by_http_where_people_gave_https() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (http, https) = (format!("http://{address}"), "https://127.0.0.1:1");
    let (tell, record_answer) = channel();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut first = [0];
            stream.read(&mut first).unwrap_or_default();
            tell.send(first[0]).unwrap();
        }
    });
    let folder = tempfile::tempdir().unwrap();
    Tls::SERVER.write(folder.path(), vec!["127.0.0.1".to_owned()]);
    let ca = Some(folder.path().join("ca.crt"));
    let is_sent = |endpoints: &[&str], user: Option<&str>, ca_file: &Option<PathBuf>| {
        let (endpoints, user) = (Urls::observed(endpoints), user.map(str::to_owned));
        let password = Some(Password("secret".to_owned()));
        let ca_file = ca_file.clone();
        let settings = Settings { endpoints, user, password, ca_file, ..Settings::default() };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { Cluster::new(settings).unwrap().look().await }).unwrap_err();
        TcpStream::connect(address).unwrap().write_all(b"!").unwrap();
        // HTTP starts with a letter, TLS does not, and a port probe sends nothing.
        let firsts = record_answer.iter().take_while(|first| *first != b'!');
        firsts.filter(u8::is_ascii_alphabetic).count() > 0
    };
    assert!(!is_sent(&[https, &http], Some("root"), &None));
    assert!(!is_sent(&[&http], Some("root"), &ca));
    assert!(is_sent(&[&http], Some("root"), &None) && is_sent(&[https, &http], None, &ca));

    for tls in [
        Settings { cert_file: Some("client.crt".into()), ..Settings::default() },
        Settings { gave_https: true, ..Settings::default() },
    ] {
        let endpoints = Urls::observed(&[&http]);
        assert!(Settings { endpoints, user: Some("root".to_owned()), ..tls }.is_https_only());
    }

    // Even without a user, plain HTTP is forbidden if all configured URLs are `https`.
    let endpoints = Urls::observed(&[https]);
    assert!(Settings { endpoints, ..Settings::default() }.is_https_only());
}

/// `openssl ecparam -name secp521r1 -genkey | openssl pkcs8 -topk8 -nocrypt`
const P521: &str = "-----BEGIN PRIVATE KEY-----
MIHuAgEAMBAGByqGSM49AgEGBSuBBAAjBIHWMIHTAgEBBEIBU+y4/nwN0QUzynBO
HCel2QVVX1668Y0bmZ2PHaB4gsktGGrNTHu3XkdgV1vXO9zUwHyjf72KQfh3igjE
1x1GrVihgYkDgYYABADYXPK2R/o9krf1thJLROnAMe1Nt0+hkilbLS/vK5Pre0wy
CBWcbBi86cUlxK7MJulDjY2azXTFy4lQfAg4PhMNBAElP0HojKcPEsUWcv873tzp
fUIv0w8+GDmRcyJTdzxu6LEcLN8f02b+vmOqzarfDWEPaX7e8fhu/b2F1gywrbo8
yw==
-----END PRIVATE KEY-----
";
