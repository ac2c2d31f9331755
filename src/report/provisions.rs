//! The installs and certificates of a plan, one row for each.

use crate::base::text::{Text, listed};
use crate::cluster::member::Name;
use crate::evidence::hosts::{
    NewAuthorities, NewCertificate, PlannedInstall, ReasonToIssue, TlsContent, TlsWrite,
};
use crate::plan::{Plan, Step};
use crate::report::{Row, Section, SectionKind, Sign, code};

/// One install or file on a member's host.
struct ProvisionLine<'p> {
    member: &'p Name,
    host: &'p str,
    sign: Sign,
    what: String,
}

pub(super) fn sections(plan: &Plan) -> impl Iterator<Item = Section> {
    let installs = installs(plan).into_iter().map(|line| Row::new(line.sign, [line.in_full()]));

    let (mut files, mut last) = (Vec::new(), None);
    for line in tls_files(plan) {
        if last.replace(line.member) != Some(line.member) {
            files.push(Row::new(Sign::Same, [line.place()]));
        }
        files.push(Row::new(line.sign, [line.what]));
    }

    let all = [Section::diff("Installs", installs), Section::diff("Certificates", files)];
    all.into_iter().flatten().map(|section| Section { kind: SectionKind::Settings, ..section })
}

/// Returns each line in full, with its member.
pub(super) fn lines(plan: &Plan) -> impl Iterator<Item = (&Name, Text)> {
    installs(plan).into_iter().chain(tls_files(plan)).map(|line| (line.member, line.in_full()))
}

impl ProvisionLine<'_> {
    fn place(&self) -> String {
        format!("{} on {}", code(self.member), code(self.host))
    }

    fn in_full(&self) -> Text {
        format!("{}: {}", self.place(), self.what).into()
    }
}

fn installs(plan: &Plan) -> Vec<ProvisionLine<'_>> {
    let planned = plan.hosts.iter().flat_map(|hosts| &hosts.installs).map(install);
    let unread = plan.steps.iter().filter(|step| plan.starts_on_unread_host(step));
    planned.chain(unread.filter_map(|step| install_on_unread_host(plan, step))).collect()
}

fn install(
    PlannedInstall { member, host, from, to, has_new_unit }: &PlannedInstall,
) -> ProvisionLine<'_> {
    let (sign, what) = match (from, to) {
        (Some(from), Some(to)) if from != to => (Sign::Change, format!("etcd {from} -> {to}")),
        (Some(_), _) => (Sign::Add, "the user of etcd".to_owned()),
        (None, Some(to)) => (Sign::Add, format!("etcd {to}")),
        (None, None) => (Sign::Add, "etcd".to_owned()),
    };
    let what = if *has_new_unit { format!("{what}, with its user and unit") } else { what };
    ProvisionLine { member, host, sign, what }
}

fn install_on_unread_host<'p>(plan: &'p Plan, step: &'p Step) -> Option<ProvisionLine<'p>> {
    let (member, host) = (&step.action.member, &step.op().place()?.host);
    let is_new = plan.topology.install.is_some()
        && plan.provisions_new_hosts()
        && plan.starts_without_data(step);
    let (sign, version) = if is_new {
        (Sign::Add, plan.version_for_new_host(&plan.base, None)?)
    } else {
        (Sign::Change, plan.version_to_install(step).filter(|_| plan.installs_releases())?)
    };
    Some(ProvisionLine {
        member,
        host,
        sign,
        what: format!("etcd {version}, unless that host has it"),
    })
}

fn tls_files(plan: &Plan) -> Vec<ProvisionLine<'_>> {
    let issues = plan.topology.tls.is_some() && plan.provisions_new_hosts();
    let starts = plan.starts_to_prepare().filter(|it| issues && plan.starts_on_unread_host(it));
    let lines = starts.filter_map(|Step { action, .. }| {
        let what = "its certificates, unless that host has them".to_owned();
        Some(ProvisionLine {
            member: &action.member,
            host: &action.op().place()?.host,
            sign: Sign::Add,
            what,
        })
    });
    plan.tls_writes().iter().map(tls_file).chain(lines).collect()
}

fn tls_file(TlsWrite { member, host, path, content, .. }: &TlsWrite) -> ProvisionLine<'_> {
    let path = code(path);
    let (sign, what) = match content {
        TlsContent::Certificate(new @ NewCertificate { reason: ReasonToIssue::Missing, .. }) => {
            (Sign::Add, format!("{path}: {}", identity(new)))
        }
        TlsContent::Certificate(new) => {
            (Sign::Change, format!("{path} {}: {}", new.reason, identity(new)))
        }
        TlsContent::Authorities(new) => (
            if new.drops.is_empty() { Sign::Add } else { Sign::Change },
            format!("{path}: {}", trust(new)),
        ),
    };
    ProvisionLine { member, host, sign, what }
}

fn identity(NewCertificate { subject, names, .. }: &NewCertificate) -> String {
    let names = (!names.is_empty()).then(|| format!(" for {}", listed(names.iter().map(code))));
    format!("{}{}", code(subject.name()), names.unwrap_or_default())
}

fn trust(NewAuthorities { adds, drops, .. }: &NewAuthorities) -> String {
    let parts = [("trusts", adds), ("no longer trusts", drops)]
        .into_iter()
        .filter(|(_, all)| !all.is_empty());
    parts
        .map(|(verb, all)| format!("{verb} {}", listed(all.iter().map(code))))
        .collect::<Vec<_>>()
        .join(", and ")
}
