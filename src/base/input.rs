//! What etcdplan reads from users: the size limit of each kind of input, and how its bytes become text.
//!
//! `docs/reference/limits.md` lists the limits.

use std::borrow::Cow;
use std::io::{self, Read};

use crate::base::finding::{Code, Finding};

/// A kind of input that is read into memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub(crate) enum Input {
    #[strum(to_string = "a topology file")]
    Topology,
    #[strum(to_string = "a plan, a recording or a journal")]
    Document,
    /// An order file, or the list for `--changed`.
    #[strum(to_string = "a list of paths")]
    PathList,
    /// Certificates, a key, or a password.
    #[strum(to_string = "a file of credentials")]
    Credentials,
    /// An archive of etcd, or one program in it. etcd's have about 25 MiB.
    #[strum(to_string = "a release of etcd")]
    Release,
}

impl Input {
    /// Returns the size limit in bytes.
    pub(crate) const fn limit(self) -> u64 {
        let mebibytes = match self {
            Self::Topology => 1,
            Self::Credentials => 4,
            Self::PathList => 16,
            Self::Document => 64,
            Self::Release => 256,
        };
        mebibytes << 20
    }

    /// Reads a source to its end. Fails with `FileTooLarge` at the first byte past the limit.
    pub(crate) fn read(self, source: impl Read) -> io::Result<Vec<u8>> {
        let (mut bytes, mut source) = (Vec::new(), source.take(self.limit() + 1));
        source.read_to_end(&mut bytes)?;
        if source.limit() == 0 {
            let reason = format!("it is larger than {} MiB", self.limit() >> 20);
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
        }
        Ok(bytes)
    }

    pub(crate) fn too_large(self, file: &str) -> Finding {
        Code::FileTooLarge
            .error(format!("`{file}` is larger than {} MiB", self.limit() >> 20))
            .help(format!("check the path: that is the limit for {self}"))
    }
}

/// Text that was decoded from a file.
pub(crate) struct Decoded<'b> {
    /// The text without its byte order mark. Each invalid sequence is replaced with U+FFFD.
    pub text: Cow<'b, str>,
    pub is_valid: bool,
    pub is_utf16: bool,
}

/// Decodes UTF-8, or UTF-16 if the bytes begin with its byte order mark.
pub(crate) fn decode(bytes: &[u8]) -> Decoded<'_> {
    let (text, encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);
    Decoded { text, is_valid: !has_errors, is_utf16: encoding != encoding_rs::UTF_8 }
}
