//! `etcdplan adopt`: writes a topology file for an existing cluster.
//!
//! Planning that file gives `No changes.` if the format can express the live cluster. Anything it cannot
//! express (two members with one name, a member that never started) gets a comment and a warning.

mod host_settings;
mod hosts;
mod settings;

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::{MemberId, Name, Role};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::discovered_route::DiscoveredRoute;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::hosts::{HostFacts, MemberSites, UnpublishedMember};
use crate::model::topology::{Connect, PLACEHOLDER_NAME, SshAccess};

pub(crate) use hosts::{ReachedHosts, ssh_options};
use settings::HostEnv;

/// Renders a live cluster as a topology file, and returns the text with any warnings.
///
/// The file uses the `ssh` driver if the hosts were reached. `name` is the cluster's display name. `record` is `None`
/// if the settings that the members were last given were not read.
pub fn topology_file(
    live: &Observation,
    record: Option<&GivenSettings>,
    name: Option<&str>,
    connect: &Connect,
    route: &DiscoveredRoute,
    reached: Option<ReachedHosts<'_>>,
) -> (String, Vec<Finding>) {
    let services = Urls::services(live.members.iter().map(|member| &member.client_urls));
    let mut file = TopologyFileWriter { services, ..TopologyFileWriter::default() };
    let unseen = MemberSites::default();
    let hosts = reached.map_or(&unseen, |reached| reached.hosts);
    let (recorded, uncopied) = HostEnv::recorded(record.unwrap_or(&<_>::default()), live, hosts);
    let gap = match record {
        None => Some(settings::record_not_read()),
        Some(_) => settings::not_copied(&uncopied),
    };

    file.head();
    file.cluster(live, name);
    file.connect(connect, &route.access);
    if let Some(reached) = reached {
        file.driver(reached.ssh);
    } else {
        file.line("# driver: { kind: ssh }           # default: apply prints a script for each step on a machine");
    }

    let has_read_all = hosts.0.iter().all(|site| site.facts().is_ok());
    let offered = if reached.is_some() && has_read_all && record.is_some() {
        HostEnv::on_hosts(live, hosts, route, &recorded)
    } else {
        HostEnv::default()
    };
    file.shared_host(hosts, &recorded, &offered);
    // In an outage, an unread host is probably lost.
    file.policy(live, gap.is_some(), !has_read_all && live.serves());
    file.warnings.extend(gap);

    if let Some(stored) = &route.stored {
        let source =
            format!("no member answers, so the list of members is from {}", stored.source());
        file.line(&format!("# Check this list: {}.", Text::from(&source).as_str()));
        let doubt = "it may be stale; `recover` compares it with every disk, and asks every member that one lists";
        file.warnings.push(Code::MemberListFromHosts.warning(source).detail(doubt));
    }

    file.line("members:");
    let mut members = live.members.clone();
    for member in members.iter_mut().filter(|member| member.is_impersonated(&live.members)) {
        (member.name, member.client_urls) = <_>::default();
    }
    members.sort_by_key(|member| (member.name.is_none(), member.name.clone(), member.id));
    for member in &members {
        let facts = hosts.facts_of_member(member.id);
        let settings = &facts.and_then(HostFacts::settings).unwrap_or_default();
        file.member(UnpublishedMember { member, listed: &members, settings });
        file.host(member, route, hosts, &recorded, &offered);
    }

    (file.text, file.warnings)
}

/// The topology file being written, with the names and URLs that it already uses.
#[derive(Default)]
struct TopologyFileWriter {
    text: String,
    warnings: Vec<Finding>,
    names: BTreeSet<Name>,
    urls: BTreeSet<Url>,
    /// The client URLs that several members may share.
    services: BTreeSet<Url>,
}

impl TopologyFileWriter {
    fn line(&mut self, line: &str) {
        self.text.push_str(line);
        self.text.push('\n');
    }

    fn comment(&mut self, indent: &str, words: impl Into<Text>) {
        self.line(&format!("{indent}# {}", words.into().as_str()));
    }

    fn head(&mut self) {
        self.line("# yaml-language-server: $schema=topology.v1.json");
        self.line("# For editors: etcdplan schema topology > topology.v1.json");
        self.line("apiVersion: etcdplan/v2");
    }

    fn cluster(&mut self, live: &Observation, name: Option<&str>) {
        self.line("cluster:");
        match name {
            Some(name) => self.line(&format!("  name: {}", scalar(name))),
            None => {
                self.line(&format!("  name: {PLACEHOLDER_NAME}                # choose a name"));
            }
        }
        if let Some(id) = live.cluster_id.known() {
            self.line(&format!("  id: \"{id}\"          # refuses any other cluster"));
        }
        if let Some(version) = live.members.iter().filter_map(|member| member.version).max() {
            let hint = format!("  # version: \"{version}\"             # pins the etcd version");
            self.line(&hint);
        }
    }

    /// Writes the `connect` section with the options that reached the cluster, so that later commands need only the
    /// file.
    fn connect(&mut self, connect: &Connect, access: &SshAccess) {
        let files = [
            ("caFile", &connect.ca_file),
            ("certFile", &connect.cert_file),
            ("keyFile", &connect.key_file),
            ("user", &connect.user),
            ("passwordFile", &connect.password_file),
        ];

        if access.is_needed()
            || !connect.endpoints.is_empty()
            || files.iter().any(|(_, value)| value.is_some())
        {
            self.line("connect:");
        }

        if access.tunnels {
            self.line(
                "  via: ssh                        # reaches each member through ssh to its host",
            );
        }
        if let Some(alias) = &access.like {
            self.line(&format!(
                "  sshLike: {:<22} # hosts that your ssh configuration lacks are reached like this one",
                scalar(alias)
            ));
        }
        if access.credentials {
            self.line("  credentials: host               # each command reads a client key from a host, with sudo");
        }
        if !connect.endpoints.is_empty() {
            self.line(&format!("  endpoints: {}", list(&connect.endpoints)));
        }
        for (field, value) in files {
            if let Some(value) = value {
                self.line(&format!("  {field}: {}", scalar(value)));
            }
        }
    }

    /// Writes the `policy` section, unless the defaults fit.
    fn policy(&mut self, live: &Observation, may_lack_settings: bool, has_unread_host: bool) {
        let is_even = live.standing().voters.is_multiple_of(2);
        if may_lack_settings || has_unread_host || is_even {
            self.line("policy:");
        }
        if may_lack_settings {
            self.line(
                "  allowReverts: false             # delete this line once host.env has all that \
                 earlier applies set",
            );
        }
        if has_unread_host {
            self.line("  refresh: false                  # a host could not be read; delete this line once all can");
        }
        if is_even {
            self.line("  allowEvenVoters: true           # one voter fewer would tolerate as many failures");
        }
    }

    /// Writes a member's entry, with a comment and a warning if any value is guessed.
    fn member(&mut self, unpublished: UnpublishedMember<'_>) {
        let member = unpublished.member;
        let clients = if member.client_urls.is_empty()
            && let Some(on_host) = unpublished.client_urls_on_host()
        {
            self.own(&on_host)
        } else {
            self.own(&member.client_urls)
        };
        let corrected = unpublished.corrected_peer_urls();
        let peers = self.own(corrected.as_ref().unwrap_or(&member.peer_urls));
        let known_name = member.name.clone().or_else(|| unpublished.name_on_host());
        let name = self.name(member.id, known_name.as_ref());

        let mut guesses = Vec::new();
        if Some(&name) != known_name.as_ref() {
            guesses.push(match &known_name {
                Some(name) => format!("its name `{name}` is invalid or already in use"),
                None if member.endpoint.is_some() => "it has a peer's name".to_owned(),
                None => "it has never started, so it has no name".to_owned(),
            });
        }
        if corrected.is_some() {
            guesses
                .push(format!("it was added at `{}`, which is its client port", member.peer_urls));
        }

        let mut clients = clients.to_vec();
        if clients.is_empty() {
            guesses.push("it advertises no client URL that others can use".to_owned());
            clients.push(unpublished.guessed_client_url());
        } else {
            let is_dropped = |url: &&Url| !url.is_socket() && !clients.contains(url);
            let dropped = member.client_urls.iter().filter(is_dropped);
            guesses.extend(dropped.map(|url| format!("the file cannot list its URL `{url}`")));
        }
        let sockets = member.client_urls.iter().filter(|url| url.is_socket()).cloned();
        let clients: Urls = clients.into_iter().chain(sockets).collect();

        if !guesses.is_empty() {
            let message = format!("the entry of member {} contains guessed values", member.id);
            let help = "correct the entry, and review the plan before you apply it";
            self.warnings
                .push(Code::IncompleteAdoptedEntry.warning(message).details(&guesses).help(help));
            for guess in &guesses {
                self.comment("  ", guess);
            }
            self.comment("  ", help);
        }

        self.line(&format!("  - name: {}", scalar(&name)));
        self.line(&format!("    peerURLs: {}", list(&peers)));
        self.line(&format!("    clientURLs: {}", list(&clients)));
        if member.role == Role::Learner && (member.name.is_some() || member.endpoint.is_some()) {
            self.line("    role: learner");
        }
        // Without a name or a peer URL, only the id identifies the member.
        if known_name.is_none() || peers.is_empty() {
            self.line(&format!("    id: \"{}\"", member.id));
        }
    }

    /// Reserves and returns a name for the entry: the member's own if it is valid and unique, otherwise `member-ID`.
    fn name(&mut self, id: MemberId, known: Option<&Name>) -> Name {
        let own = known.cloned().filter(|name| name.problem().is_none());
        let own = own.filter(|name| !self.names.contains(name));
        let name = own.unwrap_or_else(|| format!("member-{id}").into());
        self.names.insert(name.clone());
        name
    }

    /// Reserves and returns the URLs that an entry can list: valid, not wildcards, and either unused or a shared
    /// service.
    fn own(&mut self, urls: &Urls) -> Urls {
        let is_usable = |url: &Url| Url::parse(url.as_str()).is_ok() && !url.is_wildcard();
        urls.iter()
            .filter(|url| is_usable(url))
            .filter(|url| self.urls.insert((*url).clone()) || self.services.contains(url))
            .cloned()
            .collect()
    }
}

/// Formats text as a YAML scalar, quoted if necessary.
pub(crate) fn scalar(text: &str) -> String {
    // Every JSON string is a valid double-quoted YAML scalar.
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic() || "./".contains(c));
    let words = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"];
    if is_word && text.chars().all(plain) && !words.contains(&&*text.to_lowercase()) {
        text.to_owned()
    } else {
        serde_json::Value::from(text).to_string()
    }
}

fn list(urls: &Urls) -> String {
    let needs_quotes = |url: &Url| url.is_socket() || url.host().contains(':');
    let quoted = |url: &Url| if needs_quotes(url) { scalar(url.as_str()) } else { url.to_string() };
    format!("[{}]", urls.iter().map(quoted).collect::<Vec<_>>().join(", "))
}
