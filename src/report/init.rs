//! The topology file that `init` writes.

use crate::base::version::Version;
use crate::model::topology::Ssh;
use crate::report::adopt::{scalar, ssh_options};

/// What the file of a new cluster says. Each path is as the file spells it.
pub(crate) struct FirstFile<'a> {
    pub name: &'a str,
    pub version: Version,
    pub ssh: Ssh,
    pub install_from: String,
    pub ca: String,
    pub ca_key: String,
    pub addresses: &'a [String],
}

impl FirstFile<'_> {
    pub(crate) fn text(&self) -> String {
        let [name, from, ca, ca_key] =
            [self.name, &self.install_from, &self.ca, &self.ca_key].map(scalar);
        let ssh = ssh_options(&self.ssh).map_or_default(|fields| format!("  ssh: {fields}\n"));
        let member = |(address, number): (&String, u32)| {
            format!("  - {{ name: etcd{number}, address: {} }}\n", plain(address))
        };
        let (version, members) =
            (self.version, self.addresses.iter().zip(1..).map(member).collect::<String>());

        format!(
            "\
# To change the cluster, edit this file, and run `etcdplan plan` and `etcdplan apply`.
apiVersion: etcdplan/v2

cluster:
  name: {name}
  version: \"{version}\"

# Each host needs systemd, an ssh login and sudo.
driver:
  kind: ssh
{ssh}
# A URL with etcd's releases, or a directory with their archives and SHA256SUMS.
install:
  from: {from}

# etcdplan issues and renews the members' certificates. Commit the CA's certificate, but never its key.
tls:
  ca: {ca}
  caKey: {ca_key}
  admin: true # keeps etcdplan's own access when authentication is on

members:
{members}
# A plan that would lock out one of these applications is refused.
# clients:
#   - {{ name: myapp, cert: myapp-tls/myapp.crt }}
"
        )
    }
}

/// YAML reads an IPv4 address as text without any quotes.
fn plain(address: &str) -> String {
    if address.parse::<std::net::Ipv4Addr>().is_ok() { address.to_owned() } else { scalar(address) }
}
