//! The output flags that `plan`, `show` and `recover` share.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

#[derive(Debug, Args)]
pub(crate) struct OutputFlags {
    /// Explain each step in detail
    #[arg(short, long)]
    pub verbose: bool,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: PlanOutputFormat,
    /// Also write the plan to a file in the given format
    #[arg(long, value_name = "FORMAT=PATH", value_parser = output_file)]
    pub write: Vec<OutputFile>,
}

impl OutputFlags {
    /// Whether a plan is written in the format that `apply` reads.
    pub(in crate::cli) fn has_json(&self) -> bool {
        self.format == PlanOutputFormat::Json
            || self.write.iter().any(|file| file.format == PlanOutputFormat::Json)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PlanOutputFormat {
    Text,
    Json,
    Markdown,
    Html,
    Dot,
    Github,
    Gitlab,
    Mermaid,
}

#[derive(Clone, Debug)]
pub(crate) struct OutputFile {
    pub format: PlanOutputFormat,
    pub path: PathBuf,
}

fn output_file(text: &str) -> Result<OutputFile, String> {
    let parts = text.split_once('=').filter(|(_, path)| !path.is_empty());
    let (format, path) = parts.ok_or("write it as `markdown=plan.md`")?;
    let unknown = |_| format!("`{format}` is not a value of `--format`");
    Ok(OutputFile {
        format: PlanOutputFormat::from_str(format, false).map_err(unknown)?,
        path: path.into(),
    })
}
