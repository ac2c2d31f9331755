//! Compaction, defragmentation and disarming of alarms. etcd serves all three even while it refuses writes.

use std::collections::BTreeSet;
use std::time::Duration;

use etcd_client::{
    AlarmAction, AlarmMember, AlarmOptions, AlarmType, Client, CompactionOptions, Error,
};
use futures_util::future::join_all;

use super::connect::PageEncoding;
use super::login::is_auth_error;
use super::membership_calls::not_done_yet;
use super::metrics::Metrics;
use super::{Cluster, error_message, is_late, timeouts};
use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::op::{AlarmKind, Op};
use crate::model::evidence::databases::Databases;

impl Cluster {
    /// Returns the status of each member's database in the last observation.
    pub(crate) fn databases(&self) -> Databases {
        self.state().databases.clone()
    }

    /// Whether a member at any configured URL is defragmenting. Such a member answers few other requests, so this reads
    /// the metrics.
    pub(crate) async fn is_defragmenting(&self) -> bool {
        self.forget_pages();
        let urls: BTreeSet<_> = self.settings.urls().collect();
        let pages =
            join_all(urls.into_iter().map(|url| self.metrics(url, PageEncoding::Gzip))).await;
        pages.iter().flatten().any(Metrics::is_defragmenting)
    }

    /// Compacts, and waits until every healthy voter has deleted the history, because a defragmentation would copy
    /// whatever is left.
    ///
    /// The call is sent to each of them: etcd waits only for the member that serves it, and does so even if the
    /// revision is already compacted.
    pub(crate) async fn compact(
        &self,
        live: &Observation,
        action: &Action,
        revision: u64,
        limit: Duration,
    ) -> Result<(), Finding> {
        let compact = async |mut client: Client| {
            client
                .compact(revision.cast_signed(), Some(CompactionOptions::new().with_physical()))
                .await
        };

        let healthy = live.voters().filter(|voter| voter.health == Health::Healthy);
        for endpoint in healthy.filter_map(|voter| voter.endpoint.as_ref()) {
            match self.ask(endpoint, limit, compact).await {
                Err(error) if !error_message(&error).ends_with("has been compacted") => {
                    return Err(failure(action, &error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Defragments a member. The member continues even if the caller stops waiting.
    pub(crate) async fn defragment(
        &self,
        member: Option<&LiveMember>,
        action: &Action,
        limit: Duration,
    ) -> Result<(), Finding> {
        let endpoint = member.and_then(|member| member.endpoint.as_ref());
        let silent = || Code::OutcomeUnknown.not_yet(format!("{} does not answer", action.member));
        let defragment = async |mut client: Client| client.defragment().await;
        let endpoint = endpoint.ok_or_else(silent)?;
        let Err(error) = self.ask(endpoint, limit, defragment).await else { return Ok(()) };

        // The backup may have begun after the last observation.
        let page = self.metrics(endpoint, PageEncoding::Gzip).await;
        let cause = page.filter(Metrics::streams_backup).map(|_| {
            format!(
                "a client is reading a backup from {}, which blocks the defragmentation",
                action.member
            )
        });
        Err(failure(action, &error).details(cause))
    }

    /// The size of a member's database file, and how much of it is in use.
    pub(crate) async fn database_sizes(&self, member: &LiveMember) -> Option<(Size, Size)> {
        let status = self.status(member.endpoint.as_ref()?).await.ok()?;
        Some((Size(status.db_size.cast_unsigned()), Size(status.db_size_in_use.cast_unsigned())))
    }

    /// Deactivates an alarm for every member that it names. CORRUPT stays active for members that are still
    /// listed.
    pub(crate) async fn disarm(
        &self,
        live: &Observation,
        action: &Action,
        alarm: AlarmKind,
    ) -> Result<(), Finding> {
        let kind = match alarm {
            AlarmKind::NoSpace => AlarmType::Nospace,
            AlarmKind::Corrupt => AlarmType::Corrupt,
        };

        let disarmed = self.ask_any(timeouts::CHANGE, async |mut client: Client| {
            let active = client.alarm(AlarmAction::Get, kind, None).await?;
            let named = active.alarms().iter().filter(|entry| entry.alarm() == kind);
            let stays =
                |id: &u64| alarm == AlarmKind::Corrupt && live.member(MemberId(*id)).is_some();
            let (staying, ending): (Vec<_>, Vec<_>) =
                named.map(AlarmMember::member_id).partition(stays);
            for id in ending {
                let mut options = AlarmOptions::new();
                options.with_member(id);
                client.alarm(AlarmAction::Deactivate, kind, Some(options)).await?;
            }
            Ok(staying.is_empty())
        });

        let is_over = disarmed.await.map_err(|error| failure(action, &error))?;
        if is_over { Ok(()) } else { Err(Disturbance::Corrupt.finding()) }
    }
}

/// Builds the finding for a failed maintenance or downgrade call.
///
/// An interrupted or late call gets a *not yet*, and is sent again. A refused call, as on a full disk, is not repeated,
/// nor is a compaction or defragmentation that timed out.
pub(super) fn failure(action: &Action, error: &Error) -> Finding {
    let message = error_message(error);
    let code =
        if let Error::GRpcStatus(status) = error { status.code() } else { tonic::Code::Unknown };
    if is_late(error) && matches!(action.op(), Op::Compact { .. } | Op::Defragment { .. }) {
        return Code::OutcomeUnknown.error(format!("{} is not done yet: {message}", action.doing()))
            .detail("etcd continues the operation in the background; `--step-timeout` sets how long etcdplan waits");
    }

    let is_cut_off = matches!(
        code,
        tonic::Code::DeadlineExceeded | tonic::Code::Unavailable | tonic::Code::Cancelled
    );
    if is_cut_off || message.contains("transport error") {
        return not_done_yet(&message);
    }

    let refusal = Code::RefusedByEtcd
        .refusal(format!("etcd refuses the request for {}: {message}", action.doing()));
    if is_auth_error(&message) {
        refusal.help(StockHint::LogInAsRoot)
    } else if matches!(action.op(), Op::Defragment { .. })
        && message.contains("no space left on device")
    {
        refusal.detail("its disk needs room for a second copy of the data in use")
    } else {
        refusal
    }
}
