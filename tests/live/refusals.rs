//! Checks that real servers match `tests/fast/servers.txt`, and therefore the simulated servers.

use etcdplan::internal::{
    Cluster, Finding, Health, LiveMember, Name, Observation, Op, Severity, Url, Urls,
};
use support::{Program, Servers};
use tokio::time::{Duration, Instant, sleep};

use crate::{PATIENCE, connect};

/// Slightly longer than the 5 s for which etcd requires its voters to be connected.
const SETTLED: Duration = Duration::from_secs(6);

#[tokio::test]
async fn real_servers_refuse_what_the_simulated_ones_refuse() {
    let stories = include_str!("../fast/servers.txt");
    for program in Program::all() {
        for story in stories.split("\n\n") {
            let mut lines = story.lines().filter(|line| !line.starts_with('#'));
            let before = lines.next().unwrap();
            let mut stage = Stage::new(&program, before).await;
            for line in lines {
                stage.play(line.trim()).await;
            }
        }
    }
}

/// Real servers, named as in the stories.
struct Stage {
    servers: Servers,
    cluster: Cluster,
}

impl Stage {
    /// Starts a cluster such as `voters=(m1* m2 m3!)`. All members are connected for 5 s before any is
    /// killed.
    async fn new(program: &Program, before: &str) -> Self {
        let voters: Vec<_> = before["voters=(".len()..].trim_end_matches(')').split(' ').collect();
        let servers = Servers::start(program, voters.len(), None, &[]);
        let cluster = connect(&servers);
        let mut stage = Self { servers, cluster };
        stage.until(|live| live.standing().healthy == voters.len()).await;
        let to_first = Op::MoveLeader { to: "m1".into() };
        stage.until(|live| live.leader.is_some()).await;
        let live = stage.cluster.look().await.unwrap();
        let leader = stage.name(live.member(live.leader.unwrap()).unwrap());
        assert_eq!(stage.call(&leader, &to_first).await, Ok(()));
        sleep(SETTLED).await;
        for (i, voter) in (1..).zip(voters) {
            if voter.ends_with('!') {
                stage.servers.kill(i);
            }
        }
        stage
    }

    async fn play(&mut self, line: &str) {
        if line.ends_with(" later") {
            return sleep(SETTLED).await;
        }
        let (deed, expected) = line.split_once(": ").unwrap_or((line, ""));
        let words: Vec<_> = deed.split(' ').collect();
        let member = Name::from(words[1]);
        let peer_urls = || Urls::observed(&[self.servers.peer_url(number(words[1]))]);
        let call = match words[0] {
            "start" => {
                assert_eq!(self.servers.join(), number(words[1]));
                let joined = |it: &LiveMember| it.health == Health::Healthy;
                return self.until(|live| live.members.iter().all(joined)).await;
            }
            "addLearner" => Op::AddLearner { peer_urls: peer_urls() },
            "promote" => Op::Promote,
            "remove" => Op::Remove,
            "updatePeerURLs" => Op::UpdatePeerUrls { peer_urls: peer_urls() },
            _ => Op::MoveLeader { to: words[2].trim_start_matches("to=").into() },
        };
        let told = match self.call(&member, &call).await {
            Ok(()) => "done".to_owned(),
            Err(told) if told.message.as_str().contains("connected for 5 s") => {
                "not yet, unhealthy cluster".to_owned()
            }
            Err(told) => {
                let (_, words) = told.message.as_str().split_once(": ").unwrap();
                let is_final = told.severity == Severity::Refusal;
                format!("{}, {words}", if is_final { "refused" } else { "not yet" })
            }
        };
        let told = told.replace("etcdserver: ", "");
        assert!(told.starts_with(expected), "{}: {line}\n{told}", self.servers.program.version);
        if words[0] == "addLearner" && told == "done" {
            // Within the same second, the same URLs would produce the same member id.
            sleep(Duration::from_millis(1100)).await;
        }
    }

    async fn call(&self, member: &Name, call: &Op) -> Result<(), Finding> {
        let live = self.cluster.look().await.unwrap();
        self.cluster.call(&live, member, call, |it| self.name(it)).await
    }

    /// Members that have not started yet are known by their peer URLs.
    fn name(&self, member: &LiveMember) -> Name {
        let is_its = |i: &usize| {
            member.peer_urls.first() == Some(&Url::observed(&self.servers.peer_url(*i)))
        };
        format!("m{}", (1..10).find(is_its).unwrap()).into()
    }

    async fn until(&self, holds: impl Fn(&Observation) -> bool) {
        let began = Instant::now();
        while !self.cluster.look().await.is_ok_and(|live| holds(&live)) {
            assert!(began.elapsed() < PATIENCE);
            sleep(Duration::from_millis(50)).await;
        }
    }
}

fn number(name: &str) -> usize {
    name[1..].parse().unwrap()
}
