//! `etcdplan adopt`: writes the topology file of a running cluster.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::base::url::Urls;
use crate::cli::console::Console;
use crate::cli::hosts::{self, HostSource};
use crate::cli::{Exit, args, block_on, file};
use crate::gather::look::look;
use crate::live::backend::records::last_apply;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::discovered_route::DiscoveredRoute;
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::settings_record::SettingsRecord;
use crate::report::adopt::{self, ReachedHosts};
use crate::report::counted;

/// Runs `etcdplan adopt`: writes a topology file for a live or recorded cluster.
pub(crate) fn adopt(args: &args::AdoptArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let (live, record, route) = match &args.live {
        Some(recording) => {
            let Recording { live, evidence } = file::observation(recording)?;
            let record = SettingsRecord {
                given: evidence.settings,
                cluster_name: evidence.cluster_name,
                ..SettingsRecord::default()
            };
            (live, evidence.unread_keys.is_none().then_some(record), DiscoveredRoute::default())
        }
        None => block_on(observe_for_adoption(args, console))?,
    };

    let mut connect = args.connection.connect(&route.access)?;
    let mut ssh = args.login.ssh.settings();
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

    let sites = if args.login.hosts || route.access.tunnels {
        Some(block_on(hosts_to_adopt(&args.login, &live, &route, console))?)
    } else {
        None
    };

    // With tunnels, omit the endpoints: every command would try to log in to them, long after their members have left.
    // Only a single-member cluster needs one, to be found while it moves.
    if route.access.tunnels && live.members.len() > 1 {
        connect.endpoints = Urls::default();
    } else if sites.is_some() {
        let answered = live.members.iter().filter_map(|member| member.endpoint.as_ref());
        let all: BTreeSet<_> = connect.endpoints.iter().chain(answered).cloned().collect();
        connect.endpoints = all.into_iter().collect();
    }

    let reached = sites.as_ref().map(|hosts| ReachedHosts { ssh: &ssh, hosts });
    // Without a quorum, a member may answer with an outdated record.
    let is_current = args.live.is_some() || live.serves();
    let (text, warnings) = adopt::topology_file(
        &live,
        record.as_ref().filter(|_| is_current).map(|record| &record.given),
        args.name.as_deref().or_else(|| recorded_name(record.as_ref()?)),
        &connect,
        &route,
        reached,
    );

    console.report(&warnings);
    for (host, server) in sites.iter().flat_map(MemberSites::api_servers) {
        let with = server.client_certificate.map_or_default(|file| format!(" with `{file}`"));
        let urls = server.etcd_servers;
        console.note(format!("The Kubernetes API server on `{host}` uses `{urls}`{with}."));
    }

    let Some(path) = &args.out else { return console.print(&text) };
    if args.force {
        file::replace(path, &text, 0o666)?;
    } else {
        file::create(path, &text, 0o666)?;
    }

    let unseen =
        sites.iter().flat_map(|hosts| &hosts.0).filter(|site| site.facts().is_err()).count();
    let has_quorum = route.stored.is_none() && live.serves();
    if unseen > 0 {
        let next = if has_quorum {
            ". To add them, fix the warnings above, delete the file, and run this again"
        } else {
            ", but is enough to diagnose the outage"
        };
        console.note(format!("The file lacks the details of {}{next}.", counted(unseen, "host")));
    }

    let path = path.to_string_lossy();
    let members = counted(live.members.len(), "member");
    console.note(format!("Wrote `{path}`, with {members}."));
    // Without a quorum, a plan could only say that the cluster is down.
    let next = if has_quorum { "plan" } else { "doctor --hosts" };
    console.note(format!("Next: `etcdplan {next} -f {}`", shell_words::quote(&path)));
    Ok(Exit::Done)
}

/// Returns the observed cluster, the record of its settings and name if readable, and the route by which it was
/// reached. If no member answers, uses the member list stored on a host.
async fn observe_for_adoption(
    args: &args::AdoptArgs,
    console: Console,
) -> Result<(Observation, Option<SettingsRecord>, DiscoveredRoute), Vec<Finding>> {
    let (cluster, route) = args.connection.reach(None, &args.login.ssh, true, console).await?;
    let observing = async {
        let cluster = cluster?;
        let live = look(&cluster).await?;
        let record = last_apply::read(&cluster, &live).await.known_settings().ok();
        Ok::<_, Vec<Finding>>((live, record))
    };

    match (observing.await, &route.stored) {
        (Ok((live, record)), _) => Ok((live, record, DiscoveredRoute { stored: None, ..route })),
        (Err(why), Some(stored)) if why.iter().all(hosts::may_be_outage) => {
            Ok((stored.observation(), None, route))
        }
        (Err(why), _) => Err(why),
    }
}

/// Returns the cluster's recorded name, so that applying the new file renames nothing. Others can write the record, so
/// a name that is blank or needs escaping is ignored.
fn recorded_name(record: &SettingsRecord) -> Option<&str> {
    let name = record.cluster_name.as_deref()?;
    (!name.trim().is_empty() && Text::from(name).as_str() == name).then_some(name)
}

/// Inspects the hosts at the addresses in the new file. Fails if none can be inspected, because the file's driver would
/// not work.
async fn hosts_to_adopt(
    login: &args::HostLoginFlags,
    live: &Observation,
    route: &DiscoveredRoute,
    console: Console,
) -> Result<MemberSites, Vec<Finding>> {
    let endpoints = &Urls::default();
    let dialer = &Arc::default();
    let source =
        HostSource { login, wanted: None, route, endpoints, skips_unlisted: true, dialer, console };
    let hosts = source.facts(live).await?;
    let failures: Vec<_> = hosts.0.iter().filter_map(|site| site.facts().err()).cloned().collect();
    if failures.len() == hosts.0.len() { Err(failures) } else { Ok(hosts) }
}
