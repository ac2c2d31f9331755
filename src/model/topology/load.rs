//! Loads a topology file: parses it, adds what it inherits, and validates the result.

use std::path::Path;

use serde_json::Value;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::input::Input;
use crate::base::text::sha256;
use crate::model::topology::api_version::ApiVersion;
use crate::model::topology::extends::{self, ExtendsChain};
use crate::model::topology::file::{Source, TopologyFile};
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::parse::{self, ParsedFile};
use crate::model::topology::paths::{SharedFiles, folder_of};
use crate::model::topology::source::SourceText;
use crate::model::topology::{
    Topology, api_version, deserialize, legacy_keys, paste_errors, short_forms,
    uncompared_settings, validate,
};

const MAX_FINDINGS: usize = 100;

/// The errors that block only changes: an even number of voters, voters not spread over zones, and a variable with
/// several lines.
const BLOCK_ONLY_CHANGES: &[Code] =
    &[Code::EvenVoterCount, Code::ZoneSpreadRequired, Code::InvalidSettingInFile];

impl TopologyFile {
    fn within_policy(self) -> Result<Self, Vec<Finding>> {
        check_policy(&self.warnings).map(|()| self)
    }
}

/// Fails if a loaded file's findings include an error, which can only be one that blocks changes.
pub(crate) fn check_policy(findings: &[Finding]) -> Result<(), Vec<Finding>> {
    let is_violated = findings.iter().any(|finding| finding.severity != Severity::Warning);
    if is_violated { Err(findings.to_vec()) } else { Ok(()) }
}

/// The contents of a valid topology file: a cluster, or only shared settings.
#[derive(Debug)]
pub(crate) enum TopologyContents<C> {
    Cluster(C),
    /// The file has only settings for the files that extend it.
    Shared {
        warnings: Vec<Finding>,
    },
}

impl<C> TopologyContents<C> {
    pub(crate) fn cluster(self, file: &str) -> Result<C, Finding> {
        match self {
            Self::Cluster(cluster) => Ok(cluster),
            Self::Shared { .. } => Err(not_a_cluster(file)),
        }
    }
}

/// Refuses to read any shared file.
struct NoFiles;

impl SharedFiles for NoFiles {
    fn read(&mut self, _path: &Path, _input: Input) -> Result<Vec<u8>, Finding> {
        Err(Code::CannotReadFile.error("this file cannot have `extends`"))
    }

    fn is_link(&self, _folder: &Path) -> bool {
        false
    }
}

/// Loads the file of a cluster that extends no other file.
pub fn load(file: &str, bytes: &[u8]) -> Result<TopologyFile, Vec<Finding>> {
    load_file(file, bytes, &mut NoFiles)?.cluster(file)?.within_policy()
}

/// Loads and validates a topology file, following `extends` through `files`. In a cluster's file, the errors that
/// block only changes are returned among the warnings.
pub(crate) fn load_file(
    file: &str,
    bytes: &[u8],
    files: &mut dyn SharedFiles,
) -> Result<TopologyContents<TopologyFile>, Vec<Finding>> {
    let loaded = parse::source(file, bytes).map_err(Vec::from);
    let loaded = loaded.and_then(|source| load_source(&source, files));
    // An untrusted symlink may point to a secret, so never quote a file that is not a topology file.
    if loaded.is_ok() || api_version::is_in(bytes) {
        return loaded;
    }

    Err(Code::NotATopologyFile
        .error(format!("`{file}` is not a topology file"))
        .help("begin the file with `apiVersion: etcdplan/v2`, followed by `cluster` and `members`")
        .help("`etcdplan adopt` writes one from a running cluster")
        .into())
}

/// Returns the error for a shared file where a cluster's file is needed.
pub(crate) fn not_a_cluster(file: &str) -> Finding {
    Code::SharedFileNotCluster
        .error(format!("`{file}` has only shared settings, and no cluster"))
        .help("name a file that extends it, or add `cluster.name` and `members`")
}

/// Loads a file. If it is invalid because of a pasted code fence or unusual space, reports only that cause.
fn load_source(
    source: &SourceText,
    files: &mut dyn SharedFiles,
) -> Result<TopologyContents<TopologyFile>, Vec<Finding>> {
    let mut chain = ExtendsChain { files, sources: Vec::new(), ignores_paste_errors: false };
    load_chain(source, &mut chain).map_err(|findings| {
        // A pasted character or code fence is the cause if removing it changes the findings.
        let pasted = chain.sources.iter().find_map(paste_errors::find);
        let Some((pasted, _)) = pasted else { return findings };

        let messages = |list: &[Finding]| {
            list.iter().map(|finding| finding.message.clone()).collect::<Vec<_>>()
        };
        let mut clean = ExtendsChain { sources: Vec::new(), ignores_paste_errors: true, ..chain };
        let is_unrelated = load_chain(source, &mut clean)
            .is_err_and(|others| messages(&others) == messages(&findings));
        if is_unrelated { findings } else { pasted.into() }
    })
}

fn load_chain(
    source: &SourceText,
    chain: &mut ExtendsChain<'_>,
) -> Result<TopologyContents<TopologyFile>, Vec<Finding>> {
    let ParsedFile { mut values, mut findings, tolerated_error } =
        chain.merged(source.clone()).map_err(in_order)?;
    let is_shared = extends::is_shared(&values);
    if is_shared {
        extends::add_placeholders(&mut values, &mut findings);
    }

    let sha256 = sha256(source.text().as_bytes());
    let mut read = validated(Source { file: source.file().to_owned(), sha256 }, values, findings);
    if let Some(error) = tolerated_error {
        read = without_locations(read).map_err(|_| error.into());
    }

    let mut file = read?;
    if is_shared {
        return Ok(TopologyContents::Shared { warnings: file.within_policy()?.warnings });
    }

    let folder = folder_of(source.file());
    if let Some(tls) = &mut file.topology.tls {
        tls.read_certificates(folder, chain.files);
    }
    for client in &mut file.topology.clients {
        client.read_files(folder, chain.files);
    }
    Ok(TopologyContents::Cluster(file))
}

/// Returns the validation errors that this topology would have as a file. An even number of voters does not count.
pub(crate) fn errors_in(topology: &Topology) -> Vec<Finding> {
    let mut findings = TopologyFindings::without_positions(SourceText::new("", ""));
    let mut topology = topology.clone();
    topology.policy.allow_even_voters = true;
    validate::parts(&topology, &mut findings);
    validate::voters(&topology, &mut findings);
    findings.list.into_iter().filter(|finding| finding.severity > Severity::Warning).collect()
}

fn without_locations(
    mut read: Result<TopologyFile, Vec<Finding>>,
) -> Result<TopologyFile, Vec<Finding>> {
    let (Ok(TopologyFile { warnings: list, .. }) | Err(list)) = &mut read;
    for finding in list {
        finding.at.clear();
    }
    if let Ok(TopologyFile { uncompared_settings: Some(uncompared), .. }) = &mut read {
        uncompared.at = None;
    }
    read
}

fn validated(
    source: Source,
    mut values: Value,
    mut findings: TopologyFindings,
) -> Result<TopologyFile, Vec<Finding>> {
    validate::no_nul("", &values, &mut findings);
    legacy_keys::migrate(&mut values, &mut findings);
    let implied_http = short_forms::implied_http(&values);
    short_forms::expand(&mut values, &mut findings);
    let version = api_version::take(&mut values);
    let uncompared_settings = uncompared_settings::of(&values, version, &findings);
    let topology = read(values, version, &mut findings);

    let blocks =
        |it: &Finding| it.severity != Severity::Warning && !it.is_any_of(BLOCK_ONLY_CHANGES);
    let is_valid = !findings.list.iter().any(blocks);
    let list = in_order(findings.list);
    match topology {
        Some(topology) if is_valid => {
            Ok(TopologyFile { source, topology, warnings: list, uncompared_settings, implied_http })
        }
        _ => Err(list),
    }
}

/// Sorts findings by their position in the text. If there are too many, warnings are left out first.
fn in_order(mut list: Vec<Finding>) -> Vec<Finding> {
    let start = |finding: &Finding| finding.at.first().map(|at| (at.file.clone(), at.bytes.start));
    list.sort_by_key(|finding| (finding.severity == Severity::Warning, start(finding)));
    list.truncate(MAX_FINDINGS);
    list.sort_by_key(start);
    list
}

/// Validates the values. Returns the topology only if serde accepted them without repairs.
fn read(values: Value, version: ApiVersion, findings: &mut TopologyFindings) -> Option<Topology> {
    let (mut topology, is_whole) = deserialize::read::<Topology>(values, findings)?;
    let is_good = findings.are_warnings();
    validate::parts(&topology, findings);
    validate::options(&topology, version, findings);
    if is_good {
        validate::voters(&topology, findings);
    }

    let services = topology.services();
    for member in &mut topology.members {
        member.note_listed_defaults();
        member.host.has_tls_section = topology.tls.is_some();
        member.complete(&topology.host, &services);
    }
    is_whole.then_some(topology)
}
