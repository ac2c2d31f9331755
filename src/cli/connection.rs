//! How to reach the cluster: etcdctl's flags.
//!
//! The order of precedence is: flags, `ETCDPLAN_*`, the file's `connect`, and etcdctl's own variables.

mod overrides;
mod ssh_flags;

use std::env;
use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, ValueHint};

use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::base::local_path::local_path;
use crate::base::url::{Url, Urls};
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::live::drivers::{DiscoveredCluster, SshGateway, needs_credentials};
use crate::live::etcd::{Cluster, Password, PemFiles, Settings};
use crate::model::access::clients::server_authorities;
use crate::model::evidence::discovered_route::DiscoveredRoute;
use crate::model::topology::{Connect, SshAccess};

pub(super) use overrides::Overrides;
pub(super) use ssh_flags::SshFlags;

/// All fields are plain strings: an empty variable must count as unset, and clap would echo an invalid value,
/// including any password in it.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Connection")]
pub(crate) struct ConnectionFlags {
    /// Client URLs
    #[arg(long, value_name = "URL,...", value_delimiter = ',')]
    #[arg(env = "ETCDPLAN_ENDPOINTS", hide_env_values = true)]
    pub(super) endpoints: Vec<String>,
    /// CA certificates
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(env = "ETCDPLAN_CACERT", hide_env_values = true)]
    cacert: Option<String>,
    /// Client certificate
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(env = "ETCDPLAN_CERT", hide_env_values = true)]
    cert: Option<String>,
    /// Client private key
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(env = "ETCDPLAN_KEY", hide_env_values = true)]
    key: Option<String>,
    /// User to log in as. The password comes from `ETCDPLAN_PASSWORD`
    #[arg(long, value_name = "NAME", env = "ETCDPLAN_USER", hide_env_values = true)]
    user: Option<String>,
}

fn with_overrides(mut why: Finding, wanted: Option<&LoadedTopology>, console: Console) -> Finding {
    Overrides::new(wanted, console).name_in([&mut why]);
    why
}

impl ConnectionFlags {
    /// Creates a client for the command's cluster, through an ssh gateway if the topology file asks for ssh access. No
    /// connection is made yet, unless a certificate must be read from a host.
    pub(super) async fn cluster(
        &self,
        wanted: Option<&LoadedTopology>,
        console: Console,
    ) -> Result<Cluster, Finding> {
        let cluster = self.cluster_to_change(wanted, console).await?;
        cluster.check_not_rejected().map_err(|why| with_overrides(why, wanted, console))?;
        Ok(cluster)
    }

    /// Like [`cluster`](Self::cluster), but also returns a client that the members reject, if `tls` may repair that.
    pub(super) async fn cluster_to_change(
        &self,
        wanted: Option<&LoadedTopology>,
        console: Console,
    ) -> Result<Cluster, Finding> {
        self.client(wanted, console).await.map_err(|why| with_overrides(why, wanted, console))
    }

    async fn client(
        &self,
        wanted: Option<&LoadedTopology>,
        console: Console,
    ) -> Result<Cluster, Finding> {
        let (mut settings, mut files) = (self.settings(wanted)?, PemFiles::default());
        // Credentials from a host come with the CA that its member has now.
        let tls = wanted.filter(|it| !self.reads_key(it)).and_then(|wanted| wanted.tls.as_ref());
        if let Some(tls) =
            tls.filter(|tls| settings.ca_file.is_none() && !tls.certificates.is_empty())
        {
            settings.ca_file = Some(files.add(tls.ca.clone(), server_authorities(tls).as_bytes()));
        }

        let Some(wanted) = wanted.filter(|wanted| wanted.connect.ssh_access().is_needed()) else {
            return Cluster::through(None, settings, files);
        };
        let folder = wanted.folder();
        Box::pin(SshGateway::connect(&wanted.file, &folder, settings, files, Arc::new(console)))
            .await
    }

    /// Creates a client like [`cluster`](Self::cluster), but also supports `--from-host`.
    ///
    /// A missing tunnel or certificate can be returned as the inner error, because a command that `reads_hosts` can
    /// continue without a client.
    pub(super) async fn reach(
        &self,
        wanted: Option<&LoadedTopology>,
        ssh: &SshFlags,
        reads_hosts: bool,
        console: Console,
    ) -> Result<DiscoveredCluster, Finding> {
        let Some(host) = ssh.host() else {
            let cluster = match self.cluster(wanted, console).await {
                Err(why) if !why.is_any_of(&[Code::NoSshTunnel, Code::NoCertificateFromHost]) => {
                    return Err(why);
                }
                cluster => cluster,
            };
            return Ok((cluster, DiscoveredRoute::default()));
        };

        let settings = self.login(None)?;
        let discovery =
            SshGateway::discover(host, ssh.settings(), settings, reads_hosts, Arc::new(console));
        let (cluster, route) = Box::pin(discovery).await.map_err(Finding::into_error)?;

        if route.access.credentials
            && let Ok(cluster) = &cluster
            && let Some(file) = &cluster.settings().cert_file
        {
            console.note(format!(
                "Using the certificate `{}`. Its key is kept only in memory.",
                file.display()
            ));
        }

        Ok((cluster.map_err(Finding::into_error), route))
    }

    /// Whether the client key will be read from a host: the topology file asks for that, and no flag overrides it.
    pub(super) fn reads_key(&self, wanted: &LoadedTopology) -> bool {
        wanted.connect.ssh_access().credentials
            && self.settings(Some(wanted)).is_ok_and(|it| needs_credentials(&it))
    }

    /// Returns the connection settings from the flags, the topology file and etcdctl's variables, in that order of
    /// precedence. Fails if there is no endpoint.
    pub(super) fn settings(&self, wanted: Option<&LoadedTopology>) -> Result<Settings, Finding> {
        let settings = self.merged(wanted, Self::etcdctl_for(wanted))?;

        if settings.endpoints.is_empty() {
            let help = "pass `-f FILE` or `--endpoints URL`, or set ETCDPLAN_ENDPOINTS";
            return Err(Code::Usage.error("no cluster given").help(help));
        }
        Ok(settings)
    }

    /// Merges the flags, the topology file and etcdctl's variables, in that order of precedence, and finds the
    /// password.
    fn merged(&self, wanted: Option<&LoadedTopology>, etcdctl: Self) -> Result<Settings, Finding> {
        let file = wanted.map_or_default(Self::from_file);
        let sources = [self.clone(), file, etcdctl];
        let mut endpoints = sources.iter().flat_map(|source| &source.endpoints);
        let gave_https = endpoints.any(|url| url.trim().starts_with("https:"));
        let merged = sources.into_iter().reduce(Self::or).unwrap_or_default();
        let Connect { endpoints, ca_file, cert_file, key_file, mut user, .. } =
            merged.references()?;

        // A topology file holds no password, so a `:` in its user is part of the name.
        if self.user.is_none()
            && let Some(wanted) = wanted
            && let Some(name) = &wanted.topology.connect.user
        {
            user = Some(name.clone());
        }

        let password = if merged.user != user
            && let Some(login) = &merged.user
            && let Some((_, password)) = login.split_once(':')
        {
            Some(password.to_owned())
        } else if user.is_some() {
            password(wanted)?
        } else {
            None
        };

        let [ca_file, cert_file, key_file] =
            [ca_file, cert_file, key_file].map(|file| file.map(PathBuf::from));
        let mut settings = Settings {
            endpoints,
            gave_https,
            ca_file,
            cert_file,
            key_file,
            user,
            password: password.map(Password),
            ..Settings::default()
        };

        if let Some(topology) = wanted.map(|wanted| &wanted.topology) {
            let client_urls = topology.members.iter().flat_map(|member| &member.client_urls);
            settings.members = client_urls.chain(&topology.connect.endpoints).cloned().collect();
            settings.cluster = topology.cluster.id;
        }
        Ok(settings)
    }

    /// Whether `--endpoints` or its variable overrides the file. An empty value counts as unset.
    pub(super) fn has_endpoints(&self) -> bool {
        self.endpoints.iter().any(|endpoint| !endpoint.trim().is_empty())
    }

    /// The flags and variables as the `connect` section of a topology file, without the password.
    pub(super) fn connect(&self, access: &SshAccess) -> Result<Connect, Finding> {
        let etcdctl =
            if access.is_needed() { Self::etcdctl().only_user() } else { Self::etcdctl() };
        self.clone().or(etcdctl).references()
    }

    /// Keeps only the user. Used for etcdctl's variables when the endpoints and certificates come from a host.
    fn only_user(self) -> Self {
        Self { user: self.user, ..Self::default() }
    }

    /// Converts to a `connect` section without the password. Fails if an endpoint is invalid.
    fn references(&self) -> Result<Connect, Finding> {
        let has_tls = self.cacert.is_some() || self.cert.is_some();
        let endpoints: Urls = self.endpoints.iter().map(|url| endpoint(url, has_tls)).collect();
        if let Some((_, problem)) = endpoints.problems().next() {
            let finding = Code::Usage.error(format!("invalid endpoint{problem}"));
            return Err(finding.help("write it as `https://192.0.2.11:2379`"));
        }

        let name = |user: &String| user.split(':').next().unwrap_or_default().to_owned();
        Ok(Connect {
            endpoints,
            ca_file: self.cacert.clone(),
            cert_file: self.cert.clone(),
            key_file: self.key.clone(),
            user: self.user.as_ref().map(name),
            ..Connect::default()
        })
    }

    /// Returns the topology file's connection settings, with paths resolved against its directory. The endpoints
    /// default to the members' client URLs.
    fn from_file(wanted: &LoadedTopology) -> Self {
        let Connect { endpoints, ca_file, cert_file, key_file, user, .. } =
            &wanted.topology.connect;
        let path = |path: &Option<String>| {
            path.as_ref()
                .map(|path| local_path(&wanted.folder(), path).to_string_lossy().into_owned())
        };
        let members = wanted.topology.members.iter().flat_map(|member| &member.client_urls);
        let members = members.filter(|url| !url.is_socket());
        let endpoints: Vec<_> =
            if endpoints.is_empty() { members.collect() } else { endpoints.iter().collect() };

        Self {
            endpoints: endpoints.into_iter().map(ToString::to_string).collect(),
            cacert: path(ca_file),
            cert: path(cert_file),
            key: path(key_file),
            user: user.clone(),
        }
    }

    /// Returns those of etcdctl's variables that count for this topology file.
    fn etcdctl_for(wanted: Option<&LoadedTopology>) -> Self {
        let is_from_host = wanted.is_some_and(|wanted| wanted.connect.ssh_access().credentials);
        if is_from_host { Self::etcdctl().only_user() } else { Self::etcdctl() }
    }

    /// Reads the credentials from the `ETCDPLAN_*` variables, for a command that has none of these flags.
    pub(super) fn of_variables() -> Self {
        let [cacert, cert, key, user] =
            ["CACERT", "CERT", "KEY", "USER"].map(|it| variable(&format!("ETCDPLAN_{it}")));
        Self { endpoints: Vec::new(), cacert, cert, key, user }
    }

    /// Takes this `USER` or `USER:PASSWORD` instead, if there is one.
    pub(super) fn with_user(self, user: Option<String>) -> Self {
        Self { user: user.or(self.user), ..self }
    }

    /// Returns the user and its password, for a cluster whose endpoints and certificates come from a host.
    pub(super) fn login(&self, wanted: Option<&LoadedTopology>) -> Result<Settings, Finding> {
        self.merged(wanted, Self::etcdctl().only_user())
    }

    /// Reads the connection settings from the `ETCDCTL_*` environment variables.
    fn etcdctl() -> Self {
        let endpoints = variable("ETCDCTL_ENDPOINTS").unwrap_or_default();
        Self {
            endpoints: endpoints.split_terminator(',').map(str::to_owned).collect(),
            cacert: variable("ETCDCTL_CACERT"),
            cert: variable("ETCDCTL_CERT"),
            key: variable("ETCDCTL_KEY"),
            user: variable("ETCDCTL_USER"),
        }
    }

    /// Fills in missing settings from `other`. An empty value counts as unset.
    fn or(mut self, other: Self) -> Self {
        self.endpoints.retain(|endpoint| !endpoint.trim().is_empty());
        let first = |own: Option<String>, other| own.filter(|own| !own.is_empty()).or(other);
        Self {
            endpoints: if self.endpoints.is_empty() { other.endpoints } else { self.endpoints },
            cacert: first(self.cacert, other.cacert),
            cert: first(self.cert, other.cert),
            key: first(self.key, other.key),
            user: first(self.user, other.user),
        }
    }
}

/// Parses an endpoint as etcdctl does: the scheme defaults to https if certificates are given.
fn endpoint(text: &str, has_tls: bool) -> Url {
    let scheme = if has_tls { "https" } else { "http" };
    let text = text.trim();
    Url::from(if text.contains("://") { text.to_owned() } else { format!("{scheme}://{text}") })
}

/// Finds the password when the user is not given as `name:password`.
fn password(wanted: Option<&LoadedTopology>) -> Result<Option<String>, Finding> {
    if let Some(password) = variable("ETCDPLAN_PASSWORD") {
        return Ok(Some(password));
    }

    let named = wanted.and_then(|wanted| {
        Some(local_path(&wanted.folder(), wanted.topology.connect.password_file.as_ref()?))
    });
    let Some(path) = named else { return Ok(variable("ETCDCTL_PASSWORD")) };
    let text = file::text(&path, Input::Credentials)?;

    // Editors add a final newline. A file with several lines is some other secret, and must not be sent.
    let password = text.trim_end_matches(['\r', '\n']);
    if password.contains(char::is_control) {
        let message = "`connect.passwordFile` has more than one line: it is not a password";
        return Err(Code::MissingPassword
            .error(message)
            .help("name a file that contains only the password"));
    }
    Ok(Some(password.to_owned()))
}

/// An environment variable, unless it is unset or empty.
pub(super) fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}
