//! The file of `--config-file`, as etcd's `embed/config.go` reads it.
//!
//! etcd turns the YAML into JSON and decodes that, so a value of another type is fatal, and a key that it does
//! not know is ignored without a word. `cert-file` at the top level is such a key.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::config::disk::Disk;
use crate::config::kind::{self, Kind};
use crate::config::text::yaml::{self, Content, Document, Node};
use crate::config::{File, FileEdit, Key, NotUnderstood, Place, Setting, Stored, Syntax, Write};

/// The flags whose key is not their name.
const PATHS: [(&str, &str); 25] = [
    ("auto-tls", "client-transport-security auto-tls"),
    ("cert-file", "client-transport-security cert-file"),
    ("client-cert-allowed-hostname", "client-transport-security allowed-hostname"),
    ("client-cert-auth", "client-transport-security client-cert-auth"),
    ("client-cert-file", "client-transport-security client-cert-file"),
    ("client-key-file", "client-transport-security client-key-file"),
    ("key-file", "client-transport-security key-file"),
    ("trusted-ca-file", "client-transport-security trusted-ca-file"),
    ("peer-auto-tls", "peer-transport-security auto-tls"),
    ("peer-cert-allowed-cn", "peer-transport-security allowed-cn"),
    ("peer-cert-allowed-hostname", "peer-transport-security allowed-hostname"),
    ("peer-cert-file", "peer-transport-security cert-file"),
    ("peer-client-cert-auth", "peer-transport-security client-cert-auth"),
    ("peer-client-cert-file", "peer-transport-security client-cert-file"),
    ("peer-client-key-file", "peer-transport-security client-key-file"),
    ("peer-key-file", "peer-transport-security key-file"),
    ("peer-skip-client-san-verification", "peer-transport-security skip-client-san-verification"),
    ("peer-trusted-ca-file", "peer-transport-security trusted-ca-file"),
    ("socket-reuse-address", "socket-options reuse-address"),
    ("socket-reuse-port", "socket-options reuse-port"),
    ("discovery-token", "discovery-config token"),
    ("discovery-endpoints", "discovery-config client endpoints"),
    ("discovery-dial-timeout", "discovery-config client dial-timeout"),
    ("discovery-request-timeout", "discovery-config client request-timeout"),
    ("experimental-snapshot-catchup-entries", "experimental-snapshot-catch-up-entries"),
];

/// The flags that have no key, or one that is not known here.
const WITHOUT_KEY: &str = "client-crl-file config-file discovery-cacert discovery-cert \
    discovery-insecure-skip-tls-verify discovery-insecure-transport discovery-keepalive-time \
    discovery-keepalive-timeout discovery-key discovery-password discovery-user \
    experimental-peer-skip-client-san-verification peer-crl-file raft-read-timeout \
    raft-write-timeout";

pub(super) struct ConfigFile {
    pub place: Place,
    /// `None`: there is none yet.
    pub file: Option<File>,
    pub settings: BTreeMap<Key, Setting>,
    /// Why etcd refuses it.
    pub faults: Vec<NotUnderstood>,
}

impl ConfigFile {
    pub(super) fn read(path: &str, disk: &Disk) -> Result<Self, NotUnderstood> {
        let file = disk.get(path);
        let text = file.as_ref().map_or(Ok(""), File::readable)?.to_owned();
        let place = Place::new(path, Syntax::ConfigFile);
        let mut config = Self { place, file, settings: BTreeMap::new(), faults: Vec::new() };
        match Document::read(&text) {
            Ok(document) => config.add_all(&document.root),
            Err(error @ yaml::Error::Invalid { .. }) => config.add_fault(error.why()),
            Err(error) => return Err(NotUnderstood::new(path, error.why())),
        }
        Ok(config)
    }

    /// Puts its settings in place of all that etcd now ignores.
    pub(super) fn take_over(&self, stored: &mut Stored) {
        stored.settings.retain(|key, _| key.flag().is_none() || *key == Key::CONFIG_FILE);
        stored.settings.extend(self.settings.clone());
        stored.for_flags = vec![self.place.clone()];
    }

    /// The file after one step towards a write. A key that it has twice takes two steps to remove.
    pub(super) fn edit(&self, write: &Write) -> Result<FileEdit, NotUnderstood> {
        let key = &write.key;
        let refusal = |why: String| NotUnderstood::new(&self.place.file, why);
        let text = self.file.as_ref().map_or(Ok(""), File::readable)?;
        let document = Document::read(text).map_err(|error| refusal(error.why()))?;
        let flag = key.flag().unwrap_or_default();
        let path = path_of(&flag)
            .ok_or_else(|| refusal(format!("`{key}` cannot be set in a configuration file")))?;
        let text = if let Some(value) = write.wanted() {
            let wrong = || format!("the value of `{key}` must be {}", described(key.kind()));
            let value = typed(key, value).ok_or_else(|| refusal(wrong()))?;
            document.set(&document.root, &path, &value)
        } else {
            let (name, parents) = path.split_last().ok_or_else(|| write.without_effect())?;
            let parent = document.root.at(parents).ok_or_else(|| write.without_effect())?;
            document.remove_field(parent, name)
        };
        Ok(FileEdit { path: self.place.file.clone(), text })
    }

    fn add_all(&mut self, root: &Node) {
        if !matches!(root.content, Content::Mapping { .. } | Content::Null) {
            self.add_fault("it is not a YAML mapping".to_owned());
        }
        let is_parent = |name: &str| PATHS.iter().any(|(_, it)| it.split(' ').next() == Some(name));
        let names = root.fields().iter().map(yaml::Field::name).filter(|name| !is_parent(name));
        for flag in names.chain(PATHS.iter().map(|(flag, _)| *flag)) {
            let key = Key::from_flag(flag);
            let path = path_of(flag).filter(|_| key.flag().as_deref() == Some(flag));
            let Some(node) = path.as_ref().and_then(|path| root.at(path)) else { continue };
            match value_of(node, key.kind()) {
                Some(value) => self.add(key, value),
                None if key.kind().is_none() => {}
                None => {
                    let name = path.unwrap_or_default().join(": ");
                    self.add_fault(format!("`{name}` must be {}", described(key.kind())));
                    // What was meant is still of use, such as the name of a member.
                    self.add(key, node.text().unwrap_or_default().to_owned());
                }
            }
        }
    }

    fn add(&mut self, key: Key, value: String) {
        let (file, place) = (self.place.file.clone(), self.place.clone());
        self.settings.insert(key, Setting { value, file, place });
    }

    fn add_fault(&mut self, why: String) {
        let fault = NotUnderstood::new(&self.place.file, why);
        if !self.faults.contains(&fault) {
            self.faults.push(fault);
        }
    }
}

/// A setting on one line, with the keys above it.
pub(super) fn line(key: &Key, value: &str) -> String {
    let flag = key.flag().unwrap_or_else(|| key.to_string());
    let path = path_of(&flag).unwrap_or_else(|| vec![&flag]);
    let value = match typed(key, value).unwrap_or_else(|| value.into()) {
        // A comma would end a plain scalar in braces.
        Value::String(text) if path.len() == 1 || !text.contains(',') => yaml::string(&text),
        other => yaml::inline(&other),
    };
    let mut names = path.into_iter().rev();
    let inner = format!("{}: {value}", names.next().unwrap_or_default());
    names.fold(inner, |inner, name| format!("{name}: {{ {inner} }}"))
}

fn path_of(flag: &str) -> Option<Vec<&str>> {
    let path = PATHS.iter().find(|(name, _)| *name == flag).map_or(flag, |(_, path)| path);
    let has_key = !flag.is_empty() && !WITHOUT_KEY.split(' ').any(|name| name == flag);
    has_key.then(|| path.split(' ').collect())
}

/// The value as its flag would have it. `None`: it has another type.
fn value_of(node: &Node, kind: Option<Kind>) -> Option<String> {
    match (&node.content, kind) {
        (Content::Null, _) => Some(String::new()),
        (Content::List { items, .. }, Some(Kind::List) | None) => {
            Some(items.iter().map(Node::string).collect::<Option<Vec<_>>>()?.join(","))
        }
        (_, Some(Kind::List)) => None,
        (_, Some(Kind::Boolean)) => node.boolean().map(|value| value.to_string()),
        (_, Some(Kind::Number)) => node.integer().map(|value| value.to_string()),
        (_, Some(Kind::Duration)) => node.integer().map(kind::duration),
        (_, Some(Kind::Urls | Kind::Directory | Kind::Text)) => node.string().map(str::to_owned),
        (_, None) => node.text().map(str::to_owned),
    }
}

/// The value of a flag as the file has it. `None`: the flag would refuse it too.
fn typed(key: &Key, value: &str) -> Option<Value> {
    match key.kind().unwrap_or_else(|| Kind::guessed(value)) {
        Kind::Boolean => kind::boolean(value).map(Value::Bool),
        Kind::Number => serde_json::Number::from_i128(kind::number(value)?).map(Value::Number),
        Kind::Duration => {
            serde_json::Number::from_i128(kind::nanoseconds(value)?).map(Value::Number)
        }
        Kind::List => Some(value.split(',').collect()),
        Kind::Urls | Kind::Directory | Kind::Text => Some(value.into()),
    }
}

fn described(kind: Option<Kind>) -> &'static str {
    match kind {
        Some(Kind::Boolean) => "`true` or `false`, without quotes",
        Some(Kind::Number) => "an integer, without quotes",
        Some(Kind::Duration) => "a duration, which the file has as a number of nanoseconds",
        Some(Kind::List) => "a list of strings",
        _ => "a string, in quotes if it looks like a number",
    }
}

#[cfg(test)]
mod tests;
