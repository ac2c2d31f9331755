//! Writes settings into a manifest. Each step makes one change, and the manifest is read again after it.

use serde_json::{Value, json};

use crate::model::etcd_config::disk_overlay::DiskOverlay;
use crate::model::etcd_config::flags::EtcdFlag;
use crate::model::etcd_config::pod::container::{PodContainer, command_line};
use crate::model::etcd_config::text::quoting::{Quote, Quoting};
use crate::model::etcd_config::text::yaml::{YamlDocument, YamlNode};
use crate::model::etcd_config::{
    EtcdPod, FetchedFiles, FileEdit, HostConfigError, MAX_STEPS, SettingName, SettingSyntax,
    SettingWrite, verify_faults,
};

/// The path of the annotation that holds a member's client URLs. kubeadm finds the members by it.
const CLIENT_URLS: [&str; 3] =
    ["metadata", "annotations", "kubeadm.kubernetes.io/etcd.advertise-client-urls"];

impl EtcdPod {
    /// Returns the edits that write these settings. The manifest comes last, and only if it changes.
    pub(crate) fn edit(
        path: &str,
        original: &str,
        files: &FetchedFiles,
        writes: &[SettingWrite],
    ) -> Result<Vec<FileEdit>, HostConfigError> {
        let mut disk = DiskOverlay::new(files);
        let document = parse(path, original)?;
        let before = container(path, &document, &disk)?;

        let mut text = original.to_owned();
        for write in writes {
            for step in 0..MAX_STEPS {
                let document = parse(path, &text).map_err(|_| write.without_effect())?;
                let container = container(path, &document, &disk)?;
                if write.is_done(&container.stored, step) {
                    text = annotated(&document, write).unwrap_or(text.clone());
                    break;
                }
                match &container.config {
                    Some(config) if config.place == write.place => {
                        disk.write(config.edit(write)?, config.file.as_ref())?;
                    }
                    _ if write.place.file == path => {
                        text = changed(&document, &container, write)
                            .ok_or_else(|| write.without_effect())?;
                    }
                    _ => return Err(write.without_effect()),
                }
            }
        }

        let document = parse(path, &text)?;
        let after = container(path, &document, &disk)?;
        // A variable becomes a setting of its own when its last reference is overwritten.
        let names = before.node.list("env").iter().filter_map(|item| item.text_of("name"));
        let carriers = names.filter(|name| !before.stored.settings.contains_key(*name));
        let carriers: Vec<_> = carriers.map(str::to_owned).collect();
        before.stored.verify(&after.stored, writes, &carriers)?;
        verify_faults(&before.faults, &after.faults)?;

        let manifest =
            (text != original).then(|| FileEdit { path: path.to_owned(), text: text.clone() });
        Ok(disk.into_edits().into_iter().chain(manifest).collect())
    }
}

fn parse<'t>(path: &str, text: &'t str) -> Result<YamlDocument<'t>, HostConfigError> {
    YamlDocument::read(text).map_err(|error| HostConfigError::new(path, error.why()))
}

fn container<'d>(
    path: &str,
    document: &'d YamlDocument,
    disk: &DiskOverlay,
) -> Result<PodContainer<'d>, HostConfigError> {
    let found = PodContainer::find(path, document, disk);
    found.ok_or_else(|| HostConfigError::new(path, "none of its containers runs etcd"))?.1
}

/// Returns the manifest with kubeadm's client URL annotation updated for `write`, if it needs an update.
fn annotated(document: &YamlDocument, write: &SettingWrite) -> Option<String> {
    if write.key != SettingName::ADVERTISE_CLIENT_URLS {
        return None;
    }

    let urls = write.wanted()?;
    let old = document.root.at(&CLIENT_URLS)?;
    (old.text() != Some(urls)).then(|| document.set(&document.root, &CLIENT_URLS, &urls.into()))
}

/// Returns the manifest after the next edit for `write`, or `None` if a manifest cannot hold this setting.
fn changed(
    document: &YamlDocument,
    container: &PodContainer,
    write: &SettingWrite,
) -> Option<String> {
    let PodContainer { node, flags, .. } = container;
    if write.key == SettingName::IMAGE {
        return Some(document.set(node, &["image"], &write.wanted()?.into()));
    }
    if write.key == SettingName::STARTUP_FAILURES {
        let failures: u32 = write.wanted()?.parse().ok()?;
        let probe = node.get("startupProbe")?;
        return Some(document.set(probe, &["failureThreshold"], &failures.into()));
    }

    let new = write.wanted().map(|value| Quoting::Variables.word(Quote::None, value));
    match (flags.last(&write.key), &write.place.syntax) {
        (Some(flag), _) => change_flag(document, node, flag, new),
        (None, SettingSyntax::Manifest) if new.is_some() => {
            let words = flags.arguments_for(&write.key.flag()?, &new?);
            let list = if node.list("args").is_empty() { "command" } else { "args" };
            let items: Vec<_> = words.into_iter().map(Value::from).collect();
            Some(document.push(node.get(list)?, &items))
        }
        (None, _) => set_variable(document, node, write.key.as_str(), new),
    }
}

fn change_flag(
    document: &YamlDocument,
    container: &YamlNode,
    flag: &EtcdFlag,
    new: Option<String>,
) -> Option<String> {
    // The program comes before the arguments.
    let (first, last) = (flag.index + 1, flag.last_index() + 1);
    let in_command = container.list("command").len();
    let (items, offset) = if last < in_command { ("command", 0) } else { ("args", in_command) };
    let items = container.get(items)?;

    let Some(new) = new else {
        return Some(document.remove_items(items, first.checked_sub(offset)?..last - offset + 1));
    };
    let old = command_line(container).nth(last)?;
    let new = flag.argument_with(old.text()?, &new);
    Some(document.replace(items, old, &new.into()))
}

fn set_variable(
    document: &YamlDocument,
    container: &YamlNode,
    name: &str,
    new: Option<String>,
) -> Option<String> {
    let items = container.list("env");
    let index = items.iter().rposition(|item| item.text_of("name") == Some(name));
    let item = |value: String| json!({ "name": name, "value": value });
    Some(match (index, new) {
        (Some(index), Some(new)) => document.set(items.get(index)?, &["value"], &new.into()),
        (Some(index), None) => document.remove_items(container.get("env")?, index..index + 1),
        (None, new) if items.is_empty() => document.set(container, &["env"], &json!([item(new?)])),
        (None, new) => document.push(container.get("env")?, &[item(new?)]),
    })
}
