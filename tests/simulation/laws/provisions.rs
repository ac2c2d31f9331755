//! What `install` and `tls` may write on a host, and what a successful apply leaves there.
//!
//! - A file is written only on a host for which the plan showed that. A missing archive or key is noticed before
//!   anything is written.
//! - Running members always trust each other's CA.
//! - A renewal keeps the key.
//! - A host gets a certificate for `root` only if the file has `tls.admin`.
//! - After a successful `apply -f`, each running member has the file's binary, issuer and names, and has loaded the
//!   file's CAs. The output names any certificate that is still due.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use etcdplan::internal::as_checked;
use etcdplan::internal::{
    HostSection, Job, Plan, PlanPurpose, Provision, Report, TlsWrite, printed_report,
};
use strum::EnumIter;

use crate::laws::{Exemption, Judge, Law, members};
use crate::operator::Output;
use crate::story::{Authorities, Ca};
use crate::world::authorities::LONG_AGO;
use crate::world::certificates::{ADMIN_PATHS, Certificate, DAY, Side, date};
use crate::world::provisions::HostFile;
use crate::world::{Host, World, host_number};

/// What a file is written for, by the state of its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter)]
pub enum ProvisionKind {
    FirstBinary,
    Upgrade,
    Downgrade,
    MendedBinary,
    FirstCertificate,
    ExpiredCertificate,
    OtherIssuer,
    OtherNames,
    OldCertificate,
    AdminCertificate,
    OtherCas,
    ExpiredCa,
}

/// The plan that an `apply` has printed. Its desk must be `Send`, so it cannot reach the judge.
#[derive(Clone, Debug, Default)]
pub struct PrintedPlan(Arc<OnceLock<Report>>);

impl PrintedPlan {
    /// A saved recovery is not tied to the state of its hosts, so `apply` adds what it has found on them.
    pub fn note(&self, plan: &Plan, hosts: Option<HostSection>) {
        if plan.topology.install.is_some() {
            let is_recovery =
                matches!(plan.purpose(), PlanPurpose::Recovery | PlanPurpose::RollBack);
            let shown = as_checked(plan, Vec::new(), hosts.filter(|_| is_recovery));
            self.0.get_or_init(|| printed_report(&shown));
        }
    }
}

impl Judge {
    /// Returns the place for the plan of an `apply` that begins.
    pub fn await_plan(&mut self) -> PrintedPlan {
        self.command.printed = PrintedPlan::default();
        self.command.printed.clone()
    }

    pub(super) fn before_provide(
        &mut self,
        provision: &Provision,
        file: HostFile,
        plan: &Plan,
        world: &World,
    ) {
        let number = host_number(&provision.host);
        let host = &world.hosts[&number];
        if let Some(kind) = kind(provision, file, plan, host, world) {
            self.coverage.count_provision(kind, plan.purpose());
        }
        let was_struck = self.has_struck(number);
        let holds = self.command.printed.0.get().is_some_and(|it| is_shown(provision, file, it))
            || self.exempts(Exemption::FaultSinceTheChecks, was_struck);
        let what = if matches!(file, HostFile::Binary | HostFile::Unit) {
            "an install"
        } else {
            "a TLS file"
        };
        self.require(holds, Law::ThePlanIsTheWholeTruth, format_args!("{what} is not in the plan"));
        self.require(
            world.missing_for(provision).is_empty(),
            Law::CheckBeforeYouStop,
            "a missing archive or key is noticed only when it is needed",
        );
        let is_admin = |write: &TlsWrite| ADMIN_PATHS.contains(&&*write.path);
        self.require(
            plan.topology.tls.as_ref().is_some_and(|tls| tls.admin)
                || !provision.tls.iter().any(is_admin),
            Law::AccessChangesOnlyAsAsked,
            "a host gets a certificate for root unasked",
        );
        let needs_lock = world.leader().is_some() && plan.purpose() == PlanPurpose::Change;
        let holds = !needs_lock || self.command.has_locked;
        self.require(holds, Law::CurrentPlan, "a run writes a file without the lock");

        let is_member = members(world).any(|(_, own)| std::ptr::eq(own, host));
        if !is_member || host.process.is_none() {
            return;
        }
        // Only a certificate from one of the file's CAs vouches for its key.
        match file {
            HostFile::Key(place) => {
                let side = Side::of_path(&provision.tls[place].path);
                let trusted = Authorities::of(&plan.topology, side).unwrap().trusted();
                let is_vouched_for = |own: &Certificate| {
                    trusted.iter().any(|ca| ca.original() == own.issuer.original())
                };
                let holds =
                    !host.files_at(&provision.tls[place].path).pair().is_some_and(is_vouched_for);
                self.require(holds, Law::RightTarget, "a renewal replaces a key");
            }
            // A member that is replaced on its own host is not restarted.
            HostFile::Binary if !plan.prepares(&provision.member) => {
                let mut own = plan.steps.iter().filter(|it| it.action.member == provision.member);
                let minor = provision.binaries.as_ref().map(|it| it.version.minor);
                self.before_install(
                    own.rfind(|it| it.action.op.starts()),
                    Some(host),
                    minor,
                    plan,
                    world,
                );
            }
            _ => {}
        }
    }

    /// Members restart all at once only for a CA that has expired, and only with `--allow-outage`.
    pub(super) fn before_joint_restart(&mut self, job: &Job, plan: &Plan, world: &World) {
        self.coverage.count_provision(ProvisionKind::ExpiredCa, plan.purpose());
        let host = &world.hosts[&host_number(&job.place().host)];
        let has_expired = |ca: &Ca| ca.expires() < host.clock(world.now);
        let is_needed = host.process.iter().all(|it| it.trusted.iter().flatten().any(has_expired));
        self.require(
            is_needed && plan.limits.allow_outage,
            Law::NoDisaster,
            "all members restart at once",
        );
    }

    /// Judges the host of a running member after a successful `apply -f`. Only a refresh mends what time and people did.
    pub(super) fn check_provisions(
        &mut self,
        plan: &Plan,
        output: &Output,
        refreshes: bool,
        host: &Host,
        world: &World,
    ) {
        let (Some(process), Some(tls)) = (&host.process, &plan.topology.tls) else { return };
        if output.warns_with("W0510") {
            return;
        }
        let has_binary = plan.topology.cluster.version.is_some_and(|it| it.minor == host.installed);
        self.matches(has_binary || !refreshes, "a host has another binary");

        for side in Side::BOTH {
            let (files, wanted) =
                (host.tls_files(side), Authorities::of(&plan.topology, side).unwrap());
            // A repair or a renewal keeps a CA that is somebody else's, and says so. One that has expired lets nobody in.
            // No plan puts an expired certificate in the place of its renewal.
            let has_expired = |ca: &Ca| ca.expires() < date(world.now);
            let is_renewal = |ca: &Ca| {
                wanted.trusted().iter().any(|old| old.renewed() == *ca && has_expired(old))
            };
            let may_stay =
                |ca: &&Ca| output.warns_with("W0375") || has_expired(ca) || is_renewal(ca);
            let has_cas = |trusted: &BTreeSet<Ca>| {
                let kept = trusted.iter().filter(may_stay).copied();
                admitted_by(trusted) == admitted_by(&kept.chain(wanted.trusted()).collect())
            };
            self.matches(
                has_cas(&files.trusted) && has_cas(&process.trusted[side as usize]),
                "a member trusts other CAs",
            );

            let Some(own) = files.pair() else {
                return self.matches(false, "a member has no certificate for its key");
            };
            self.matches(
                own.issuer.original() == wanted.issuer().original(),
                "a certificate is from another CA",
            );
            self.matches(own.chain == wanted.ca.intermediates(), "a certificate has another chain");
            self.matches(
                host.clock(world.now) <= own.expires + DAY.as_secs(),
                "a certificate has expired",
            );
            self.matches(own.begins <= host.clock(world.now), "a certificate is not valid yet");
            if side == Side::Clients {
                self.matches(
                    tls.names.iter().all(|it| own.names.contains(it)),
                    "a certificate lacks a name",
                );
                let is_deleted = |name: &String| {
                    name.starts_with("lb")
                        && !tls.names.contains(name)
                        && !self.access.first_names.contains(name)
                };
                self.matches(!own.names.iter().any(is_deleted), "a certificate has a deleted name");
            }
        }

        if tls.admin {
            let issuer = Authorities::of(&plan.topology, Side::Clients).unwrap().issuer();
            let works = |own: &Certificate| {
                own.issuer.original() == issuer.original()
                    && (own.begins..=own.expires + DAY.as_secs()).contains(&host.clock(world.now))
            };
            self.matches(
                host.admin.pair().is_some_and(works),
                "a host has no certificate for root that works",
            );
        }

        // A certificate may become due during the run.
        let is_due = host.has_due_certificate(world.now.saturating_sub(DAY));
        self.matches(
            !is_due || output.warns_with("W0365"),
            "a certificate is due, and is not named",
        );
    }
}

fn kind(
    provision: &Provision,
    file: HostFile,
    plan: &Plan,
    host: &Host,
    world: &World,
) -> Option<ProvisionKind> {
    let files = |place: usize| host.files_at(&provision.tls[place].path);
    let issuer = |place: usize| {
        Some(Authorities::of(&plan.topology, Side::of_path(&provision.tls[place].path))?.issuer())
    };
    Some(match file {
        HostFile::Binary => match (&host.process, provision.binaries.as_ref()?.version.minor) {
            (None, _) => ProvisionKind::FirstBinary,
            (Some(process), new) if new > process.minor => ProvisionKind::Upgrade,
            (Some(process), new) if new < process.minor => ProvisionKind::Downgrade,
            (Some(_), _) => ProvisionKind::MendedBinary,
        },
        HostFile::Certificate(place) => match &files(place).certificate {
            _ if ADMIN_PATHS.contains(&&*provision.tls[place].path) => {
                ProvisionKind::AdminCertificate
            }
            None => ProvisionKind::FirstCertificate,
            Some(old) if old.expires < host.clock(world.now) => ProvisionKind::ExpiredCertificate,
            Some(old) if old.issuer.original() != issuer(place)?.original() => {
                ProvisionKind::OtherIssuer
            }
            Some(old) if old.names != provision.tls[place].certificate()?.names => {
                ProvisionKind::OtherNames
            }
            Some(_) => ProvisionKind::OldCertificate,
        },
        HostFile::Authorities(place) if !files(place).trusted.is_empty() => ProvisionKind::OtherCas,
        _ => return None,
    })
}

/// Whether the report has this host in the section for such files.
fn is_shown(provision: &Provision, file: HostFile, report: &Report) -> bool {
    let is_install = matches!(file, HostFile::Binary | HostFile::Unit);
    let title = if is_install { "Installs" } else { "Certificates" };
    let host = format!("`{}`", provision.host);
    let rows = report.sections.iter().filter(|it| it.title == title).flat_map(|it| &it.rows);
    rows.flat_map(|row| &row.cells).any(|cell| cell.text.as_str().contains(&host))
}

/// The CAs whose applications get in, each with whether they still do once the short-lived CAs have expired.
fn admitted_by(trusted: &BTreeSet<Ca>) -> Vec<(Ca, bool)> {
    let all = Ca::originals().filter(|ca| ca.is_admitted_by(trusted, LONG_AGO));
    all.map(|ca| (ca, ca.is_admitted_by(trusted, Ca::Old.expires()))).collect()
}
