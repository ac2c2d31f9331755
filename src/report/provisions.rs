//! The installs, certificates and deleted keys of a plan, and who gains or loses access, one row for each.

use crate::base::amount::day;
use crate::base::text::{Text, listed};
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::{
    AccessChange, AccessOutcome, Certificate, Clocks, NewAuthorities, NewCertificate,
    PlannedInstall, ReasonToIssue, TlsContent, TlsWrite,
};
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::plan::provisioning::lone_records;
use crate::plan::{Plan, Step};
use crate::report::{Row, Section, SectionKind, Sign, code, counted};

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

    let keys = deleted_keys(plan).map(|line| Row::new(line.sign, [line.in_full()]));
    let all = [
        Section::diff("Installs", installs),
        Section::diff("Certificates", files),
        Section::diff("Private keys", keys),
        Section::diff("Access", access(plan)),
    ];
    all.into_iter().flatten().map(|section| Section { kind: SectionKind::Settings, ..section })
}

/// Returns each line in full, with its member.
pub(super) fn lines(plan: &Plan) -> impl Iterator<Item = (&Name, Text)> {
    installs(plan).into_iter().chain(tls_files(plan)).map(|line| (line.member, line.in_full()))
}

/// Returns a line in full for each key that is deleted after the last step.
pub(super) fn last_lines(plan: &Plan) -> impl Iterator<Item = Text> {
    deleted_keys(plan).map(|line| line.in_full())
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

fn tls_files<'p>(plan: &'p Plan) -> Vec<ProvisionLine<'p>> {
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
    let restart = |member: &'p Name| {
        let host = plan.topology.member(member)?.address();
        let what = "restarts at the same time as the others, to load its CAs".to_owned();
        Some(ProvisionLine { member, host, sign: Sign::Change, what })
    };
    let files = plan.tls_writes().iter().map(|write| tls_file(plan, write));
    let mut all: Vec<_> = files.chain(lines).collect();
    for line in plan.joint_restarts().iter().filter_map(restart) {
        let last = all.iter().rposition(|other| other.member == line.member);
        all.insert(last.map_or(all.len(), |last| last + 1), line);
    }
    all
}

fn tls_file<'p>(plan: &Plan, write: &'p TlsWrite) -> ProvisionLine<'p> {
    let TlsWrite { member, host, path, content, .. } = write;
    let (path, lasts) = (code(path), lifetime(plan, write).unwrap_or_default());
    let (sign, what) = match content {
        TlsContent::Certificate(new @ NewCertificate { reason: ReasonToIssue::Missing, .. }) => {
            (Sign::Add, format!("{path}: {}{lasts}", identity(new)))
        }
        TlsContent::Certificate(new) => {
            (Sign::Change, format!("{path} {}: {}{lasts}", new.reason, identity(new)))
        }
        TlsContent::Authorities(new) => (
            if new.drops.is_empty() && new.renews.is_empty() { Sign::Add } else { Sign::Change },
            format!("{path}: {}", trust(new)),
        ),
    };
    ProvisionLine { member, host, sign, what }
}

fn deleted_keys(plan: &Plan) -> impl Iterator<Item = ProvisionLine<'_>> {
    plan.key_deletions().iter().flat_map(|KeyDeletion { member, host, paths, .. }| {
        paths.iter().map(move |path| {
            let what = format!("{} is deleted last, with its previous copy", code(path));
            ProvisionLine { member, host, sign: Sign::Remove, what }
        })
    })
}

fn identity(NewCertificate { subject, names, .. }: &NewCertificate) -> String {
    let names = (!names.is_empty()).then(|| format!(" for {}", listed(names.iter().map(code))));
    format!("{}{}", code(subject.name()), names.unwrap_or_default())
}

/// Says how long a new certificate lasts. It ends with its CA at the latest.
fn lifetime(plan: &Plan, write: &TlsWrite) -> Option<String> {
    let tls = plan.topology.tls.as_ref()?;
    let days = |seconds: i64| counted(seconds / 86_400, "day");
    let own = tls.lifetime.0.as_secs().cast_signed();
    let Some(Clocks { median: now, .. }) = plan.sites()?.clocks() else {
        return Some(format!(", valid for {}", days(own)));
    };

    let ca = Certificate::from_pem(tls.certificates.get(&tls.authority(write.signing_side()).ca)?)?;
    Some(if ca.expires < now + own {
        format!(", valid until its CA expires on {}", day(ca.expires))
    } else {
        format!(", valid for {}, until {}", days(own), day(now + own))
    })
}

fn access(plan: &Plan) -> impl Iterator<Item = Row> {
    let changes = plan.hosts.iter().flat_map(|hosts| &hosts.access);
    changes.map(|AccessChange { who, access, port, members }| {
        let (sign, verb) = match access {
            AccessOutcome::Gained => (Sign::Add, "gain"),
            AccessOutcome::Lost => (Sign::Remove, "lose"),
        };
        let (who, port, members) = (who.as_str(), port.port(), listed(members.iter().map(code)));
        Row::new(sign, [format!("{who} {verb} access to the {port} of {members}")])
    })
}

/// Returns the note about the records that are written although their TLS files stay as they are.
pub(super) fn note_on_records(plan: &Plan) -> Option<String> {
    let has_any = plan.applyable && !lone_records(plan.hosts.as_ref()?).is_empty();
    has_any.then(|| "`apply` records on the hosts which CAs and names the file lists.".to_owned())
}

fn trust(NewAuthorities { adds, drops, renews, .. }: &NewAuthorities) -> String {
    if adds.is_empty() && drops.is_empty() && renews.is_empty() {
        return "trusts the same CAs as before".to_owned();
    }
    let parts = [
        ("trusts", adds),
        ("no longer trusts", drops),
        ("gets the renewed certificate of", renews),
    ]
    .into_iter()
    .filter(|(_, all)| !all.is_empty());
    parts
        .map(|(verb, all)| format!("{verb} {}", listed(all.iter().map(code))))
        .collect::<Vec<_>>()
        .join(", and ")
}
