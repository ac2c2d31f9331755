//! The flags that say how to log in to the hosts of a cluster that has no file yet.

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, ValueHint};

use crate::model::topology::Ssh;

#[derive(Debug, Args)]
#[command(next_help_heading = "Hosts", group(ArgGroup::new("over_ssh").multiple(true)))]
pub(in crate::cli) struct SshFlags {
    /// Discover the cluster and client certificate from this host and connect over ssh
    #[arg(long, value_name = "HOST", group = "over_ssh", value_hint = ValueHint::Hostname)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    from_host: Option<String>,
    /// The ssh username
    #[arg(long, value_name = "USER", requires = "over_ssh")]
    ssh_user: Option<String>,
    /// The ssh config file to use instead of ~/.ssh/config
    #[arg(long, value_name = "FILE", requires = "over_ssh")]
    ssh_config: Option<String>,
}

impl SshFlags {
    /// Returns the host that `--from-host` names, without any `USER@` prefix.
    pub(in crate::cli) fn host(&self) -> Option<&str> {
        self.from_host.as_ref()?.rsplit('@').next()
    }

    pub(in crate::cli) fn settings(&self) -> Ssh {
        let with_host = || Some(self.from_host.as_ref()?.rsplit_once('@')?.0.to_owned());
        Ssh { user: self.ssh_user.clone().or_else(with_host), config_file: self.ssh_config.clone() }
    }
}
