//! The versions of etcd that tests run on.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// One version of etcd.
#[derive(Clone, Debug)]
pub struct Program {
    /// `3.5.30`
    pub version: String,
    /// Where `etcd` and `etcdctl` are.
    folder: PathBuf,
}

impl Program {
    /// The etcd in each folder of `ETCDPLAN_TEST_ETCD`, a list in `PATH` format. Defaults to the newest etcd
    /// that `tests/servers/get` finds or fetches.
    pub fn all() -> Vec<Self> {
        let listed = env::var_os("ETCDPLAN_TEST_ETCD").unwrap_or_default();
        let listed = env::split_paths(&listed).filter(|folder| !folder.as_os_str().is_empty());
        let programs: Vec<_> = listed.map(Self::new).collect();
        if programs.is_empty() { vec![Self::newest()] } else { programs }
    }

    /// The newest etcd of `tests/servers/get --all` whose version begins like this.
    pub fn release(prefix: &str) -> Self {
        Self::get(&["--all"], prefix)
    }

    fn newest() -> Self {
        Self::get(&[], "")
    }

    fn get(arguments: &[&str], prefix: &str) -> Self {
        let newest =
            Self::fetched(arguments).into_iter().rfind(|it| it.version.starts_with(prefix));
        newest.expect("tests/servers/get finds an etcd")
    }

    /// The versions that `tests/servers/get` lists, oldest first.
    pub(crate) fn fetched(arguments: &[&str]) -> Vec<Self> {
        let get = Path::new(env!("CARGO_MANIFEST_DIR")).join("../servers/get");
        let got = Command::new(get).args(arguments).output().unwrap();
        let lines = String::from_utf8(got.stdout).unwrap();
        let all = lines.lines().filter_map(|line| line.split_once(' '));
        all.map(|(version, folder)| Self { version: version.into(), folder: folder.into() })
            .collect()
    }

    fn new(folder: PathBuf) -> Self {
        let folder = fs::canonicalize(&folder).unwrap_or(folder);
        let mut etcd = Command::new(folder.join("etcd"));
        let told =
            etcd.arg("--version").output().unwrap_or_else(|error| panic!("{etcd:?}: {error}"));
        let told = String::from_utf8(told.stdout).unwrap();
        let version = told.lines().find_map(|line| line.strip_prefix("etcd Version: "));
        Self { version: version.unwrap().to_owned(), folder }
    }

    /// The path of `etcd`, `etcdctl` or, since 3.5, `etcdutl`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }
}
