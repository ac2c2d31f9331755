//! A systemd unit that runs etcd, as its next start will see it.

mod edit;
mod start;

use std::collections::BTreeSet;

use crate::model::etcd_config::disk_overlay::DiskOverlay;
use crate::model::etcd_config::program_names::ProgramKind;
use crate::model::etcd_config::systemd::container::flatcar;
use crate::model::etcd_config::systemd::environment::UnitEnvironment;
use crate::model::etcd_config::systemd::exec_start::{ExecStart, ExecTarget, find_program};
use crate::model::etcd_config::systemd::service::start::EtcdStart;
use crate::model::etcd_config::systemd::unit::LoadedUnit;
use crate::model::etcd_config::{
    ContainerSpec, FetchedFile, FetchedFiles, HostConfigError, StoredSettings, SystemdManager,
    UnitHardening, program_names,
};

/// A unit with its drop-ins, read from the disk: systemd may not have loaded them yet.
#[derive(Clone, Debug)]
pub(crate) struct SystemdService {
    /// The unit's file and its drop-ins, in the order in which they apply.
    pub files: Vec<String>,
    /// The value of `User=`. `None` if that directive is unset, or if `DynamicUser=` is on.
    pub user: Option<String>,
    /// The value of `Group=`.
    pub group: Option<String>,
    /// The groups in `SupplementaryGroups=`.
    pub groups: Vec<String>,
    /// The unit's hardening. It is empty for a container, which has its own view of the files.
    pub sandbox: UnitHardening,
    /// The directory against which relative paths are resolved. For a container it is `--workdir`, or else `/`.
    pub working_directory: String,
    /// Whether `ExecStart=` runs etcd itself, or a command whose words suggest that it may run etcd.
    pub may_run_etcd: bool,
    /// The absolute paths in the unit's directives, variables (except `PATH`), wrapper script and etcd settings, for
    /// searches that must not miss one.
    pub named_paths: Vec<String>,
    /// The first required environment file that does not exist. Files in `/run` do not count, because another unit may
    /// create them.
    pub missing_file: Option<String>,
    /// The file from which podman generates the unit.
    pub quadlet: Option<String>,
    /// The etcd program and its settings, or the reason why they cannot be read.
    pub etcd: Result<UnitEtcdProcess, HostConfigError>,
}

/// The etcd process that a unit starts, with its settings.
#[derive(Clone, Debug)]
pub(crate) struct UnitEtcdProcess {
    /// The absolute path of the etcd binary, after following wrappers such as `bash -c` and `env`. The file may not
    /// exist. For a container, this is the engine's program.
    pub program: String,
    pub container: Option<ContainerSpec>,
    pub stored: StoredSettings,
    /// Why this unit cannot start etcd as it is, for example because a setting is both a flag and a variable.
    pub faults: Vec<HostConfigError>,
}

impl SystemdService {
    /// Reads a unit, given its own name followed by its aliases. Returns `None` if the unit has no file or is masked,
    /// unless it is a quadlet.
    pub(crate) fn read(
        names: &[String],
        manager: &SystemdManager,
        files: &FetchedFiles,
    ) -> Option<Self> {
        let disk = DiskOverlay::new(files);
        let unit = LoadedUnit::find(names, manager, &disk)?;
        let environment = UnitEnvironment::read(&unit, &disk);
        let directory = start::working_directory(&unit);
        let start = EtcdStart::read(&unit, &environment, &disk);

        let container =
            start.as_ref().ok().and_then(|start| start.command.exec_start.container.as_ref());
        let is_container = container.is_some();
        let inner_directory = container
            .map(|container| container.spec.working_dir.as_deref().unwrap_or("/").to_owned());
        let etcd = start.map(EtcdStart::into_etcd);

        let commands = unit.list("ExecStart").into_iter();
        let commands: Vec<_> =
            commands.map(|line| unit.specifiers.expand(&line.value).text()).collect();
        let may_run_etcd = etcd.is_ok()
            || match (ExecStart::follow(&unit, &environment, &directory, &disk), &unit.quadlet) {
                (Ok((_, ExecTarget::Container(run))), _) if run.image.unknown().is_none() => {
                    run.may_run_etcd()
                }
                (_, Some(source)) => source.may_run_etcd(),
                (_, None) => {
                    commands.iter().any(|command| may_run_etcd(command, &directory, &disk))
                }
            };

        let programs = commands.iter().filter_map(|line| program_of(line, &directory, &disk).1);
        let programs: Vec<FetchedFile> = programs.collect();
        let sandbox = UnitHardening::read(&unit);

        // Another unit may write a file in `/run` before this one starts.
        let mut required = environment.files.iter().filter(|named| named.is_required);
        let missing =
            required.find(|named| named.found.is_none() && !named.path.starts_with("/run/"));

        Some(Self {
            files: unit.files.iter().map(|file| file.path.clone()).collect(),
            user: if sandbox.dynamic_user.is_some() { None } else { unit.value("User") },
            group: unit.value("Group"),
            groups: unit.words("SupplementaryGroups"),
            may_run_etcd,
            missing_file: missing.map(|named| named.path.clone()),
            named_paths: named_paths(&unit, &environment, &programs, etcd.as_ref().ok()),
            working_directory: inner_directory.unwrap_or(directory),
            sandbox: if is_container { UnitHardening::default() } else { sandbox },
            quadlet: unit.quadlet.map(|source| source.path),
            etcd,
        })
    }
}

/// Guesses whether a command that is not understood runs etcd, from its words and those of its script.
fn may_run_etcd(command: &str, directory: &str, disk: &DiskOverlay) -> bool {
    let (path, file) = program_of(command, directory, disk);
    let is_proxy = program_names::rough_words(command).any(program_names::is_proxy);
    match ProgramKind::named(&path) {
        ProgramKind::Tool if !command.contains(['&', ';', '|']) => false,
        ProgramKind::Etcd => !is_proxy,
        _ if flatcar::is_wrapper(&path) => !is_proxy,
        _ => {
            let script = file.as_ref().and_then(|file| file.text.as_deref());
            !is_proxy && script.into_iter().chain([command]).any(program_names::mentions_etcd)
        }
    }
}

/// Resolves the first word of a command that looks like a program, other than a wrapper such as `sh` or `env`.
fn program_of(command: &str, directory: &str, disk: &DiskOverlay) -> (String, Option<FetchedFile>) {
    let words = program_names::rough_words(command)
        .map(|word| word.trim_start_matches(['@', '-', '+', '!']));
    let mut words = words.enumerate().filter(|(index, word)| *index == 0 || word.contains('/'));
    match words.find(|(_, word)| !ProgramKind::named(word).is_launcher()) {
        Some((_, name)) => find_program(name, None, directory, disk),
        None => (String::new(), None),
    }
}

fn named_paths(
    unit: &LoadedUnit,
    environment: &UnitEnvironment,
    programs: &[FetchedFile],
    etcd: Option<&UnitEtcdProcess>,
) -> Vec<String> {
    let mut texts: Vec<String> = Vec::new();
    let sections = unit.quadlet.iter().flat_map(|source| &source.sections);
    let directives = unit.directives().chain(sections.flat_map(|section| &section.directives));
    texts.extend(directives.map(|directive| unit.specifiers.expand(&directive.value).text()));
    let variables = environment.variables.iter().filter(|(name, _)| *name != "PATH");
    texts.extend(variables.map(|(_, variable)| variable.value.text()));
    // Any text file counts as a script, because a script that is passed to a shell needs no `#!`.
    texts.extend(programs.iter().filter_map(|file| file.text.clone()));
    texts.extend(etcd.into_iter().flat_map(|etcd| etcd.stored.values().into_values()));

    let words = texts.iter().flat_map(|text| program_names::rough_words(text));
    let words = words.map(|word| word.trim_start_matches(['@', '-', '+', '!']));
    // A word that begins with two slashes is the rest of a URL, and not a path.
    let paths = words.filter(|word| word.starts_with('/') && !word.starts_with("//"));
    paths.map(str::to_owned).collect::<BTreeSet<_>>().into_iter().collect()
}

#[cfg(test)]
mod tests;
