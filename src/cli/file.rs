//! The files that a command reads and writes.

mod write;

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf, absolute};

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::base::finding::{Code, Finding};
use crate::base::input::{Decoded, Input, decode};
use crate::base::json;
use crate::base::text::sha256;
use crate::cli::console::Console;
use crate::live::debug_log;
use crate::live::drivers::Machines;
use crate::live::journal;
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::secret_values::{self, Secrets};
use crate::model::topology::{self, Driver, SharedFiles, Topology, TopologyContents, TopologyFile};
use crate::plan::Plan;
use crate::report::format1;
use crate::report::journal_line::ParsedJournalLine;
use crate::report::{PlanView, pasteable_commands};

pub(super) use write::{check_is_new, create, read_back, replace, save};

/// With more unreadable lines than this, a file is no journal.
const MOST_FOREIGN_LINES: usize = 1000;

/// A topology file, with its secrets and the other details that only the command line needs.
#[derive(Clone, Debug)]
pub(crate) struct LoadedTopology {
    /// The parsed topology file, with values that look secret withheld.
    pub(super) file: TopologyFile,
    /// The digest of the file's text, to detect changes since a plan of an earlier release, which stores this digest
    /// even if the file holds secrets.
    ///
    /// If the topology comes from a saved plan, this is the digest in that plan.
    text_digest: String,
    /// The driver as written in the topology file. The driver in `file` may have been overridden by the ssh flags.
    pub(super) own_driver: Driver,
    secrets: Secrets,
}

impl Deref for LoadedTopology {
    type Target = TopologyFile;

    fn deref(&self) -> &TopologyFile {
        &self.file
    }
}

impl LoadedTopology {
    /// Returns the directory that the file's relative paths start from. It is absolute, because programs may run in a
    /// different directory.
    pub(super) fn folder(&self) -> PathBuf {
        let file = absolute(&self.source.file).unwrap_or_default();
        file.parent().map_or_default(Path::to_owned)
    }

    /// Creates the driver for this file's hosts. A command should reuse the result, because it keeps the ssh logins.
    pub(super) fn machines(&self, console: Console) -> Machines {
        self.machines_of(&self.topology, console)
    }

    /// Creates the driver for a modified copy of the topology, with this file's secrets and ssh access.
    pub(super) fn machines_of(&self, topology: &Topology, console: Console) -> Machines {
        let machines = Machines::new(topology, &self.folder());
        machines
            .with_secrets(&self.secrets)
            .with_access(&self.connect.ssh_access())
            .with_terminal(console)
    }

    /// The topology of a saved plan, with a warning if its source file has changed since. Only the values that
    /// the plan withholds come from that file.
    pub(super) fn of_plan(plan: &Plan) -> Result<Self, Finding> {
        let (source, topology) = (plan.source.clone(), plan.topology.clone());
        let path = Path::new(&source.file);
        let mut extended = ExtendedFiles::default();
        let now: Option<Result<Self, Vec<Finding>>> = can_be_read_again(path)
            .then(|| Ok(contents(path, &mut extended)?.cluster(&source.file)?));
        let shared = extended.paths.iter();
        let shared =
            shared.map(|path| format!("this includes what it inherits from `{}`", path.display()));

        // The file was valid when the plan was made, so an error is a change too.
        let is_same = |now: &Self| [&now.source.sha256, &now.text_digest].contains(&&source.sha256);
        let changed = now.as_ref().filter(|now| !now.as_ref().is_ok_and(is_same)).map(|now| {
            let message = format!("`{}` has changed since this plan was made", source.file);
            let warning = Code::FileChangedSincePlan.warning(message).details(shared.clone());
            let again = "to apply the file as it is now, plan again with the same flags";
            if !plan.has_step(Op::replaces_cluster) {
                return warning.help(again);
            }

            // The same flags would restore the old data once more.
            let id = now.as_ref().ok().and_then(|now| now.topology.cluster.id);
            if id.is_some() && id == plan.new_cluster() {
                return warning.detail("it names the cluster that this plan creates");
            }
            warning.help(format!("only if this recovery has not begun: {again}"))
        });

        let secrets = now.and_then(Result::ok).map_or_default(|now| now.secrets);
        if let Some(name) = secret_values::first_withheld(&secrets.reveal_all(&topology)) {
            let message =
                format!("this plan withholds `{name}`, and `{}` does not have it", source.file);
            return Err(Code::WithheldSecretMissing
                .error(message)
                .details(shared)
                .help("put the plan's topology file at that path: only its secrets are read"));
        }

        if let Some(name) = secrets.first_changed(&topology) {
            let message = format!("the secret `{name}` has changed since this plan was made");
            return Err(Code::SecretChangedSincePlan.error(message).details(shared).help(format!(
                "plan again, or put the planned value back into `{}`",
                source.file
            )));
        }

        let file = TopologyFile { source, warnings: Vec::from_iter(changed), ..topology.into() };
        Ok(Self {
            text_digest: file.source.sha256.clone(),
            own_driver: file.driver.clone(),
            file,
            secrets,
        })
    }
}

/// The parsed lines of a journal, which any release may have written.
#[derive(Default)]
pub(super) struct ParsedJournal {
    pub(super) lines: Vec<ParsedJournalLine>,
    /// The numbers of the lines that could not be parsed, counted from 1.
    pub(super) unreadable: Vec<usize>,
}

/// Reads the files that one topology file extends.
#[derive(Default)]
pub(crate) struct ExtendedFiles {
    /// The paths of the files named by `extends`, including any that could not be read.
    pub(super) paths: Vec<PathBuf>,
}

impl SharedFiles for ExtendedFiles {
    /// The name comes from an untrusted file, so it never means standard input or another descriptor.
    fn read(&mut self, path: &Path, input: Input) -> Result<Vec<u8>, Finding> {
        self.paths.push(path.to_owned());
        let help = "name a regular file, by its path from the file that has `extends`";
        let file = open(path).map_err(|error| Finding { help: vec![help.into()], ..error })?;
        input.read(file).map_err(|error| read_failure(path, input, &error))
    }

    fn is_link(&self, folder: &Path) -> bool {
        folder.is_symlink()
    }
}

/// Reads the topology file of a cluster.
pub(super) fn topology(path: &Path) -> Result<LoadedTopology, Vec<Finding>> {
    parse_topology(&path.to_string_lossy(), &read(path, Input::Topology)?)
}

pub(super) fn parse_topology(file: &str, bytes: &[u8]) -> Result<LoadedTopology, Vec<Finding>> {
    Ok(parse_contents(file, bytes, &mut ExtendedFiles::default())?.cluster(file)?)
}

/// Reads a topology file, which may describe a cluster or only hold shared values for `extends`.
pub(super) fn contents(
    path: &Path,
    extended: &mut ExtendedFiles,
) -> Result<TopologyContents<LoadedTopology>, Vec<Finding>> {
    parse_contents(&path.to_string_lossy(), &read(path, Input::Topology)?, extended)
}

fn parse_contents(
    file: &str,
    bytes: &[u8],
    extended: &mut ExtendedFiles,
) -> Result<TopologyContents<LoadedTopology>, Vec<Finding>> {
    if is_plan(bytes) {
        let plan = shell_words::quote(file);
        return Err(Code::NotATopologyFile
            .error(format!("`{file}` is a saved plan"))
            .help(format!("show it, or apply it: `etcdplan show {plan}`, `etcdplan apply {plan}`"))
            .into());
    }

    let mut file = match topology::load_file(file, bytes, extended)? {
        TopologyContents::Cluster(cluster) => cluster,
        TopologyContents::Shared { warnings } => {
            return Ok(TopologyContents::Shared { warnings });
        }
    };

    let secrets = Secrets::withhold(&mut file.topology);
    secrets.values().for_each(|secret| debug_log::hide(secret));

    let text_digest = sha256(bytes);
    file.source.sha256 = if !extended.paths.is_empty() {
        // That also leaves out any secret that is overridden.
        file.merged_digest()
    } else if secret_values::first_withheld(&file.topology).is_some() {
        file.digest_without_secrets()
    } else {
        text_digest.clone()
    };

    let own_driver = file.driver.clone();
    Ok(TopologyContents::Cluster(LoadedTopology { file, text_digest, own_driver, secrets }))
}

/// Reads a recorded observation.
pub(super) fn observation(path: &Path) -> Result<Recording, Finding> {
    parse_observation(&text(path, Input::Document)?, path)
}

pub(super) fn parse_observation(text: &str, path: &Path) -> Result<Recording, Finding> {
    let observation = if format1::is_format_of(text) {
        format1::observation(text).map(Recording::from)
    } else {
        Recording::from_json(text)
    };
    observation.map_err(|finding| finding.detail(path.display()))
}

/// Reads a saved plan in order to apply it.
pub(super) fn plan(path: &Path) -> Result<Plan, Vec<Finding>> {
    read_plan(path, |text| {
        if format1::is_format_of(text) {
            return Err(format1::cannot_apply().into());
        }
        Plan::from_json(text)
    })
}

/// Reads a saved plan in order to show it.
pub(super) fn plan_view(path: &Path) -> Result<PlanView, Vec<Finding>> {
    read_plan(path, |text| {
        if format1::is_format_of(text) {
            return Ok(PlanView::from(&format1::Format1Plan::from_json(text)?));
        }
        Ok(PlanView::from(&Plan::from_json(text)?))
    })
}

/// Reads the plan that a line of a journal holds.
pub(super) fn plan_of_journal(text: &str) -> Result<PlanView, Vec<Finding>> {
    if format1::is_format_of(text) {
        return Ok(PlanView::from(&format1::Format1Plan::from_journal(text)?));
    }
    Ok(Plan::from_json(text)?.into())
}

fn read_plan<T>(
    path: &Path,
    parse: impl FnOnce(&str) -> Result<T, Vec<Finding>>,
) -> Result<T, Vec<Finding>> {
    let about = |finding: Finding| finding.detail(path.display());
    parse(&text(path, Input::Document)?).map_err(|mut findings| {
        // Only this finding's hints assume that the path names a topology file.
        if let [only] = findings.as_slice()
            && only.is(Code::NotAPlan)
        {
            pasteable_commands::complete(&mut findings, &path.to_string_lossy(), &[]);
        }
        findings.into_iter().map(about).collect()
    })
}

/// Reads a journal. A crash may have cut a line anywhere, even inside a character.
pub(super) fn journal(path: &Path) -> Result<ParsedJournal, Finding> {
    let mut journal = ParsedJournal::default();
    let bytes = read(path, Input::Document)?;
    let text = decode(&bytes).text;
    for (line, number) in text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty()) {
        match journal::parse_line(line).or_else(|| format1::journal_line(line)) {
            Some(line) => journal.lines.push(line),
            None if journal.unreadable.len() == MOST_FOREIGN_LINES => {
                return Err(unreadable(path, &"it is not a journal"));
            }
            None => journal.unreadable.push(number),
        }
    }

    if journal.lines.is_empty() {
        return Err(unreadable(path, &"it has no journal entry"));
    }
    Ok(journal)
}

/// Whether a regular file is meant as a topology file, even if it is not a valid one.
pub(super) fn is_topology(path: &Path) -> bool {
    let is_meant = |bytes: &[u8]| topology::is_yaml(path) || topology::has_api_version(bytes);
    // `-` is standard input, which can be read only once.
    path != Path::new("-")
        && can_be_read_again(path)
        && read(path, Input::Topology).is_ok_and(|bytes| is_meant(&bytes) && !is_plan(&bytes))
}

fn is_plan(bytes: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct PlanHeader {
        #[serde(rename = "planID")]
        _id: IgnoredAny,
    }
    let text = decode(bytes).text;
    // serde also reads a struct from a list.
    text.trim_start().starts_with('{') && json::read::<PlanHeader>(&text).is_ok()
}

/// Reads a whole file as text.
pub(super) fn text(path: &Path, input: Input) -> Result<String, Finding> {
    let bytes = read(path, input)?;
    let Decoded { text, is_valid: true, .. } = decode(&bytes) else {
        let message = format!("`{}` is not UTF-8 text", path.display());
        return Err(Code::NotUtf8.error(message).help("check the path, or save it as UTF-8"));
    };
    Ok(text.into_owned())
}

/// Reads a whole file, or standard input for `-`.
pub(super) fn read(path: &Path, input: Input) -> Result<Vec<u8>, Finding> {
    let read = if path == Path::new("-") {
        input.read(io::stdin())
    } else if is_descriptor(path) {
        File::open(path).and_then(|file| input.read(file))
    } else {
        input.read(open(path)?)
    };
    read.map_err(|error| read_failure(path, input, &error))
}

fn read_failure(path: &Path, input: Input, error: &io::Error) -> Finding {
    if error.kind() == io::ErrorKind::FileTooLarge {
        return input.too_large(&path.to_string_lossy());
    }
    unreadable(path, error)
}

/// Whether the path is a regular file, as opposed to a pipe or an inherited file descriptor.
pub(super) fn can_be_read_again(path: &Path) -> bool {
    path.is_file() && !is_descriptor(path)
}

/// Whether the path names a descriptor that the caller has opened, as with `<(...)`. A link to one does not count.
fn is_descriptor(path: &Path) -> bool {
    let is_in = |folder: &str| path.parent() == Some(folder.as_ref());
    path == Path::new("/dev/stdin") || is_in("/dev/fd") || is_in("/proc/self/fd")
}

/// Opens a regular file. A pull request can add a symlink to any file on this machine, and errors quote file
/// contents. So a symlink's target must be inside the link's folder and have the same extension.
fn open(path: &Path) -> Result<File, Finding> {
    if path.is_dir() {
        return Err(unreadable(path, &"it is a directory"));
    }

    let is_regular = path.metadata().map_err(|error| unreadable(path, &error))?.is_file();
    let file = path.canonicalize().unwrap_or_default();
    let folder = path.with_file_name(".").canonicalize();
    let stays =
        folder.is_ok_and(|folder| file.starts_with(folder)) && file.extension() == path.extension();
    if !is_regular || !stays || file.starts_with("/proc") {
        return Err(unreadable(path, &"it is not a regular file in its own directory").help(
            "if it is a link, name the link's target; to read a program's output, pass `-`",
        ));
    }

    File::open(&file).map_err(|error| unreadable(path, &error))
}

pub(crate) fn unreadable(path: &Path, reason: &dyn Display) -> Finding {
    Code::CannotReadFile.error(format!("cannot read `{}`: {reason}", path.display()))
}

pub(super) fn unwritable(path: &Path, reason: &dyn Display) -> Finding {
    Code::CannotWriteFile.error(format!("cannot write `{}`: {reason}", path.display()))
}
