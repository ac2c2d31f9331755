//! Lives in which new hosts are bare, and the `prepare` hook sets them up.
//!
//! Half of them have `policy.refresh`, so their hosts are read as over ssh, and they have no move. The others have a
//! driver that always runs the hook. One CA file stands for all TLS files of a host, and no handshake depends on it.

use fastrand::Rng;
use strum::IntoEnumIterator as _;

use crate::generator::{Errand, Operator, SMALL_QUOTAS, pick};
use crate::story::{
    Command, Driver, Entry, File, Flags, HookKind, Line, MINORS, Misdeed, Mishap, Policy, Site,
    Story, Target,
};

/// The errands that start a member without data.
pub(super) const ARRIVALS: [Errand; 8] = [
    Errand::Add,
    Errand::Replace,
    Errand::ReplaceInPlace,
    Errand::Move,
    Errand::Recover,
    Errand::RecoverInPlace,
    Errand::RollBack,
    Errand::Bootstrap,
];

pub(super) fn life(mut rng: Rng) -> (Story, Vec<Errand>) {
    let site = site(&mut rng);
    let members = (1..=pick(&mut rng, &[1, 2, 3, 3, 3, 3, 4, 5])).map(Entry::new).collect();
    let heartbeat = site.refreshes().then_some(150);
    let file =
        File { members, minor: rng.u16(MINORS), quota: Some(1), heartbeat, tls: <_>::default() };

    let mut errands = vec![Errand::Again, Errand::Help];
    errands.extend((0..4).map(|_| pick(&mut rng, &ARRIVALS)));
    errands.extend(Errand::iter().filter(|_| rng.u8(..8) == 0));
    // The world does not stream data as `ssh` does.
    errands.retain(|errand| !(site.refreshes() && *errand == Errand::Move));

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
        operator.spoil_next_prepare();
        // One plan then has several hosts to prepare.
        if operator.chance(25) {
            let errand = pick(&mut operator.rng, &[Errand::Add, Errand::Replace]);
            operator.prepare(errand);
            operator.story.lines.push(Line::File(operator.file.clone()));
        }
        let errand = pick(&mut operator.rng, &errands);
        operator.run(errand);
        if ARRIVALS.contains(&errand) && operator.story.site.prepares() && operator.chance(40) {
            operator.strike_prepare();
        }
        done.push(errand);
    }
    operator.spoil_next_prepare();
    (operator.story, done)
}

fn site(rng: &mut Rng) -> Site {
    let reads_hosts = rng.bool();
    // Without the hook, only a driver that reads hosts can say what they lack.
    let prepare = pick(rng, &[HookKind::Prepare, HookKind::Playbook]);
    let prepare = (!reads_hosts || rng.u8(..8) > 0).then_some(prepare);
    let install = pick(rng, &[None, None, Some(HookKind::Install), Some(HookKind::Package)]);
    let drain = rng.bool().then_some(HookKind::Drain);

    let has = |policy: &Policy| match policy {
        Policy::Refresh => reads_hosts,
        Policy::NoPutAside | Policy::SmallDisks | Policy::NoBackup => false,
        _ => rng.u8(..5) == 0,
    };
    Site {
        policies: Policy::iter().filter(has).collect(),
        driver: if reads_hosts || rng.bool() { Driver::Exec } else { Driver::Process },
        hooks: [prepare, install, drain].into_iter().flatten().collect(),
        has_bare_hosts: true,
        ..Site::default()
    }
}

impl Operator {
    /// Gives the last command a mishap at the hook.
    fn strike_prepare(&mut self) {
        let nth = pick(&mut self.rng, &[1, 1, 1, 1, 2]);
        let new = Mishap { target: Target::Prepare, nth, ..self.mishap() };
        if let Some(Line::Run(Command::Apply(_) | Command::Recover(_), mishap)) =
            self.story.lines.last_mut()
        {
            *mishap = Some(new);
        }
    }

    fn spoil_next_prepare(&mut self) {
        if self.story.site.prepares() && self.chance(self.bad_luck) {
            let misdeed = pick(&mut self.rng, &Misdeed::iter().collect::<Vec<_>>());
            self.story.lines.push(Line::NextPrepare(misdeed));
        }
    }
}
