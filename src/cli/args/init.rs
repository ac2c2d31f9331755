//! The arguments of `init`, which writes the topology file and the CA of a new cluster.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueHint};
use color_print::cstr;
use rustls::pki_types::DnsName;

use crate::base::text::{SIMPLE_NAME, is_simple_name};
use crate::base::url::canonical_host;
use crate::base::version::Version;
use crate::cli::default_file;
use crate::plan::step_safety::newest_release;

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan init prod-eu 192.0.2.11 192.0.2.12 192.0.2.13 --ssh-user ops"))]
pub(in crate::cli) struct InitArgs {
    /// Name of the new cluster
    #[arg(value_parser = cluster_name)]
    pub name: String,
    /// IP address or host name of each member
    #[arg(required = true, value_name = "ADDRESS", value_delimiter = ',', value_hint = ValueHint::Hostname)]
    pub addresses: Vec<String>,
    /// Topology file to create
    #[arg(short, long, value_name = "FILE", default_value = default_file::NAME)]
    pub out: PathBuf,
    /// The ssh username
    #[arg(long, value_name = "USER", value_parser = NonEmptyStringValueParser::new())]
    pub ssh_user: Option<String>,
    /// The ssh config file to use instead of ~/.ssh/config
    #[arg(long, value_name = "FILE", value_parser = NonEmptyStringValueParser::new())]
    pub ssh_config: Option<String>,
    /// Version to install
    #[arg(long, value_name = "VERSION", value_parser = version, default_value_t = newest_release())]
    pub etcd_version: Version,
    /// URL or directory with etcd's release archives [default: GitHub]
    #[arg(long, value_name = "SOURCE", value_parser = NonEmptyStringValueParser::new())]
    pub install_from: Option<String>,
    /// Where to create the CA's key [default: below ~/.local/share/etcdplan]
    #[arg(long, value_name = "FILE", value_parser = NonEmptyStringValueParser::new())]
    pub ca_key: Option<String>,
}

pub(super) fn simple_name(text: &str) -> Result<String, &'static str> {
    is_simple_name(text).then(|| text.to_owned()).ok_or(SIMPLE_NAME)
}

fn cluster_name(text: &str) -> Result<String, &'static str> {
    if text.parse::<IpAddr>().is_ok() {
        return Err("the name of the cluster comes before the addresses");
    }
    simple_name(text)
}

fn version(text: &str) -> Result<Version, String> {
    text.strip_prefix('v').unwrap_or(text).parse()
}

/// Returns a member's address in its canonical form, or what to write instead.
pub(in crate::cli) fn address(text: &str) -> Result<String, &'static str> {
    let host =
        canonical_host(text.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(text));
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() || ip.is_multicast() || ip == IpAddr::from([255; 4]) => {
            Err("write the address at which the other members reach that host")
        }
        Ok(_) => Ok(host),
        Err(_) if DnsName::try_from(host.as_str()).is_ok() => Ok(host),
        Err(_) if text.contains('@') => {
            Err("write only the host, and name the user with `--ssh-user`")
        }
        Err(_) => Err("write an IP address or a host name, without a scheme or a port"),
    }
}
