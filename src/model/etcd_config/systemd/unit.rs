//! Finds a unit's file and its drop-ins, in the order of `systemd.unit(5)`.

use crate::model::etcd_config::disk_overlay::{DiskOverlay, file_name, may_edit};
use crate::model::etcd_config::systemd::container::quadlet::QuadletSource;
use crate::model::etcd_config::systemd::specifiers::{Specifiers, UnitName};
use crate::model::etcd_config::systemd::unit_file::{Directive, UnitFile};
use crate::model::etcd_config::systemd::words::EscapeMode;
use crate::model::etcd_config::systemd::{unit_file, words};
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{FetchedFile, FetchedFiles, SystemdManager};

const GENERATED: &str = "/run/systemd/generator";

/// The directories in which systemd looks for units. If several have a file of the same name, the first wins.
const SEARCH_PATH: [&str; 13] = [
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/run/systemd/transient",
    "/run/systemd/generator.early",
    "/etc/systemd/system",
    "/etc/systemd/system.attached",
    "/run/systemd/system",
    "/run/systemd/system.attached",
    GENERATED,
    "/usr/local/lib/systemd/system",
    "/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/run/systemd/generator.late",
];

/// Glob patterns that cover `SEARCH_PATH`, so that fewer requests are needed.
const SEARCH_PATTERNS: [&str; 5] = [
    "/etc/systemd/system*",
    "/run/systemd/*",
    "/usr/local/lib/systemd/system",
    "/lib/systemd/system",
    "/usr/lib/systemd/system",
];

pub(super) struct LoadedUnit<'a> {
    pub specifiers: Specifiers<'a>,
    /// The unit's file and its drop-ins, in the order in which they apply.
    pub files: Vec<FetchedFile>,
    /// The quadlet from which podman generates the unit. It is read instead of the generated file, which may be stale.
    pub quadlet: Option<QuadletSource>,
    parsed: Vec<UnitFile>,
    names: &'a [String],
}

impl<'a> LoadedUnit<'a> {
    /// Finds and parses a unit's files. Returns `None` if the unit has no file or is masked, unless it is a quadlet.
    pub(super) fn find(
        names: &'a [String],
        manager: &'a SystemdManager,
        disk: &DiskOverlay,
    ) -> Option<Self> {
        let specifiers = Specifiers { unit: names.first()?, manager };
        let parsed: Vec<_> = names.iter().map(|name| UnitName::parse(name)).collect();
        let templates = parsed.iter().filter_map(|name| name.template());
        let candidates = parsed.iter().copied().chain(templates);
        let mains: Vec<FetchedFile> =
            candidates.flat_map(|name| search(&[name.full()], "", disk)).collect();
        let drop_ins = drop_ins(&parsed, disk);

        let main = mains.into_iter().next().filter(|main| main.text.as_deref() != Some(""));
        let mut quadlet = QuadletSource::find(specifiers.unit, disk);
        if main.as_ref().is_some_and(hides_generated) {
            quadlet = None;
        }
        let own = match &quadlet {
            Some(source) => source.files.clone(),
            None => vec![main?],
        };

        let files: Vec<FetchedFile> = own.into_iter().chain(drop_ins).collect();
        let parsed = unit_file::sections(&files, "Service");
        Some(Self { specifiers, files, quadlet, parsed, names })
    }

    /// Returns the path of the unit's main file, as opposed to its drop-ins.
    pub(super) fn path(&self) -> &str {
        self.files.first().map_or("", |file| &file.path)
    }

    pub(super) fn is_generated(&self) -> bool {
        self.path().starts_with(GENERATED)
    }

    pub(super) fn file(&self, path: &str) -> Option<&UnitFile> {
        self.parsed.iter().find(|file| file.path == path)
    }

    pub(super) fn directives(&self) -> impl Iterator<Item = &Directive> {
        self.parsed.iter().flat_map(|file| &file.directives)
    }

    /// Returns the directives with this name after the last empty one, which resets them.
    pub(super) fn list(&self, name: &str) -> Vec<&Directive> {
        unit_file::list(&self.parsed, name)
    }

    /// Returns the last value of a single-valued directive, with specifiers expanded.
    pub(super) fn value(&self, name: &str) -> Option<String> {
        self.list(name).last().map(|directive| self.specifiers.expand(&directive.value).text())
    }

    /// Returns the words of the directives with this name, after the last empty directive, which resets them.
    pub(super) fn words(&self, name: &str) -> Vec<String> {
        let words = self.list(name).into_iter().flat_map(|directive| self.words_of(directive));
        words.map(|word| word.text()).collect()
    }

    /// Returns the paths whose mounts the unit waits for. An empty directive does not reset a dependency.
    pub(super) fn awaited_paths(&self) -> Vec<String> {
        let sections = unit_file::sections(&self.files, "Unit");
        let all = sections.iter().flat_map(|file| &file.directives);
        let named = all.filter(|directive| directive.name == "RequiresMountsFor");
        named.flat_map(|directive| self.words_of(directive)).map(|word| word.text()).collect()
    }

    /// Returns the words of one directive. systemd ignores the rest of a line after an invalid word.
    pub(super) fn words_of(&self, directive: &Directive) -> Vec<TracedText> {
        let words = words::split(&directive.value, EscapeMode::Strict).words;
        words.iter().map(|word| self.specifiers.expand(word)).collect()
    }

    /// Whether an edit of this file would persist, and would affect no other unit. An edit of a template
    /// affects all its instances.
    pub(super) fn may_edit(&self, path: &str) -> bool {
        let is_own = |name: &String| {
            file_name(path) == name || path.rsplit('/').nth(1) == Some(&format!("{name}.d"))
        };
        let is_editable = |file: &FetchedFile| {
            file.path == path
                && may_edit(&file.real_path)
                && UnitName::parse(file_name(&file.real_path)).instance != Some("")
                && !file.real_path.ends_with("@.container")
        };

        let source = self.quadlet.as_ref().map(|_| file_name(self.path()).to_owned());
        self.names.iter().chain(&source).any(is_own) && self.files.iter().any(is_editable)
    }

    /// Returns the path of etcdplan's drop-in, which overrides the command and variables of all others.
    /// It may not exist yet.
    pub(super) fn last_drop_in(&self) -> String {
        const USUAL: &str = "zz-etcdplan.conf";
        let matters =
            |directive: &Directive| matches!(directive.name.as_str(), "Environment" | "ExecStart");
        let last = self.parsed.iter().skip(1).rfind(|file| file.directives.iter().any(matters));
        let last = last.map_or("", |file| &file.path);
        if last.ends_with("etcdplan.conf") && self.may_edit(last) {
            return last.to_owned();
        }

        let name = match file_name(last).strip_suffix(".conf") {
            // `_` sorts after the `.` of `.conf`.
            Some(stem) if file_name(last) >= USUAL => format!("{stem}_etcdplan.conf"),
            _ => USUAL.to_owned(),
        };
        format!("/etc/systemd/system/{}.d/{name}", self.specifiers.unit)
    }
}

/// Whether systemd prefers this file to a generated one of the same name.
fn hides_generated(file: &FetchedFile) -> bool {
    let mut earlier = SEARCH_PATH.iter().take_while(|folder| **folder != GENERATED);
    earlier.any(|folder| file.path.starts_with(&format!("{folder}/")))
}

/// Returns the drop-ins, in the order of their file names, which is the order in which they apply. If several have the
/// same name, only the first one found counts.
fn drop_ins(names: &[UnitName], disk: &DiskOverlay) -> Vec<FetchedFile> {
    let of_names = names.iter().map(|&name| drop_in_folders(name));
    let all = of_names.chain([vec!["service.d".to_owned()]]);
    unit_file::drop_ins_in_effect(all.flat_map(|folders| search(&folders, "/*.conf", disk)))
}

/// Returns a unit's drop-in directories. For `a-b@c.service` these are its own, then those of `a-b@.service`,
/// `a-.service`, `a-@c.service` and so on.
fn drop_in_folders(name: UnitName) -> Vec<String> {
    let mut folders = vec![format!("{}.d", name.full())];
    folders.extend(name.template().map_or_default(drop_in_folders));

    let stem = name.prefix.strip_suffix('-').unwrap_or(name.prefix);
    if let Some(dash) = stem.rfind('-').filter(|&dash| dash > 0)
        && let Some(prefix) = stem.get(..=dash)
    {
        let instance = name.instance.filter(|instance| !instance.is_empty());
        let shorter = drop_in_folders(UnitName { prefix, instance });
        let new: Vec<_> = shorter.into_iter().filter(|folder| !folders.contains(folder)).collect();
        folders.extend(new);
    }
    folders
}

/// Searches systemd's unit directories for each of `names`, followed by the glob `pattern`. The files are sorted by
/// directory precedence, and then in the order of `names`.
fn search(names: &[String], pattern: &str, disk: &DiskOverlay) -> Vec<FetchedFile> {
    let mut ranked = Vec::new();
    for name in names {
        for folders in SEARCH_PATTERNS {
            for file in
                disk.matching(&format!("{folders}/{}{pattern}", FetchedFiles::literal(name)))
            {
                let is_in = |folder: &&str| file.path.starts_with(&format!("{folder}/"));
                ranked.extend(SEARCH_PATH.iter().position(is_in).map(|rank| (rank, file)));
            }
        }
    }

    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, file)| file).collect()
}
