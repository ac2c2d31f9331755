//! Where no engine could keep a law. Each exemption covers one member at one moment, and the sweep counts its uses.

use strum::EnumIter;

use crate::laws::Judge;
use crate::laws::bad_changes::crashes;
use crate::story::Blow;
use crate::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter)]
pub enum Exemption {
    /// The fault has struck since the command's last observation, and the law held until then.
    FaultSinceTheLastLook,
    /// The member's host has had a fault since the checks before the first step.
    FaultSinceTheChecks,
    /// The member was started during an alarm, and no apply has completed since that alarm ended.
    StartedDuringAnAlarm,
    /// The member's last start was without a leader, in a run that did not complete.
    StartedWithoutALeader,
    /// The host has booted in the middle of the run, just before the `start` of its member, which then left that process as
    /// it was. Only the driver `ssh` reads the settings of a process.
    BootedBeforeItsStart,
    /// The run's own write of the record was lost, and the run has said so.
    RecordWasLost,
    /// The job that started the member has failed or was aborted, so its settings count as unknown.
    StartIsUnconfirmed,
    /// The lock has expired while the run waited for a job that hung.
    JobHasHung,
    /// The lock has expired while the process stood still.
    RunWasSuspended,
    /// The plan has said that the NOSPACE alarm will block writes.
    AlarmWasAnnounced,
    /// The run's mishap has hit the hook that was to put the newer etcd back, or has ended the run before it.
    MishapBeforeThePutBack,
    /// The plan removes a member, which no hook may block, and so it only warns of this member's older etcd.
    RemovalGoesFirst,
    /// Neither at the review nor now has the cluster a record of the member's old value, and no quota is cut.
    OldValueIsUnrecorded,
    /// Writes are only in a copy, or an election has discarded them before `doctor` was asked. It says so, and its second
    /// way keeps them, but the operator takes the first.
    OnlyARestoreKeepsThem,
}

impl Judge {
    /// Ask this only once a law has failed, so that the count says how often the exemption was needed.
    pub fn exempts(&mut self, exemption: Exemption, applies: bool) -> bool {
        if applies {
            self.coverage.count_exemption(exemption);
        }
        applies
    }

    /// Judges the world. If a law fails there and a fault has struck unseen, it must have held just before that fault.
    pub(super) fn as_last_seen(&mut self, world: &World, judge: impl Fn(&mut Self, &World)) {
        let before_crash = self.command.before_next_crash.clone();
        let before_crash = before_crash.filter(|seen| crashes(seen) < crashes(world));
        let Some(earlier) = self.command.before_unseen_fault.clone().or(before_crash) else {
            return judge(self, world);
        };
        let undo = self.clone();
        judge(self, world);
        if self.breach != undo.breach {
            *self = undo;
            self.coverage.count_exemption(Exemption::FaultSinceTheLastLook);
            judge(self, &earlier);
        }
    }

    pub(super) fn has_struck(&self, host: u8) -> bool {
        matches!(self.command.blow, Some(Blow::Fault(fault)) if fault.host == host)
    }
}
