//! Writes the YAML for kubespray's `group_vars` and `host_vars`.

use serde_json::{Value, json};

use super::template::{self, AnsibleVariables, MEMBER_NAME};
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::{KubesprayFile, MemberCertificate, MemberChanges, MemberSites};
use crate::model::evidence::originals::is_placeholder;
use crate::model::topology::MemberSpec;
use crate::plan::Plan;

/// A member's host in the inventory.
struct InventoryHost<'a> {
    entry: &'a MemberSpec,
    /// The host's name in the inventory, if the path of its certificate shows it.
    inventory_hostname: Option<String>,
    /// The host's Ansible variables, or `None` if its settings are unknown.
    variables: Option<AnsibleVariables>,
}

/// Returns the lines of YAML to merge into kubespray's inventory: the shared variables, and then those of each host.
pub(super) fn snippet(
    plan: &Plan,
    sites: &MemberSites,
    written: &[MemberChanges],
    file: KubesprayFile,
) -> Vec<String> {
    let entries = plan.topology.members.iter();
    let hosts: Vec<_> =
        entries.map(|entry| InventoryHost::new(entry, sites, written, file)).collect();

    // Ansible does not merge dictionaries, so `etcd_extra_vars` is shared only as a whole.
    let mut known = hosts.iter().filter_map(|host| host.variables.as_ref());
    let mut shared = known.next().cloned().unwrap_or_default();
    for variables in known {
        shared.retain(|name, value| variables.get(name) == Some(value));
    }

    let running = plan.base.members.iter().filter_map(|member| member.version).max();
    if let Some(version) = super::new_version(plan).or(running).or(plan.topology.cluster.version) {
        shared.insert("etcd_version", json!(version));
    }

    let mut lines = vec!["# group_vars/etcd.yml".to_owned()];
    lines.extend(yaml(&shared));
    for InventoryHost { entry, inventory_hostname, variables } in hosts {
        lines.push(match inventory_hostname {
            Some(name) => format!("# host_vars/{name}.yml"),
            None => format!("# host_vars of {}", entry.address()),
        });
        if variables.is_none() {
            lines.push("# (its settings were not read)".to_owned());
        }

        let mut own = variables.unwrap_or_default();
        own.retain(|name, _| !shared.contains_key(name));
        own.insert(MEMBER_NAME, template::member_name(entry, file));
        lines.extend(yaml(&own));
    }
    lines
}

impl<'a> InventoryHost<'a> {
    fn new(
        entry: &'a MemberSpec,
        sites: &MemberSites,
        written: &[MemberChanges],
        file: KubesprayFile,
    ) -> Self {
        let before = current_settings(entry, sites, file);
        let mut after = before.clone();
        for member in written.iter().filter(|member| member.member == entry.name) {
            for change in &member.changes {
                after.insert(change.key.clone(), change.to.clone().unwrap_or_default());
            }
        }

        let certificate = MemberCertificate::find(&before).or(MemberCertificate::find(&after));

        // Until kubespray has written the file, its certificate paths may be inherited from a peer.
        let facts = sites.of_entry(&entry.name).and_then(|site| site.facts().ok());
        let is_own = |name: &&str| {
            before.contains_key("ETCD_PROXY") || facts.is_some_and(|it| it.machine.name == *name)
        };
        let inventory_hostname = certificate.map(|it| it.inventory_hostname).filter(is_own);

        let is_configured = after.contains_key(&SettingName::ADVERTISE_CLIENT_URLS);
        Self {
            entry,
            inventory_hostname: inventory_hostname.map(str::to_owned),
            variables: is_configured
                .then(|| template::variables(entry, after.clone(), certificate, file)),
        }
    }
}

/// Returns the variables in a host's environment file. If kubespray did not write that file, variables that are not
/// etcd settings are taken from a peer.
fn current_settings(entry: &MemberSpec, sites: &MemberSites, file: KubesprayFile) -> SettingValues {
    let facts = sites.of_entry(&entry.name).and_then(|site| site.facts().ok());
    let mut settings =
        facts.and_then(|facts| Some(facts.stored.as_ref()?.values())).unwrap_or_default();

    // A new member does not inherit variables such as `GOGC`, but its inventory should have them.
    let peers = sites.0.iter().filter_map(|site| site.facts().ok());
    if let Some(model) = facts.into_iter().chain(peers).find(|it| it.kubespray_file() == Some(file))
    {
        settings.extend(model.other_variables.clone());
    }
    settings
}

fn yaml(variables: &AnsibleVariables) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, value) in variables {
        match value {
            Value::Object(entries) if !entries.is_empty() => {
                lines.push(format!("{name}:"));
                lines.extend(
                    entries.iter().map(|(name, value)| format!("  {}", yaml_entry(name, value))),
                );
            }
            _ => lines.push(yaml_entry(name, value)),
        }
    }
    lines
}

fn yaml_entry(name: &str, value: &Value) -> String {
    // An undefined variable fails the play before it writes the file.
    if value.as_str().is_some_and(is_placeholder) {
        return format!(
            "{name}: \"{{{{ vault_{} }}}}\"  # a secret: supply its value",
            name.to_lowercase()
        );
    }

    let text = value
        .as_str()
        .map_or_else(|| value.clone(), |text| json!(for_environment_file(text)))
        .to_string();
    let looks_like_jinja = ["{{", "{%", "{#"].iter().any(|opening| text.contains(opening));
    if looks_like_jinja { format!("{name}: !unsafe {text}") } else { format!("{name}: {text}") }
}

/// Quotes a value that systemd would misread. kubespray writes each value as it is.
fn for_environment_file(value: &str) -> String {
    if value.contains(['\\', '\n']) || value.starts_with(['"', '\'']) || value != value.trim() {
        return format!("\"{}\"", value.replace('\\', r"\\").replace('"', r#"\""#));
    }
    value.to_owned()
}
