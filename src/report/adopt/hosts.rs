//! Writes the `driver` and `host` sections of an adopted file: the settings, and the fields that cannot be discovered.

use std::collections::BTreeSet;

use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::discovered_route::DiscoveredRoute;
use crate::model::evidence::hosts::{HostFacts, MemberSites, Supervisor, unchecked};
use crate::model::topology::Ssh;
use crate::report::adopt::{HostEnv, TopologyFileWriter, list, scalar};

/// The ssh options with which `adopt` reached the hosts, and the facts that it collected there.
#[derive(Clone, Copy, Debug)]
pub struct ReachedHosts<'a> {
    pub ssh: &'a Ssh,
    pub hosts: &'a MemberSites,
}

impl TopologyFileWriter {
    pub(super) fn driver(&mut self, ssh: &Ssh) {
        self.line("driver:");
        self.line("  kind: ssh");
        if let Some(fields) = ssh_options(ssh) {
            self.line(&format!("  ssh: {fields}"));
        }
        if ssh.config_file.is_some() {
            self.line("  # Other machines may lack that file. Without configFile, ssh reads ~/.ssh/config.");
        }
    }

    /// Writes the top-level `host` section, with the `offered` settings commented out.
    pub(super) fn shared_host(
        &mut self,
        hosts: &MemberSites,
        recorded: &HostEnv,
        offered: &HostEnv,
    ) {
        let shared = shared_needs(hosts);
        let all = hosts.0.iter().filter_map(|site| site.facts().ok());
        let not_understood = all.into_iter().find_map(|facts| facts.not_understood.as_ref());
        let has_section =
            !shared.is_empty() || not_understood.is_some() || !recorded.shared.is_empty();

        if !offered.shared.is_empty() || offered.own.values().any(|own| !own.is_empty()) {
            self.line(
                "# To manage the hosts' settings here, uncomment them. The next apply records \
                 them, and restarts",
            );
            self.line("# no member that is seen to run with them.");
        }

        if has_section {
            self.line("host:");
        } else if hosts.0.is_empty() {
            self.line("# host: { dataDir: /var/lib/etcd }");
        }
        for (name, value) in shared {
            self.line(&format!("  {name}: {}", scalar(value)));
        }
        if let Some(why) = not_understood {
            self.comment("  ", format!("{}: {}", why.file, why.why));
            self.line("  settings: check");
        }

        if !recorded.shared.is_empty() {
            self.line("  env:                            # as an earlier apply recorded them");
        }
        for (name, value) in &recorded.shared {
            self.line(&format!("    {name}: {}", scalar(value)));
        }

        let headings = [(!has_section, "# host:"), (recorded.shared.is_empty(), "#   env:")];
        for (_, heading) in
            headings.iter().filter(|(lacks, _)| *lacks && !offered.shared.is_empty())
        {
            self.line(heading);
        }
        for (name, value) in &offered.shared {
            self.line(&format!("#     {name}: {}", scalar(value)));
        }
    }

    /// Writes the `host:` part of an entry.
    pub(super) fn host(
        &mut self,
        member: &LiveMember,
        route: &DiscoveredRoute,
        hosts: &MemberSites,
        recorded: &HostEnv,
        offered: &HostEnv,
    ) {
        let facts = hosts.of_member(member.id).map(|site| site.facts());
        let own = &facts.and_then(Result::ok).map_or_default(needs) - &shared_needs(hosts);
        let alias = route.aliases.get(&member.id).map(|alias| ("address", alias.as_str()));
        let listeners = recorded.listeners.get(&member.id).into_iter().flatten();
        let listeners = listeners.map(|(name, urls)| format!("{name}: {}", list(urls)));
        let fields = alias.into_iter().chain(own).map(field).chain(listeners).collect();
        let [recorded, offered] = [recorded, offered].map(|env| {
            let own = env.own.get(&member.id).into_iter().flatten();
            own.map(|(name, value)| field((name, value))).collect::<Vec<_>>()
        });
        self.own_host(fields, recorded, offered);

        match facts {
            Some(Ok(facts)) => {
                if let Some(server) = &facts.api_server {
                    self.comment(
                        "    ",
                        format!("this host's API server uses {}", server.etcd_servers),
                    );
                }
                self.comment("    ", description(facts));
            }
            Some(Err(why)) => self.warnings.push(unchecked(why)),
            None => {}
        }
    }

    /// Writes an entry's `host` mapping: on one line, or as a block if the commented-out `offered` settings are mixed
    /// with other fields.
    fn own_host(&mut self, mut fields: Vec<String>, recorded: Vec<String>, offered: Vec<String>) {
        let env =
            |settings: Vec<String>| flow(settings.into_iter()).map(|env| format!("env: {env}"));
        if offered.is_empty() || (fields.is_empty() && recorded.is_empty()) {
            let sign = if offered.is_empty() { "" } else { "# " };
            fields.extend(env([recorded, offered].concat()));
            return flow(fields.into_iter())
                .into_iter()
                .for_each(|it| self.line(&format!("    {sign}host: {it}")));
        }

        self.line("    host:");
        let heading = if recorded.is_empty() { "# env:" } else { "env:" };
        let settings = recorded
            .iter()
            .map(|it| format!("  {it}"))
            .chain(offered.iter().map(|it| format!("#   {it}")));
        for line in fields.into_iter().chain([heading.to_owned()]).chain(settings) {
            self.line(&format!("      {line}"));
        }
    }
}

/// Formats the value of `driver.ssh`. Returns `None` if the defaults fit.
pub(crate) fn ssh_options(ssh: &Ssh) -> Option<String> {
    let fields = [("user", &ssh.user), ("configFile", &ssh.config_file)];
    flow(fields.into_iter().filter_map(|(name, value)| Some(field((name, value.as_deref()?)))))
}

/// The fields of `host` that a member needs. Values that its settings show are omitted, so that they cannot go stale.
fn needs(facts: &HostFacts) -> BTreeSet<(&'static str, &str)> {
    let mut fields = BTreeSet::new();
    if let Some(unit) = facts.unit_to_stop()
        && unit != "etcd.service"
    {
        fields.insert(("unit", unit));
    }

    let is_hidden = facts.stored.is_none() && !facts.data.is_guess;
    if is_hidden {
        fields.insert(("dataDir", &*facts.data.path));
        if let Some(wal_dir) = facts.data.wal_dir.as_deref() {
            fields.insert(("walDir", wal_dir));
        }
    }
    fields
}

fn shared_needs(hosts: &MemberSites) -> BTreeSet<(&'static str, &str)> {
    let all = hosts.0.iter().filter_map(|site| site.facts().ok()).map(needs);
    all.reduce(|shared, own| &shared & &own).unwrap_or_default()
}

fn description(facts: &HostFacts) -> String {
    let stored = facts.stored.as_ref();
    let file =
        stored.map(|stored| &stored.place_of(&SettingName::ADVERTISE_CLIENT_URLS, None).file);
    let supervisor = match (&facts.supervisor, file) {
        (Supervisor::Unit(unit), Some(file)) => format!("{}, settings in {file}", unit.name),
        (Supervisor::Unit(unit), None) => unit.name.clone(),
        (Supervisor::Kubelet(kubelet), _) => format!("static pod {}", kubelet.manifest),
        (Supervisor::Engine(own), Some(file)) if *file != own.name => {
            format!("{}, settings in {file}", own.name)
        }
        (Supervisor::Engine(own), _) => own.name.clone(),
        (Supervisor::Unknown, _) => "no unit, static pod or container found".to_owned(),
    };

    if facts.data.is_guess {
        supervisor
    } else {
        format!("{supervisor}, data in {}", facts.data.path)
    }
}

fn field((name, value): (&str, &str)) -> String {
    format!("{name}: {}", scalar(value))
}

/// Formats fields as a one-line YAML mapping. Returns `None` if there are none.
fn flow(fields: impl Iterator<Item = String>) -> Option<String> {
    let fields: Vec<_> = fields.collect();
    (!fields.is_empty()).then(|| format!("{{ {} }}", fields.join(", ")))
}
