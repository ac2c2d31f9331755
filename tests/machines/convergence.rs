//! Every field of the topology file converges, or is refused with a reason.
//!
//! A row edits the file or drifts a host. It then checks the plan, the apply, the real process, and that the next plan is
//! empty. A row that edits a setting is also reverted. The rows run in order on one cluster. `FIELDS='host.env members[].name'` runs only those.

use std::collections::{BTreeMap, BTreeSet};
use std::{env, fs};

use serde_yaml::Value;

use crate::bed::{self, address, wait_for};
use crate::cluster::{await_health, endpoint, etcdctl, process, processes, status};
use crate::layouts::{Layout, QUOTA, RAISED_QUOTA, Syntax};
use crate::operator::{self, TOPOLOGY, apply, desk, edit, edit_member, etcdplan, plan};
use crate::writers::Writers;

type Row = (&'static str, fn(&Layout));

const QUOTA_SETTING: &str = "ETCD_QUOTA_BACKEND_BYTES";

/// The rows that edit a setting or a listener in the file.
const SETTING_ROWS: &[Row] = &[
    ("host.env", shared_setting),
    ("members[].host.env", own_setting),
    ("policy.syncSettings", record),
    ("members[].host.listenClientURLs", client_listener),
    ("members[].host.listenPeerURLs", peer_listener),
    ("members[].clientURLs", client_urls),
    ("members[].peerURLs", peer_urls),
];

/// The rows that also edit a setting on a host.
const DRIFT_ROWS: &[Row] = &[
    ("policy.refresh", drift),
    ("host.settings", settings_of_another_tool),
    ("members[].name", name),
];

const OTHER_ROWS: &[Row] = &[
    ("cluster.id", cluster_id),
    ("cluster.version", version),
    ("members[].id", member_id),
    ("members[].role", role),
    ("host.dataDir", |_| shared_location("dataDir", "/data/other")),
    ("host.walDir", |_| shared_location("walDir", "/data/log")),
    ("host.unit", |_| shared_location("unit", "other.service")),
    ("members[].host.dataDir", data_dir),
    ("members[].host.walDir", wal_dir),
    ("members[].host.unit", unit),
];

/// The fields that describe no state of the cluster or its hosts, by what they say instead.
const STATELESS: &[(&str, &str)] = &[
    ("how the file is read, and shown", "apiVersion extends cluster.name"),
    (
        "how the members are reached",
        "connect.endpoints connect.caFile connect.certFile connect.keyFile connect.user connect.passwordFile
         connect.via connect.sshLike connect.credentials",
    ),
    (
        "how the hosts are reached, and what runs there",
        "driver.kind driver.ssh.user driver.ssh.configFile driver.process.etcd driver.process.root members[].host.address
         driver.exec.start driver.exec.stop driver.exec.restart driver.exec.reboot driver.exec.moveData driver.exec.wipe
         driver.exec.putAside driver.exec.restore driver.exec.check driver.exec.timeout driver.exec.moveDataTimeout
         driver.exec.relay driver.exec.endRelay driver.exec.forceNew host.vars members[].host.vars
         hooks.prepare hooks.install hooks.beforeStop hooks.afterStart hooks.beforeReboot",
    ),
    (
        "which plans are allowed, and how they are performed",
        "policy.minCanLose policy.copyDataAbove policy.maxLearnerLag policy.backup policy.backupDir policy.wipeRemoved
         policy.allowEvenVoters policy.allowOutage policy.zoneSpread policy.stepTimeout policy.minHealthyTime policy.onFailedJoin
         policy.allowReverts policy.allowWeakerTLS members[].zone members[].data members[].protect clients[].name clients[].cert",
    ),
];

/// The fields that need bare hosts, and that `provisions.rs` therefore checks.
const PROVISIONS: &str =
    "members[].address install.from tls.ca tls.caKey tls.trust tls.names tls.lifetime tls.admin
    tls.peer.ca tls.peer.caKey tls.peer.trust";

/// The rows of the default trial: a setting and its revert, the record, drift, and a new data directory.
const BASIC_FIELDS: &str = "host.env policy.syncSettings policy.refresh members[].host.dataDir";

pub(crate) fn run(layout: &Layout) {
    run_rows(layout, env::var("FIELDS").ok().as_deref());
}

pub(crate) fn basics(layout: &Layout) {
    run_rows(layout, Some(BASIC_FIELDS));
}

/// Runs the rows of these fields, or else all rows.
fn run_rows(layout: &Layout, fields: Option<&str>) {
    operator::adopt();
    every_field_has_a_row();
    the_settings_that_adopt_offers_change_nothing();
    let writers = Writers::start();
    chosen(SETTING_ROWS, fields).for_each(|row| run_and_revert(layout, row));
    // The other rows edit units and manifests.
    if layout.container.is_none() && layout.syntax != Syntax::Yaml {
        chosen(DRIFT_ROWS, fields).for_each(|row| run_and_revert(layout, row));
        chosen(OTHER_ROWS, fields).for_each(|row| row(layout));
        a_deleted_database_is_replaced(layout);
    }
    writers.verify(&[1, 2, 3]);
}

fn chosen(rows: &[Row], fields: Option<&str>) -> impl Iterator<Item = fn(&Layout)> {
    let rows = rows
        .iter()
        .filter(move |(field, _)| fields.iter().all(|all| all.split(' ').any(|it| it == *field)));
    rows.inspect(|(field, _)| println!("== {field}")).map(|(_, row)| *row)
}

/// After the revert, each process has exactly its first settings, and no host keeps an original.
fn run_and_revert(layout: &Layout, row: fn(&Layout)) {
    let (file, first) = (operator::topology(), [1, 2, 3].map(all_running));
    row(layout);

    edit(|topology| *topology = file);
    apply("", 0);
    assert_eq!([1, 2, 3].map(all_running), first);
    assert_converged();
    for host in 1..=3 {
        assert_eq!(bed::run(host, "cat /var/lib/etcdplan/originals/* 2>/dev/null || true"), "");
    }
}

fn every_field_has_a_row() {
    let schema = serde_json::from_str(&etcdplan("schema topology", 0).stdout).unwrap();
    let stateless = STATELESS.iter().flat_map(|(_, fields)| fields.split_whitespace());
    let rows = [SETTING_ROWS, DRIFT_ROWS, OTHER_ROWS].concat();
    let listed = rows
        .iter()
        .map(|(field, _)| *field)
        .chain(stateless)
        .chain(PROVISIONS.split_whitespace())
        .map(str::to_owned);
    assert_eq!(fields(&schema, &schema, ""), listed.collect());
}

/// The path of each field that has no fields of its own.
fn fields(root: &serde_json::Value, schema: &serde_json::Value, path: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    if let Some(pointer) = schema["$ref"].as_str() {
        all.extend(fields(root, root.pointer(&pointer[1..]).unwrap(), path));
    }
    for variant in schema["anyOf"].as_array().into_iter().flatten() {
        all.extend(fields(root, variant, path));
    }
    all.extend(
        schema.get("items").iter().flat_map(|item| fields(root, item, &format!("{path}[]"))),
    );
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{name}").trim_start_matches('.').to_owned();
        let inner = fields(root, field, &path);
        all.extend(if inner.is_empty() { [path].into() } else { inner });
    }
    all
}

fn the_settings_that_adopt_offers_change_nothing() {
    let adopted = fs::read_to_string(desk().join(TOPOLOGY)).unwrap();
    assert!(adopted.contains("ETCD_PEER_CERT_FILE"), "{adopted}");
    assert_converged();
    let uncommented = adopted.replace("# host:", "host:").replace("\n#   ", "\n  ");
    fs::write(desk().join(TOPOLOGY), uncommented).unwrap();
    assert_converged();
    plan("--no-refresh --detailed-exitcode", 2);
    let before = [1, 2, 3].map(process);
    apply("", 0).mentions(&["No changes."]);
    assert_eq!([1, 2, 3].map(process), before);
    plan("--no-refresh --detailed-exitcode", 0).mentions(&["The hosts were not read"]);

    edit(|file| unset(&mut file["host"]["env"], QUOTA_SETTING));
    plan("--no-refresh --detailed-exitcode", 0).mentions(&["stays on"]);
    apply("", 0).mentions(&["No changes.", "stays on"]);
    assert!(!plan("--detailed-exitcode", 0).all.contains("stays on"));
}

fn assert_converged() {
    plan("--detailed-exitcode", 0).mentions(&["No changes.", "The cluster matches"]);
}

/// `apply` prints the plan that `plan` has printed, and the next one is empty.
fn converges(flags: &str, words: &[&str]) {
    let planned = plan(&format!("{flags} --detailed-exitcode"), 2);
    planned.mentions(words);
    let applied = apply(flags, 0);
    assert!(applied.stdout.starts_with(&planned.stdout), "`apply` has printed another plan");
    assert_converged();
}

/// An edit of the file is refused, and no member stops.
fn is_refused(change: impl FnOnce(), words: &[&str]) {
    let (file, before) = (operator::topology(), [1, 2, 3].map(process));
    change();
    plan("", 3).mentions(words);
    apply("", 3).mentions(words);
    assert_eq!([1, 2, 3].map(process), before);
    edit(|topology| *topology = file);
}

/// The value that the process on a host has for a setting.
pub(crate) fn running(host: usize, flag: &str) -> Option<String> {
    all_running(host).remove(flag)
}

/// The settings of the process on a host by their flags, whether it has flags, variables or a configuration file.
fn all_running(host: usize) -> BTreeMap<String, String> {
    let words = bed::run(host, &format!("cd /proc/{}; cat environ cmdline", process(host)));
    let mut all = BTreeMap::new();
    for (name, value) in words
        .replace("--config-file\0", "--config-file=")
        .split('\0')
        .filter_map(|word| word.split_once('='))
    {
        if let Some(name) = name.strip_prefix("--").or(name.strip_prefix("ETCD_")) {
            all.insert(name.to_lowercase().replace('_', "-"), value.to_owned());
        }
    }

    if let Some(path) = all.get("config-file") {
        let file: BTreeMap<String, Value> =
            serde_yaml::from_str(&bed::run(host, &format!("cat {path}"))).unwrap();
        let text = |value: &Value| {
            value.as_str().map_or_else(|| serde_json::to_string(value).unwrap(), str::to_owned)
        };
        all.extend(file.into_iter().map(|(key, value)| (key, text(&value))));
    }
    all.retain(|_, value| !value.is_empty());
    all
}

fn listens(host: usize, port: u16) -> bool {
    !bed::run(host, &format!("ss -ltnH 'sport = :{port}'")).is_empty()
}

fn has_open(host: usize, prefix: &str) -> bool {
    let files = bed::run(host, &format!("readlink /proc/{}/fd/* || true", process(host)));
    files.lines().any(|file| file.starts_with(prefix))
}

fn set(host: usize, field: &str, value: impl Into<Value>) {
    edit_member(host, |member| member["host"][field] = value.into());
}

fn unset(mapping: &mut Value, key: &str) {
    mapping.as_mapping_mut().unwrap().remove(key).unwrap();
}

/// Edits a host's settings, and waits for the restart that this causes in a static pod.
fn edit_host(layout: &Layout, host: usize, old: &str, new: &str) {
    let before = process(host);
    layout.edit(host, |text| text.replace(old, new));
    if layout.syntax == Syntax::Manifest {
        wait_for("the kubelet to restart etcd", || {
            processes(host).into_iter().find(|it| *it != before)
        });
        await_health(host);
    }
}

fn cluster_id(_: &Layout) {
    is_refused(|| edit(|file| file["cluster"]["id"] = "0123456789abcdef".into()), &["E0201"]);
}

/// The stories `upgrades` and `pods` install other versions.
fn version(_: &Layout) {
    let runs = status(1).version;
    edit(|file| file["cluster"]["version"] = runs.as_str().into());
    assert_converged();
    let next = format!("{}.99", runs.rsplit_once('.').unwrap().0);
    is_refused(
        || edit(|file| file["cluster"]["version"] = next.as_str().into()),
        &["E0512", &next],
    );
}

fn shared_setting(_: &Layout) {
    operator::set_variable("ETCD_MAX_TXN_OPS", "2001");
    operator::set_variable(QUOTA_SETTING, &RAISED_QUOTA.to_string());
    converges("", &["3 to change", "2001"]);
    assert_eq!(bed::run(1, "stat -c '%U %a' /var/lib/etcdplan/originals/*").trim(), "root 600");
    assert_eq!([1, 2, 3].map(|host| running(host, "max-txn-ops").unwrap()), ["2001"; 3]);
}

fn own_setting(_: &Layout) {
    edit_member(2, |member| member["host"]["env"]["ETCD_MAX_WALS"] = "7".into());
    converges("", &["1 to change"]);
    assert_eq!(running(2, "max-wals").unwrap(), "7");
    edit_member(2, |member| unset(&mut member["host"]["env"], "ETCD_MAX_WALS"));
    converges("", &["1 to change"]);
    assert_eq!(running(2, "max-wals"), None);
}

fn drift(layout: &Layout) {
    edit_member(2, |member| member["host"]["env"]["ETCD_MAX_TXN_OPS"] = "2001".into());
    edit_member(3, |member| member["host"]["env"]["ETCD_MAX_TXN_OPS"] = "2001".into());
    apply("", 0);

    edit_host(layout, 2, "2001", "2002");
    plan("--no-refresh --detailed-exitcode", 0);
    converges("", &["1 to change", "2002"]);
    assert_eq!(running(2, "max-txn-ops").unwrap(), "2001");
    assert!(!layout.settings(2).text.contains("2002"));

    // Only the process of h2 differs, while h3 has a diff. A kubelet would restart h2 by itself.
    if layout.syntax != Syntax::Manifest {
        edit_host(layout, 2, "2001", "2003");
        bed::run(2, "systemctl restart etcd");
        await_health(2);
        edit_host(layout, 2, "2003", "2001");
        edit_host(layout, 3, "2001", "2004");
        converges("", &["2 to change", "2004", "h2: pending restart", "it runs with `2003`"]);
    }

    // The file does not cover this.
    let unit = if layout.syntax == Syntax::Manifest { "kubelet" } else { "etcd" };
    bed::run(2, &format!("systemctl -q disable {unit}"));
    plan("--detailed-exitcode", 0).mentions(&["W0520", "does not start at boot"]);
    bed::run(2, &format!("systemctl -q enable {unit}"));
}

/// A review from the record is applied from the hosts, across an interruption.
fn record(layout: &Layout) {
    shared_setting(layout);
    edit(|file| unset(&mut file["host"]["env"], QUOTA_SETTING));
    edit(|file| unset(&mut file["host"]["env"], "ETCD_MAX_TXN_OPS"));
    plan("--no-refresh", 0).mentions(&[&format!("{QUOTA_SETTING}={QUOTA}")]);
    let reviewed: serde_json::Value =
        serde_json::from_str(&plan("--no-refresh --format json", 0).stdout).unwrap();
    let expect = format!("--expect {}", reviewed["changeID"].as_str().unwrap());
    apply(&format!("{expect} --until 1"), 0);
    apply(&expect, 0).mentions(&["2 changed"]);
    assert_eq!([1, 2, 3].map(|host| running(host, "max-txn-ops")), [None, None, None]);
    assert_converged();
}

fn settings_of_another_tool(layout: &Layout) {
    edit(|file| file["host"]["settings"] = "check".into());
    edit_member(2, |member| member["host"]["env"]["ETCD_MAX_SNAPSHOTS"] = "8".into());
    plan("", 3).mentions(&["snapshots"]);
    let text = layout.settings(2).text;
    edit_host(layout, 2, &text, &layout.syntax.add(&text, "max-snapshots", "8"));
    apply("", 0);
    assert_eq!(running(2, "max-snapshots").unwrap(), "8");
    assert_converged();

    edit_host(
        layout,
        2,
        &format!("{}8", spelled(layout, "max-snapshots")),
        &format!("{}9", spelled(layout, "max-snapshots")),
    );
    plan("", 3).mentions(&["E0524", "may not write"]);
    edit(|file| unset(&mut file["host"], "settings"));
    converges("", &["1 to change"]);
    assert_eq!(running(2, "max-snapshots").unwrap(), "8");
}

fn spelled(layout: &Layout, flag: &str) -> String {
    format!("{}=", layout.syntax.spell(flag).trim_end_matches('='))
}

fn client_listener(layout: &Layout) {
    let (open, unlisted) =
        (format!("http://{}:12379", address(2)), running(2, "listen-client-urls").unwrap());
    set(2, "listenClientURLs", vec![endpoint(2), open]);
    plan("--no-refresh", 3).mentions(&["E0347"]);
    is_refused(|| (), &["E0347", "12379", "allowWeakerTLS"]);
    edit(|file| file["policy"]["allowWeakerTLS"] = true.into());
    converges("", &["12379", "W0347"]);
    edit(|file| unset(&mut file["policy"], "allowWeakerTLS"));
    assert!(listens(2, 12379));
    edit_member(2, |member| unset(&mut member["host"], "listenClientURLs"));
    plan("--no-refresh --detailed-exitcode", 2).mentions(&["12379"]);
    converges("", &["12379"]);
    assert!(!listens(2, 12379));
    assert_eq!(running(2, "listen-client-urls").unwrap(), unlisted);

    // An apply writes a listener and fails, and the whole edit is reverted.
    let file = operator::topology();
    set(2, "listenClientURLs", vec![endpoint(2), format!("https://{}:22379", address(2))]);
    edit_member(2, |member| {
        member["host"]["env"]["ETCD_AUTH_TOKEN"] = "jwt,pub-key=/etc/passwd".into();
    });
    apply("", 5);
    edit(|topology| *topology = file);
    apply("", 0);
    assert!(!listens(2, 22379));
    assert_converged();

    // Somebody opens another listener, which the unchanged list does not close.
    let other = format!("https://{}:32379", address(2));
    let file = operator::topology();
    set(2, "listenClientURLs", vec![endpoint(2)]);
    apply("", 0);
    edit_host(layout, 2, &unlisted, &format!("{unlisted},{other}"));
    is_refused(|| (), &["E0352", "32379"]);
    set(2, "listenClientURLs", vec![endpoint(2), other]);
    apply("", 0);
    assert!(listens(2, 32379));
    set(2, "listenClientURLs", vec![endpoint(2)]);
    converges("", &["32379"]);
    assert!(!listens(2, 32379));
    edit(|topology| *topology = file);
    apply("", 0);

    // A wildcard displaces the host's own listener on localhost.
    set(2, "listenClientURLs", vec!["https://0.0.0.0:2379"]);
    converges("", &["0.0.0.0"]);
}

fn peer_listener(_: &Layout) {
    let [own, more, other] =
        [2380, 12380, 22380].map(|port| format!("https://{}:{port}", address(2)));
    set(2, "listenPeerURLs", vec![own.clone(), more]);
    converges("", &["12380"]);
    set(2, "listenPeerURLs", vec![own, other]);
    apply("--no-refresh", 0);
    assert!(!listens(2, 12380) && listens(2, 22380));
    assert_converged();
    edit_member(2, |member| unset(&mut member["host"], "listenPeerURLs"));
    converges("", &["22380"]);
}

fn client_urls(_: &Layout) {
    let second = format!("https://{}:2479", address(3));
    edit_member(3, |member| member["clientURLs"] = vec![endpoint(3), second.clone()].into());
    converges("", &["2479"]);
    assert!(listens(3, 2479) && running(3, "advertise-client-urls").unwrap().contains(&second));
}

fn peer_urls(_: &Layout) {
    edit_member(3, |member| {
        member["peerURLs"] = vec![format!("https://{}:2480", address(3))].into();
    });
    converges("", &["2480"]);
    assert!(listens(3, 2480) && !listens(3, 2380));
}

fn name(layout: &Layout) {
    let setting = spelled(layout, "name");
    if layout.syntax != Syntax::Manifest
        && layout.settings(3).text.contains(&format!("{setting}h3"))
    {
        edit_host(layout, 3, &format!("{setting}h3"), &format!("{setting}typo"));
        converges("", &["typo"]);
    }
    // The paths of its certificates may have `${name}`.
    let file = operator::topology();
    edit(|file| {
        let shared = serde_yaml::to_string(&file["host"]["env"]).unwrap().replace("${name}", "h3");
        let member = &mut file["members"][2];
        let own = member["host"]["env"].as_mapping().cloned().unwrap_or_default();
        member["host"]["env"] = serde_yaml::from_str(&shared).unwrap();
        member["host"]["env"].as_mapping_mut().unwrap().extend(own);
        member["name"] = "third".into();
    });
    converges("", &["third"]);
    assert_eq!(running(3, "name").unwrap(), "third");
    edit(|topology| *topology = file);
    converges("", &["h3"]);
}

fn member_id(_: &Layout) {
    is_refused(|| edit_member(2, |member| member["id"] = "0123456789abcdef".into()), &["E0202"]);
}

fn role(_: &Layout) {
    edit(|file| file["policy"]["allowEvenVoters"] = true.into());
    edit_member(3, |member| member["role"] = "learner".into());
    converges("", &["as a learner"]);
    assert!(is_learner(3));
    edit_member(3, |member| unset(member, "role"));
    converges("", &["promote h3"]);
    assert!(!is_learner(3));
}

fn is_learner(host: usize) -> bool {
    etcdctl(host, &["endpoint", "status"]).unwrap()[0]["Status"]["isLearner"] == true
}

/// One line must not replace every member.
fn shared_location(field: &str, value: &str) {
    let words = ["E0523", value, "h1", "h2", "h3"];
    is_refused(|| edit(|file| file["host"][field] = value.into()), &words);
}

fn data_dir(layout: &Layout) {
    let (old, id) = (layout.data_dir, status(2).id);
    // A link leads to the same directory.
    bed::run(2, &format!("mkdir -p /data; ln -s {old} /data/link"));
    set(2, "dataDir", "/data/link");
    assert_converged();

    // A pod can use only what its manifest mounts.
    let new = &if layout.syntax == Syntax::Manifest {
        format!("{old}/moved")
    } else {
        "/data/moved".to_owned()
    };
    bed::run(2, &format!("install -d -o {} {new}; cp -a {old}/member {new}", layout.user));
    set(2, "dataDir", new.as_str());
    plan("", 3).mentions(&["E0523", old, new]);
    apply("--replace h2", 3).mentions(&["already etcd data"]);
    bed::run(2, &format!("rm -r {new}/member"));
    plan("", 3).mentions(&["--replace h2"]);
    plan("--replace h2", 0).mentions(&["rename the data of the old h2"]);
    let leads = usize::from(status(2).is_leader);
    apply(&format!("--replace h2 --until {}", leads + 2), 0);
    apply(&format!("--replace h2 --until {}", leads + 3), 0);
    // The old data is renamed by now, and the new directory must still be empty.
    bed::run(2, &format!("cp -a {old}/member.removed-{id:016x} {new}/member"));
    apply("", 3).mentions(&["already etcd data"]);
    bed::run(2, &format!("rm -r {new}/member"));
    assert!(!apply("", 0).all.contains("delete the data"));
    assert!(has_open(2, &format!("{new}/member/snap/db")));
    bed::run(
        2,
        &format!("test -s {old}/member.removed-{id:016x}/snap/db && test ! -e {old}/member"),
    );
    assert_converged();
}

fn wal_dir(layout: &Layout) {
    let disk = &if layout.syntax == Syntax::Manifest {
        format!("{}/fast", layout.data_dir)
    } else {
        "/mnt/fast".to_owned()
    };
    bed::run(
        3,
        &format!(
            "mkdir -p {disk} /srv/fast; mount --bind /srv/fast {disk}; chown {} {disk}",
            layout.user
        ),
    );
    set(3, "walDir", disk.as_str());
    apply("--replace h3", 3).mentions(&["mount point"]);
    bed::run(3, &format!("umount {disk}; chown {} {disk}", layout.user));
    set(3, "walDir", format!("{disk}/wal"));
    converges("--replace h3", &["rename the data of the old h3"]);
    assert!(has_open(3, &format!("{disk}/wal/")));
}

fn unit(layout: &Layout) {
    if layout.syntax == Syntax::Manifest {
        return is_refused(|| set(1, "unit", "etcd-prod.service"), &["E0523", "etcd.yaml"]);
    }
    bed::run(
        1,
        "systemctl cat etcd | grep -v '^Alias=' >/etc/systemd/system/etcd-prod.service; systemctl daemon-reload",
    );
    set(1, "unit", "etcd-prod.service");
    plan("", 3).mentions(&["E0523", "etcd.service", "--replace h1"]);
    converges("--replace h1", &[]);
    assert_eq!(
        bed::run(1, "systemctl show -p MainPID --value etcd-prod").trim(),
        process(1).to_string()
    );
}

/// The member serves from the open file, and is no stranger on its ports.
fn a_deleted_database_is_replaced(layout: &Layout) {
    bed::run(1, &format!("rm {}/member/snap/db", layout.data_dir));
    plan("", 0).mentions(&["W0520", "was deleted", "--replace h1"]);
    plan("--restart h1", 3).mentions(&["was deleted", "--out backups --trust h"]);
    etcdplan(&format!("backup -f {TOPOLOGY} --out backups --trust h2"), 0);
    converges("--replace h1", &[]);
}
