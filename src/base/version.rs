//! Versions of etcd, compared as numbers.

pub(crate) mod unknown;

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::text::written_as_text;

/// A released version of etcd: `3.5.30`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Version {
    /// The major version.
    pub major: u16,
    /// The minor version. etcd is upgraded one minor version at a time.
    pub minor: u16,
    /// The patch version.
    pub patch: u16,
}

impl Version {
    /// Creates a version from its three numbers.
    pub const fn new(major: u16, minor: u16, patch: u16) -> Self {
        Self { major, minor, patch }
    }

    /// Returns the minor version, in the form in which etcd reports a cluster version: 3.5.0.
    pub(crate) const fn without_patch(self) -> Self {
        Self::new(self.major, self.minor, 0)
    }

    /// Whether two members of these versions can be in one cluster: the same minor
    /// version, or one apart.
    pub const fn is_beside(self, other: Self) -> bool {
        self.major == other.major && self.minor.abs_diff(other.minor) <= 1
    }

    /// Whether this version has an earlier major or minor version than `other`. The patch version is ignored.
    pub const fn is_minor_before(self, other: Self) -> bool {
        self.major < other.major || (self.major == other.major && self.minor < other.minor)
    }
}

impl FromStr for Version {
    type Err = String;

    /// Parses a version such as `3.5.30`, ignoring a pre-release or build suffix after `-` or `+`.
    fn from_str(text: &str) -> Result<Self, String> {
        let error = || format!("`{text}` is not a version such as 3.5.30");
        let release = text.split(['-', '+']).next().unwrap_or(text);
        let numbers: Result<Vec<u16>, _> = release.split('.').map(str::parse).collect();
        match numbers.map_err(|_| error())?.as_slice() {
            &[major, minor, patch] => Ok(Self { major, minor, patch }),
            _ => Err(error()),
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

written_as_text!(Version);
