//! What `install` and `tls` may write on a host, and what a successful apply leaves there.
//!
//! - A file is written only on a host for which the plan showed that. A missing archive or key is noticed before
//!   anything is written.
//! - Running members always trust each other's CA.
//! - A renewal keeps the key and the names.
//! - After a successful `apply -f`, each running member has the file's binary, issuer and names, and has loaded the
//!   file's CAs. The output names any certificate that is still due.

use std::sync::{Arc, OnceLock};

use etcdplan::internal::{HostSection, Plan, PlanPurpose, Provision, Report, printed_report};
use strum::{EnumIter, IntoEnumIterator as _};

use crate::laws::{Exemption, Judge, Law, members};
use crate::operator::Output;
use crate::story::Ca;
use crate::world::certificates::{DAY, Side};
use crate::world::provisions::{HostFile, issuer_in};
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
    MoreNames,
    OldCertificate,
    TrustedCa,
    DroppedCa,
}

/// The plan that an `apply` has printed. Its desk must be `Send`, so it cannot reach the judge.
#[derive(Clone, Debug, Default)]
pub struct PrintedPlan(Arc<OnceLock<Report>>);

impl PrintedPlan {
    /// A saved recovery is not tied to the state of its hosts, so `apply` adds what it has found on them.
    pub fn note(&self, plan: &Plan, hosts: Option<HostSection>) {
        if plan.topology.tls.is_some() {
            let is_recovery =
                matches!(plan.purpose(), PlanPurpose::Recovery | PlanPurpose::RollBack);
            let shown = plan.as_checked(Vec::new(), hosts.filter(|_| is_recovery));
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
        let needs_lock = world.leader().is_some() && plan.purpose() == PlanPurpose::Change;
        let holds = !needs_lock || self.command.has_locked;
        self.require(holds, Law::CurrentPlan, "a run writes a file without the lock");

        let is_member = members(world).any(|(_, own)| std::ptr::eq(own, host));
        if !is_member || host.process.is_none() {
            return;
        }
        // Only a certificate from one of the file's CAs vouches for its key and its names.
        match file {
            HostFile::Key(place) => {
                let files = host.tls_files(Side::of_path(&provision.tls[place].path));
                let holds = files.pair().is_none_or(|own| !trusted_in(plan).contains(&own.issuer));
                self.require(holds, Law::RightTarget, "a renewal replaces a key");
            }
            HostFile::Certificate(place) => {
                let write = &provision.tls[place];
                let old = host.tls_files(Side::of_path(&write.path)).certificate.as_ref();
                let old = old.filter(|it| trusted_in(plan).contains(&it.issuer));
                let holds =
                    old.is_none_or(|it| it.names.is_subset(&write.certificate().unwrap().names));
                self.require(holds, Law::RightTarget, "a renewal drops a name");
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
            HostFile::Binary | HostFile::Authorities(_) | HostFile::Unit => {}
        }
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
            let (files, trusted) = (host.tls_files(side), trusted_in(plan));
            let loaded = &process.trusted[side as usize];
            let has_cas = files.trusted.iter().eq(&trusted) && loaded.iter().eq(&trusted);
            self.matches(has_cas, "a member trusts other CAs");

            let Some(own) = files.pair() else {
                return self.matches(false, "a member has no certificate for its key");
            };
            self.matches(
                own.issuer == issuer_in(&plan.topology),
                "a certificate is from another CA",
            );
            self.matches(world.now <= own.expires_at + DAY, "a certificate has expired");
            let has_names =
                side == Side::Peers || tls.names.iter().all(|it| own.names.contains(it));
            self.matches(has_names, "a certificate lacks a name");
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
    let files = |place: usize| host.tls_files(Side::of_path(&provision.tls[place].path));
    Some(match file {
        HostFile::Binary => match (&host.process, provision.binaries.as_ref()?.version.minor) {
            (None, _) => ProvisionKind::FirstBinary,
            (Some(process), new) if new > process.minor => ProvisionKind::Upgrade,
            (Some(process), new) if new < process.minor => ProvisionKind::Downgrade,
            (Some(_), _) => ProvisionKind::MendedBinary,
        },
        HostFile::Certificate(place) => match &files(place).certificate {
            None => ProvisionKind::FirstCertificate,
            Some(old) if old.expires_at < world.now => ProvisionKind::ExpiredCertificate,
            Some(old) if old.issuer != issuer_in(&plan.topology) => ProvisionKind::OtherIssuer,
            Some(old) if old.names != provision.tls[place].certificate()?.names => {
                ProvisionKind::MoreNames
            }
            Some(_) => ProvisionKind::OldCertificate,
        },
        HostFile::Authorities(place) => match files(place).trusted.len() {
            0 => return None,
            1 => ProvisionKind::TrustedCa,
            _ => ProvisionKind::DroppedCa,
        },
        HostFile::Key(_) | HostFile::Unit => return None,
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

/// The CAs in `tls.ca` and `tls.trust`.
fn trusted_in(plan: &Plan) -> Vec<Ca> {
    let named = || plan.topology.tls.iter().flat_map(|tls| tls.trust.iter().chain([&tls.ca]));
    Ca::iter().filter(|ca| named().any(|path| *path == ca.path())).collect()
}
