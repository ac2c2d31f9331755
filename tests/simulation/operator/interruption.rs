//! An interruption changes nothing: the same command on the same machine ends like an uninterrupted run.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use etcdplan::internal::{Exit, LAST_APPLY_KEY, MemberId, Name, Plan, Role};
use serde_json::Value;

use crate::laws::Law;
use crate::operator::{Life, Output};
use crate::story::{Accident, Blow, Command, Line, Mishap, Switch};
use crate::world::api_servers::Pod;
use crate::world::{Host, Process, SECOND, World};

/// What a command has left behind, by subject.
type Ending = BTreeMap<&'static str, String>;

const ON_RECORD: &str = "work on record";

/// A command that has succeeded without an interruption.
pub struct Uninterrupted {
    command: Command,
    pub change_id: Option<String>,
    /// How many plans were made before it.
    earlier_plans: usize,
    ending: Ending,
}

impl Mishap {
    pub const fn only_interrupts(self) -> bool {
        matches!(self.blow, Blow::Accident(Accident::CtrlC | Accident::CtrlCTwice | Accident::Kill))
    }
}

impl Life {
    /// Runs a command in a copy of this life. Returns `None` unless it plans for itself, and succeeds.
    pub fn uninterrupted(&self, command: &Command) -> Option<Uninterrupted> {
        let plans = match command {
            Command::Recover(flags) => flags.has(Switch::AtOnce) && !self.saves_recoveries,
            other => matches!(other, Command::Apply(_)),
        };
        let mut twin = plans.then(|| Self { transcript: None, ..self.clone() })?;
        let (plan, output) = twin.attempt(command, None);
        let change_id = plan.as_deref().and_then(Plan::change_id);
        let mut ending = ending(&twin.world);
        // After a pause, the steps that are left may turn out to have nothing to do.
        ending.retain(|subject, _| output.is_complete || *subject != ON_RECORD);
        // The operator repeats the names for `--lost`, whatever the disks show by then.
        let mut command = command.clone();
        if let (Command::Recover(flags), Some(plan)) = (&mut command, &plan) {
            flags.lost = plan.confirm_lost.iter().map(ToString::to_string).collect();
        }
        (output.exit == Some(Exit::Done) && output.has_acted).then(|| Uninterrupted {
            command,
            change_id: change_id.map(str::to_owned),
            earlier_plans: self.judge.plan_ids.len(),
            ending,
        })
    }

    /// Repeats an interrupted command in a copy of this life, under the id of its first plan. `again` interrupts the first
    /// repetition. Returns whether it has.
    pub fn check_repetition(&mut self, first: &Uninterrupted, again: Option<Mishap>) -> bool {
        let mut copy = self.clone();
        copy.expected_id.clone_from(&first.change_id);
        copy.transcript = self.transcript.as_ref().map(|_| Vec::new());

        let mut has_struck = false;
        let mut exit = Some(Exit::Done);
        for mishap in again.map(Some).into_iter().chain([None]) {
            // The last effect of a run records that it has finished. After that, its command asks for a new change.
            if copy.has_finished(first) {
                exit = Some(Exit::Done);
                break;
            }
            let output = copy.attempt(&first.command, mishap).1;
            exit = output.exit;
            has_struck |= copy.judge.was_struck();
            if !copy.judge.was_struck() || (output.is_complete && exit == Some(Exit::Done)) {
                break;
            }
        }

        let last = ending(&copy.world);
        // This machine's note of a run may outlast the record that finishes it, and no longer counts then.
        let is_recorded = copy.has_finished(first);
        let mut compared = first.ending.iter().filter(|it| !is_recorded || *it.0 != ON_RECORD);
        let differs = compared.find(|(subject, it)| last[*subject] != **it);
        let how = match differs {
            _ if exit != Some(Exit::Done) => Some("fails".to_owned()),
            Some((subject, expected)) => {
                copy.tell(|| format!("    {}\n    instead of\n    {expected}", last[subject]));
                Some(format!("ends with other {subject}"))
            }
            None => None,
        };
        if let Some(how) = how {
            let how = format!("the repeated command {how}");
            copy.judge.require(false, Law::AnInterruptionChangesNothing, how);
        }
        if self.judge.breach.is_none() && copy.judge.breach.is_some() {
            self.tell(|| format!("  repeated:\n{}", copy.transcript.unwrap().join("\n")));
            self.judge.breach = copy.judge.breach;
        }
        has_struck
    }

    fn has_finished(&self, first: &Uninterrupted) -> bool {
        let own = &self.judge.plan_ids[first.earlier_plans..];
        let waiting = self.world.deferred.values().filter_map(|file| {
            let file: Value = serde_json::from_str(file).ok()?;
            serde_json::from_str(file[LAST_APPLY_KEY]["value"].as_str()?).ok()
        });
        let mut records = waiting.chain(self.world.last_apply());
        records.any(|last| last["finished"] == true && own.iter().any(|id| last["planID"] == **id))
    }

    /// Runs a command under the laws of its effects, and lets the cluster settle.
    fn attempt(&mut self, command: &Command, mishap: Option<Mishap>) -> (Option<Rc<Plan>>, Output) {
        self.judge.begin_command(&self.world);
        let (plan, output) = self.play(command, mishap);
        self.tell(|| Line::Run(command.clone(), mishap).to_string());
        self.tell(|| output.describe(plan.as_deref()));
        self.do_what_was_left_to_the_operator(&output);
        self.world.pass(6 * SECOND);
        (plan, output)
    }
}

fn ending(world: &World) -> Ending {
    let replica = world.newest();
    // Ids are issued in turn, so a new member that was replaced shows in them. Only a new cluster's first id depends
    // on the time.
    let id = |member: MemberId| u16::try_from(member.0).ok();
    let members = replica.iter().flat_map(|it| &it.members);
    let members: BTreeSet<_> =
        members.map(|it| (id(it.id), &it.name, it.role, it.peer_urls.to_string())).collect();
    let of_hosts = |fact: &dyn Fn(&Host) -> Option<String>| {
        let facts = world.hosts.iter().filter_map(|(number, it)| Some((number, fact(it)?)));
        format!("{:?}", facts.collect::<BTreeMap<_, _>>())
    };
    let process = |host: &Host| {
        let Process { minor, settings: it, trusted, .. } = host.process.as_ref()?;
        let settings =
            (&it.name, &it.peer_urls, &it.client_urls, it.quota, it.heartbeat, &it.access);
        Some(format!("{:?}", (minor, settings, trusted, host.starts_at_boot)))
    };
    let data = |host: &Host| Some(format!("{:?}", id(host.data.as_ref()?.member)));
    let is_voter =
        |name: &&Name| members.iter().any(|it| it.1.as_ref() == Some(name) && it.2 == Role::Voter);
    let noted = replica.and_then(|it| world.deferred.get(&it.cluster));
    let is_open = world.last_apply().is_some_and(|last| last["finished"] == false)
        || noted.is_some_and(|file| file.contains("etcdplan/begun"));
    [
        ("members", format!("{members:?}")),
        ("processes", of_hosts(&process)),
        ("data", of_hosts(&data)),
        ("reboots", of_hosts(&|host| (host.boots > 0).then(|| host.boots.to_string()))),
        ("API servers", of_hosts(&|it| (it.api_server? == Pod::Stopped).then(String::new))),
        ("drained voters", format!("{:?}", Vec::from_iter(world.drained.iter().filter(is_voter)))),
        ("alarms", format!("{:?}", replica.map(|it| (it.has_alarm, it.version)))),
        (ON_RECORD, is_open.to_string()),
    ]
    .into()
}
