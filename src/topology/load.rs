//! Parses and validates a topology file.

use serde_json::Value;

use crate::base::finding::{Finding, Severity};
use crate::topology::findings::Findings;
use crate::topology::source::SourceText;
use crate::topology::yaml_positions::PositionTree;
use crate::topology::{
    ExtraPolicy, Hooks, Topology, deserialize, hooks, older_keys, paste_errors, validate,
};

/// The maximum size of a topology file.
const SIZE_LIMIT: usize = 1 << 20;

/// The maximum number of findings that are reported.
const MAX_FINDINGS: usize = 100;

/// A valid file.
#[derive(Debug)]
pub struct Loaded {
    /// The desired state.
    pub topology: Topology,
    /// Warnings about the file.
    pub warnings: Vec<Finding>,
}

/// A valid file, with the keys that [`Topology`] has no field for.
#[derive(Debug)]
pub(crate) struct TopologyFile {
    pub(crate) topology: Topology,
    pub(crate) extra_policy: ExtraPolicy,
    pub(crate) hooks: Hooks,
    pub(crate) warnings: Vec<Finding>,
}

/// Reads a topology file.
///
/// # Errors
///
/// Everything that is wrong with it, in the order of the text.
pub fn load(file: &str, bytes: &[u8]) -> Result<Loaded, Vec<Finding>> {
    let TopologyFile { topology, extra_policy, hooks, mut warnings } = load_file(file, bytes)?;
    if extra_policy.removes_failed_joins {
        let message =
            "`policy.onFailedJoin` takes effect only in plans that the command line makes";
        warnings.push(Finding::warning("W0205", message));
    }
    if extra_policy.syncs_settings {
        let message =
            "`policy.syncSettings` takes effect only in plans that the command line makes";
        warnings.push(Finding::warning("W0205", message));
    }
    if hooks.programs().next().is_some() {
        warnings.push(Finding::warning(
            "W0205",
            "`hooks` run only in plans that the command line makes",
        ));
    }
    Ok(Loaded { topology, warnings })
}

/// Like [`load`], but also returns the keys that [`Topology`] has no field for.
pub(crate) fn load_file(file: &str, bytes: &[u8]) -> Result<TopologyFile, Vec<Finding>> {
    // An untrusted symlink may point to a secret, so never quote a file that is not a topology file.
    if !bytes.windows(10).any(|part| part == b"etcdplan/v") {
        let help =
            "begin the file with `apiVersion: etcdplan/v1`, followed by `cluster` and `members`";
        return Err(SourceText::new(file, "")
            .finding("E0109", None, format!("`{file}` is not a topology file"), help)
            .help("`etcdplan adopt` writes one from a running cluster")
            .into());
    }
    let text = text(file, bytes)?;
    load_text(file, text).map_err(|findings| {
        // A pasted character or code fence is the cause if removing it changes the findings.
        let Some((pasted, clean)) = paste_errors::find(text, &SourceText::new(file, text)) else {
            return findings;
        };
        let messages = |list: &[Finding]| {
            list.iter().map(|finding| finding.message.clone()).collect::<Vec<_>>()
        };
        let is_unrelated =
            load_text(file, &clean).is_err_and(|others| messages(&others) == messages(&findings));
        if is_unrelated { findings } else { pasted.into() }
    })
}

fn load_text(file: &str, text: &str) -> Result<TopologyFile, Vec<Finding>> {
    let source = SourceText::new(file, text);
    let (positions, yaml_findings) = match PositionTree::read(text, &source) {
        Ok(read) => read,
        Err(error) => return lenient(file, text).ok_or_else(|| error.into()),
    };
    let mut findings = Findings::new(source.clone(), positions, yaml_findings);
    match values(text, &source, &mut findings) {
        Some(values) => validated(values, findings),
        None => Err(in_order(findings.list)),
    }
}

/// Validates values that do not come from a file's text. The findings have no location.
pub(crate) fn load_values(file: &str, values: &Value) -> Result<TopologyFile, Vec<Finding>> {
    let findings = Findings::new(SourceText::new(file, ""), PositionTree::default(), Vec::new());
    let mut read = validated(values.clone(), findings);
    let (Ok(TopologyFile { warnings: list, .. }) | Err(list)) = &mut read;
    for finding in list {
        finding.at.clear();
    }
    read
}

/// Reads a file that is valid except for syntax that libyaml tolerates, such as `[sh, -]` or `[a]# note`. The
/// first release parsed only with libyaml, and so accepted such files.
fn lenient(file: &str, text: &str) -> Option<TopologyFile> {
    // libyaml's time per token grows with the number of open brackets.
    if text.len() > 64 << 10 || text.matches(['[', '{']).count() > 1000 {
        return None;
    }
    // Unlike `serde_json::Value`, this type rejects duplicate keys.
    let values: serde_yaml::Value =
        serde_yaml::from_str(text.trim_start_matches('\u{feff}')).ok()?;
    load_values(file, &serde_yaml::from_value(values).ok()?).ok()
}

fn validated(mut values: Value, mut findings: Findings) -> Result<TopologyFile, Vec<Finding>> {
    validate::no_nul("", &values, &mut findings);
    let extra_policy = older_keys::take(&mut values, &mut findings);
    let hooks = hooks::take(&mut values, &mut findings);
    let topology = read(values, &mut findings).filter(|_| findings.are_warnings());
    let list = in_order(findings.list);
    match topology {
        Some(topology) => Ok(TopologyFile { topology, extra_policy, hooks, warnings: list }),
        None => Err(list),
    }
}

/// The findings in the order of the text. If there are too many, warnings are left out first.
fn in_order(mut list: Vec<Finding>) -> Vec<Finding> {
    let start = |finding: &Finding| finding.at.first().map(|at| at.bytes.start);
    list.sort_by_key(|finding| (finding.severity == Severity::Warning, start(finding)));
    list.truncate(MAX_FINDINGS);
    list.sort_by_key(start);
    list
}

fn text<'t>(file: &str, bytes: &'t [u8]) -> Result<&'t str, Finding> {
    let source = SourceText::new(file, &String::from_utf8_lossy(bytes));
    if bytes.len() > SIZE_LIMIT {
        let (message, help) = (format!("`{file}` is larger than 1 MiB"), "name the topology file");
        return Err(source.finding("E0110", None, message, help));
    }
    let text = str::from_utf8(bytes).map_err(|error| {
        let at = error.valid_up_to();
        source.finding("E0128", Some(at..at), "invalid UTF-8", "save it as UTF-8")
    })?;
    // These characters are line breaks in YAML 1.1 but not in YAML 1.2, so the two parsers would disagree.
    match text.find(['\u{85}', '\u{2028}', '\u{2029}']) {
        Some(at) => {
            let (message, help) =
                ("invalid YAML: unusual line break", "replace it with an ordinary newline");
            Err(source.finding("E0101", Some(at..at), message, help))
        }
        None => Ok(text),
    }
}

fn values(text: &str, source: &SourceText, findings: &mut Findings) -> Option<Value> {
    match serde_yaml::from_str(text.trim_start_matches('\u{feff}')) {
        Ok(values @ Value::Object(_)) => Some(values),
        Ok(_) => {
            let help = "begin the file with `apiVersion: etcdplan/v1`, followed by `cluster` and `members`";
            findings.report("E0104", [""], "expected fields", help);
            None
        }
        // The cause is an unknown YAML tag, which has already been reported.
        Err(_) if !findings.list.is_empty() => None,
        Err(error) => {
            let at = error.location().map_or(0, |location| location.index());
            let (message, help) = (
                format!("invalid YAML: {error}"),
                "use simpler YAML: plain keys, lists and values",
            );
            let finding = source.finding("E0101", Some(at..at), message, help);
            findings.list.push(finding);
            None
        }
    }
}

/// Validates the values. Returns the topology only if serde accepted them without repairs.
fn read(values: Value, findings: &mut Findings) -> Option<Topology> {
    let (mut topology, is_whole) = deserialize::read::<Topology>(values, findings)?;
    let is_good = findings.are_warnings();
    validate::parts(&topology, findings);
    if is_good {
        validate::voters(&topology, findings);
    }
    let services = topology.services();
    for member in &mut topology.members {
        member.complete(&topology.host, &services);
    }
    is_whole.then_some(topology)
}
