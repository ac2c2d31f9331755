//! The paths of a shared file, rewritten for the file that extends it.
//!
//! A relative path stays relative, so the merged topology is the same in every checkout and working directory.

use std::path::{Component, Path, PathBuf};

use serde_json::Value;

use crate::base::finding::Finding;
use crate::base::input::{Input, decode};
use crate::base::local_path::{HOME, local_path};
use crate::model::topology::install::is_url;

/// The fields that name a file or a directory on the machine where etcdplan runs.
const LOCAL_PATHS: [&str; 11] = [
    "/tls/ca",
    "/tls/caKey",
    "/tls/peer/ca",
    "/tls/peer/caKey",
    "/connect/caFile",
    "/connect/certFile",
    "/connect/keyFile",
    "/connect/passwordFile",
    "/driver/ssh/configFile",
    "/driver/process/root",
    "/policy/backupDir",
];

/// The fields that list such files.
const LOCAL_PATH_LISTS: [&str; 2] = ["/tls/trust", "/tls/peer/trust"];

/// The sections whose lists are a program and its arguments.
const PROGRAM_SECTIONS: [&str; 2] = ["/driver/exec", "/hooks"];

/// Access to the files that `extends`, `tls` and `clients` name.
pub(crate) trait SharedFiles {
    fn read(&mut self, path: &Path, input: Input) -> Result<Vec<u8>, Finding>;

    /// Whether a directory is a symbolic link, in which case `name/..` cannot be simplified.
    fn is_link(&self, folder: &Path) -> bool;
}

/// Whether a file has the extension of a topology file.
pub(crate) fn is_yaml(file: &Path) -> bool {
    file.extension().is_some_and(|end| end == "yaml" || end == "yml")
}

pub(super) fn folder_of(file: &str) -> &Path {
    Path::new(file).parent().unwrap_or(Path::new(""))
}

/// Returns the certificates in a file as PEM, and nothing else from it: it may also hold a key. Returns `None` if it
/// has none, or cannot be read.
pub(super) fn certificates_at(
    folder: &Path,
    path: &str,
    files: &mut dyn SharedFiles,
) -> Option<String> {
    certificates_in(&text_at(folder, path, files)?)
}

pub(super) fn text_at(folder: &Path, path: &str, files: &mut dyn SharedFiles) -> Option<String> {
    let file = shortened(Path::new(""), &local_path(folder, path), files);
    Some(decode(&files.read(&file, Input::Credentials).ok()?).text.into_owned())
}

pub(super) fn certificates_in(text: &str) -> Option<String> {
    let mut blocks = pem::parse_many(text).ok()?;
    blocks.retain(|block| block.tag() == "CERTIFICATE");
    (!blocks.is_empty()).then(|| pem::encode_many(&blocks))
}

/// Makes the paths in a shared file relative to `folder`. `to_shared` leads from there to the shared file's directory.
pub(super) fn rebase(shared: &mut Value, folder: &Path, to_shared: &Path, files: &dyn SharedFiles) {
    if shortened(folder, to_shared, files) == Path::new(".") {
        return;
    }

    let rebased = |path: &str| {
        let end = if path.ends_with('/') { "/" } else { "" };
        format!("{}{end}", shortened(folder, &to_shared.join(path), files).display())
    };
    for at in LOCAL_PATHS {
        if let Some(path) = shared.pointer_mut(at).and_then(relative_path) {
            *path = rebased(path);
        }
    }

    for at in LOCAL_PATH_LISTS {
        let paths = shared.pointer_mut(at).and_then(Value::as_array_mut).into_iter().flatten();
        paths.filter_map(relative_path).for_each(|path| *path = rebased(path));
    }
    for client in shared.get_mut("clients").and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(path) = client.get_mut("cert").and_then(relative_path) {
            *path = rebased(path);
        }
    }
    if let Some(from) =
        shared.pointer_mut("/install/from").and_then(relative_path).filter(|from| !is_url(from))
    {
        *from = rebased(from);
    }

    if let Some(etcd) = shared.pointer_mut("/driver/process/etcd") {
        rebase_command(std::slice::from_mut(etcd), rebased);
    }
    for section in PROGRAM_SECTIONS {
        let Some(Value::Object(programs)) = shared.pointer_mut(section) else { continue };
        for command in programs.values_mut().filter_map(Value::as_array_mut) {
            rebase_command(command, rebased);
        }
    }
}

/// Simplifies a path that is relative to `folder`: removes `.`, and `name/..` unless `name` is a symbolic link.
pub(super) fn shortened(folder: &Path, path: &Path, files: &dyn SharedFiles) -> PathBuf {
    let mut short = PathBuf::new();
    for part in path.components().filter(|part| *part != Component::CurDir) {
        let leads_back = part == Component::ParentDir
            && short.file_name().is_some()
            && !files.is_link(&folder.join(&short));
        if leads_back {
            short.pop();
        } else {
            short.push(part);
        }
    }
    if short.as_os_str().is_empty() { ".".into() } else { short }
}

/// Applies `rebased` to the relative paths in a command, and adds `./` where needed so that they still look like paths.
///
/// A program without a `/` is looked up on `PATH`. An argument can be any text, so it counts as a path only if it is
/// one word that begins like a path.
fn rebase_command(command: &mut [Value], rebased: impl Fn(&str) -> String) {
    let begins_like_path =
        |word: &str| ["./", "../", "/"].iter().any(|dots| word.starts_with(dots));
    for (index, word) in command.iter_mut().enumerate() {
        let Some(word) = relative_path(word) else { continue };
        let is_path = match index {
            0 => word.contains('/'),
            _ => begins_like_path(word) && !word.contains(char::is_whitespace),
        };
        if is_path {
            let path = rebased(word);
            *word = if begins_like_path(&path) { path } else { format!("./{path}") };
        }
    }
}

fn relative_path(value: &mut Value) -> Option<&mut String> {
    match value {
        Value::String(path)
            if !path.is_empty() && !path.starts_with('/') && !path.starts_with(HOME) =>
        {
            Some(path)
        }
        _ => None,
    }
}
