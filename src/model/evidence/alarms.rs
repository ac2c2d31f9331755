//! Which member an alarm names.

use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::Disturbance;

/// An active alarm.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberAlarm {
    /// The type of alarm: `NoSpace` or `Corrupt`.
    pub kind: Disturbance,
    /// The member that the alarm names, or `None` if that member is not listed or etcd did not name one.
    pub member: Option<MemberId>,
}
