//! Validation beyond types: whether the values are consistent, and whether etcd accepts them.

mod options;
mod provisioning;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::base::finding::Code;
use crate::base::url::{Url, Urls, canonical_host};
use crate::base::version::{Version, unknown};
use crate::model::cluster::member::Role;
use crate::model::cluster::observation::MEMBER_LIMIT;
use crate::model::cluster::quorum::Standing;
use crate::model::etcd_config::{SettingMistake, SettingName};
use crate::model::topology::api_version::{USE_NEWEST, V1};
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::yaml_positions::escaped;
use crate::model::topology::{DriverKind, MemberSpec, Topology, ZoneSpread, clients, identity};

pub(super) use options::options;

/// Refuses a NUL in any text below `at`. No path, argument or variable can hold one.
pub(super) fn no_nul(at: &str, value: &Value, out: &mut TopologyFindings) {
    match value {
        Value::String(text) if text.contains('\0') => {
            let field = at.trim_start_matches('/').replace('/', ".");
            let message = format!("`{field}` contains a NUL character");
            out.report(Code::InvalidFieldValue, [at], message, "delete the `\\0` from the value");
            out.refuse(at);
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                no_nul(&format!("{at}/{index}"), item, out);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                no_nul(&format!("{at}/{}", escaped(name)), field, out);
            }
        }
        _ => {}
    }
}

/// Validates each section of the file.
pub(super) fn parts(file: &Topology, out: &mut TopologyFindings) {
    if file.members.len() > MEMBER_LIMIT {
        let message = format!("no cluster has more than {MEMBER_LIMIT} members");
        return out.report(
            Code::TooManyMembers,
            ["/members#"],
            message,
            "write each cluster into its own file",
        );
    }

    if file.api_version != V1 {
        let message = format!("unknown version `{}` of the format", file.api_version);
        out.report(Code::UnknownApiVersion, ["/apiVersion"], message, USE_NEWEST);
    }
    if file.cluster.name.trim().is_empty() || file.cluster.name.contains(char::is_control) {
        let help = "write a name for the cluster: `name: prod-eu`";
        out.report(Code::InvalidName, ["/cluster/name"], "invalid cluster name", help);
    }

    if let Some(version) = file.cluster.version.filter(|version| version.is_unknown()) {
        let (message, help) = (version.describe_as_unknown(), unknown::use_newer_release());
        out.report(Code::UnknownEtcdVersion, ["/cluster/version"], message, help);
    }

    driver(file, out);
    provisioning::sections(file, out);
    clients::validate(&file.clients, out);
    urls("/connect/endpoints", &file.connect.endpoints, UnixSocketPolicy::Never, out);

    // etcd allows `:` in a name. Without a `passwordFile` it is more likely etcdctl's `name:password`.
    if file.connect.password_file.is_none()
        && let Some(user) = &file.connect.user
        && user.contains(':')
    {
        let help =
            "write the name alone, and the password into ETCDPLAN_PASSWORD or `passwordFile`";
        out.report(
            Code::InvalidName,
            ["/connect/user"],
            "a user's name cannot have `:` without a `passwordFile`",
            help,
        );
    }

    environment("/host", &file.host.env, file, out);
    for (at, member) in members(file) {
        if let Some(problem) = member.name.problem() {
            let help = "write the value of etcd's --name: `name: infra0`";
            out.report(Code::InvalidName, [&format!("{at}/name")], problem, help);
        }
        advertised(&format!("{at}/peerURLs"), &member.peer_urls, UnixSocketPolicy::Never, out);
        advertised(
            &format!("{at}/clientURLs"),
            &member.client_urls,
            UnixSocketPolicy::AfterFirst,
            out,
        );
        let (at, host) = (format!("{at}/host"), &member.host);
        urls(&format!("{at}/listenPeerURLs"), &host.listen_peer_urls, UnixSocketPolicy::Never, out);
        urls(
            &format!("{at}/listenClientURLs"),
            &host.listen_client_urls,
            UnixSocketPolicy::AfterFirst,
            out,
        );
        environment(&at, &host.env, file, out);
    }

    unique(file, out);
}

/// Returns the members, each with its JSON pointer.
fn members(file: &Topology) -> impl Iterator<Item = (String, &MemberSpec)> {
    let members = file.members.iter().enumerate();
    members.map(|(index, member)| (format!("/members/{index}"), member))
}

/// Checks that the `driver` section is complete, and that the file has no settings for a different driver.
fn driver(file: &Topology, out: &mut TopologyFindings) {
    let driver = &file.driver;
    for (section, is_there, kind) in [
        ("ssh", driver.ssh.is_some() && !file.connect.ssh_access().is_needed(), DriverKind::Ssh),
        ("exec", driver.exec.is_some(), DriverKind::Exec),
        ("process", driver.process.is_some(), DriverKind::Process),
    ] {
        if is_there && driver.kind != kind {
            let message = format!("`{section}` belongs to another driver");
            let at = format!("/driver/{section}#");
            out.report(
                Code::InconsistentDriverConfig,
                ["/driver/kind", &at],
                message,
                "delete one of the two",
            );
        }
    }

    if driver.kind == DriverKind::Exec && driver.exec.is_none() {
        let help = "add `exec: { start: [./start.sh], stop: [./stop.sh] }`";
        let message = "the `exec` driver has no programs";
        out.report(Code::InconsistentDriverConfig, ["/driver/kind"], message, help);
    }
    for (name, program) in driver.exec.iter().flat_map(|exec| exec.programs()) {
        if let Some(program) = program {
            command("/driver/exec", name, "action", program, out);
        }
    }

    if driver.kind == DriverKind::Process {
        directories_of_process_driver(file, out);
    }
}

/// Checks that the action or hook `name` in a section begins with a program.
fn command(section: &str, name: &str, kind: &str, words: &[String], out: &mut TopologyFindings) {
    if words.first().is_none_or(String::is_empty) {
        let message = format!("the `{name}` {kind} has no program");
        let help = format!("write a program and its arguments: `{name}: [./{name}.sh]`");
        let at = format!("{section}/{name}/0");
        out.report(Code::InconsistentDriverConfig, [&at], message, help);
    }
}

/// Reports each `dataDir` and `walDir`, because the `process` driver keeps all data below its root.
fn directories_of_process_driver(file: &Topology, out: &mut TopologyFindings) {
    let own =
        members(file).map(|(at, MemberSpec { host, .. })| (at, &host.data_dir, &host.wal_dir));
    let shared = (String::new(), &file.host.data_dir, &file.host.wal_dir);
    for (at, data, wal) in own.chain([shared]) {
        for (name, dir) in [("dataDir", data), ("walDir", wal)] {
            if dir.is_some() {
                let message = format!("the `process` driver has no `{name}`");
                let help = "delete it: data is kept below `process.root`";
                out.report(
                    Code::InconsistentDriverConfig,
                    [&format!("{at}/host/{name}")],
                    message,
                    help,
                );
            }
        }
    }
}

/// Whether a list of URLs may have Unix sockets.
#[derive(Clone, Copy)]
enum UnixSocketPolicy {
    Never,
    /// Sockets are allowed after the first URL, which must name the host.
    AfterFirst,
}

fn urls(at: &str, urls: &Urls, sockets: UnixSocketPolicy, out: &mut TopologyFindings) {
    let is_socket = |index: usize| {
        matches!(sockets, UnixSocketPolicy::AfterFirst)
            && index > 0
            && urls.get(index).is_some_and(Url::is_socket)
    };
    for (index, problem) in urls.problems().filter(|(index, _)| !is_socket(*index)) {
        let help = "write scheme, host and port: http://192.0.2.11:2380";
        let at = format!("{at}/{index}");
        out.report(Code::InvalidUrl, [&at], format!("invalid URL{problem}"), help);
        out.refuse(&at);
    }
}

/// Checks that a list of advertised URLs is not empty, is valid, and has no wildcard address.
fn advertised(at: &str, list: &Urls, sockets: UnixSocketPolicy, out: &mut TopologyFindings) {
    if list.is_empty() {
        let help = "write at least one URL: [http://192.0.2.11:2380]";
        out.report(Code::EmptyUrlList, [at], "empty list", help);
    }
    urls(at, list, sockets, out);
    for (index, url) in list.iter().enumerate().filter(|(_, url)| url.is_wildcard()) {
        let help = "write the address that others connect to; a wildcard address belongs in \
                    `host.listenPeerURLs` and `host.listenClientURLs`";
        let message = format!("invalid URL `{url}`: others cannot reach it");
        out.report(Code::InvalidUrl, [&format!("{at}/{index}")], message, help);
    }
}

/// Checks `host.env` for unknown names, invalid values and reserved variables.
fn environment(
    at: &str,
    env: &BTreeMap<String, String>,
    file: &Topology,
    out: &mut TopologyFindings,
) {
    let has_v2 = env.get("ETCD_ENABLE_V2").is_some_and(|value| value != "false");
    if has_v2 && file.cluster.version >= Some(Version::new(3, 6, 0)) {
        let message = "etcd 3.6 has no v2 API, and does not start on data that contains v2 keys";
        let help = "check each data directory first: `etcdutl check v2store --data-dir DIR`";
        out.report(Code::V2ApiEnabled, [&format!("{at}/env/ETCD_ENABLE_V2#")], message, help);
    }

    for (name, value) in
        env.iter().filter(|(name, value)| !value.is_empty() && identity(name).is_none())
    {
        let (key, at) = (SettingName::from_variable(name), format!("{at}/env/{}", escaped(name)));
        if value.trim_end_matches(['\r', '\n']).contains(['\r', '\n']) {
            let help = "write it on one line, or put it into a file and set its path";
            let message = format!("the value of `{name}` has several lines");
            out.report(Code::InvalidSettingInFile, [&format!("{at}#")], message, help);
        } else if let Some(SettingMistake { problem, remedy }) = SettingMistake::in_name(&key) {
            out.report(Code::UnknownSettingInFile, [&format!("{at}#")], problem, remedy);
        } else if let Some(SettingMistake { problem, remedy }) =
            SettingMistake::in_value(&key, value, file.cluster.version)
        {
            out.report(Code::InvalidSettingValue, [&at], problem, remedy);
        }
    }

    for name in env.keys() {
        let help = match identity(name) {
            Some(instead) => format!("delete it: {instead}"),
            None if name.is_empty() || name.contains(['=', '\0']) => "write a name".to_owned(),
            None => continue,
        };
        let message = format!("the variable `{name}` cannot be set");
        out.report(
            Code::ReservedVariable,
            [&format!("{at}/env/{}#", escaped(name))],
            message,
            help,
        );
    }
}

/// Checks that names, ids, addresses and data directories are unique.
fn unique(file: &Topology, out: &mut TopologyFindings) {
    let names = members(file).map(|(at, member)| {
        let name = &*member.name;
        (name, format!("{at}/name"), format!("the name `{name}`"))
    });
    once(Code::DuplicateMemberName, names, "give one of them another name", out);

    let ids = members(file).filter_map(|(at, member)| {
        let id = member.id?;
        Some((id, format!("{at}/id"), format!("the id {id}")))
    });
    once(Code::DuplicateMemberId, ids, "delete one of the two", out);

    let services = &file.services();
    let addresses = members(file).flat_map(|(at, member)| {
        let lists = [("peerURLs", &member.peer_urls), ("clientURLs", &member.client_urls)];
        lists.into_iter().flat_map(move |(field, urls)| {
            let at = format!("{at}/{field}");
            let urls = urls
                .iter()
                .enumerate()
                .filter(|(_, url)| !services.contains(url) && !url.is_socket());
            urls.map(move |(index, url)| {
                let address = (url.canonical_host(), url.port());
                let called = format!("the address of {url}");
                (address, format!("{at}/{index}"), called)
            })
        })
    });
    let help = "give each peer URL and each client URL its own address or port";
    once(Code::DuplicateAddress, addresses, help, out);

    let directories = members(file).filter_map(|(at, member)| {
        let host = &member.host;
        let (at, dir) = match (&host.data_dir, &file.host.data_dir) {
            (Some(dir), _) => (format!("{at}/host/dataDir"), dir),
            (None, Some(dir)) => (format!("{at}/name"), dir),
            (None, None) => return None,
        };
        let place = (canonical_host(member.address()), Path::new(dir).components().collect());
        Some((place, at, format!("the data directory {dir} of one host")))
    });
    let help = "write another `host.dataDir`, or `host.address` where these are two machines";
    once::<(String, PathBuf)>(Code::DuplicateDataDir, directories, help, out);
}

/// Reports duplicate values. Each item is (value, JSON pointer, description).
fn once<K: Ord>(
    code: Code,
    values: impl Iterator<Item = (K, String, String)>,
    help: &str,
    out: &mut TopologyFindings,
) {
    let mut first_uses: BTreeMap<K, String> = BTreeMap::new();
    for (value, at, called) in values {
        match first_uses.get(&value) {
            Some(first) => out.report(code, [first, &at], format!("{called} is used twice"), help),
            None => drop(first_uses.insert(value, at)),
        }
    }
}

/// Checks for an odd number of voters, spread over zones. Runs only if the file parsed without errors.
pub(super) fn voters(file: &Topology, out: &mut TopologyFindings) {
    let (voters, learners): (Vec<_>, Vec<_>) =
        members(file).partition(|(_, member)| member.role == Role::Voter);
    let count = voters.len();
    if count == 0 {
        let help = "make at least one member a voter, which is the default role";
        out.report(Code::NoVoterInFile, ["/members#"], "the file has no voter", help);
    } else if count.is_multiple_of(2) && !file.policy.allow_even_voters {
        let (less, more) = (count - 1, count + 1);
        let message =
            format!("an even number of voters: {count} tolerate no more failures than {less}");
        let help = format!("use {less} or {more}, or set `policy.allowEvenVoters: true`");
        out.report(Code::EvenVoterCount, ["/members#"], message, help);
    }

    if let [(first, _), (second, _), ..] = learners.as_slice() {
        let help = "etcd allows one learner at a time, unless --max-learners says more";
        let message = "more than one member stays a learner";
        let (first, second) = (format!("{first}/role"), format!("{second}/role"));
        out.report(Code::SeveralPermanentLearners, [&first, &second], message, help);
    }

    zones(file, &voters, out);
}

/// Checks that losing one zone would not lose quorum, as `policy.zoneSpread` asks.
fn zones(file: &Topology, voters: &[(String, &MemberSpec)], out: &mut TopologyFindings) {
    let is_required = match file.policy.zone_spread {
        ZoneSpread::Off => return,
        ZoneSpread::Warn => false,
        ZoneSpread::Require => true,
    };

    let mut zones: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (at, member) in voters {
        match &member.zone {
            Some(zone) => zones.entry(zone).or_default().push(at),
            None if is_required => {
                let message = format!("`{}` has no zone", member.name);
                let help = "write `zone:` into every voter, or set `policy.zoneSpread: warn`";
                out.report(Code::ZoneSpreadRequired, [&format!("{at}/name")], message, help);
            }
            None => {}
        }
    }

    // A file with a single zone is not trying to spread voters, so check it only if that is required.
    if zones.len() < 2 && !is_required {
        return;
    }

    let (code, all) = (
        if is_required { Code::ZoneSpreadRequired } else { Code::ZoneLossBreaksQuorum },
        voters.len(),
    );
    for (zone, members) in zones {
        if let [first, ..] = members.as_slice()
            && !(Standing { voters: all, healthy: all - members.len() }).has_quorum()
        {
            let count = members.len();
            let message =
                format!("zone `{zone}` has {count} of {all} voters: losing it loses quorum");
            let help = "use three zones or more, or set `policy.zoneSpread: off`";
            out.report(code, [&format!("{first}/zone")], message, help);
        }
    }
}
