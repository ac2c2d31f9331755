//! Values that all other folders use, and how they are read and written.

pub mod amount;
pub(crate) mod awaited;
pub(crate) mod exit_code;
pub mod finding;
pub(crate) mod help;
pub mod json;
pub(crate) mod p521;
pub mod spelling;
pub(crate) mod state_folder;
pub mod text;
pub mod url;
pub mod version;
