//! Edits text by byte ranges, so that comments and layout survive.

pub(super) mod lines;
pub(super) mod quoting;
pub(super) mod traced;
pub(super) mod yaml;
