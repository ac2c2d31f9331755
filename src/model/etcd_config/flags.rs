//! etcd's command line, parsed by the rules of Go's `flag` package, and the precedence of flags and variables.

use std::collections::BTreeMap;

use crate::model::etcd_config::flag_types::FlagType;
use crate::model::etcd_config::{SettingName, SettingValues};

/// etcd's parsed command line, without the program name.
pub(super) struct EtcdFlags {
    /// The flags in their order. If a setting occurs twice, the last flag wins.
    pub all: Vec<EtcdFlag>,
    /// The reasons why etcd rejects these arguments, such as a flag without its value.
    pub faults: Vec<String>,
}

pub(super) struct EtcdFlag {
    pub key: SettingName,
    pub value: String,
    /// The index of the argument that has the flag's name.
    pub index: usize,
    pub form: FlagForm,
}

/// How a flag and its value are written on the command line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FlagForm {
    /// The value follows `=`, as in `--name=m1`.
    Joined,
    /// The value is the next argument, as in `--name m1`.
    Separate,
    /// The flag has no value, as in `--auto-tls`.
    Bare,
}

impl EtcdFlags {
    pub(super) fn parse(arguments: &[String]) -> Self {
        let mut flags = Self { all: Vec::new(), faults: Vec::new() };
        let mut rest = arguments.iter().enumerate().peekable();
        while let Some((index, argument)) = rest.next() {
            if argument == "--" && rest.peek().is_none() {
                break;
            }

            let flag = argument.strip_prefix("--").or(argument.strip_prefix('-')).unwrap_or("");
            let (name, joined) = flag.split_once('=').map_or((flag, None), |(n, v)| (n, Some(v)));
            // etcd stops parsing here. The later flags are still read, because they show what was intended.
            if !is_flag_name(name) {
                flags.faults.push(format!("argument {} of etcd is not a flag", index + 1));
                continue;
            }

            let kind = FlagType::of_flag(name);
            // An unknown flag may belong to a later release. It counts as a boolean if no value follows it.
            let is_value = |(_, next): &(usize, &String)| match kind {
                Some(kind) => kind != FlagType::Boolean,
                None => !next.starts_with('-'),
            };
            let (value, form) = if let Some(value) = joined {
                (value, FlagForm::Joined)
            } else if let Some((_, value)) = rest.next_if(is_value) {
                (value.as_str(), FlagForm::Separate)
            } else if kind.is_none_or(|kind| kind == FlagType::Boolean) {
                ("true", FlagForm::Bare)
            } else {
                ("", FlagForm::Bare)
            };

            if value.is_empty()
                && (form == FlagForm::Bare || kind.is_some_and(FlagType::needs_value))
            {
                flags.faults.push(format!("the flag `--{name}` has no value"));
            }
            flags.all.push(EtcdFlag {
                key: SettingName::from_flag(name),
                value: value.into(),
                index,
                form,
            });
        }
        flags
    }

    pub(super) fn last(&self, key: &SettingName) -> Option<&EtcdFlag> {
        self.all.iter().rfind(|flag| flag.key == *key)
    }

    /// Returns the path of the configuration file, from the flag or else from `variable`. With such a file, etcd
    /// ignores all other flags and their variables.
    pub(super) fn config_file(&self, variable: Option<String>) -> Option<String> {
        let flag = self.last(&SettingName::CONFIG_FILE).map(|flag| flag.value.clone());
        flag.into_iter().chain(variable).find(|path| !path.is_empty())
    }

    /// Returns an error message for each flag whose variable is also set, even to an empty value. That is
    /// fatal since etcd 3.4.
    pub(super) fn conflicts(
        &self,
        is_set: impl Fn(&SettingName) -> bool,
    ) -> BTreeMap<SettingName, String> {
        let conflict = |flag: &EtcdFlag| {
            let (key, name) = (flag.key.clone(), flag.key.flag()?);
            let why =
                format!("`{key}` and the flag `--{name}` are both set, which etcd does not allow");
            is_set(&key).then_some((key, why))
        };
        self.all.iter().filter_map(conflict).collect()
    }

    /// Returns the arguments for a new flag: `--flag value` if the last known non-boolean flag has that form and the
    /// new flag allows it, and otherwise `--flag=value`.
    pub(super) fn arguments_for(&self, flag: &str, value: &str) -> Vec<String> {
        let may_be_separate =
            |kind: Option<FlagType>| kind.is_some_and(|kind| kind != FlagType::Boolean);
        let last = self.all.iter().rfind(|flag| may_be_separate(flag.key.flag_type()));
        if last.is_some_and(|flag| flag.form == FlagForm::Separate)
            && may_be_separate(FlagType::of_flag(flag))
        {
            return vec![format!("--{flag}"), value.to_owned()];
        }
        vec![format!("--{flag}={value}")]
    }
}

impl EtcdFlag {
    /// Rewrites `old`, the argument that holds the flag's value, with a new value.
    pub(super) fn argument_with(&self, old: &str, value: &str) -> String {
        match self.form {
            FlagForm::Separate => value.to_owned(),
            FlagForm::Joined | FlagForm::Bare => {
                format!("{}={value}", old.split('=').next().unwrap_or(old))
            }
        }
    }

    /// Returns the index of the argument that has the flag's value.
    pub(super) fn last_index(&self) -> usize {
        self.index + usize::from(self.form == FlagForm::Separate)
    }
}

/// Returns the settings of a process, from its command line (including the program) and its environment.
///
/// Only `ETCD_*` variables count, and other variables for which `is_wanted` is true. A configuration file is not read.
pub(crate) fn of_process(
    arguments: &[String],
    environment: &BTreeMap<String, String>,
    is_wanted: impl Fn(&SettingName) -> bool,
) -> SettingValues {
    let flags = EtcdFlags::parse(arguments.get(1..).unwrap_or_default());
    let config_file =
        flags.config_file(environment.get(SettingName::CONFIG_FILE.as_str()).cloned());

    let mut values: SettingValues = environment
        .iter()
        .map(|(name, value)| (SettingName::from_variable(name), value.clone()))
        .collect();
    values.retain(|key, _| key.as_str().starts_with("ETCD_") || is_wanted(key));
    values.extend(flags.all.into_iter().map(|flag| (flag.key, flag.value)));

    if let Some(path) = config_file {
        values.retain(|key, _| key.flag().is_none());
        values.insert(SettingName::CONFIG_FILE, path);
    }

    values.retain(|_, value| !value.is_empty());
    values
}

fn is_flag_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

#[cfg(test)]
mod tests;
