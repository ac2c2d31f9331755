//! The `extends` key: a file inherits the values of another file.
//!
//! The files are merged before anything is validated. Each value keeps its position, so a finding points into the
//! file that has the value.

use std::mem;
use std::path::Path;

use serde_json::{Value, json};

use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::base::spelling::nearest;
use crate::model::topology::api_version::{self, USE_NEWEST, V1, V2};
use crate::model::topology::deserialize::driver_kind;
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::parse::{self, ParsedFile};
use crate::model::topology::paths::{self, SharedFiles};
use crate::model::topology::source::SourceText;
use crate::model::topology::yaml_positions::PositionTree;

/// The maximum number of files in an `extends` chain, after the first. This also ends a cycle in which symbolic links
/// keep giving a file new names.
const LONGEST_CHAIN: usize = 16;

/// A loader that follows a chain of `extends` keys, and merges the files.
pub(super) struct ExtendsChain<'f> {
    pub(super) files: &'f mut dyn SharedFiles,
    /// The topology files that were read so far.
    pub(super) sources: Vec<SourceText>,
    /// Whether code fences and unusual spaces ([paste errors](super::paste_errors)) are cleaned out of each file before
    /// it is parsed.
    pub(super) ignores_paste_errors: bool,
}

impl ExtendsChain<'_> {
    /// Parses a file, and merges in the values that it inherits. Inherited paths are made relative to this file.
    pub(super) fn merged(&mut self, source: SourceText) -> Result<ParsedFile, Vec<Finding>> {
        let parsed = parse::parse(&source, self.ignores_paste_errors);
        self.sources.push(source);
        self.with_inherited(parsed?)
    }

    fn with_inherited(&mut self, mut own: ParsedFile) -> Result<ParsedFile, Vec<Finding>> {
        let Some(target) = take_target(&mut own)? else { return Ok(own) };
        let folder = paths::folder_of(own.findings.source.file()).to_owned();
        let path = paths::shortened(Path::new(""), &folder.join(&target), self.files);
        let shared = self.read(&path, &own.findings)?;
        let mut shared = self.with_inherited(shared)?;

        paths::rebase(&mut shared.values, &folder, paths::folder_of(&target), self.files);
        drop_what_is_not_inherited(&mut shared.values, &own.values);
        let (positions, inherited) = (&mut own.findings.positions, shared.findings.positions);
        inherit(&mut own.values, positions, shared.values, inherited);

        own.findings.list.extend(shared.findings.list);
        own.tolerated_error = own.tolerated_error.or(shared.tolerated_error);
        Ok(own)
    }

    /// Parses a shared file. Until it is known to be a topology file, errors point at the `extends` that names it.
    fn read(
        &mut self,
        path: &Path,
        named_in: &TopologyFindings,
    ) -> Result<ParsedFile, Vec<Finding>> {
        let at_extends = |error: Finding| {
            vec![Finding { at: Vec::from_iter(named_in.location("/extends")), ..error }]
        };

        let file = path.to_string_lossy();
        self.check_for_cycle(&file).map_err(at_extends)?;
        let bytes = self.files.read(path, Input::Topology).map_err(at_extends)?;

        let source = parse::source(&file, &bytes);
        let parsed = source.clone().map_err(Vec::from);
        let parsed = parsed.and_then(|source| parse::parse(&source, self.ignores_paste_errors));
        // `extends` can name any file on this machine, such as a script or a secret that only contains a topology.
        let is_topology = match parsed.as_ref().ok().and_then(ParsedFile::api_version) {
            Some(version) => version.starts_with("etcdplan/v"),
            None => paths::is_yaml(path) && api_version::is_top_level_in(&bytes),
        };
        if !is_topology {
            let error = Code::NotATopologyFile.error(format!("`{file}` is not a topology file"));
            return Err(at_extends(error.help("begin that file with `apiVersion: etcdplan/v2`")));
        }

        self.sources.extend(source);
        let mut parsed = parsed?;
        if !matches!(parsed.api_version(), Some(V1 | V2)) {
            parsed.findings.report(
                Code::UnknownApiVersion,
                ["/apiVersion"],
                "unknown format version",
                USE_NEWEST,
            );
        }
        Ok(parsed)
    }

    fn check_for_cycle(&self, next: &str) -> Result<(), Finding> {
        let files: Vec<_> = self.sources.iter().map(SourceText::file).collect();
        let message = if files.contains(&next) {
            "`extends` forms a cycle".to_owned()
        } else if files.len() > LONGEST_CHAIN {
            format!("`extends` leads through more than {LONGEST_CHAIN} files")
        } else {
            return Ok(());
        };

        let targets = files.iter().skip(1).chain([&next]);
        let links = files.iter().zip(targets).map(|(from, to)| format!("`{from}` extends `{to}`"));
        Err(Code::CircularExtends
            .error(message)
            .details(links)
            .help("delete one of these `extends`"))
    }
}

/// Returns a file's values, including inherited ones, without validation, or `None` if a file cannot be parsed. Two
/// files that differ only in their version, and mean the same, have the same values.
pub(crate) fn merged_values(
    file: &str,
    bytes: &[u8],
    files: &mut dyn SharedFiles,
) -> Option<Value> {
    let mut chain = ExtendsChain { files, sources: Vec::new(), ignores_paste_errors: false };
    let mut values = chain.merged(parse::source(file, bytes).ok()?).ok()?.values;
    api_version::normalize(&mut values);
    Some(values)
}

/// Whether the values are only settings for other files. A file that names a cluster is never taken for a shared
/// one, so that it is an error to forget its members.
pub(super) fn is_shared(values: &Value) -> bool {
    ["/members", "/cluster/name", "/cluster/id"].iter().all(|at| values.pointer(at).is_none())
}

/// Adds placeholders for the required fields that a shared file may omit, so that the rest can be validated.
pub(super) fn add_placeholders(values: &mut Value, findings: &mut TopologyFindings) {
    findings.refuse("/members");
    if values.pointer("/driver/kind").is_none() {
        findings.refuse("/driver/kind");
    }

    let driver = match driver_kind(values).as_deref() {
        Some("exec") => json!({ "exec": {} }),
        _ if ["install", "tls"].iter().any(|it| values.get(it).is_some()) => {
            json!({ "kind": "ssh" })
        }
        _ => json!({ "kind": "manual" }),
    };
    let placeholders = json!({
        "cluster": { "name": "shared" },
        "driver": driver,
        "members": [],
        "policy": { "backupDir": "backups" },
    });
    inherit(values, &mut PositionTree::default(), placeholders, PositionTree::default());

    // Each cluster may have its own CA.
    for section in ["/tls", "/tls/peer"] {
        if let Some(tls) = values.pointer_mut(section) {
            let authority = json!({ "ca": "ca.crt", "caKey": "ca.key" });
            inherit(tls, &mut PositionTree::default(), authority, PositionTree::default());
        }
    }
}

/// Takes `extends` out of a file's values. An error ends the loading: without the inherited values, most other
/// findings would be wrong.
fn take_target(file: &mut ParsedFile) -> Result<Option<String>, Vec<Finding>> {
    let ParsedFile { values: Value::Object(fields), findings, .. } = file else { return Ok(None) };
    match fields.remove("extends") {
        Some(Value::String(path)) if !path.is_empty() => return Ok(Some(path)),
        Some(_) => {
            let help = "name one file, which may extend another: `extends: ../shared.yaml`";
            findings.report(
                Code::InvalidFieldValue,
                ["/extends"],
                "expected the path of a file",
                help,
            );
        }
        None => {
            let misspelt = fields.keys().find(|key| nearest(key, ["extends"]).is_some());
            let Some(key) = misspelt else { return Ok(None) };
            findings.misspelt("", key, "extends");
        }
    }
    Err(mem::take(&mut findings.list))
}

/// Removes `apiVersion` from the shared values, and `driver` if its kind differs. Each file states its own format, and
/// one driver's settings are invalid for any other.
fn drop_what_is_not_inherited(shared: &mut Value, own: &Value) {
    let kinds = driver_kind(shared).zip(driver_kind(own));
    let Value::Object(fields) = shared else { return };
    fields.remove("apiVersion");
    if kinds.is_some_and(|(shared, own)| shared != own) {
        fields.remove("driver");
    }
}

/// Merges `shared` into `own` as a JSON Merge Patch (RFC 7396) does, with `own` as the patch.
fn inherit(
    own: &mut Value,
    positions: &mut PositionTree,
    shared: Value,
    mut shared_positions: PositionTree,
) {
    let (Value::Object(own), Value::Object(shared)) = (own, shared) else { return };
    for (key, inherited) in shared {
        let inherited_position = shared_positions.take(&key);
        let Some(value) = own.get_mut(&key) else {
            positions.insert(&key, inherited_position);
            own.insert(key, inherited);
            continue;
        };

        let mut position = positions.take(&key);
        // A bare `policy:` is null too. It is what remains when lines are commented out, and stays an error.
        if value.is_null() && position.is_written_null() {
            own.remove(&key);
        } else {
            inherit(value, &mut position, inherited, inherited_position);
        }
        positions.insert(&key, position);
    }
}
