//! The arguments of `issue`, which gives an application its certificate.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use color_print::cstr;

use crate::base::amount::TimeSpan;
use crate::cli::args::init::simple_name;
use crate::cli::default_file;

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
Run it again to renew the certificate. It keeps its key and its user.

<bold,green>Examples:</>
  etcdplan issue patroni --out patroni-tls
  etcdplan issue billing --out billing-tls --user billing --csr billing.csr"))]
pub(in crate::cli) struct IssueArgs {
    /// Name of the application
    #[arg(value_parser = simple_name)]
    pub name: String,
    /// Directory for NAME.crt, NAME.key and ca.crt
    #[arg(short, long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub out: PathBuf,
    #[arg(help = default_file::FLAG_HELP, short, long, value_name = "FILE")]
    pub file: PathBuf,
    /// etcd user to log in as; not for the HTTP gateway
    #[arg(long, value_name = "USER", value_parser = user)]
    pub user: Option<String>,
    /// Sign this request, and create no key
    #[arg(long, value_name = "FILE")]
    pub csr: Option<PathBuf>,
    /// How long the certificate is valid, such as 90d [default: the file's `tls.lifetime`]
    #[arg(long, value_name = "DURATION")]
    pub lifetime: Option<TimeSpan>,
}

/// Parses a user's name, which must fit a common name.
fn user(text: &str) -> Result<String, &'static str> {
    let fits = (1..=64).contains(&text.chars().count()) && !text.contains(char::is_control);
    fits.then(|| text.to_owned()).ok_or("write the name of an etcd user, with up to 64 characters")
}
