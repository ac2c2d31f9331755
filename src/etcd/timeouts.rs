//! How long etcd may take for each kind of request.

use std::time::Duration;

/// How long a member may take to answer. This is ten times the slowest round trip around the earth. It is also
/// etcd's default election timeout, after which the member's peers give up on it too.
pub(super) const ANSWER: Duration = Duration::from_secs(1);

/// How long one member may take to read or write the lock, or the record of an apply.
pub(super) const KEY: Duration = Duration::from_secs(2);

/// The login timeout. A login takes 60 ms, longer during an election, and never succeeds without a quorum.
pub(super) const LOGIN: Duration = Duration::from_secs(3);

/// The timeout of a membership call. etcd sets none, so without a quorum a call would wait forever. A
/// successful call takes milliseconds, and five seconds is longer than an election.
pub(super) const CHANGE: Duration = Duration::from_secs(5);
