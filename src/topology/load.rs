//! Parses and validates a topology file.

use serde_json::Value;

use crate::finding::{Finding, Severity};
use crate::topology::findings::{Findings, Source};
use crate::topology::places::Node;
use crate::topology::{Topology, check, deserialize};

/// The maximum size of a topology file.
const SIZE_LIMIT: usize = 1 << 20;

/// The maximum number of findings that are reported.
const MOST: usize = 100;

/// A valid file.
#[derive(Debug)]
pub struct Loaded {
    /// The desired state.
    pub topology: Topology,
    /// Warnings about the file.
    pub warnings: Vec<Finding>,
}

/// Reads a topology file.
///
/// # Errors
///
/// Everything that is wrong with it, in the order of the text.
pub fn load(file: &str, bytes: &[u8]) -> Result<Loaded, Vec<Finding>> {
    // An untrusted symlink may point to a secret, so never quote a file that is not a topology file.
    if !bytes.windows(10).any(|part| part == b"etcdplan/v") {
        let help = "write `apiVersion: etcdplan/v1`, and what follows it";
        return Err(Source::new(file, "")
            .finding("E0109", None, format!("`{file}` is not a topology file"), help)
            .help("`etcdplan adopt` writes one from a running cluster")
            .into());
    }
    let text = text(file, bytes)?;
    let source = Source::new(file, text);
    let (places, traps) = Node::read(text, &source)?;
    let mut findings = Findings::new(source.clone(), places, traps);
    let topology =
        values(text, &source, &mut findings).and_then(|values| read(values, &mut findings));
    let mut list = findings.list;
    list.sort_by_key(|finding| finding.at.first().map(|at| at.bytes.start));
    match topology {
        Some(topology) if list.iter().all(|finding| finding.severity == Severity::Warning) => {
            let warnings = list;
            Ok(Loaded { topology, warnings })
        }
        _ => {
            list.truncate(MOST);
            Err(list)
        }
    }
}

fn text<'t>(file: &str, bytes: &'t [u8]) -> Result<&'t str, Finding> {
    let source = Source::new(file, &String::from_utf8_lossy(bytes));
    if bytes.len() > SIZE_LIMIT {
        let (message, help) = (format!("`{file}` is larger than 1 MiB"), "name the topology file");
        return Err(source.finding("E0110", None, message, help));
    }
    let text = str::from_utf8(bytes).map_err(|error| {
        let at = error.valid_up_to();
        source.finding("E0128", Some(at..at), "invalid UTF-8", "save it as UTF-8")
    })?;
    // These break lines in YAML 1.1 and not in YAML 1.2: the two parsers would differ.
    match text.find(['\u{85}', '\u{2028}', '\u{2029}']) {
        Some(at) => {
            let (message, help) = ("invalid YAML: unusual line break", "write a plain one");
            Err(source.finding("E0101", Some(at..at), message, help))
        }
        None => Ok(text),
    }
}

fn values(text: &str, source: &Source, findings: &mut Findings) -> Option<Value> {
    match serde_yaml::from_str(text.trim_start_matches('\u{feff}')) {
        Ok(values @ Value::Object(_)) => Some(values),
        Ok(_) => {
            let help = "write `apiVersion: etcdplan/v1`, and what follows it";
            findings.tell("E0104", [""], "expected fields", help);
            None
        }
        // The cause is an unknown YAML tag, which has already been reported.
        Err(_) if !findings.list.is_empty() => None,
        Err(error) => {
            let at = error.location().map_or(0, |location| location.index());
            let (message, help) = (format!("invalid YAML: {error}"), "write it more simply");
            let finding = source.finding("E0101", Some(at..at), message, help);
            findings.list.push(finding);
            None
        }
    }
}

/// Validates the values. Returns the topology only if serde accepted them without repairs.
fn read(values: Value, findings: &mut Findings) -> Option<Topology> {
    let (mut topology, is_whole) = deserialize::read(values, findings)?;
    let is_good = findings.list.is_empty();
    check::parts(&topology, findings);
    if is_good {
        check::voters(&topology, findings);
    }
    let services = topology.services();
    for member in &mut topology.members {
        member.complete(&topology.host, &services);
    }
    is_whole.then_some(topology)
}
