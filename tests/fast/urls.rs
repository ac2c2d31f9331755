//! URLs: which ones etcd accepts, and which ones name the same address.

use etcdplan::internal::{Scheme, Url, Urls};

#[test]
fn judges_as_etcd_does() {
    for good in
        ["http://10.0.0.1:2380", "https://[fe80::1%25eth0]:1", "http://infra0.example:65535"]
    {
        assert_eq!(Url::parse(good).unwrap().as_str(), good);
    }
    for (bad, error) in [
        ("", "it is empty"),
        ("http://a:1 ", "it has a space or a control character"),
        ("10.0.0.1:2380", "missing http:// or https://"),
        ("unix://a:1", "missing http:// or https://"),
        ("http://a", "missing port"),
        ("http://a:0", "the port is not a number from 1 to 65535"),
        ("http://a:+1", "the port is not a number from 1 to 65535"),
        ("http://a:65536", "the port is not a number from 1 to 65535"),
        ("http://::1:2380", "write an IPv6 address in brackets"),
        ("http://a:", "missing port"),
        ("HTTP://a:1", "write http in lower case"),
        ("http://[::1]", "missing port"),
        ("http://:2380", "missing host"),
        ("http://a:1/", "only scheme, host and port are allowed"),
        ("http://u@a:1", "the user belongs in `--user` or `connect.user`"),
        ("http://[fe80::1%eth0]:1", "write a zone after %25: [fe80::1%25eth0]"),
        ("http://192.0.2.300:1", "invalid IPv4 address"),
        ("http://[a]:1", "invalid IPv6 address"),
        ("http://${HOST}:1", "invalid host name"),
    ] {
        assert_eq!(Url::parse(bad), Err(error), "{bad}");
    }
}

#[test]
fn takes_apart() {
    let url = Url::parse("https://[fd00::1]:2380").unwrap();
    assert_eq!(
        (url.scheme(), url.host(), url.port()),
        (Some(Scheme::Https), "fd00::1", Some(2380))
    );
    assert_eq!(url.authority(), "[fd00::1]:2380");
    assert!(Url::observed("http://[::]:1").is_wildcard());
}

#[test]
fn one_place_has_many_spellings() {
    for spellings in [
        [
            "http://infra0.example:2380",
            "http://Infra0.EXAMPLE.:2380",
            "http://infra0.example:02380/",
        ],
        ["http://[fd00::1]:2380", "http://[FD00:0::1]:2380", "http://[fd00:0:0::0001]:2380/"],
        ["http://[fe80::1%25eth0]:1", "http://[FE80:0::1%25eth0]:1", "http://[fe80::0:1%25eth0]:1"],
        ["http://10.0.0.1:2380", "http://[::ffff:10.0.0.1]:2380", "http://[::ffff:a00:1]:2380"],
    ] {
        let [first, others @ ..] = spellings.map(Url::observed);
        assert!(others.iter().all(|other| *other == first && other.is_at(&first)), "{first}");
        // A different scheme makes a different URL, but it occupies the same port.
        let https = first.with_scheme(Scheme::Https);
        assert!(https != first && https.is_at(&first));
    }
    let other = Url::observed("http://10.0.0.1:2379");
    assert!(!other.is_at(&Url::observed("http://10.0.0.1:2380")));
}

/// This covers any spelling of `localhost`, and other loopback addresses if the peer is known to be remote.
#[test]
fn no_other_machine_finds_a_loopback_address() {
    let is_hidden = |host: &str, other: &str| {
        let urls = [host, other].map(|host| Urls::observed(&[format!("http://{host}:2380")]));
        urls[0].is_hidden_from(&urls[1])
    };
    for host in ["LOCALHOST", "localhost.localdomain", "ip6-localhost", "127.0.1.1", "[::0:1]"] {
        assert!(is_hidden(host, "10.0.0.1") && is_hidden(host, "infra1"), "{host}");
        assert!(!is_hidden(host, "127.0.0.12") && !is_hidden("10.0.0.1", host), "{host}");
    }
    assert!(is_hidden("127.0.0.11", "10.0.0.1") && is_hidden("[::ffff:127.0.0.2]", "[fd00::1]"));
    assert!(!is_hidden("etcd.localhosting.example", "10.0.0.1"));
    // Sandbox members share a machine, and may have host names.
    assert!(!is_hidden("127.0.0.11", "127.0.0.12") && !is_hidden("127.0.0.11", "infra2"));
}

/// A URL never keeps a password, so it is safe to print or save.
#[test]
fn holds_no_password() {
    for url in ["http://root:s3cret@a:1", "root:s3/cr@et@a:1"] {
        assert!(!format!("{:?}", Url::observed(url)).contains("cr"));
    }
    assert_eq!(Url::observed("http://root:s3cret@a:1").authority(), "a:1");
}
