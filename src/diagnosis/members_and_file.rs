//! Compares the live members with the topology file.

use crate::base::finding::{Code, Finding};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::diff::pair::{Pairing, pair};

/// Returns a one-line warning if the members differ from the file. It does not affect the exit code, because the file
/// is ahead of the cluster before every change.
pub fn members_differ(file: &Topology, live: &Observation) -> Option<Finding> {
    // The members of another cluster are not compared.
    file.cluster.check_id(live).ok()?;

    let differences: Vec<_> = match pair(file, live) {
        Ok(Pairing { kept, missing, surplus }) => {
            let surplus = surplus.iter().map(|member| format!("{member} is not in the file"));
            let missing = missing.iter().map(|entry| format!("{} is not a member", entry.name));
            let changed = kept.iter().filter_map(|(entry, member)| difference(entry, member));
            surplus.chain(missing).chain(changed).collect()
        }
        Err(unclear) => unclear.iter().map(|why| why.message.as_str().to_owned()).collect(),
    };

    let message = format!("the members differ from the file: {}", differences.join(", "));
    (!differences.is_empty()).then(|| Code::MembersDifferFromFile.warning(message))
}

fn difference(entry: &MemberSpec, member: &LiveMember) -> Option<String> {
    let what = match &member.name {
        _ if entry.peer_urls != member.peer_urls => "has different peer URLs".to_owned(),
        _ if entry.role != member.role => format!("is a {}", member.role),
        Some(name) if *name != entry.name => format!("is named {name}"),
        Some(_) if entry.client_urls != member.client_urls => {
            "has different client URLs".to_owned()
        }
        // A member has neither a name nor client URLs before its first start.
        _ => return None,
    };
    Some(format!("{} {what}", entry.name))
}
