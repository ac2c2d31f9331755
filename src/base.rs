//! Basic types that all other modules use, with their parsing and formatting.

pub(crate) mod amount;
pub(crate) mod awaited;
pub(crate) mod background;
pub(crate) mod exit_code;
pub(crate) mod finding;
#[expect(missing_docs, reason = "most variants are the words that they print")]
pub(crate) mod help;
pub(crate) mod input;
pub mod json;
pub(crate) mod local_path;
pub(crate) mod p521;
pub(crate) mod secret_digest;
pub(crate) mod spelling;
pub(crate) mod state_folder;
pub(crate) mod text;
pub(crate) mod url;
pub(crate) mod version;
