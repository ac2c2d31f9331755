//! Lives whose file has `install` and `tls`. Their certificates age, their clocks differ, and their access is edited.
//!
//! Some skip a stage of an edit. They always have the default paths. They have no move, and no `prepare` or `install`
//! hook, and no package or second etcd owns a file.

use fastrand::Rng;
use strum::IntoEnumIterator as _;

use crate::generator::access::{self, Stage};
use crate::generator::bare_hosts::ARRIVALS;
use crate::generator::{Errand, Operator, SMALL_QUOTAS, pick};
use crate::story::{
    Command, Driver, Entry, File, Flags, HookKind, Incident, Line, MINORS, Mishap, Policy, Site,
    Story, Supply, Switch, Target, TlsSection,
};

/// After these, none of a year's certificates is due, some or all are, and some or all have expired.
const DAYS: [u16; 6] = [60, 150, 150, 244, 300, 400];

/// How far a clock may be ahead. A new certificate begins an hour before its issue.
const MINUTES: [i16; 5] = [-300, -120, -20, 120, 300];

pub(super) fn life(mut rng: Rng) -> (Story, Vec<Errand>) {
    let mut stages = access::stages(&mut rng).into_iter();
    let first = stages.next().unwrap();
    let site = Site { unlisted: access::unlisted(&mut rng, &first), ..site(&mut rng) };
    let entry = |number| Entry { has_tls: first.has_https, ..Entry::new(number) };
    let members = (1..=pick(&mut rng, &[1, 2, 3, 3, 3, 3, 4, 5])).map(entry).collect();
    let (minor, tls) = (rng.u16(MINORS), first.tls);
    let file = File { members, minor, quota: Some(1), heartbeat: Some(150), tls };

    let mut errands = vec![Errand::Again, Errand::Help, Errand::Upgrade];
    errands.extend((0..3).map(|_| pick(&mut rng, &ARRIVALS)));
    errands.extend(Errand::iter().filter(|_| rng.u8(..8) == 0));
    // The world does not stream data as `ssh` does.
    errands.retain(|errand| *errand != Errand::Move);

    let lines = Vec::from_iter(rng.bool().then_some(Line::Run(Command::Backup, None)));
    let mut operator = Operator {
        bad_luck: pick(&mut rng, &[10, 30, 60]),
        reboots: false,
        has_defects: false,
        is_busy: false,
        earlier_minor: file.minor,
        quotas: SMALL_QUOTAS,
        story: Story { file: file.clone(), site, lines },
        file,
        last: Command::Apply(Flags::default()),
        rng,
    };

    let mut done = Vec::new();
    for _ in 0..operator.rng.usize(1..=8) {
        let missing = operator.cause_incidents();
        if operator.file.members[0].has_tls && operator.chance(6) {
            operator.apply_mistake();
        }
        let is_edited = operator.edit_access(&mut stages);
        let errand = if is_edited && operator.chance(70) {
            operator.last = operator.plain_apply();
            Errand::Again
        } else {
            pick(&mut operator.rng, &errands)
        };
        operator.run(errand);
        operator.vary_last_command();
        operator.story.lines.extend(missing.map(|supply| Line::Incident(Incident::With(supply))));
        done.push(errand);
    }
    (operator.story, done)
}

fn site(rng: &mut Rng) -> Site {
    let hooks = Vec::from_iter(rng.bool().then_some(HookKind::Drain));
    let has = |policy: &Policy| match policy {
        Policy::Refresh => true,
        Policy::NoPutAside | Policy::SmallDisks | Policy::NoBackup => false,
        _ => rng.u8(..5) == 0,
    };
    Site {
        policies: Policy::iter().filter(has).collect(),
        driver: Driver::Exec,
        hooks,
        has_bare_hosts: true,
        provisions: true,
        ..Site::default()
    }
}

impl Operator {
    /// Returns what the next command has to do without.
    fn cause_incidents(&mut self) -> Option<Supply> {
        let days = self.chance(30).then(|| Incident::DaysPass(pick(&mut self.rng, &DAYS)));
        let host = pick(&mut self.rng, &self.file.members).host;
        let binary = self.chance(10).then_some(Incident::OtherBinary(host));
        let missing =
            self.chance(12).then(|| pick(&mut self.rng, &[Supply::Archives, Supply::CaKey]));
        let (number, minutes) =
            (pick(&mut self.rng, &self.file.members).host, pick(&mut self.rng, &MINUTES));
        let clocks = [Incident::Clock(number, minutes), Incident::OperatorClock(minutes)];
        let clock = self.chance(20).then(|| pick(&mut self.rng, &clocks));
        let all = [days, binary, clock, missing.map(Incident::Without)];
        self.story.lines.extend(all.into_iter().flatten().map(Line::Incident));
        missing
    }

    /// Returns whether the file has changed. The operator does not check that the last stage was applied.
    fn edit_access(&mut self, stages: &mut impl Iterator<Item = Stage>) -> bool {
        let before = self.file.clone();
        if self.chance(15) {
            self.file.tls.names = self.rng.u8(..3);
        }
        let skipped = usize::from(self.chance(15));
        if self.chance(70)
            && let Some(Stage { tls, has_https }) = stages.take(1 + skipped).last()
        {
            self.file.tls = TlsSection { names: self.file.tls.names, ..tls };
            self.file.members.iter_mut().for_each(|entry| entry.has_tls = has_https);
        }
        let is_edited = self.file != before;
        self.story.lines.extend(is_edited.then(|| Line::File(self.file.clone())));
        is_edited
    }

    fn apply_mistake(&mut self) {
        let tls = access::mistake(&mut self.rng, self.file.tls.clone());
        self.story.lines.extend([
            Line::File(File { tls, ..self.file.clone() }),
            Line::Run(self.plain_apply(), None),
            Line::File(self.file.clone()),
        ]);
    }

    fn plain_apply(&self) -> Command {
        let is_small = self.file.members.iter().filter(|entry| !entry.is_learner).count() <= 2;
        let flags = Flags::default();
        Command::Apply(if is_small { flags.with(Switch::AllowOutage) } else { flags })
    }

    /// Gives it a mishap at a file, or lets it leave drift alone as a merge does.
    fn vary_last_command(&mut self) {
        let struck = self.chance(self.bad_luck);
        let new = struck.then(|| Mishap { target: Target::Provide, ..self.mishap() });
        let is_merge = self.chance(12);
        let Some(Line::Run(command, mishap)) = self.story.lines.last_mut() else { return };
        if matches!(command, Command::Apply(_) | Command::Recover(_)) {
            *mishap = new.or(*mishap);
        }
        if let Command::Apply(flags) = command
            && is_merge
        {
            *flags = flags.clone().with(Switch::NoRefresh);
        }
    }
}
