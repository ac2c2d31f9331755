//! Reads and writes `etcdplan/last-apply`. Under an alarm, the record waits on this machine.

mod noted_starts;

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::live::backend::records::deferred::{self, DeferredWrites};
use crate::live::backend::{Etcd, Keys};
use crate::live::etcd::{is_auth_error, key_unavailable};
use crate::model::cluster::observation::{Disturbance, LastApply, Observation};
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::model::record::Record;
use crate::model::record::intent::LAST_APPLY_KEY;
use crate::model::record::last_change::{ApplyOutcome, CiRun};
use crate::model::record::stored::{self, apply_in};

pub(crate) use noted_starts::{forget_begun, has_noted_starts, note_begun, note_start};

/// Where a record has been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordDestination {
    InCluster,
    /// An alarm blocks writes, so the record waits on this machine.
    Deferred,
}

/// Reads the newest record: the cluster's, or the one that waits on this machine.
pub(crate) async fn read(etcd: &impl Etcd, live: &Observation) -> Record {
    // Do not prolong an outage by requesting a key that the observation did not find.
    if live.leader.is_none() && live.last_apply.is_none() {
        return Record::default();
    }

    let unread = |why| Record { unread: Some(why), ..Record::default() };
    let present = match Box::pin(in_cluster(etcd, live)).await {
        Ok(present) => present,
        Err(why) if is_auth_error(&why) => return unread(UnreadKeys::Denied(why.into())),
        Err(why) => return unread(UnreadKeys::Failed(why.into())),
    };
    let deferred = match DeferredWrites::parse(etcd, live) {
        Ok(deferred) => deferred,
        Err(why) => return unread(UnreadKeys::DamagedLocally(why.into())),
    };
    let waiting = deferred.value(LAST_APPLY_KEY, present.as_deref()).map(str::as_bytes);
    let Some(newest) = waiting.or(present.as_deref()) else { return Record::default() };
    let mut record = match stored::parse(newest, live) {
        Ok(record) => record,
        Err(why) => return unread(UnreadKeys::Damaged(why.into())),
    };

    // A run on another machine cannot know of the starts that only this one has recorded.
    let outdated = deferred.last_value(LAST_APPLY_KEY).filter(|_| waiting.is_none());
    if let Some(own) = outdated.and_then(|value| stored::parse(value.as_bytes(), live).ok()) {
        noted_starts::merge(&mut record.settings, &own.settings);
    }
    noted_starts::merge(&mut record.settings, &noted_starts::read(&deferred));
    record
}

/// Like [`read`], for a plan or a run. Fails if the cluster shows an unfinished apply, and has not answered with its
/// record.
pub(crate) async fn read_with_intent(
    etcd: &impl Etcd,
    live: &Observation,
) -> Result<Record, Finding> {
    let mut record = read(etcd, live).await;
    match noted_starts::begun(etcd, live, &record).filter(|_| live.leader.is_some()) {
        Some(noted) if record.intent.is_some() && noted.only_ends_outage() => {
            record.starts_in_outage = Some(noted);
        }
        Some(noted) => record.intent = Some(noted),
        None => {}
    }
    if let Some(UnreadKeys::Failed(why) | UnreadKeys::Denied(why)) = &record.unread
        && live.last_apply.as_ref().is_some_and(|last| !last.finished)
        // The CORRUPT alarm also blocks reads, and must not block its own remedy.
        && DeferredWrites::load(etcd, live).last_value(LAST_APPLY_KEY).is_none()
    {
        return Err(Code::LastApplyUnreadable
            .not_yet("cannot read the record of the unfinished apply")
            .detail(why.as_str())
            .help(HintTask::Repeat.say("run the same command again")));
    }
    Ok(record)
}

/// Sets an observation's last apply to the one that waits on this machine, unless the cluster has a newer one.
pub(crate) async fn with_deferred(etcd: &impl Etcd, mut live: Observation) -> Observation {
    let deferred = DeferredWrites::load(etcd, &live);
    let waiting = deferred.last_value(LAST_APPLY_KEY).and_then(|it| apply_in(it.as_bytes()));
    let Some(waiting) = waiting else { return live };

    let counts = match in_cluster(etcd, &live).await {
        Ok(present) => deferred.value(LAST_APPLY_KEY, present.as_deref()).is_some(),
        Err(_) => live.last_apply.iter().all(|last| last.raft_index < waiting.raft_index),
    };
    if counts {
        live.last_apply = Some(waiting);
    }
    live
}

/// Begins the record of an apply on this machine. Once it has finished, `outline` says what it did.
pub(crate) fn of_apply(
    etcd: &impl Etcd,
    plan_id: &str,
    live: &Observation,
    ci: Option<CiRun>,
    outline: Option<String>,
) -> Record {
    let (finished, raft_index) = (outline.is_some(), live.raft_index.unwrap_or_default());
    let finished_at = finished.then(|| etcd.date().into());
    let (plan_id, by) = (plan_id.into(), etcd.holder().into());
    Record {
        apply: Some(LastApply { plan_id, by, raft_index, finished }),
        outcome: ApplyOutcome { finished_at, summary: outline.map(Into::into), ci },
        ..Record::default()
    }
}

/// Replaces the record with that of another apply, or of the same one later.
pub(crate) async fn write(
    etcd: &impl Etcd,
    live: &Observation,
    record: Record,
) -> Result<RecordDestination, Finding> {
    let destination = put(etcd, live, record).await?;
    forget_begun(etcd, live);
    Ok(destination)
}

async fn put(
    etcd: &impl Etcd,
    live: &Observation,
    record: Record,
) -> Result<RecordDestination, Finding> {
    // A reboot must not be repeated from any machine, so only the cluster's own record will do.
    let may_wait = record.intent.iter().all(|intent| intent.reboots.0.is_empty());
    let value = stored::print(record, live);
    // Under an alarm, a write that times out would have been rejected. An older record may wait here already.
    let is_futile = |failure: &Finding| {
        failure.is(Code::CannotAcquireLock) && live.disturbances.contains_key(&Disturbance::NoSpace)
    };

    let destination = match etcd.write_key(LAST_APPLY_KEY, &value).await.map_err(key_unavailable) {
        Ok(()) => {
            deferred::remove(etcd, live, LAST_APPLY_KEY);
            RecordDestination::InCluster
        }
        Err(failure) if may_wait && (failure.is(Code::AlarmBlocksWrite) || is_futile(&failure)) => {
            let present = in_cluster(etcd, live).await.map_err(|_| failure)?;
            deferred::add(etcd, live, LAST_APPLY_KEY, value, present.as_deref())?;
            RecordDestination::Deferred
        }
        Err(failure) => return Err(failure),
    };
    noted_starts::forget(etcd, live);
    Ok(destination)
}

/// Changes a part of the record, and leaves the rest as it is. A record that cannot be read is left alone.
pub(crate) async fn update(
    etcd: &impl Etcd,
    live: &Observation,
    edit: impl FnOnce(&mut Record),
) -> Result<RecordDestination, Finding> {
    let mut record = read(etcd, live).await;
    if let Some(refusal) = record.unread.as_ref().and_then(UnreadKeys::refusal) {
        return Err(refusal);
    }
    edit(&mut record);
    Box::pin(put(etcd, live, record)).await
}

/// The error is etcd's message.
async fn in_cluster(etcd: &impl Etcd, live: &Observation) -> Result<Option<Vec<u8>>, String> {
    let mut found = etcd.read_keys(Keys::One(LAST_APPLY_KEY), live.standing().has_quorum()).await?;
    Ok(found.remove(LAST_APPLY_KEY))
}
