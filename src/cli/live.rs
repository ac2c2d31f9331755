//! Looking at a live cluster, and the commands that write it down: `observe` and `adopt`.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use futures_util::future::{join, join_all};
use tokio::net::lookup_host;
use tokio::time::{Instant, sleep, timeout};

use crate::base::finding::{Finding, Severity, code};
use crate::base::url::Url;
use crate::cli::console::Console;
use crate::cli::file::{self, Wanted};
use crate::cli::{Exit, args, block_on, hosts};
use crate::cluster::member::Health;
use crate::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::etcd::Cluster;
use crate::evidence::features::Features;
use crate::evidence::hosts::Hosts;
use crate::evidence::recording::{Evidence, Recording};
use crate::report::adopt::{self, Reached};
use crate::topology::{Connect, Ssh};

/// How long an election may take. A voter waits up to two election timeouts, each 1 s by default and 5 s in
/// deployments tuned for slow disks.
const ELECTION: Duration = Duration::from_secs(12);

/// How long a member may take to start, and the others to connect to it.
pub(super) const START: Duration = Duration::from_secs(3);

/// Looks at a cluster for a read-only command. The caller does not retry, so every finding is an error.
pub(super) async fn look(cluster: &Cluster) -> Result<Observation, Vec<Finding>> {
    let as_error = |finding| Finding { severity: Severity::Error, ..finding };
    let live = look_until_settled(cluster, Instant::now()).await;
    live.map_err(|findings| findings.into_iter().map(as_error).collect())
}

/// Repeats the look, for a limited time, while members are starting, connecting or electing a leader. That
/// time counts from when the command `began`.
pub(super) async fn look_until_settled(
    cluster: &Cluster,
    began: Instant,
) -> Result<Observation, Vec<Finding>> {
    loop {
        let mut look = cluster.look().await;
        if look.as_ref().is_err_and(|why| why.iter().any(|it| it.severity == Severity::NotYet)) {
            // Retry once: behind a load balancer, the next connection may reach a responsive member.
            look = cluster.look().await;
        }
        let mut live = look?;
        let (waited, has_quorum) = (began.elapsed(), live.standing().has_quorum());
        // A starting member runs but does not answer yet, or its peers have not connected to it yet.
        let starts = |it: &LiveMember| it.connected || it.health == Health::Isolated;
        let is_starting = waited < START && (!has_quorum || live.members.iter().any(starts));
        let is_electing =
            waited < ELECTION && live.disturbances.contains_key(&Disturbance::Election);
        if !is_starting && !is_electing {
            // If the quorum is still missing after this long, the cause is not an election.
            if !has_quorum {
                live.disturbances.remove(&Disturbance::Election);
            }
            return Ok(live);
        }
        sleep(ELECTION / 40).await;
    }
}

/// A look for planning. It also resolves host names, because two names may point to one machine.
pub(super) async fn look_for(
    wanted: Option<&Wanted>,
    cluster: &Cluster,
) -> Result<Recording, Vec<Finding>> {
    let began = Instant::now();
    let live = match look(cluster).await {
        Ok(live) => live,
        Err(why) => return look_during_move(wanted, why).await,
    };
    let certificates = cluster.certificates(&live, wanted.map(|it| &it.topology), began.elapsed());
    let (certificates, data) = join(certificates, cluster.compare(&live)).await;
    let evidence = Evidence {
        databases: cluster.databases(),
        data,
        certificates,
        removed_corrupt: cluster.removed_corrupt(&live).await,
        intent: cluster.intent(&live).await?,
        hosts: None,
        features: match wanted.and_then(|wanted| wanted.topology.cluster.version) {
            Some(version) => cluster.features(&live, version).await,
            None => Features::default(),
        },
    };
    let entries = wanted.iter().flat_map(|wanted| &wanted.topology.members);
    let entries = entries.flat_map(|member| [&member.peer_urls, &member.client_urls]);
    let urls = live.members.iter().flat_map(|member| [&member.peer_urls, &member.client_urls]);
    let names: BTreeSet<_> = urls.chain(entries).flatten().map(Url::canonical_host).collect();
    let names = names.into_iter().filter(|host| host.parse::<IpAddr>().is_err());
    let answers = join_all(names.map(async |name| {
        let found = timeout(Duration::from_secs(3), lookup_host((&*name, 0))).await.ok()?.ok()?;
        let found = found.map(|found| found.ip().to_canonical().to_string()).collect();
        Some((name, found))
    }));
    let addresses = answers.await.into_iter().flatten().collect();
    let mut now = Recording { live: Observation { addresses, ..live }, evidence };
    if let Some(wanted) = wanted.filter(|wanted| hosts::are_needed(wanted, &now)) {
        now.evidence.hosts = hosts::for_plan(wanted, &now).await?;
    }
    Ok(now)
}

/// Nobody answers while the only voter is down for a move. Its new host then has the last look.
async fn look_during_move(
    wanted: Option<&Wanted>,
    why: Vec<Finding>,
) -> Result<Recording, Vec<Finding>> {
    let is_silent = why.iter().all(|it| it.code == code::NO_ANSWER);
    let Some(wanted) = wanted.filter(|_| is_silent) else { return Err(why) };
    match Box::pin(wanted.machines()?.recorded_outage()).await {
        Ok(recorded) => recorded.ok_or(why),
        Err(unread) => Err([why, vec![unread]].concat()),
    }
}

/// `etcdplan observe`: the live cluster as a file for `plan --live`.
pub(super) fn observe(args: &args::Observe, console: Console) -> Result<Exit, Vec<Finding>> {
    let wanted = args.cluster.file.as_deref().map(file::topology).transpose()?;
    let cluster = args.cluster.connection.cluster(wanted.as_ref())?;
    let live = block_on(async {
        let mut live = look_for(wanted.as_ref(), &cluster).await?;
        if args.check_data {
            live.evidence.data = cluster.verify(&live.live).await.comparison;
        }
        if let Some(wanted) = wanted.as_ref().filter(|_| args.check_hosts) {
            let seen = hosts::for_plan(wanted, &live).await?;
            live.evidence.hosts = Some(seen.ok_or_else(|| hosts::needs_ssh("--check-hosts"))?);
        }
        Ok(live)
    })?;
    console.print_json(&live.to_json())
}

/// `etcdplan adopt`: the live cluster as a topology file.
pub(super) fn adopt(args: &args::Adopt, console: Console) -> Result<Exit, Vec<Finding>> {
    let live = match &args.live {
        Some(recording) => file::observation(recording)?.live,
        None => block_on(look(&args.connection.cluster(None)?))?,
    };
    let mut connect = args.connection.connect()?;
    let mut ssh =
        Ssh { user: args.login.ssh_user.clone(), config_file: args.login.ssh_config.clone() };
    // Paths in a topology file are relative to the file, but flags are relative to the working directory.
    if args.out.as_deref().and_then(Path::parent).is_some_and(|folder| folder != Path::new("")) {
        let paths = [
            &mut connect.ca_file,
            &mut connect.cert_file,
            &mut connect.key_file,
            &mut ssh.config_file,
        ];
        for path in paths.into_iter().flatten() {
            *path = hosts::whole_path(path)?;
        }
    }
    let seen =
        args.login.hosts.then(|| block_on(hosts_to_adopt(&args.login, &live))).transpose()?;
    if seen.is_some() {
        let answered = live.members.iter().filter_map(|member| member.endpoint.as_ref());
        let all: BTreeSet<_> = connect.endpoints.iter().chain(answered).cloned().collect();
        connect.endpoints = all.into_iter().collect();
    }
    let reached = seen.as_ref().map(|hosts| Reached { ssh: &ssh, hosts });
    let (text, warnings) = adopt::adopt_with_hosts(&live, args.name.as_deref(), &connect, reached);
    console.report(&warnings);
    let Some(path) = &args.out else { return console.print(&text) };
    if args.force {
        file::replace(path, &text, 0o666)?;
        return Ok(Exit::Done);
    }
    let mut options = OpenOptions::new();
    let written = options.write(true).create_new(true).open(path);
    // A partial file would block the next attempt.
    let written = written.and_then(|mut new| {
        new.write_all(text.as_bytes()).inspect_err(|_| drop(fs::remove_file(path)))
    });
    written.map_err(|error| file::unwritable(path, &error))?;
    Ok(Exit::Done)
}

/// Looks at the hosts by the addresses that the new file gives them. If none is seen, its driver would not work.
async fn hosts_to_adopt(login: &args::Login, live: &Observation) -> Result<Hosts, Vec<Finding>> {
    let (text, _) = adopt::adopt(live, None, &Connect::default());
    let wanted = file::parse_topology("-".to_owned(), text.as_bytes()).ok();
    let hosts = hosts::of_members(login, wanted.as_ref(), live).await?;
    let failures: Vec<_> = hosts.0.iter().filter_map(|site| site.facts().err()).cloned().collect();
    if failures.len() == hosts.0.len() { Err(failures) } else { Ok(hosts) }
}
