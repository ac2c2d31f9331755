//! `init` and `issue`, judged by OpenSSL's strict mode, and what `etcdctl` refuses before it connects.

use tempfile::TempDir;

use crate::sessions::{play, run};

/// A directory in which `init` has run. The home directory is its parent.
fn initialized() -> TempDir {
    let desk = TempDir::new().unwrap();
    succeed(&desk, "etcdplan init prod 192.0.2.11 etcd2.example 2001:db8::13");
    desk
}

fn attempt(desk: &TempDir, script: &str) -> String {
    run(desk.path(), &format!("set -e; mkdir -p work; cd work; {script}"))
}

#[track_caller]
fn succeed(desk: &TempDir, script: &str) -> String {
    let told = attempt(desk, script);
    assert!(told.ends_with("exit code 0\n\n"), "{script}\n{told}");
    told
}

#[test]
fn sessions() {
    play("first_day.txt", include_str!("first_day.txt"), &initialized());
}

#[test]
fn the_key_is_private_and_outside_and_works_for_a_colleague() {
    let desk = initialized();
    let found = succeed(
        &desk,
        "grep -rl 'PRIVATE KEY' . || :; cd ~/.local/share/etcdplan; stat -c %a ca-keys ca-keys/*",
    );
    assert_eq!(found, "700\n600\nexit code 0\n\n");
    succeed(&desk, "mkdir ~/bob; mv ~/.local ~/bob; HOME=~/bob etcdplan issue app --out app");
}

#[test]
fn a_strict_client_accepts_the_certificates() {
    if !support::has_tool("openssl") {
        return;
    }
    let desk = initialized();
    succeed(
        &desk,
        "eval \"$(etcdplan issue app --out 'my app')\"; cmp \"$ETCDCTL_CERT\" 'my app/app.crt'",
    );
    let told = succeed(
        &desk,
        "cd 'my app'; openssl verify -x509_strict -purpose sslclient -CAfile ca.crt app.crt; stat -c %a app.key
         openssl x509 -in app.crt -noout -subject -nameopt compat -ext subjectAltName 2>/dev/null",
    );
    assert_eq!(told, "app.crt: OK\n600\nsubject=/OU=app\nexit code 0\n\n");
}

#[test]
fn a_renewal_keeps_the_key_and_the_user() {
    if !support::has_tool("openssl") {
        return;
    }
    let desk = initialized();
    let identity = "openssl x509 -in a/app.crt -noout -subject -pubkey";
    let first = succeed(
        &desk,
        &format!("etcdplan -q issue app --out a --user ada --lifetime 2d >/dev/null; {identity}"),
    );
    assert!(first.contains("ada"), "{first}");
    for before in
        ["! openssl x509 -in a/app.crt -noout -checkend 259200 >/dev/null", "rm a/app.key"]
    {
        let again = succeed(
            &desk,
            &format!("{before} || exit 1; etcdplan -q issue app --out a >/dev/null; {identity}"),
        );
        assert_eq!(again, first);
        succeed(&desk, "openssl x509 -in a/app.crt -noout -checkend 259200");
    }
}

#[test]
fn a_request_gives_only_its_key() {
    if !support::has_tool("openssl") {
        return;
    }
    let desk = initialized();
    let told = succeed(
        &desk,
        "openssl req -config /dev/null -new -newkey rsa:2048 -nodes -keyout own.key -subj /CN=root -out own.csr \
           -addext subjectAltName=DNS:member.etcdplan.invalid -addext basicConstraints=CA:TRUE 2>/dev/null
         etcdplan -q issue app --out a --csr own.csr >/dev/null; ls a
         [ \"$(openssl x509 -in a/app.crt -noout -pubkey)\" = \"$(openssl pkey -in own.key -pubout)\" ]
         openssl x509 -in a/app.crt -noout -text",
    );
    assert!(told.starts_with("app.crt\nca.crt\n") && told.contains("CA:FALSE"), "{told}");
    assert!(!told.contains("root") && !told.contains("invalid"), "{told}");
}

#[test]
fn a_client_trusts_both_cas_of_a_rotation_and_no_file_of_the_cluster_is_replaced() {
    let desk = initialized();
    let told = succeed(
        &desk,
        "etcdplan -q init new 192.0.2.1 -o new.yaml; cp pki/new-ca.crt pki/ca.crt
         sed -i 's|^tls:|tls:\\n  trust: [pki/ca.crt]|' etcdplan.yaml
         etcdplan -q issue app --out pki >/dev/null; cmp pki/ca.crt pki/new-ca.crt; grep -c BEGIN pki/app.ca.crt",
    );
    assert_eq!(told, "2\nexit code 0\n\n");
}
