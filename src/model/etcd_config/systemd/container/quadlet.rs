//! A `.container` file, from which podman generates a unit: see `podman-systemd.unit(5)`.

use std::collections::VecDeque;

use crate::model::etcd_config::disk_overlay::{DiskOverlay, absolute};
use crate::model::etcd_config::systemd::container::run_command;
use crate::model::etcd_config::systemd::container::run_command::{RunCommand, RunOption};
use crate::model::etcd_config::systemd::unit_file::{Directive, UnitFile, is_yes, sections};
use crate::model::etcd_config::systemd::words::EscapeMode;
use crate::model::etcd_config::systemd::{unit_file, words};
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{ContainerEngine, FetchedFile, FetchedFiles, program_names};

/// The directories in which podman looks for quadlets. If several have a file of the same name, the first wins.
const FOLDERS: [&str; 4] = [
    "/run/containers/systemd",
    "/etc/containers/systemd",
    "/etc/containers/systemd/*",
    "/usr/share/containers/systemd",
];

/// The quadlet keys whose value is passed unchanged to a `podman run` option, each with that option.
const OPTIONS: [(&str, &str); 15] = [
    ("AddHost", "add-host"),
    ("ContainerName", "name"),
    ("Entrypoint", "entrypoint"),
    ("GIDMap", "gidmap"),
    ("Network", "network"),
    ("Pod", "pod"),
    ("PublishPort", "publish"),
    ("RemapUsers", "userns"),
    ("Secret", "secret"),
    ("SubGIDMap", "subgidname"),
    ("SubUIDMap", "subuidname"),
    ("Tmpfs", "tmpfs"),
    ("UIDMap", "uidmap"),
    ("UserNS", "userns"),
    ("WorkingDir", "workdir"),
];

/// The source of a unit that podman generates.
pub(in crate::model::etcd_config::systemd) struct QuadletSource {
    pub path: String,
    /// The `.container` file and its drop-ins, in the order in which they apply.
    pub files: Vec<FetchedFile>,
    /// The `[Container]` section of each file.
    pub sections: Vec<UnitFile>,
    stem: String,
}

/// Expands the specifiers and variables in a word, as systemd does in the generated `ExecStart=`.
type WordExpander<'a> = &'a mut dyn FnMut(&TracedText) -> Vec<TracedText>;

impl QuadletSource {
    pub(in crate::model::etcd_config::systemd) fn find(
        unit: &str,
        disk: &DiskOverlay,
    ) -> Option<Self> {
        let stem = unit.strip_suffix(".service")?;
        let files = with_drop_ins(stem, "container", disk);
        let path = files.first()?.path.clone();
        let sections = sections(&files, "Container");
        let source = Self { path, files, sections, stem: stem.to_owned() };

        let is_renamed =
            source.list("ServiceName").last().is_some_and(|name| name.value.text() != stem);
        (!is_renamed).then_some(source)
    }

    pub(in crate::model::etcd_config::systemd) fn list(&self, name: &str) -> Vec<&Directive> {
        unit_file::list(&self.sections, name)
    }

    /// Guesses whether a quadlet that is not understood runs etcd.
    pub(in crate::model::etcd_config::systemd) fn may_run_etcd(&self) -> bool {
        let mut lines =
            ["Image", "Entrypoint", "Exec"].into_iter().flat_map(|name| self.list(name));
        program_names::mentions_etcd(&self.stem)
            || lines.any(|line| program_names::mentions_etcd(&line.value.text()))
    }

    /// Builds the `podman run` command that podman generates, with only the options that matter to etcd.
    pub(in crate::model::etcd_config::systemd) fn command(
        &self,
        expand: WordExpander,
        disk: &DiskOverlay,
    ) -> Result<RunCommand, String> {
        let image = self.values("Image", expand).pop().ok_or("it has no `Image=`")?;
        if matches!(image.text().rsplit_once('.'), Some((_, "image" | "build"))) {
            return Err("`Image=` names another quadlet, and not the image itself".to_owned());
        }

        let mut global = split(&self.list("GlobalArgs"), expand)?;
        run_command::skip_global_options(ContainerEngine::Podman, &mut global)?;

        let name = format!("systemd-{}", self.stem.replace('@', "_"));
        let mut options = vec![derived("name", &image, &name)];
        options.extend(self.options(expand, disk)?);
        let mut more = split(&self.list("PodmanArgs"), expand)?;
        options.extend(run_command::read_options(ContainerEngine::Podman, &mut more)?);
        if run_command::next(&mut more).is_some() {
            return Err("`PodmanArgs=` has a word that is not an option".to_owned());
        }

        let rest = split(self.list("Exec").pop().as_slice(), expand)?;
        Ok(RunCommand::new(ContainerEngine::Podman, options, image, rest))
    }

    fn options(&self, expand: WordExpander, disk: &DiskOverlay) -> Result<Vec<RunOption>, String> {
        if self.values("EnvironmentHost", expand).pop().is_some_and(|value| is_yes(&value.text())) {
            return Err("`EnvironmentHost=` passes every variable on".to_owned());
        }

        let mut options = Vec::new();
        for (key, name) in OPTIONS {
            options.extend(self.values(key, expand).iter().map(|value| option(name, value)));
        }

        options.extend(
            split(&self.list("Environment"), expand)?.iter().map(|word| option("env", word)),
        );
        for word in split(&self.list("EnvironmentFile"), expand)? {
            options.push(derived("env-file", &word, &absolute(self.folder(), &word.text())));
        }

        for word in self.values("Volume", expand) {
            options.push(match word.text().split_once(':') {
                Some((source, rest)) => {
                    derived("volume", &word, &format!("{}:{rest}", self.source(source, disk)))
                }
                None => option("volume", &word),
            });
        }
        for word in split(&self.list("Mount"), expand)? {
            let resolve = |field: &str| match field.split_once('=') {
                Some(("source" | "src", source)) => format!("source={}", self.source(source, disk)),
                _ => field.to_owned(),
            };
            let fields: Vec<_> = word.text().split(',').map(resolve).collect();
            options.push(derived("mount", &word, &fields.join(",")));
        }

        if let Some(user) = self.values("User", expand).pop() {
            options.push(match self.values("Group", expand).pop() {
                Some(group) => derived("user", &user, &format!("{}:{}", user.text(), group.text())),
                None => option("user", &user),
            });
        }
        Ok(options)
    }

    /// Returns the values of a key that podman does not split into words.
    fn values(&self, name: &str, expand: WordExpander) -> Vec<TracedText> {
        self.list(name).into_iter().flat_map(|line| expand(&unquoted(&line.value))).collect()
    }

    /// Resolves the source of a mount, which may be a relative path or a `.volume` file.
    fn source(&self, source: &str, disk: &DiskOverlay) -> String {
        if source.starts_with(['.', '/']) {
            return absolute(self.folder(), source);
        }

        let Some(stem) = source.strip_suffix(".volume") else { return source.to_owned() };
        let sections = sections(&with_drop_ins(stem, "volume", disk), "Volume");
        let name = unit_file::list(&sections, "VolumeName").pop();
        name.map_or_else(|| format!("systemd-{stem}"), |name| unquoted(&name.value).text())
    }

    fn folder(&self) -> &str {
        self.path.rsplit_once('/').map_or("/", |(folder, _)| folder)
    }
}

/// Returns the file `STEM.KIND` and its drop-ins, or an empty list if there is no such file.
fn with_drop_ins(stem: &str, kind: &str, disk: &DiskOverlay) -> Vec<FetchedFile> {
    let stem = FetchedFiles::literal(stem);
    let Some(main) = search(&format!("{stem}.{kind}"), disk).into_iter().next() else {
        return Vec::new();
    };

    let prefixes = stem.rmatch_indices(['-', '@']).filter_map(|(at, _)| stem.get(..=at));
    let names = [stem.as_str()].into_iter().chain(prefixes).map(|name| format!("{name}.{kind}"));
    let names = names.chain([kind.to_owned()]);
    let found = names.flat_map(|name| search(&format!("{name}.d/*.conf"), disk));
    [main].into_iter().chain(unit_file::drop_ins_in_effect(found)).collect()
}

fn search(pattern: &str, disk: &DiskOverlay) -> Vec<FetchedFile> {
    let found = FOLDERS.iter().flat_map(|folder| disk.matching(&format!("{folder}/{pattern}")));
    // The system's manager does not get the quadlets of users.
    found.filter(|file| !file.path.starts_with("/etc/containers/systemd/users/")).collect()
}

fn split(directives: &[&Directive], expand: WordExpander) -> Result<VecDeque<TracedText>, String> {
    let mut all = VecDeque::new();
    for directive in directives {
        let split = words::split(&directive.value, EscapeMode::Strict);
        if !split.is_valid {
            return Err(format!(
                "`{}=` has an unknown escape, or a quote that is not closed",
                directive.name
            ));
        }
        all.extend(split.words.iter().flat_map(&mut *expand));
    }
    Ok(all)
}

fn unquoted(value: &TracedText) -> TracedText {
    let last = value.len().saturating_sub(1);
    let is_quoted = last > 0 && [value.get(0), value.get(last)] == [Some('"'); 2];
    if is_quoted { value.slice(1..last) } else { value.clone() }
}

fn option(name: &str, word: &TracedText) -> RunOption {
    RunOption::new(name, word, Some(word.clone()))
}

/// Creates an option whose value podman computes, and which is therefore never edited.
fn derived(name: &str, word: &TracedText, value: &str) -> RunOption {
    RunOption::new(name, word, Some(TracedText::file(word.path(), value)))
}
