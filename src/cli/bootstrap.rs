//! `--bootstrap`, when no member answers: the evidence for a new cluster, and its plan.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::base::amount::now;
use crate::base::finding::Finding;
use crate::cli::file::Wanted;
use crate::evidence::hosts::HostSection;
use crate::plan::document::Document;
use crate::plan::preflight::review;
use crate::plan::{PlanOptions, bootstrap};
use crate::topology::Topology;

pub(super) async fn plan(wanted: &Wanted) -> Result<Document, Vec<Finding>> {
    let Wanted { source, topology, extra_policy, warnings, .. } = wanted;
    let options = PlanOptions {
        source: source.clone(),
        warnings: warnings.clone(),
        ..PlanOptions::default()
    };
    let plan = bootstrap::plan(topology, &now(), &options).with_policy(extra_policy);
    if !plan.applyable {
        return Ok(plan);
    }
    let mut machines = wanted.machines()?;
    let (hosts, listening) = tokio::join!(machines.hosts(&plan.base), listening(topology));
    let plan = plan.with_findings(listening);
    let Some(sites) = hosts else {
        let (Ok(findings) | Err(findings)) = machines.check(&plan).await;
        return Ok(plan.with_findings(findings));
    };
    let review = review(&plan, &sites, None);
    Ok(plan.with_hosts(HostSection { sites, settings: review.settings }, review.findings))
}

/// An etcd without a leader accepts connections, and answers nothing.
async fn listening(topology: &Topology) -> Vec<Finding> {
    let services = topology.services();
    let own = topology.members.iter().flat_map(|it| it.peer_urls.iter().chain(&it.client_urls));
    let attempts = own.filter(|url| !services.contains(url)).map(async |url| {
        let connection = TcpStream::connect((url.host(), url.port()?));
        timeout(Duration::from_secs(1), connection).await.ok()?.ok().map(|_| url)
    });
    let open: Vec<_> = join_all(attempts).await.into_iter().flatten().collect();
    let finding = Finding::refusal("E0542", "something listens where the new cluster is to run")
        .details(open.iter().map(|url| format!("`{url}` accepts connections")))
        .help("if it is an etcd that has lost its quorum: `etcdplan recover`");
    if open.is_empty() { Vec::new() } else { vec![finding] }
}
