//! The report of a plan of format 1. Every step, number and finding is the one that was saved.

use serde_json::Value;

use crate::base::text::Text;
use crate::base::url::Urls;
use crate::model::cluster::member::Health;
use crate::model::cluster::quorum::Standing;
use crate::plan::{Dependency, Performer};
use crate::report::format1::plan::{
    ChangedMember, Format1Change, Format1Plan, Format1RestoreSource, Format1Step, Format1StepKind,
    Format1Survivor, NewCluster,
};
use crate::report::{
    Column, Format1View, GraphStep, PlanView, Report, Row, Section, Sign, code, headline, outlook,
};

impl From<&Format1Plan> for PlanView {
    fn from(plan: &Format1Plan) -> Self {
        Self::Format1(Box::new(Format1View {
            json: plan.json.clone(),
            report: plan.report(),
            steps: plan.graph(),
            summary: plan.summary,
            applyable: plan.applyable,
        }))
    }
}

impl Format1Plan {
    fn report(&self) -> Report {
        let facts = [
            ("cluster", (&self.cluster.name).into()),
            ("id", self.cluster.id.map_or("unknown".into(), Text::from)),
            ("plan", (&self.plan_id).into()),
            ("file", (&self.source.file).into()),
            ("seen", (&self.created_at).into()),
        ];

        let sections = [
            self.members(),
            self.survivors(),
            self.changes(),
            self.steps(),
            self.zones(),
            self.endpoints(),
        ];

        Report {
            subject: code(&self.cluster.name).into(),
            facts: facts.into(),
            headline: headline(self.summary, self.applyable),
            notes: self.notes().into_iter().map(Text::from).collect(),
            findings: self.findings(),
            sections: sections.into_iter().filter(|section| !section.rows.is_empty()).collect(),
        }
    }

    fn graph(&self) -> Vec<GraphStep> {
        let steps = self.steps.iter().map(|step| {
            let earlier = step.depends_on.iter();
            let earlier = earlier.map(|dependency| Dependency {
                step: dependency.step.0,
                reason: dependency.why.clone().into(),
            });
            GraphStep { id: step.id.0, title: step.title(), depends_on: earlier.collect() }
        });
        steps.collect()
    }

    fn members(&self) -> Section {
        let mut live = self.observation();
        live.members.sort_by_cached_key(ToString::to_string);
        let rows = live.members.iter().map(|member| {
            let role =
                if live.leads(member) { "leader".to_owned() } else { member.role.to_string() };
            let state = match member.health {
                Health::Healthy => role,
                // In format 1, this includes members that answer but have no leader.
                Health::Unknown => format!("{role}, not healthy"),
                health => format!("{role}, {health}"),
            };
            Row::new(Sign::Same, [code(member), code(&member.peer_urls), state])
        });
        Section::table("Members", &["member", "peer URL", "state"], &[], rows)
    }

    fn survivors(&self) -> Section {
        let survivors = self.recovery.iter().flat_map(|recovery| &recovery.survivors);
        let rows = survivors.map(|Format1Survivor { name, last, running }| {
            let process = if *running { "running" } else { "stopped" }.to_owned();
            let [term, index] = [last.term, last.index]
                .map(|number| if number == 0 { "unknown".to_owned() } else { number.to_string() });
            Row::new(Sign::Same, [code(name), process, term, index])
        });

        Section::table("Surviving data", &["member", "process"], &["term", "index"], rows)
    }

    fn changes(&self) -> Section {
        let mut rows = Vec::new();
        for Format1Change { member, action, reason, before, after } in &self.changes {
            rows.push(Row::new(Sign::Same, [format!("{action} {}: {reason}", code(member))]));
            if before != after {
                rows.extend(before.iter().map(|side| side.row(Sign::Remove)));
                rows.extend(after.iter().map(|side| side.row(Sign::Add)));
            }
        }
        Section::new("Changes", [Column::Text("")], rows)
    }

    fn steps(&self) -> Section {
        let moment = |when: &str| Row::new(Sign::Same, ["", when]);
        let now = self.steps.first().map(|first| moment("now").at(first.before));
        let last = self.steps.last().filter(|last| last.after != last.standing());
        let afterwards = last.map(|last| moment("afterwards").at(last.after));
        let rows = now.into_iter().chain(self.steps.iter().map(Format1Step::row)).chain(afterwards);
        Section::new("Steps", [Column::Number(""), Column::Text("step")], rows)
    }

    fn zones(&self) -> Section {
        let rows = self.zones.iter().map(|zone| {
            let worst = zone.steps.iter().copied().fold(zone.now.min(zone.end), i64::min);
            let [now, worst, end] = [zone.now, worst, zone.end]
                .map(|voters| if voters < 0 { "no quorum".to_owned() } else { voters.to_string() });
            Row::new(Sign::Same, [code(&zone.name), now, worst, end])
        });
        let numbers = ["can lose now", "at worst", "afterwards"];
        Section::table("If a zone is lost", &["without zone"], &numbers, rows)
    }

    fn endpoints(&self) -> Section {
        let only_in = |urls: &Urls, others: &Urls, sign| -> Vec<Row> {
            let urls = urls.iter().filter(|url| !self.steps.is_empty() && !others.contains(url));
            urls.map(|url| Row::new(sign, [code(url)])).collect()
        };
        let (before, after) = (&self.clients.before, &self.clients.after);
        let rows = [only_in(before, after, Sign::Remove), only_in(after, before, Sign::Add)];
        Section::new("Client endpoints", [Column::Text("")], rows.concat())
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::from_iter((!self.steps.is_empty()).then(|| outlook(self.summary)));
        if let Some(recovery) = &self.recovery {
            notes.push(format!("Recovery by {}: {}.", code(&recovery.way), recovery.reason));
            notes.extend(recovery.lost.iter().map(|name| format!("{} is lost.", code(name))));
            notes.extend(recovery.missing.iter().map(|what| format!("May be missing: {what}.")));
            notes.extend(recovery.new_cluster.iter().map(NewCluster::note));
        }

        if let Some(step) = self.clients.cut_off_after {
            notes.push(format!("After step {}, no old client endpoint is left.", step.0));
        }
        if self.is_rest_of_recovery() {
            notes.push(
                "These are the last steps of a recovery, so the plan's id cannot be checked."
                    .to_owned(),
            );
        }
        if self.allows_outage() {
            notes.push("It was made with `--allow-outage`.".to_owned());
        }
        if self.topology.pointer("/policy/onFailedJoin").and_then(Value::as_str) == Some("remove") {
            notes.push("A learner that does not join in time is removed again.".to_owned());
        }

        notes.push("This plan has format 1. Its codes are those of the first release.".to_owned());
        notes
    }
}

impl Format1Step {
    fn row(&self) -> Row {
        let sign = match self.kind {
            Format1StepKind::AddLearner => Sign::Add,
            Format1StepKind::Promote | Format1StepKind::UpdatePeerUrls => Sign::Change,
            Format1StepKind::Remove => Sign::Remove,
            _ => Sign::Same,
        };

        let order = self
            .depends_on
            .iter()
            .map(|dependency| format!("after step {}: {}", dependency.step.0, dependency.why));
        let reasons = [self.reason.clone()].into_iter().chain(order.map(Text::from)).collect();
        Row { reasons, ..Row::new(sign, [self.id.0.into(), self.title()]).at(self.standing()) }
    }

    /// The voter counts for the step's row: its result, or for a restart the time while its member is down.
    fn standing(&self) -> Standing {
        if matches!(self.kind, Format1StepKind::Restart) { self.lowest } else { self.after }
    }

    fn title(&self) -> Text {
        let member = code(&self.member);
        let mut title = match self.kind {
            Format1StepKind::AddLearner => format!("add {member} as a learner"),
            Format1StepKind::Promote => format!("promote {member} when it is in sync"),
            Format1StepKind::MoveLeader => format!("move leadership from {member}"),
            Format1StepKind::UpdatePeerUrls => format!("set the peer URLs of {member}"),
            Format1StepKind::MoveData => format!("copy the data of {member}"),
            Format1StepKind::Wipe => format!("delete the data of {member}"),
            Format1StepKind::Backup => format!("save a backup from {member}"),
            Format1StepKind::PutAside => format!("rename the data directory of {member}"),
            Format1StepKind::ForceNew => format!("make {member} the only member"),
            Format1StepKind::Relay => format!("relay the old address of {member}"),
            Format1StepKind::EndRelay => format!("end the relay to {member}"),
            verb => format!("{} {member}", <&str>::from(verb)),
        };

        if let Some(to) = &self.parameters.to {
            title = format!("{title} to {}", code(&to.member));
        }
        if self.kind == Format1StepKind::Restart
            && let Some(version) = self.parameters.version
        {
            title = format!("{title} with etcd {version}");
        }
        if self.by == Performer::Hand {
            title.push_str(" (by hand)");
        }
        title.into()
    }
}

impl ChangedMember {
    fn row(&self, sign: Sign) -> Row {
        let name = self.name.as_ref().map_or("(not started)".to_owned(), code);
        let [peers, clients] = [&self.peer_urls, &self.client_urls].map(code);
        Row::new(sign, [format!("{name}  {}  {peers}  {clients}", self.role)])
    }
}

impl NewCluster {
    fn note(&self) -> String {
        let from = match &self.from {
            Format1RestoreSource::Member(name) => format!("the data of {}", code(name)),
            Format1RestoreSource::Backup { path, sha256 } => {
                format!("{} (SHA-256 {sha256})", code(path))
            }
        };
        let (id, aside) = (self.id, code(&self.aside));
        format!("Cluster {id} starts from {from}. Renamed data directories end in {aside}.")
    }
}
