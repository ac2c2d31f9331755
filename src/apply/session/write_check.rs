//! Checks that a member accepts writes. With a bad request limit, etcd serves reads and rejects every write.

use std::time::Duration;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::run::{interrupted, out_of_time};
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding};
use crate::live::backend::{Backend, Etcd as _, WriteError};
use crate::model::cluster::member::Role;
use crate::model::cluster::observation::LiveMember;
use crate::model::record::intent::LAST_APPLY_KEY;

/// The pause before a write is retried.
const RETRY: Duration = Duration::from_millis(250);

/// The state of a member's write check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum WriteCheck {
    #[default]
    Due,
    Failing {
        since: Duration,
    },
    /// The check passed, or the operator was told that it is impossible.
    Done,
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Tries one write through a tracked member. After a transient error, the check stays due until the step timeout.
    pub(super) async fn check_writes(
        &mut self,
        member: &LiveMember,
        state: WriteCheck,
    ) -> Result<(), Finding> {
        if state == WriteCheck::Due
            && let Some(unserved) = Box::pin(self.find_unserved_client_urls(member)).await
        {
            return Err(self.fail_member(member, unserved));
        }

        let since = if let WriteCheck::Failing { since } = state { since } else { self.now() };
        let state = match self.write_through(member).await {
            Ok(()) => WriteCheck::Done,
            Err(WriteError::Impossible(why)) => {
                self.say_writes_unchecked(member, &why)?;
                WriteCheck::Done
            }
            Err(WriteError::Rejected(why)) => {
                return Err(self.fail_member(member, rejection(member, why)));
            }
            Err(WriteError::Transient(why)) => {
                self.wait_to_retry_write(member, since, why).await?;
                WriteCheck::Failing { since }
            }
        };

        if let Some(tracked) = self.auxiliary.changed.tracked.get_mut(&member.id) {
            tracked.write_check = state;
        }
        Ok(())
    }

    /// Tries one write through each voter that a recovery has started. This comes last, so that it delays nothing.
    pub(super) async fn check_writes_after_recovery(&mut self) -> Result<(), Finding> {
        let starts = self.progress.done.iter().filter(|action| action.op().starts());
        let started: Vec<_> =
            starts.filter_map(|start| self.progress.member(start)).cloned().collect();

        for member in started.iter().filter(|member| member.role == Role::Voter) {
            match self.write_through(member).await {
                Ok(()) => {}
                Err(WriteError::Rejected(why)) => {
                    return Err(self.fail_member(member, rejection(member, why)));
                }
                Err(WriteError::Impossible(why) | WriteError::Transient(why)) => {
                    self.say_writes_unchecked(member, &why)?;
                }
            }
        }
        Ok(())
    }

    async fn write_through(&self, member: &LiveMember) -> Result<(), WriteError> {
        let Some(endpoint) = &member.endpoint else {
            return Err(WriteError::Impossible("it does not answer this machine".to_owned()));
        };
        self.etcd.rewrite_key_through(endpoint, LAST_APPLY_KEY).await
    }

    async fn wait_to_retry_write(
        &mut self,
        member: &LiveMember,
        since: Duration,
        why: String,
    ) -> Result<(), Finding> {
        if *self.limits.interrupts.borrow() > 0 {
            return Err(interrupted());
        }
        if self.limits.deadline.time_left(&*self.etcd) == Some(Duration::ZERO) {
            return Err(out_of_time());
        }

        let message = format!("{member} has not accepted a write: {why}");
        let failure = Code::MemberRejectsWrites.not_yet(message);
        let waited = self.now().saturating_sub(since);
        if waited >= self.limits.step_timeout {
            let failure =
                failure.into_error().detail(format!("waited for {}", TimeSpan::rounded(waited)));
            return Err(self.fail_member(member, failure));
        }

        self.operator.show(Event::Wait(&[failure]));
        self.rest(RETRY).await;
        Ok(())
    }

    fn say_writes_unchecked(&mut self, member: &LiveMember, why: &str) -> Result<(), Finding> {
        self.show_and_journal(format!("writes through {member} were not checked: {why}"))
    }
}

fn rejection(member: &LiveMember, why: String) -> Finding {
    Code::MemberRejectsWrites.error(format!("{member} rejects writes")).detail(why)
}
