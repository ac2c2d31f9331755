//! Lives whose file has `install` and `tls`. Their certificates age, and their CA is replaced.
//!
//! Half of them replace the CA, and some skip a stage of that. They always have both sections, the default paths, and
//! one CA for clients and peers. They have no move, no `prepare` or `install` hook, and no client certificates. No CA
//! expires, and no package or second etcd owns a file.

use fastrand::Rng;
use strum::IntoEnumIterator as _;

use crate::generator::bare_hosts::ARRIVALS;
use crate::generator::{Errand, Operator, SMALL_QUOTAS, pick};
use crate::story::{
    Command, Driver, Entry, File, Flags, HookKind, Incident, Line, MINORS, Mishap, Policy, Site,
    Story, Supply, Switch, Target, TlsSection,
};

/// After these, none of a year's certificates is due, some or all are, and some or all have expired.
const DAYS: [u16; 6] = [60, 150, 150, 244, 300, 400];

pub(super) fn life(mut rng: Rng) -> (Story, Vec<Errand>) {
    let site = site(&mut rng);
    let entry = |number| Entry { has_tls: true, ..Entry::new(number) };
    let members = (1..=pick(&mut rng, &[1, 2, 3, 3, 3, 3, 4, 5])).map(entry).collect();
    let (minor, tls) = (rng.u16(MINORS), TlsSection::default());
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

    let rotates = operator.rng.bool();
    let mut done = Vec::new();
    for _ in 0..operator.rng.usize(1..=8) {
        let missing = operator.cause_incidents();
        let is_edited = operator.edit_tls(rotates);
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
        let all = [days, binary, missing.map(Incident::Without)];
        self.story.lines.extend(all.into_iter().flatten().map(Line::Incident));
        missing
    }

    /// Returns whether the `tls` section has changed. The operator does not check that the last stage was applied.
    fn edit_tls(&mut self, rotates: bool) -> bool {
        let before = self.file.tls;
        if self.chance(12) {
            self.file.tls.names = self.rng.u8(..3);
        }
        if rotates && self.chance(60) {
            self.take_next_stage();
            if self.chance(15) {
                self.take_next_stage();
            }
        }
        let is_edited = self.file.tls != before;
        self.story.lines.extend(is_edited.then(|| Line::File(self.file.clone())));
        is_edited
    }

    /// Trusts the other CA, issues from it, or drops the one that no longer issues.
    fn take_next_stage(&mut self) {
        let files = self.story.lines.iter().filter_map(|line| match line {
            Line::File(file) => Some(file.tls),
            _ => None,
        });
        let alone = files.rev().find(|tls| !tls.trusts_both).unwrap_or_default().ca;
        let tls = &mut self.file.tls;
        if tls.trusts_both && tls.ca == alone {
            tls.ca = alone.other();
        } else {
            tls.trusts_both = !tls.trusts_both;
        }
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
