//! A real kube-apiserver is the client: while the leader's static pod is replaced, after a recovery, and for `doctor`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;

use crate::bed::{self, address, folder, static_pods, wait_for};
use crate::cluster::{endpoint, etcdctl, leader, voters};
use crate::layouts::Layout;
use crate::operator::{self, Run, TOPOLOGY};

const MAPS: &str = "/api/v1/namespaces/kube-public/configmaps";

/// One watch, which is never resumed, sees each created object exactly once and in order.
pub(crate) fn run(_: &Layout) {
    operator::adopt();
    start();
    wait_for("the apiserver", || create("first").then_some(()));
    let mut watch = Watch::start();
    watch.until("first");

    let old = leader(&[1, 2, 3]);
    operator::replace(old, 4);
    let is_over = AtomicBool::new(false);
    let (output, (acknowledged, failed)) = thread::scope(|scope| {
        let writer = scope.spawn(|| write(&is_over));
        let output = Run::start(&format!("apply -f {TOPOLOGY} --yes")).finish();
        is_over.store(true, Ordering::Relaxed);
        (output, writer.join().unwrap())
    });
    output.expect(0);
    assert_eq!(voters(4), operator::hosts());

    wait_for("a last write", || create("last").then_some(()));
    let seen = watch.until("last");
    let stored = wait_for("the list", || curl(MAPS).output().ok().filter(|it| it.status.success()));
    let stored: Value = serde_json::from_slice(&stored.stdout).unwrap();
    let mut stored: Vec<_> = stored["items"].as_array().unwrap().iter().map(Object::new).collect();
    stored.sort_by_key(|object| object.revision);
    assert_eq!(seen, stored);
    let names: BTreeSet<_> = seen.into_iter().map(|object| object.name).collect();
    assert!(!acknowledged.is_empty() && acknowledged.is_subset(&names));
    println!("the watch saw all {} objects; {failed} writes failed", names.len());
}

/// The same process has its objects, takes new ones, and shows them to a watch.
pub(crate) fn continues_after_a_recovery(_: &Layout) {
    operator::adopt();
    start();
    wait_for("the apiserver", || create("before").then_some(()));
    let process = || bed::run(5, "pgrep -x kube-apiserver");
    let before = process();
    bed::cut(2);
    bed::cut(3);
    operator::replace(2, 4);
    operator::replace(3, 5);
    operator::etcdplan(&format!("recover -f {TOPOLOGY} --lost h2 --lost h3 -o lost.json"), 0);
    operator::etcdplan("apply lost.json --yes --confirm-lost h2 --confirm-lost h3", 0);
    assert_eq!(voters(1), [1, 4, 5]);
    wait_for("a write", || create("after").then_some(()));
    // The apiserver ends its watches once, when it finds that revisions have jumped.
    let seen = wait_for("a watch", || {
        let events = curl(&format!("{MAPS}?watch=true&timeoutSeconds=2")).output().ok()?.stdout;
        Some(String::from_utf8(events).unwrap()).filter(|events| events.contains("\"after\""))
    });
    assert!(seen.contains("\"before\""), "{seen}");
    assert_eq!(process(), before);
    println!("the same kube-apiserver has its old object and a new one");
}

/// `doctor` finds the keys and bytes that etcdctl finds, for every prefix that it lists.
pub(crate) fn keys_are_counted(_: &Layout) {
    operator::adopt();
    start();
    wait_for("the apiserver", || create("first").then_some(()));
    for n in 0..200 {
        let event = format!(
            r#"{{"metadata":{{"name":"e{n}"}},"involvedObject":{{"namespace":"kube-public"}}}}"#
        );
        assert!(
            post("/api/v1/namespaces/kube-public/events", &event) && create(&format!("map{n}"))
        );
    }
    let seen = operator::etcdplan(&format!("doctor -f {TOPOLOGY} --format json"), 0).stdout;
    let keys = serde_json::from_str::<Value>(&seen).unwrap()["keyspace"].take();
    let (prefixes, revision) = (keys["prefixes"].as_array().unwrap(), keys["revision"].to_string());
    for prefix in prefixes {
        let name = prefix["name"].as_str().unwrap();
        let found = etcdctl(1, &["get", "--prefix", "--rev", &revision, name]).unwrap();
        let found = found["kvs"].as_array().unwrap();
        let length = |text: &Value| BASE64_STANDARD.decode(text.as_str().unwrap()).unwrap().len();
        let bytes: usize =
            found.iter().map(|key| length(&key["key"]) + length(&key["value"])).sum();
        assert_eq!(
            (&prefix["keys"], &prefix["liveBytes"]),
            (&found.len().into(), &bytes.into()),
            "{name}"
        );
    }
    assert!(
        prefixes
            .iter()
            .any(|prefix| prefix["name"] == "/registry/events/" && prefix["keys"] == 200)
    );
    println!(
        "{} prefixes of {} keys have etcdctl's counts and bytes",
        prefixes.len(),
        keys["total"]["keys"]
    );
}

/// The apiserver takes writes before it is ready, but exits if etcd fails in that time.
fn start() {
    static_pods(&["apiserver", "5", &[1, 2, 3].map(endpoint).join(",")]);
    wait_for("a ready apiserver", || {
        curl("/readyz").output().ok().filter(|it| it.status.success())
    });
}

/// Creates objects without retries. Returns the acknowledged names, and the number of failures.
fn write(is_over: &AtomicBool) -> (BTreeSet<String>, usize) {
    let (mut acknowledged, mut failed) = (BTreeSet::new(), 0);
    while !is_over.load(Ordering::Relaxed) {
        let name = format!("map{}", acknowledged.len() + failed);
        if create(&name) {
            acknowledged.insert(name);
        } else {
            failed += 1;
        }
        thread::sleep(Duration::from_millis(20));
    }
    (acknowledged, failed)
}

fn create(name: &str) -> bool {
    post(MAPS, &format!(r#"{{"metadata":{{"name":"{name}"}}}}"#))
}

fn post(path: &str, object: &str) -> bool {
    let mut post = curl(path);
    post.args(["--header", "Content-Type: application/json", "--data", object]);
    post.output().unwrap().status.success()
}

#[derive(Debug, PartialEq)]
struct Object {
    name: String,
    revision: u64,
}

impl Object {
    fn new(object: &Value) -> Self {
        let field = |name: &str| object["metadata"][name].as_str().unwrap();
        Self { name: field("name").to_owned(), revision: field("resourceVersion").parse().unwrap() }
    }
}

/// A curl that writes each event as a line of a file.
struct Watch(Child);

impl Watch {
    fn start() -> Self {
        let events = File::create(folder().join("events")).unwrap();
        Self(curl(&format!("{MAPS}?watch=true")).arg("--no-buffer").stdout(events).spawn().unwrap())
    }

    /// All objects that were seen, once this one is among them.
    fn until(&mut self, name: &str) -> Vec<Object> {
        wait_for(&format!("the watch to see `{name}`"), || {
            assert_eq!(self.0.try_wait().unwrap(), None, "the watch has ended");
            let events = fs::read_to_string(folder().join("events")).unwrap();
            let mut seen = Vec::new();
            for line in events.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
                let event: Value = serde_json::from_str(line).unwrap();
                assert_eq!(event["type"], "ADDED", "{event}");
                seen.push(Object::new(&event["object"]));
            }
            seen.iter().any(|object| object.name == name).then_some(seen)
        })
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn curl(path: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["--disable", "--silent", "--fail", "--noproxy", "*", "--oauth2-bearer", "bed"]);
    curl.arg("--cacert").arg(folder().join("apiserver.crt"));
    curl.arg(format!("https://{}:6443{path}", address(5)));
    curl
}
