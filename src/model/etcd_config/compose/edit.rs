//! Writes settings into a service. Each step makes one change, and the project is read again after it.

use std::ops::Range;

use serde_json::{Value, json};

use crate::model::etcd_config::compose::command::split;
use crate::model::etcd_config::compose::interpolation::{ComposeVariables, escaped};
use crate::model::etcd_config::compose::model::{
    ComposeServiceDefinition, MergedComposeProject, parse, required,
};
use crate::model::etcd_config::compose::settings::ComposeEtcdSettings;
use crate::model::etcd_config::compose::values::{mapping, text, text_of};
use crate::model::etcd_config::compose::{ComposeProject, env_file};
use crate::model::etcd_config::disk_overlay::DiskOverlay;
use crate::model::etcd_config::flags::EtcdFlags;
use crate::model::etcd_config::text::quoting::{Quote, Quoting};
use crate::model::etcd_config::text::yaml::{YamlContent, YamlDocument, YamlNode};
use crate::model::etcd_config::{
    FetchedFile, FetchedFiles, FileEdit, HostConfigError, MAX_STEPS, SettingName, SettingSyntax,
    SettingWrite, verify_faults,
};

/// Edits one service in one compose file. Each edit returns the new text of the file.
struct ComposeServiceEditor<'a> {
    document: &'a YamlDocument<'a>,
    node: &'a YamlNode,
    service: &'a ComposeServiceDefinition,
    variables: &'a ComposeVariables,
}

/// A change to the words of `command` or `entrypoint`.
enum CommandWordsChange {
    Replace(usize, String),
    Remove(Range<usize>),
    Append(Vec<String>),
}

impl ComposeProject {
    /// Returns the file edits that write these settings to one service. Fails if they would affect another service.
    pub(crate) fn edit(
        &self,
        name: &str,
        files: &FetchedFiles,
        writes: &[SettingWrite],
    ) -> Result<Vec<FileEdit>, HostConfigError> {
        let read = |disk: &DiskOverlay| {
            let model = MergedComposeProject::read(self, disk)?;
            ComposeEtcdSettings::read(&model, model.service(name)?, disk).map(|etcd| (model, etcd))
        };

        let mut disk = DiskOverlay::new(files);
        let (old_model, before) = read(&disk)?;
        for write in writes {
            for step in 0..MAX_STEPS {
                let (model, etcd) = read(&disk).map_err(|_| write.without_effect())?;
                if write.is_done(&etcd.stored, step) {
                    break;
                }
                if let Some(config) = etcd.config.filter(|config| config.place == write.place) {
                    disk.write(config.edit(write)?, config.file.as_ref())?;
                    continue;
                }
                let file = required(&disk, &write.place.file)?;
                let text = changed(&file, &model, name, &etcd.flags, write)
                    .ok_or_else(|| write.without_effect())?;
                disk.write(FileEdit { path: file.path.clone(), text }, Some(&file))?;
            }
        }

        let (model, after) = read(&disk)?;
        before.stored.verify(&after.stored, writes, &[])?;
        verify_faults(&before.faults, &after.faults)?;
        if before.stored != after.stored {
            verify_the_rest(name, &old_model, &model, files, &disk)?;
        }
        Ok(disk.into_edits())
    }
}

/// Fails if an edit changed anything besides the settings of the service `name`, for example through a YAML anchor or a
/// shared file.
fn verify_the_rest(
    name: &str,
    before: &MergedComposeProject,
    after: &MergedComposeProject,
    files: &FetchedFiles,
    disk: &DiskOverlay,
) -> Result<(), HostConfigError> {
    let edited = after.service(name)?;
    for old in before.services.values().filter(|old| old.name != name) {
        let new = after.service(&old.name)?;
        let stored_before = ComposeEtcdSettings::read(before, old, &DiskOverlay::new(files))
            .map(|etcd| etcd.stored);
        let base = text(old.get("extends")).or(text_of(old.get("extends"), "service"));
        if old.fields != new.fields
            || old.environment != new.environment
            || stored_before.map(|stored| stored.values())
                != ComposeEtcdSettings::read(after, new, disk).map(|etcd| etcd.stored.values())
            || base.as_deref() == Some(name)
        {
            let why = format!(
                "shares its settings with the service `{}`, which the edit would change too",
                old.name
            );
            return Err(edited.refusal(&why));
        }
    }

    let is_kept = |(field, value): (&String, &Value)| {
        ["command", "entrypoint", "environment", "image"].contains(&field.as_str())
            || edited.get(field) == value
    };
    if before.shared != after.shared || !before.service(name)?.fields.iter().all(is_kept) {
        return Err(
            edited.refusal("shares a setting with another field, which the edit would change too")
        );
    }
    Ok(())
}

/// Returns the file's text after the next edit for `write`, or `None` if the setting cannot be written there.
fn changed(
    file: &FetchedFile,
    model: &MergedComposeProject,
    name: &str,
    flags: &EtcdFlags,
    write: &SettingWrite,
) -> Option<String> {
    if write.place.syntax == SettingSyntax::ComposeEnvFile {
        return env_file::set(file, write.key.as_str(), write.wanted());
    }

    let document = &parse(file).ok()?;
    let node = document.root.at(&["services", name]).filter(|node| !node.fields().is_empty())?;
    let service = model.services.get(name)?;
    let editor = ComposeServiceEditor { document, node, service, variables: &model.variables };
    if write.key == SettingName::IMAGE {
        return Some(document.set(node, &["image"], &escaped(write.wanted()?).into()));
    }

    match (flags.last(&write.key), write.wanted()) {
        (Some(flag), Some(value)) => {
            let (field, index) = service.locate(flag.last_index());
            let word = flag.argument_with(service.words(field).get(index)?, value);
            editor.change_words(field, CommandWordsChange::Replace(index, word))
        }
        (Some(flag), None) => {
            let (field, first) = service.locate(flag.index);
            editor.change_words(
                field,
                CommandWordsChange::Remove(first..service.locate(flag.last_index()).1 + 1),
            )
        }
        (None, Some(value)) if write.place.syntax == SettingSyntax::Compose => {
            let words = flags.arguments_for(&write.key.flag()?, value);
            editor.change_words(service.field_for_flags()?, CommandWordsChange::Append(words))
        }
        (None, value) => editor.set_variable(write.key.as_str(), value),
    }
}

impl ComposeServiceEditor<'_> {
    /// Returns the value of a field if it comes from a YAML anchor. The service gets its own copy before an edit.
    fn inherited(&self, field: &str) -> Option<Value> {
        let is_own =
            self.node.get(field).is_some_and(|own| !matches!(own.content, YamlContent::Alias(_)));
        if is_own {
            return None;
        }
        self.node.resolved().get(field).cloned()
    }

    /// Clears a field by setting it to an empty list. `environment` is removed instead, unless that would uncover an
    /// inherited value or leave the service without fields.
    fn emptied(&self, field: &str) -> String {
        if field == "environment" && self.node.get("<<").is_none() && self.node.fields().len() > 1 {
            return self.document.remove_field(self.node, field);
        }
        self.document.set(self.node, &[field], &json!([]))
    }

    /// Sets a variable in `environment`, or removes it if `value` is `None`. To remove a variable that is defined
    /// elsewhere, overrides it with an empty value, which etcd ignores.
    fn set_variable(&self, name: &str, value: Option<&str>) -> Option<String> {
        const FIELD: &str = "environment";
        let Self { document, node, .. } = self;
        if let Some(copy) = self.inherited(FIELD) {
            return Some(document.set(node, &[FIELD], &mapping(&copy).into()));
        }

        let new = escaped(value.unwrap_or_default());
        let size = |own: &YamlNode| own.items().len() + own.fields().len();
        let Some(own) = node.get(FIELD).filter(|own| size(own) > 0) else {
            return Some(document.set(node, &[FIELD], &json!({ name: new })));
        };

        let index =
            own.items().iter().rposition(|item| mapping(&item.resolved()).contains_key(name));
        let is_removal = value.is_none() && (index.is_some() || own.get(name).is_some());
        let item = Value::from(format!("{name}={new}"));
        Some(match index {
            _ if is_removal && size(own) == 1 => self.emptied(FIELD),
            Some(index) if is_removal => document.remove_items(own, index..index + 1),
            None if is_removal => document.remove_field(own, name),
            Some(index) => document.replace(own, own.items().get(index)?, &item),
            None if own.items().is_empty() => document.set(own, &[name], &new.into()),
            None => document.push(own, &[item]),
        })
    }

    fn change_words(&self, field: &str, change: CommandWordsChange) -> Option<String> {
        let Self { document, node, .. } = self;
        if let Some(copy) = self.inherited(field) {
            return Some(document.set(node, &[field], &copy));
        }

        let own = node.get(field)?;
        let item = |word: &String| Value::from(escaped(word));
        Some(match change {
            CommandWordsChange::Remove(range) if range.len() == self.service.words(field).len() => {
                self.emptied(field)
            }
            _ if own.text().is_some() => self.change_line(field, own, change)?,
            CommandWordsChange::Replace(index, word) => {
                document.replace(own, own.items().get(index)?, &item(&word))
            }
            CommandWordsChange::Remove(range) => document.remove_items(own, range),
            CommandWordsChange::Append(words) => {
                document.push(own, &words.iter().map(item).collect::<Vec<_>>())
            }
        })
    }

    /// Edits a command that is written as one string. Its line breaks are kept, unless the new words need
    /// different YAML quoting.
    fn change_line(
        &self,
        field: &str,
        scalar: &YamlNode,
        change: CommandWordsChange,
    ) -> Option<String> {
        let mut line = scalar.text()?.to_owned();
        let places = self.places_of_words(&line);
        let quoted = |word: &String| escaped(&Quoting::ShellWord.word(Quote::None, word));

        let (part, new) = match change {
            CommandWordsChange::Replace(index, word) => (places.get(index)?.clone(), quoted(&word)),
            CommandWordsChange::Remove(Range { start: 0, end }) => {
                (places.first()?.start..places.get(end)?.start, String::new())
            }
            CommandWordsChange::Remove(Range { start, end }) => {
                (places.get(start - 1)?.end..places.get(end - 1)?.end, String::new())
            }
            CommandWordsChange::Append(words) => {
                let last_flag = split(&line).into_iter().rfind(|word| word.text.starts_with('-'));
                let gap =
                    last_flag.and_then(|flag| self.document.gap_before(scalar, flag.at.start));
                let (end, words) =
                    (places.last()?.end, words.iter().map(quoted).collect::<Vec<_>>());
                (end..end, format!("{}{}", gap.as_deref().unwrap_or(" "), words.join(" ")))
            }
        };
        line = [line.get(..part.start)?, &new, line.get(part.end..)?].concat();

        let words = |line: &str| split(line).into_iter().map(|word| word.text).collect::<Vec<_>>();
        let words_in = |text: &str| {
            let document = YamlDocument::read_with_aliases(text).ok()?;
            document.root.at(&["services", &self.service.name, field])?.text().map(words)
        };

        let spliced = self
            .document
            .splice(scalar, part, &new)
            .filter(|text| words_in(text) == Some(words(&line)));
        Some(
            spliced
                .unwrap_or_else(|| self.document.set(self.node, &[field], &line.trim_end().into())),
        )
    }

    /// Returns, for each word after interpolation, its range in `line`. A variable may yield several words, or none.
    fn places_of_words(&self, line: &str) -> Vec<Range<usize>> {
        let mut places = Vec::new();
        let mut open = None;
        for word in split(line) {
            let at = open.take().unwrap_or(word.at.start)..word.at.end;
            match self.variables.expand(line.get(at.clone()).unwrap_or_default()) {
                Ok(expanded) => places.extend(split(&expanded).iter().map(|_| at.clone())),
                // `${NAME:?a message}` continues in the next word.
                Err(_) => open = Some(at.start),
            }
        }
        places
    }
}
