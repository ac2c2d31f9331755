//! Makes a story one that real servers on one machine can live. Both worlds then live that story.

use crate::operator::Life;
use crate::story::{
    Accident, Blow, Command, Driver, Fault, FaultKind, Line, Mishap, Site, Story, Target,
};

/// The story without what cannot be reproduced, and one reason for each thing that is left out.
pub fn retell(story: &Story) -> (Story, Vec<&'static str>) {
    let site = Site { driver: Driver::Process, ..story.site.clone() };
    let mut retold = Story { file: story.file.clone(), site, lines: Vec::new() };
    let mut left_out = Vec::new();
    for entry in retold.file.members.iter_mut().filter(|entry| entry.has_tls) {
        entry.has_tls = false;
        left_out.push("the TLS of a member: these servers have no certificates");
    }
    let mut life = Life::new(&retold);
    for line in &story.lines {
        let lines = match line {
            Line::Fault(Fault { kind: FaultKind::NoHash, .. }) => Err(NO_HASH),
            Line::Repair(_) | Line::Run(Command::Doctor, _) => Err(BY_HAND),
            Line::Run(command, mishap) => {
                let obstacle = mishap.and_then(obstacle);
                left_out.extend(obstacle);
                let mishap = mishap.filter(|_| obstacle.is_none());
                match command {
                    Command::Help => spell_out_help(&life, mishap),
                    _ => Ok(vec![Line::Run(command.clone(), mishap)]),
                }
            }
            _ => Ok(vec![line.clone()]),
        };
        for line in lines.map_err(|reason| left_out.push(reason)).unwrap_or_default() {
            life.live(&line);
            retold.lines.push(line);
        }
    }
    (retold, left_out)
}

const BY_HAND: &str =
    "a repair by hand, or `doctor`: these hosts have no settings that ssh could read";

const NO_HASH: &str = "the fault no-hash: no setting makes etcd refuse only that request";

fn obstacle(Mishap { blow, target, .. }: Mishap) -> Option<&'static str> {
    match (blow, target) {
        (Blow::Fault(Fault { kind: FaultKind::NoHash, .. }), _) => Some(NO_HASH),
        (_, Target::Prompt) => Some("a fault at the prompt: these runs have `--yes`"),
        (_, Target::Write) => Some("a mishap at a write: nothing shows when a run writes its keys"),
        (Blow::Accident(Accident::Fail | Accident::Hang), Target::Call) => {
            Some("a call that fails or hangs: no relay stands between the run and etcd")
        }
        (Blow::Accident(Accident::Hang), Target::Job) => {
            Some("a job that hangs: the driver `process` gives its scripts no time limit")
        }
        _ => None,
    }
}

/// The lines that the simulated operator makes of the first help. Its transcript has them as
/// `=> CHORE; file FILE; COMMAND`.
fn spell_out_help(life: &Life, mishap: Option<Mishap>) -> Result<Vec<Line>, &'static str> {
    let mut trial = Life::clone(life);
    trial.transcript = Some(Vec::new());
    trial.follow_first_help(None);
    let transcript = trial.transcript.unwrap();
    let Some(advice) = transcript.iter().find_map(|line| line.strip_prefix("=> ")) else {
        return Ok(Vec::new());
    };
    let advice = advice.strip_prefix("file ").ok_or("a help that is work without etcdplan")?;
    let (file, command) = advice.split_once("; ").unwrap();
    let (file, run) = (file.parse().unwrap(), Line::Run(command.parse().unwrap(), mishap));
    Ok(if file == life.file {
        vec![run]
    } else {
        vec![Line::File(file), run, Line::File(life.file.clone())]
    })
}
