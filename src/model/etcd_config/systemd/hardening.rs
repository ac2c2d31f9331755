//! How a hardened unit's view of the files differs from the host's: `systemd.exec(5)`.

use std::collections::BTreeMap;
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json::is_default;
use crate::model::etcd_config::systemd::unit::LoadedUnit;
use crate::model::etcd_config::systemd::unit_file::is_yes;

/// The directives that create writable directories for a unit, each with their parent directory.
const OWN_FOLDERS: [(&str, &str); 4] = [
    ("StateDirectory", "/var/lib"),
    ("RuntimeDirectory", "/run"),
    ("CacheDirectory", "/var/cache"),
    ("LogsDirectory", "/var/log"),
];

const WRITABLE: [&str; 3] = ["ReadWritePaths", "ReadWriteDirectories", "BindPaths"];

const NOT_WRITABLE: [&str; 4] =
    ["ReadOnlyPaths", "ReadOnlyDirectories", "InaccessiblePaths", "InaccessibleDirectories"];

const HOMES: [&str; 3] = ["/home", "/root", "/run/user"];

/// The hardening of a systemd unit: its dynamic user, where it may write, and its credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "Sandbox")]
pub struct UnitHardening {
    /// The name of the unit's user if `DynamicUser=` is on. systemd allocates this user unless it already exists.
    #[serde(skip_serializing_if = "is_default")]
    pub dynamic_user: Option<String>,
    /// The unit's write access below each directory. The longest matching path applies.
    #[serde(skip_serializing_if = "is_default")]
    folders: BTreeMap<String, DirectoryAccess>,
    /// The credentials, by the path at which the unit finds them. These paths exist only while the unit runs.
    #[serde(skip_serializing_if = "is_default")]
    credentials: BTreeMap<String, SystemdCredential>,
    /// The paths in `RequiresMountsFor=`.
    #[serde(skip_serializing_if = "is_default")]
    pub awaited_paths: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Access")]
enum DirectoryAccess {
    /// systemd creates the directory for the unit.
    Own,
    /// The unit may write to the directory.
    Writable,
    /// The named directive forbids writing to the directory.
    ReadOnly(String),
}

/// Where systemd takes a credential from.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Credential")]
pub(crate) enum SystemdCredential {
    /// systemd copies the credential from this file, as root.
    File(String),
    /// The credential has no single known source file: for example, it is encrypted, is in the unit itself or in one of
    /// systemd's stores, or has a fallback value.
    Opaque,
}

impl UnitHardening {
    pub(super) fn read(unit: &LoadedUnit) -> Self {
        let is_dynamic = unit.value("DynamicUser").is_some_and(|value| is_yes(&value));
        let name = || unit.specifiers.unit.split(['@', '.']).next().unwrap_or_default().to_owned();
        // A command that begins with `+` runs outside of the sandbox.
        let is_exempt = unit
            .value("ExecStart")
            .is_some_and(|command| command.trim_start_matches(['-', '@', ':']).starts_with('+'));

        Self {
            dynamic_user: is_dynamic.then(|| unit.value("User").unwrap_or_else(name)),
            folders: if is_exempt { BTreeMap::new() } else { folders(unit, is_dynamic) },
            credentials: credentials(unit),
            awaited_paths: unit.awaited_paths(),
        }
    }

    /// Returns the directive that keeps the unit from writing to a path, if any. `links` maps each of the
    /// [`folders`](Self::folders) whose path contains a symbolic link to its real path.
    pub(crate) fn forbids_writing(
        &self,
        path: &str,
        links: &BTreeMap<String, String>,
    ) -> Option<&str> {
        match self.access(path, links)? {
            DirectoryAccess::Own | DirectoryAccess::Writable => None,
            DirectoryAccess::ReadOnly(directive) => Some(directive),
        }
    }

    /// Whether a path is in a directory that systemd creates for the unit's user.
    pub(crate) fn owns(&self, path: &str) -> bool {
        self.access(path, &BTreeMap::new()) == Some(&DirectoryAccess::Own)
    }

    /// Returns the directories for which the unit's directives allow or forbid writing.
    pub(crate) fn folders(&self) -> impl Iterator<Item = &str> {
        self.folders.keys().map(String::as_str)
    }

    fn access(&self, path: &str, links: &BTreeMap<String, String>) -> Option<&DirectoryAccess> {
        Path::new(path).ancestors().filter_map(Path::to_str).find_map(|folder| {
            let linked = links.iter().filter(|(_, real)| *real == folder).map(|(link, _)| &**link);
            [folder].into_iter().chain(linked).find_map(|name| self.folders.get(name))
        })
    }

    /// Returns the credential that the unit finds at a path. If the source is a directory, each file
    /// appears as `ID_NAME`.
    pub(crate) fn credential(&self, path: &str) -> Option<SystemdCredential> {
        let of_many = |(inside, source): (&String, &SystemdCredential)| {
            if let Some(prefix) = inside.strip_suffix('*') {
                return path.starts_with(prefix).then_some(SystemdCredential::Opaque);
            }
            let name = path.strip_prefix(inside.as_str())?.strip_prefix('_')?;
            Some(match source {
                // A `_` may also stand for a subfolder.
                SystemdCredential::File(folder) if !name.contains('_') => {
                    SystemdCredential::File(format!("{}/{name}", folder.trim_end_matches('/')))
                }
                SystemdCredential::File(_) | SystemdCredential::Opaque => SystemdCredential::Opaque,
            })
        };

        self.credentials.get(path).cloned().or_else(|| self.credentials.iter().find_map(of_many))
    }
}

/// Computes the unit's write access by directory. A later entry for the same directory replaces an earlier one.
fn folders(unit: &LoadedUnit, is_dynamic: bool) -> BTreeMap<String, DirectoryAccess> {
    let mut folders = BTreeMap::new();
    let mut forbid = |paths: &[&str], directive: String| {
        let access = DirectoryAccess::ReadOnly(directive);
        folders.extend(paths.iter().map(|path| ((*path).to_owned(), access.clone())));
    };

    let system = unit.value("ProtectSystem").unwrap_or_default();
    let home = unit.value("ProtectHome").unwrap_or_default();
    if is_dynamic {
        forbid(&["/"], "DynamicUser=yes".to_owned());
    } else if system == "strict" {
        forbid(&["/"], "ProtectSystem=strict".to_owned());
    } else if system == "full" {
        forbid(&["/usr", "/boot", "/etc"], "ProtectSystem=full".to_owned());
    } else if is_yes(&system) {
        forbid(&["/usr", "/boot"], "ProtectSystem=yes".to_owned());
    }
    if is_yes(&home) || ["read-only", "tmpfs"].contains(&&*home) {
        forbid(&HOMES, format!("ProtectHome={home}"));
    }
    // The unit may write there, but systemd deletes those files when it stops.
    if unit.value("PrivateTmp").is_some_and(|value| is_yes(&value)) {
        forbid(&["/tmp", "/var/tmp"], "PrivateTmp=yes".to_owned());
    }

    if folders.contains_key("/") {
        let mut exempt = vec!["/dev"];
        if !is_dynamic {
            exempt.extend(HOMES);
        }
        for folder in exempt {
            folders.entry(folder.to_owned()).or_insert(DirectoryAccess::Writable);
        }
    }

    // A path may have `-` or `+` before it, and options after it.
    let paths = |directive| {
        unit.words(directive).into_iter().map(|word| {
            let path = word.trim_start_matches(['-', '+']).split(':').next().unwrap_or_default();
            if path == "/" { path } else { path.trim_end_matches('/') }.to_owned()
        })
    };
    folders
        .extend(WRITABLE.into_iter().flat_map(paths).map(|path| (path, DirectoryAccess::Writable)));
    for directive in NOT_WRITABLE {
        let access = |path: &str| DirectoryAccess::ReadOnly(format!("{directive}={path}"));
        folders.extend(paths(directive).map(|path| (path.clone(), access(&path))));
    }

    for (directive, parent) in OWN_FOLDERS {
        for name in paths(directive) {
            folders.insert(format!("{parent}/{name}"), DirectoryAccess::Own);
            folders.extend(
                is_dynamic.then(|| (format!("{parent}/private/{name}"), DirectoryAccess::Own)),
            );
        }
    }

    folders
}

fn credentials(unit: &LoadedUnit) -> BTreeMap<String, SystemdCredential> {
    let directives = [
        "ImportCredential",
        "SetCredential",
        "SetCredentialEncrypted",
        "LoadCredentialEncrypted",
        "LoadCredential",
    ];
    let mut credentials = BTreeMap::new();
    for name in directives {
        for directive in unit.list(name) {
            let value = unit.specifiers.expand(&directive.value).text();
            let (id, source) = value.split_once(':').unwrap_or((&value, ""));
            let path = format!("/run/credentials/{}/{id}", unit.specifiers.unit);
            // `SetCredential=` stands in for a file that is missing.
            let is_file = name == "LoadCredential"
                && source.starts_with('/')
                && !credentials.contains_key(&path);
            let source = if is_file {
                SystemdCredential::File(source.to_owned())
            } else {
                SystemdCredential::Opaque
            };
            credentials.insert(path, source);
        }
    }
    credentials
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::etcd_config::fixture::Host;

    fn sandbox(lines: &str) -> UnitHardening {
        Host::with_unit(&format!("ExecStart=/usr/bin/etcd\n{lines}")).service().unwrap().sandbox
    }

    #[test]
    fn the_longest_folder_decides_who_may_write() {
        let strict = "ProtectSystem=strict\nReadWritePaths=-/data/ /srv\nReadOnlyPaths=/srv/old";
        let links = [("/srv".to_owned(), "/mnt/srv".to_owned())].into();
        for (lines, path, forbidden_by) in [
            (strict, "/mnt/srv/etcd", None),
            ("", "/data", None),
            (strict, "/data/etcd", None),
            (strict, "/database", Some("ProtectSystem=strict")),
            (strict, "/srv/old/etcd", Some("ReadOnlyPaths=/srv/old")),
            (strict, "/home/etcd", None),
            ("ProtectHome=yes", "/home/etcd", Some("ProtectHome=yes")),
            ("PrivateTmp=yes", "/var/tmp/etcd", Some("PrivateTmp=yes")),
            ("PrivateTmp=yes\nBindPaths=-/var/tmp/etcd", "/var/tmp/etcd", None),
            ("ProtectSystem=full", "/var/lib/etcd", None),
            ("DynamicUser=yes\nStateDirectory=etcd", "/var/lib/private/etcd/default", None),
            ("DynamicUser=yes\nStateDirectory=etcd", "/var/lib/other", Some("DynamicUser=yes")),
        ] {
            assert_eq!(
                sandbox(lines).forbids_writing(path, &links),
                forbidden_by,
                "{lines}: {path}"
            );
        }
    }

    #[test]
    fn the_awaited_paths_are_words() {
        let lines = "[Unit]\nRequiresMountsFor=\"/data/50%% a\" /wal\nRequiresMountsFor=/%p";
        assert_eq!(sandbox(lines).awaited_paths, ["/data/50% a", "/wal", "/etcd"]);
    }

    #[test]
    fn a_credential_leads_to_its_source() {
        let sandbox = sandbox(
            "LoadCredential=key:/pki/%p.key\nLoadCredential=tls:/pki/\nLoadCredential=stored\n\
             LoadCredentialEncrypted=sealed:/pki/sealed\nImportCredential=etcd.*",
        );
        let of = |name| sandbox.credential(&format!("/run/credentials/etcd.service/{name}"));
        let file = |path: &str| Some(SystemdCredential::File(path.to_owned()));
        assert_eq!([of("key"), of("tls_ca.crt")], [file("/pki/etcd.key"), file("/pki/ca.crt")]);
        assert_eq!(
            ["stored", "sealed", "etcd.key"].map(of),
            [const { Some(SystemdCredential::Opaque) }; 3]
        );
        assert_eq!(of("other"), None);
    }
}
