//! The last round of a probe: tests whether the host has what etcd will need with its new settings.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::config::{Key, Values};
use crate::evidence::hosts::{
    Certificate, FileState, HostFacts, KeyPair, Reach, Readiness, Supervisor, image_version,
};
use crate::evidence::secret;
use crate::machines::ssh::probe::installation::Installation;
use crate::machines::ssh::probe::inventory::Inventory;
use crate::machines::ssh::probe::session::{Answer, question};
use crate::machines::ssh::probe::{boot, key_pair, parse};
use crate::plan::host_settings::{LISTENERS, StartSettings, files, is_flag, key_pairs, urls};

/// The shell's no-op, in place of a question that does not apply.
const NOTHING: &str = ":";

impl Inventory<'_> {
    /// Completes the facts. `peers` has the `host:port` of each member to connect to.
    pub(super) async fn add_readiness(
        &self,
        facts: &mut HostFacts,
        own: Option<&Installation>,
        wanted: &StartSettings,
        peers: &BTreeSet<&str>,
    ) -> Result<(), Finding> {
        let values = wanted.effective(facts);
        let (sandbox, paths) = (facts.supervisor.sandbox(), file_questions(facts, &values));
        let or_nothing = |question: Option<String>| question.unwrap_or_else(|| NOTHING.to_owned());
        let is_pod = matches!(facts.supervisor, Supervisor::Kubelet(_));
        let mut questions = vec![
            account(own),
            question(
                "space",
                [&facts.data.path, facts.data.wal_dir.as_deref().unwrap_or_default()],
            ),
            version(facts, own, wanted),
            or_nothing(is_pod.then(|| question("images", values.get(&Key::IMAGE)))),
            question("reach", peers),
            question(
                "doubt",
                [
                    &*facts.data.path,
                    facts.unit_to_stop().unwrap_or("none"),
                    if facts.has_own_pod() { "pod" } else { "unit" },
                ],
            ),
            mentions(own),
            or_nothing(facts.process.as_ref().map(|process| format!("restorer {}", process.pid))),
            or_nothing(facts.unit_to_stop().map(|unit| question("dependents", [unit]))),
            or_nothing(sandbox.map(|sandbox| {
                question("links", sandbox.folders().chain(facts.data.wal_dir.as_deref()))
            })),
            "architecture".to_owned(),
            boot::next_boot(facts),
        ];
        let pairs = key_pairs(&values, &facts.supervisor);
        questions.extend(paths.values().cloned());
        questions.extend(pairs.iter().map(|(_, key)| question("public_key", [key])));
        let mut answers = self.session.ask(&questions).await?.into_iter();
        let [account, space, version, images, reach, doubt, mentions, restorer, dependents, links] =
            [(); 10].map(|()| answers.next().unwrap_or_default());
        let architecture = answers.next().unwrap_or_default();
        facts.boot = self.boot_facts(facts, &answers.next().unwrap_or_default());
        let contents: BTreeMap<_, _> = paths.into_keys().zip(&mut answers).collect();
        let compared = pairs.into_iter().zip(answers).filter_map(|((certificate, key), public)| {
            let matches = key_pair::matches(contents.get(&certificate)?, &public)?;
            Some(KeyPair { certificate, key, matches })
        });
        facts.doubt = Some(doubt.0).filter(|doubt| !doubt.is_empty());
        facts.forced_in = facts.forced_in.take().or_else(|| parse::forced_in(&mentions));
        let ports: Vec<_> = LISTENERS
            .iter()
            .flat_map(|key| urls(&values, key).to_vec())
            .map(|url| url.port())
            .collect();
        let number = |line: &str, column| line.split_whitespace().nth(column)?.parse::<u64>().ok();
        facts.readiness = Readiness {
            time: self.time,
            version: installed(&version, &values),
            rejection: version
                .0
                .lines()
                .next()
                .filter(|line| is_rejection(line))
                .map(str::to_owned),
            images: is_pod.then(|| listed(&images, &values)).flatten(),
            helper_architecture: architecture.0.lines().next().map(str::to_owned),
            lacks_etcdutl: restorer.get("missing").is_some(),
            dependents: dependents
                .0
                .lines()
                .filter(|unit| !unit.ends_with(".target"))
                .map(str::to_owned)
                .collect(),
            has_made_up_user: account.get("made-up").is_some(),
            links: links.records("path").iter().filter_map(link).collect(),
            lacks_account: account.get("missing").is_some(),
            used_kib: space.all("du").filter_map(|line| number(line, 0)).sum(),
            free_kib: space.get("df").and_then(|line| number(line, 3)),
            foreign_file: space.get("foreign").map(str::to_owned),
            missing_folder: space.get("missing").map(str::to_owned),
            closed_folder: space.get("closed").map(str::to_owned),
            key_pairs: compared.collect(),
            files: contents
                .into_iter()
                .filter_map(|(path, answer)| Some((path, file(&answer, &account)?)))
                .collect(),
            listeners: self
                .listeners
                .iter()
                .filter(|listener| ports.contains(&Some(listener.port)))
                .cloned()
                .collect(),
            reach: reached(&reach, peers),
        };
        Ok(())
    }
}

/// The question about each file that etcd reads, by its path.
fn file_questions(facts: &HostFacts, values: &Values) -> BTreeMap<String, String> {
    // Include the current certificates: a member uses them with its peers until its own restart.
    let running = facts.process.as_ref().and_then(|process| process.settings.as_ref());
    let (sandbox, mut paths) = (facts.supervisor.sandbox(), BTreeMap::new());
    for settings in running.into_iter().chain([values]) {
        for (key, path) in files(settings, &facts.supervisor) {
            let credential = settings.get(key).and_then(|path| facts.supervisor.credential(path));
            let is_given =
                credential.is_some() || sandbox.is_some_and(|sandbox| sandbox.owns(&path));
            let arguments = [path.as_str()].into_iter().chain(is_given.then_some("by-systemd"));
            paths.insert(path.clone(), question("readable", arguments));
        }
    }
    paths
}

fn account(own: Option<&Installation>) -> String {
    let Some(Installation::Unit { service: Some(service), .. }) = own else {
        return question("account", ["root", ""]);
    };
    let (function, user) = match &service.sandbox.dynamic_user {
        Some(user) => ("dynamic_account", user.as_str()),
        None => ("account", service.user.as_deref().unwrap_or("root")),
    };
    let first = [user, service.group.as_deref().unwrap_or_default()];
    question(function, first.into_iter().chain(service.groups.iter().map(String::as_str)))
}

/// The question that runs `--version` on the binary that will start, with its flags and the new settings of the
/// file. For a pod, only the binary of the running process is available.
fn version(facts: &HostFacts, own: Option<&Installation>, wanted: &StartSettings) -> String {
    let of_process = facts.process.as_ref().map(|process| format!("/proc/{}/exe", process.pid));
    let program = match own {
        Some(Installation::Unit { service: Some(service), .. }) => {
            service.etcd.as_ref().ok().map(|etcd| etcd.program.clone())
        }
        Some(Installation::Pod { .. }) => of_process,
        Some(Installation::Unit { service: None, .. }) | None => None,
    };
    let (Some(program), Some(stored)) = (program, &facts.stored) else { return NOTHING.to_owned() };
    let changes = wanted.changes(facts);
    let mut flags = Vec::new();
    for (key, value) in wanted.effective(facts) {
        let change = changes.iter().find(|change| change.key == key);
        let is_flag = is_flag(
            &change.map_or_else(|| stored.place_of(&key, None), |change| &change.place).syntax,
        );
        // Use a placeholder, because a secret would be visible in the process list.
        let value = if [secret::WITHHELD, secret::OTHER].contains(&&*value) { "1" } else { &value };
        let is_tried = is_flag || (change.is_some() && wanted.asked.contains(&key));
        flags.extend(
            key.flag()
                .filter(|_| is_tried)
                .map(|flag| (!is_flag && !key.is_known(), format!("--{flag}={value}"))),
        );
    }
    // etcd names only the first flag that it rejects, so the fatal ones come first.
    flags.sort();
    question("version", [program].into_iter().chain(flags.into_iter().map(|(_, flag)| flag)))
}

/// A wrapper hides the settings, but any file that it names may have `force-new-cluster`.
fn mentions(own: Option<&Installation>) -> String {
    match own {
        Some(Installation::Unit { service: Some(service), .. }) if service.etcd.is_err() => {
            let paths = service.files.iter().chain(&service.named_paths);
            let skipped = ["/proc/", "/sys/", "/dev/", "/var/log/"];
            question(
                "mentions",
                paths.filter(|path| !skipped.iter().any(|prefix| path.starts_with(prefix))),
            )
        }
        Some(Installation::Pod { manifest, pod, .. }) if pod.stored.is_err() => {
            question("mentions", [manifest])
        }
        _ => NOTHING.to_owned(),
    }
}

fn installed(answer: &Answer, values: &Values) -> Option<Version> {
    let printed =
        answer.0.lines().find_map(|line| line.strip_prefix("etcd Version: ")?.parse().ok());
    let of_image = values.get(&Key::IMAGE).and_then(|image| image_version(image));
    printed.or(of_image)
}

fn link(record: &Answer) -> Option<(String, String)> {
    Some((record.get("path")?.to_owned(), record.get("real")?.to_owned()))
}

fn is_rejection(line: &str) -> bool {
    line.starts_with("flag provided but not defined") || line.starts_with("invalid ")
}

/// The images that may be etcd's. `crictl` prints a table: repository, tag, digest.
pub(super) fn listed(answer: &Answer, values: &Values) -> Option<Vec<String>> {
    let own = values
        .get(&Key::IMAGE)
        .and_then(|image| image.rsplit('/').next()?.split([':', '@']).next());
    let mut images = BTreeSet::new();
    for line in answer.0.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["crictl", repository, tag, digest, ..] => {
                images.extend([format!("{repository}:{tag}"), format!("{repository}@{digest}")]);
            }
            [image] => drop(images.insert(image.to_owned())),
            _ => {}
        }
    }
    let is_listed = !images.is_empty();
    images.retain(|image| image.contains(own.unwrap_or("etcd")));
    is_listed.then(|| images.into_iter().collect())
}

fn file(answer: &Answer, account: &Answer) -> Option<FileState> {
    let mut lines = answer.0.lines().map(str::trim);
    Some(match lines.next()? {
        "missing" => FileState::Missing,
        "empty" => FileState::Empty,
        "unreadable" => FileState::Unreadable,
        // Without `setpriv`, the file was read as root, which proves nothing about etcd's user.
        _ if account.get("unusable").is_some() => return None,
        _ => {
            let text = lines.collect::<Vec<_>>().join("\n");
            Certificate::from_pem(&text).map_or(FileState::Readable, FileState::Certificate)
        }
    })
}

pub(super) fn reached(answer: &Answer, peers: &BTreeSet<&str>) -> BTreeMap<String, Reach> {
    let tried = peers.iter().filter(|_| answer.get("tried").is_some());
    let results = tried.map(|peer| {
        let how = match answer.get(peer) {
            Some("connected") => Reach::Connected,
            Some(words) if words.ends_with("refused") => Reach::Refused,
            Some(words) => Reach::Failed(words.rsplit(": ").next().unwrap_or(words).to_lowercase()),
            None => Reach::Failed("timed out".to_owned()),
        };
        ((*peer).to_owned(), how)
    });
    results.collect()
}
