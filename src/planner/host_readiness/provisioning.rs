//! What the file's `install` and `tls` sections put on each host, and what they must not replace there.
//!
//! ```text
//! the plan and its facts -> queries -> the driver's answers -> provisions, or refusals
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::{
    HostFacts, HostSection, MemberSite, PlannedInstall, SupervisingUnit, Supervisor, TlsWrite,
};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::provisioning::{
    Account, Binaries, BinarySource, InstallationAnswer, InstallationAnswers, InstallationQuery,
    PROGRAMS, Provision, UnitFile,
};
use crate::plan::start_settings::SettingsSource;
use crate::planner::host_readiness::tls_files::runs_member;
use crate::planner::host_readiness::unit_for_new_host::{self, Directories, OUR_PROGRAM, OUR_USER};

/// The CA files that every program on a host trusts. No package owns them, because a tool generates them.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle",
    "/etc/pki/ca-trust/",
];

/// The provisions of a run, by when they are due.
#[derive(Clone, Debug, Default)]
pub(crate) struct Provisions {
    /// The TLS files of the existing members, which come before the first step.
    pub renewals: Vec<Provision>,
    /// The hosts of members without data, by member.
    pub new_hosts: BTreeMap<Name, Provision>,
    /// The binaries before a member's restart, by member.
    pub installs: BTreeMap<Name, Provision>,
}

/// The work on one host, before the driver has answered its queries.
pub(crate) struct Need<'a> {
    member: Name,
    occasion: Occasion,
    facts: &'a HostFacts,
    target: InstallationQuery,
    tls: Vec<TlsWrite>,
    software: Option<SoftwareNeed<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    Renewal,
    NewHost,
    Restart,
}

struct SoftwareNeed<'a> {
    version: Option<Version>,
    /// The peer whose unit a host without one gets.
    model: Option<(InstallationQuery, &'a SupervisingUnit, Directories)>,
    /// The directories that the file names for the member.
    named: Directories,
    /// The peers that have this version.
    suppliers: Vec<InstallationQuery>,
}

impl Provisions {
    pub(crate) fn all(&self) -> impl Iterator<Item = &Provision> {
        self.renewals.iter().chain(self.new_hosts.values()).chain(self.installs.values())
    }

    /// Turns the needs into provisions. Fails with all that must not be replaced.
    pub(crate) fn new(
        needs: &[Need<'_>],
        answers: &InstallationAnswers,
        hosts: &HostSection,
    ) -> Result<Self, Vec<Finding>> {
        let (mut all, mut refusals) = (Self::default(), Vec::new());
        for need in needs {
            let with_records = |provision: Provision| {
                let mut records = hosts.tls_records.clone();
                records.retain(|record| provision.tls.iter().any(|file| record.is_about(file)));
                Provision { records, clocks: hosts.sites.clocks(), ..provision }
            };
            match (need.provision(answers).map(with_records), need.occasion) {
                (Err(refusal), _) => refusals.push(refusal),
                (Ok(provision), Occasion::Renewal) => all.renewals.push(provision),
                (Ok(provision), Occasion::NewHost) => {
                    all.new_hosts.insert(need.member.clone(), provision);
                }
                (Ok(provision), Occasion::Restart) => {
                    all.installs.insert(need.member.clone(), provision);
                }
            }
        }
        refusals.extend(all.shared_file());
        if refusals.is_empty() { Ok(all) } else { Err(refusals) }
    }

    /// Refuses to give two members on one host the same certificate file, or the same unit.
    fn shared_file(&self) -> Option<Finding> {
        let mut owners = BTreeMap::new();
        self.all().find_map(|Provision { member, host, tls, unit, .. }| {
            let certificates =
                tls.iter().filter(|write| write.certificate().is_some()).map(|write| &write.path);
            let mut files = unit.iter().map(|unit| &unit.name).chain(certificates);
            let (file, other) = files.find_map(|file| {
                Some((file, owners.insert((host, file), member).filter(|it| *it != member)?))
            })?;
            let refusal = Code::FileIsNotOurs
                .refusal(format!("`{host}`: {other} and {member} would share `{file}`"));
            Some(refusal.help(
                "give each its own `host.unit` and `host.dataDir`, and its own TLS paths in \
                 `host.env`",
            ))
        })
    }
}

/// Lists the work on each host. `hosts` has the verdict of the preflight.
pub(crate) fn needs<'a>(plan: &'a Plan, hosts: &'a HostSection) -> Vec<Need<'a>> {
    let (jobs, mut needs) = (Job::all(plan), Vec::new());
    for entry in &plan.topology.members {
        let start = plan.steps_of(&entry.name).find(|step| step.op().starts());
        let job = start.and_then(|start| jobs.iter().find(|job| job.step == Some(start.number)));
        let of_entry = || hosts.sites.of_entry(&entry.name)?.facts().ok();
        let Some(facts) = job.and_then(|job| job.facts(&hosts.sites)).or_else(of_entry) else {
            continue;
        };

        let mut tls: Vec<_> = hosts
            .tls
            .iter()
            .filter(|write| write.member == entry.name && write.host == entry.address())
            .cloned()
            .collect();
        let own = query_for(entry.address(), facts);
        let need = |occasion, target, tls, software| {
            Need { member: entry.name.clone(), occasion, facts, target, tls, software }.with_files()
        };
        let software = |version, model| {
            let others = hosts.sites.0.iter().filter(|site| site.host != entry.address());
            let fitting = others
                .filter_map(|site| Some((site, site.facts().ok()?)))
                .filter(|(_, facts)| facts.readiness.version == version);
            let suppliers = fitting.map(|(site, facts)| query_for(&site.host, facts));
            Some(SoftwareNeed {
                version,
                model,
                named: Directories {
                    data: entry.host.data_dir.clone(),
                    wal: entry.host.wal_dir.clone(),
                },
                suppliers: suppliers.filter(|it| it.program.is_some()).collect(),
            })
        };

        if !tls.is_empty()
            && (!plan.prepares(&entry.name) || runs_member(&hosts.sites, &entry.name))
        {
            needs.push(need(Occasion::Renewal, own.clone(), mem::take(&mut tls), None));
        }
        if plan.provisions_new_hosts()
            && hosts.unprepared.iter().any(|host| host.member == entry.name)
        {
            let model = SettingsSource::choose(entry, &plan.topology, &plan.base, &hosts.sites);
            let model = model.filter(|_| facts.supervisor == Supervisor::Unknown);
            let model = model.and_then(|it| {
                let unit = it.facts.supervisor.plain_unit()?;
                Some((query_for(it.host, it.facts), unit, directories(it.facts)))
            });
            let like = model.as_ref().map_or_default(|(query, ..)| query.clone());
            let named = entry
                .host
                .unit
                .as_ref()
                .map(|unit| format!("{}.service", unit.trim_end_matches(".service")));
            let target = InstallationQuery {
                supervisor: own
                    .supervisor
                    .clone()
                    .or(named)
                    .or(like.supervisor)
                    .or(Some("etcd.service".to_owned())),
                program: own.program.clone().or(like.program).or(Some(OUR_PROGRAM.to_owned())),
                ..own
            };
            let version = plan.version_for_new_host(&plan.base, Some(&hosts.sites));
            needs.push(need(Occasion::NewHost, target, tls, software(version, model)));
            continue;
        }

        let version = start.and_then(|start| plan.version_to_install(start));
        if version.is_some() && plan.installs_release_on(facts) {
            needs.push(need(Occasion::Restart, own.clone(), Vec::new(), software(version, None)));
        }
        if !tls.is_empty() {
            needs.push(need(Occasion::NewHost, own, tls, None));
        }
    }
    needs.extend(hosts.sites.0.iter().filter_map(|site| of_leaving_member(site, hosts)));
    needs
}

/// Returns the renewal for a member that the file no longer has.
fn of_leaving_member<'a>(site: &'a MemberSite, hosts: &HostSection) -> Option<Need<'a>> {
    let facts = site.facts().ok().filter(|_| site.entry.is_none())?;
    let is_its = |write: &&TlsWrite| {
        write.host == site.host
            && facts.certificate_at(&write.path).is_some()
            && hosts.sites.of_entry(&write.member).is_none_or(|own| own.host != site.host)
    };
    let tls: Vec<_> = hosts.tls.iter().filter(is_its).cloned().collect();
    let (member, target) = (tls.first()?.member.clone(), query_for(&site.host, facts));
    Some(
        Need { member, occasion: Occasion::Renewal, facts, target, tls, software: None }
            .with_files(),
    )
}

/// Lists the software that each host gets, for the plan.
pub(crate) fn planned_installs(plan: &Plan, hosts: &HostSection) -> Vec<PlannedInstall> {
    let install = |need: Need<'_>| {
        let (from, to) = (need.facts.readiness.version, need.software?.version);
        let (host, has_new_unit) = (need.target.host, need.facts.supervisor == Supervisor::Unknown);
        let is_due = need.occasion == Occasion::NewHost || from != to;
        is_due.then_some(PlannedInstall { member: need.member, host, from, to, has_new_unit })
    };
    needs(plan, hosts).into_iter().filter_map(install).collect()
}

fn query_for(host: &str, facts: &HostFacts) -> InstallationQuery {
    InstallationQuery {
        host: host.to_owned(),
        supervisor: facts.supervisor.name().map(str::to_owned),
        pid: facts.process.as_ref().map(|process| process.pid),
        program: facts.supervisor.plain_unit().and_then(|unit| unit.program.clone()),
        files: BTreeSet::new(),
    }
}

impl Need<'_> {
    pub(crate) fn queries(&self) -> impl Iterator<Item = &InstallationQuery> {
        let of_peers = self
            .software
            .iter()
            .flat_map(|it| it.suppliers.iter().chain(it.model.as_ref().map(|(query, ..)| query)));
        [&self.target].into_iter().chain(of_peers)
    }

    fn with_files(mut self) -> Self {
        let program = self.target.program.as_ref().filter(|_| self.software.is_some());
        let programs = program
            .into_iter()
            .flat_map(|program| PROGRAMS.map(|name| Binaries::path_beside(program, name)));
        self.target.files =
            self.tls.iter().flat_map(TlsWrite::paths).map(str::to_owned).chain(programs).collect();
        self
    }

    fn provision(&self, answers: &InstallationAnswers) -> Result<Provision, Finding> {
        let found = answer(answers, &self.target)?;
        self.tls.iter().try_for_each(|write| self.check_tls_write(write, found))?;

        let mut provision = Provision {
            member: self.member.clone(),
            host: self.target.host.clone(),
            user: user_of(&self.facts.supervisor).to_owned(),
            tls: self.tls.clone(),
            ..Provision::default()
        };
        if let Some(software) = &self.software {
            provision.binaries = self.binaries(software, found, answers)?;
            if self.occasion == Occasion::NewHost {
                self.add_account_and_unit(&mut provision, software, found, answers)?;
            }
        }
        Ok(provision)
    }

    fn check_tls_write(&self, write: &TlsWrite, found: &InstallationAnswer) -> Result<(), Finding> {
        let (host, member) = (&write.host, &self.member);
        for path in write.paths() {
            let help = format!(
                "give {member} TLS files of its own, by naming other paths in its `host.env`"
            );
            self.check_is_own(path, found).map_err(|refusal| refusal.help(help))?;

            let refusal = if let Some(owner) = owner_of(path, found) {
                Code::FileIsNotOurs.refusal(format!(
                    "`{host}`: `{path}` belongs to {owner}, so it is not replaced"
                ))
            } else if !path.starts_with('/') || path.starts_with("/run/") {
                Code::CannotIssue.refusal(format!(
                    "`{host}`: `{path}` is relative, or does not survive a reboot"
                ))
            } else {
                continue;
            };
            return Err(refusal.help(format!("name another path in the `host.env` of {member}")));
        }
        Ok(())
    }

    fn check_is_own(&self, path: &str, found: &InstallationAnswer) -> Result<(), Finding> {
        let Some(other) = found.other_users.get(path) else { return Ok(()) };
        Err(Code::FileIsNotOurs
            .refusal(format!(
                "`{}`: another etcd uses `{path}`, which {} needs replaced",
                self.target.host, self.member
            ))
            .detail(format!("it belongs to {other}")))
    }

    /// Returns the binaries to install, or `None` if the host has them.
    fn binaries(
        &self,
        need: &SoftwareNeed<'_>,
        found: &InstallationAnswer,
        answers: &InstallationAnswers,
    ) -> Result<Option<Binaries>, Finding> {
        let (host, program) = (&self.target.host, self.target.program.clone().unwrap_or_default());
        let Some(version) = need.version.or(found.version) else {
            let refusal = Code::ReleaseUnavailable
                .refusal(format!("no member shows which etcd `{host}` needs"));
            return Err(refusal.help("set `cluster.version`"));
        };
        if found.version == Some(version) {
            return Ok(None);
        }

        let by_hook = "install etcd with an `install` hook instead: see `etcdplan explain E0364`";
        let not_ours = |why: String| {
            Code::FileIsNotOurs.refusal(format!(
                "`{host}`: `{program}` {why}, so it is not replaced with etcd {version}"
            ))
        };
        if let Some(package) = found.packages.get(&program) {
            let refusal = not_ours(format!("belongs to the package `{package}`"));
            let is_new = self.occasion == Occasion::NewHost;
            return Err(refusal.help(if is_new {
                "install that version of the package there, or remove the package"
            } else {
                by_hook
            }));
        }
        if found.is_script {
            return Err(not_ours("is a script".to_owned()).help(by_hook));
        }
        let own_unit =
            format!("give {} a unit with a binary of its own, or use another host", self.member);
        self.check_is_own(&program, found).map_err(|refusal| refusal.help(own_unit))?;

        let fits = |peer: &&InstallationQuery| {
            answer(answers, peer).is_ok_and(|it| {
                it.version == Some(version)
                    && it.architecture == found.architecture
                    && !it.is_script
            })
        };
        let source = match need.suppliers.iter().find(fits) {
            Some(InstallationQuery { host, program: Some(program), .. }) => {
                BinarySource::Peer { host: host.clone(), program: program.clone() }
            }
            _ => BinarySource::Archive(found.architecture.clone()),
        };
        let is_packaged =
            |name: &&str| found.packages.contains_key(&Binaries::path_beside(&program, name));
        let packaged = PROGRAMS.into_iter().filter(is_packaged).collect();
        Ok(Some(Binaries { version, program, source, packaged }))
    }

    /// A host keeps its own unit. Without one, it gets its peer's, or ours.
    fn add_account_and_unit(
        &self,
        provision: &mut Provision,
        need: &SoftwareNeed<'_>,
        found: &InstallationAnswer,
        answers: &InstallationAnswers,
    ) -> Result<(), Finding> {
        let name = self.target.supervisor.clone().unwrap_or_default();
        let own = self.facts.supervisor.plain_unit();
        let (text, user, mut groups) = match (own, &need.model) {
            (Some(own), _) => (found.unit_text.clone(), own.user.as_str(), found.groups.clone()),
            (None, Some((query, unit, of_peer))) => {
                let peer = answer(answers, query)?;
                let text = unit_for_new_host::without_settings(
                    &peer.unit_text,
                    query.program.as_deref().unwrap_or(OUR_PROGRAM),
                );
                let text =
                    unit_for_new_host::with_directories(&text, of_peer, &directories(self.facts));
                (text, unit.user.as_str(), peer.groups.clone())
            }
            (None, None) => (unit_for_new_host::ours(&need.named), OUR_USER, Vec::new()),
        };
        if own.is_none() && !found.unit_text.is_empty() {
            return Err(Code::FileIsNotOurs
                .refusal(format!(
                    "`{}` has a unit `{name}` that does not run {}",
                    self.target.host, self.member
                ))
                .help("name another unit in `host.unit`"));
        }

        let values = |key| unit_for_new_host::values(&text, key);
        let expanded = |path: &String| {
            path.replace("%p", name.trim_end_matches(".service"))
                .replace("%N", name.trim_end_matches(".service"))
        };
        if groups.is_empty() {
            groups.push(user.to_owned());
        }
        groups.extend(
            [values("Group"), values("SupplementaryGroups")]
                .concat()
                .join(" ")
                .split_whitespace()
                .map(str::to_owned),
        );
        let is_unused = self.facts.process.is_none() && self.facts.data.owner.is_none();
        provision.account = Some(Account {
            groups,
            working_directory: values("WorkingDirectory")
                .last()
                .map(|it| expanded(it).trim_start_matches('-').to_owned()),
            environment_files: values("EnvironmentFile")
                .iter()
                .filter(|it| it.starts_with('/'))
                .map(expanded)
                .collect(),
            unused_unit: own.filter(|_| is_unused).map(|unit| unit.name.clone()),
        });
        user.clone_into(&mut provision.user);
        provision.unit = own.is_none().then_some(UnitFile { name, text });
        Ok(())
    }
}

fn directories(facts: &HostFacts) -> Directories {
    Directories { data: Some(facts.data.path.clone()), wal: facts.data.wal_dir.clone() }
}

/// Returns the user that reads a member's keys. On the host, only a container's numeric user means the same.
fn user_of(supervisor: &Supervisor) -> &str {
    let of_container =
        supervisor.container().and_then(|container| container.user.as_ref()?.split(':').next());
    of_container.filter(|user| user.parse::<u32>().is_ok()).unwrap_or(supervisor.user())
}

fn owner_of(path: &str, found: &InstallationAnswer) -> Option<String> {
    let of_package = found.packages.get(path).map(|package| format!("the package `{package}`"));
    let is_system_bundle = SYSTEM_BUNDLES.iter().any(|bundle| path.starts_with(bundle));
    of_package.or(is_system_bundle.then(|| "the system's own trust store".to_owned()))
}

fn answer<'a>(
    answers: &'a InstallationAnswers,
    query: &InstallationQuery,
) -> Result<&'a InstallationAnswer, Finding> {
    let unread = || Code::HostNotReady.refusal(format!("`{}` was not read", query.host));
    answers.get(query).ok_or_else(unread)?.as_ref().map_err(Finding::clone)
}
