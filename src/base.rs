//! Basic types that all other modules use, with their parsing and formatting.

pub mod amount;
pub(crate) mod awaited;
pub(crate) mod exit_code;
pub mod finding;
#[expect(missing_docs, reason = "most variants are the words that they print")]
pub(crate) mod help;
pub mod json;
pub(crate) mod p521;
pub(crate) mod secret_digest;
pub mod spelling;
pub(crate) mod state_folder;
pub mod text;
pub mod url;
pub mod version;
