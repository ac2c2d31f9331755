//! Reads and edits a file of `--env-file`. A value is the rest of its line, including quotes, backslashes and blanks.

use std::ops::Range;

use crate::model::etcd_config::text::lines;
use crate::model::etcd_config::text::lines::BLANKS;
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{FileEdit, HostConfigError};

pub(in crate::model::etcd_config::systemd) struct ContainerEnvFile {
    text: TracedText,
    pub lines: Vec<EnvFileLine>,
}

pub(in crate::model::etcd_config::systemd) struct EnvFileLine {
    pub name: String,
    /// The value. `None` if the line has only a name, so that the engine passes on its own variable.
    pub value: Option<TracedText>,
    /// The line's range in the file, including the line break.
    range: Range<usize>,
}

impl ContainerEnvFile {
    pub(in crate::model::etcd_config::systemd) fn read(
        path: &str,
        text: &str,
    ) -> Result<Self, HostConfigError> {
        let text = TracedText::file(path, text);
        let mut lines = Vec::new();
        let mut start = usize::from(text.get(0) == Some('\u{feff}'));
        let mut number = 0;
        while start < text.len() {
            let first = text.find(start, |c| !BLANKS.contains(&c));
            let end = text.find(first, |c| c == '\n');
            let has_return = end > first && text.get(end - 1) == Some('\r');
            let line = text.slice(first..end - usize::from(has_return));
            let range = start..text.len().min(end + 1);
            start = range.end;
            number += 1;

            if line.text().is_empty() || line.get(0) == Some('#') {
                continue;
            }

            let (name, value) = line.assignment().unzip();
            let name = name.unwrap_or_else(|| line.text());
            if name.is_empty() || name.contains(BLANKS) {
                let why = format!("line {number} is not `NAME=value`, which `--env-file` needs");
                return Err(HostConfigError::new(path, why));
            }
            lines.push(EnvFileLine { name, value, range });
        }
        Ok(Self { text, lines })
    }

    /// Returns the edit that appends a variable to the file.
    pub(in crate::model::etcd_config::systemd) fn with(&self, name: &str, value: &str) -> FileEdit {
        let text = self.text.text();
        let newline = lines::newline(&text);
        let ending = if text.is_empty() || text.ends_with('\n') { "" } else { newline };
        self.text.edit(format!("{text}{ending}{name}={value}{newline}"))
    }

    /// Returns the edit that removes the last assignment to a variable, if there is one.
    pub(in crate::model::etcd_config::systemd) fn without(&self, name: &str) -> Option<FileEdit> {
        let last = self.lines.iter().rfind(|line| line.name == name && line.value.is_some())?;
        Some(self.text.edit(self.text.with(last.range.clone(), "")))
    }
}
