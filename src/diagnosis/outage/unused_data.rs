//! Reports an unused data directory that has a member's ids but different writes, as after changing `data-dir` on all
//! hosts.
//!
//! Such a cluster looks healthy, and only the operator knows which data is right.

use super::remedy::IncidentRemedy;
use super::{Incident, OutageContext};
use crate::base::amount::age;
use crate::base::finding::Code;
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::base::text::listed;
use crate::planner::host_readiness::start_obstacles::FailureCause;

const COPY: &str = "unused.db";

impl OutageContext<'_> {
    pub(super) fn unused_data(&self) -> Option<Incident> {
        let current = self.file.evidence.databases.0.values().map(|it| it.revision).max();
        let mut found = Vec::new();
        for place in &self.places {
            found
                .extend(place.probed.iter().flat_map(|it| &it.1.unused_data).map(|it| (place, it)));
        }
        found.retain(|(_, it)| it.has_other_history || current.is_some_and(|at| at < it.revision));

        let (source, newest) = found.iter().rev().max_by_key(|(_, data)| data.revision)?;
        let mut members: Vec<_> = found.iter().map(|(place, _)| place.name.clone()).collect();
        members.dedup();

        let names = listed(&members);
        let message = format!("an unused data directory of {names} has writes the cluster lacks");
        let revision = current.map_or_default(|it| format!(", at revision {it}"));
        let used = format!("etcd runs on `{}/member`{revision}", source.site.data()?.path);
        let host = source.host_as_code();
        let database = shell_words::join([format!("{}/snap/db", newest.path)]);
        let copy = format!("sudo install -m 600 -o $(id -u) {database} {COPY}");
        let restore =
            HintSubcommand::Recover.with([HintFlag::Backup(COPY.into()), HintFlag::AllowOutage]);
        let go_back = "to go back to the unused data, and lose every write since the switch";
        let keep = "to keep the data in use, and lose the writes that only the unused data has";

        let mut finding = Code::MemberUnhealthy
            .problem(message)
            .detail(source.at_host(&used))
            .help(Hint::new("back up the data in use").run(HintSubcommand::Backup))
            .help(Hint::new("back up the unused data").run_on_host(copy).at(&host))
            .help(Hint::new(format!("copy `{COPY}` from {host} to this machine")).next())
            .help(Hint::when(go_back).run(restore));

        let mut step = Hint::alternative(keep);
        for (place, data) in found {
            let (path, revision) = (&data.path, data.revision);
            let when = data.idle_seconds.map(|it| format!(", last written {} ago", age(it)));
            let line = format!("`{path}` has the same ids, and is at revision {revision}");
            let paths = shell_words::join([path, &format!("{path}-discarded")]);
            let rename = step.run_on_host(format!("sudo mv -T --backup=numbered {paths}"));
            finding = finding
                .detail(place.at_host(&(line + &when.unwrap_or_default())))
                .help(rename.say("rename it").at(place.host_as_code()));
            step = Hint::default().next();
        }

        Some(Incident::new(members, FailureCause::UnusedData, IncidentRemedy::Choose, finding))
    }
}
