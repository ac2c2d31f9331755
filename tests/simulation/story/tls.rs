//! The file's `tls` section, and the CAs that it may name.

use std::fmt::{self, Display};
use std::str::FromStr;

use strum::{Display, EnumIter, EnumString};

use crate::story::notation::{joined, parsed, parsed_list};

/// `ca=team+root trust=new,foreign peer-ca=peer names=1 admin=true client=old`: the file's `tls` section, if its life has one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSection {
    pub clients: Authorities,
    /// `tls.peer`.
    pub peers: Option<Authorities>,
    /// The length of `names`.
    pub names: u8,
    pub http: Http,
    /// `tls.admin`.
    pub admin: bool,
    /// The CA of the one application in `clients`.
    pub client: Option<Ca>,
}

/// `ca` and `trust`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authorities {
    pub ca: CaFile,
    pub trust: Vec<CaFile>,
}

/// `team+root`: the certificates in one file, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaFile(pub Vec<Ca>);

/// The certificate of a CA. `world/authorities.rs` has their issuers, keys, usages and dates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Ca {
    Old,
    New,
    Peer,
    /// It signs only for clients.
    Foreign,
    /// It expires during a long life.
    Brief,
    /// `brief`, with the same key and a later end.
    BriefRenewed,
    /// A company's root.
    Root,
    /// An intermediate of `root` that expires during a long life.
    Team,
    TeamRenewed,
    /// Another intermediate of `root`.
    Sibling,
}

/// What the file says about plain http.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Display, EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum Http {
    /// The file has no `tls` section yet.
    Only,
    /// The file lists no listeners.
    #[default]
    Unlisted,
    /// Each entry with https URLs lists only https listeners.
    Closed,
}

impl TlsSection {
    pub fn names(&self) -> impl Iterator<Item = String> {
        (1..=self.names).map(|number| format!("lb{number}.example"))
    }

    /// The section itself, and `tls.peer`.
    pub fn parts_mut(&mut self) -> impl Iterator<Item = &mut Authorities> {
        [&mut self.clients].into_iter().chain(&mut self.peers)
    }

    /// Reads one `key=value` of a `file` line.
    pub(super) fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "ca" => self.clients.ca = value.parse()?,
            "trust" => self.clients.trust = parsed_list(value)?,
            "peer-ca" => self.peers.get_or_insert_default().ca = value.parse()?,
            "peer-trust" => self.peers.get_or_insert_default().trust = parsed_list(value)?,
            "names" => self.names = parsed(value)?,
            "admin" => self.admin = parsed(value)?,
            "client" => self.client = Some(parsed(value)?),
            "http" => self.http = parsed(value)?,
            _ => return Err(format!("cannot read `{key}={value}`")),
        }
        Ok(())
    }
}

impl Authorities {
    pub fn files(&self) -> impl Iterator<Item = &CaFile> {
        [&self.ca].into_iter().chain(&self.trust)
    }
}

impl CaFile {
    pub fn path(&self) -> String {
        format!("{self}.crt")
    }

    pub fn at(path: &str) -> Self {
        path.trim_end_matches(".crt").parse().unwrap()
    }
}

impl Default for CaFile {
    fn default() -> Self {
        Ca::Old.into()
    }
}

impl From<Ca> for CaFile {
    fn from(ca: Ca) -> Self {
        Self(vec![ca])
    }
}

/// Each word has a space before it. Defaults are left out.
impl Display for TlsSection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clients, peers, names, http, admin, client } = self;
        if clients.ca != CaFile::default() {
            write!(f, " ca={}", clients.ca)?;
        }
        if !clients.trust.is_empty() {
            write!(f, " trust={}", joined(&clients.trust, ","))?;
        }
        if let Some(Authorities { ca, trust }) = peers {
            write!(f, " peer-ca={ca}")?;
            if !trust.is_empty() {
                write!(f, " peer-trust={}", joined(trust, ","))?;
            }
        }
        if *names > 0 {
            write!(f, " names={names}")?;
        }
        if *admin {
            write!(f, " admin=true")?;
        }
        if let Some(ca) = client {
            write!(f, " client={ca}")?;
        }
        if *http != Http::default() {
            write!(f, " http={http}")?;
        }
        Ok(())
    }
}

impl Display for CaFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&joined(&self.0, "+"))
    }
}

impl FromStr for CaFile {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.split('+').map(parsed).collect::<Result<_, _>>().map(Self)
    }
}
