//! Recoveries from damaged data directories that are old enough to have lost their first WAL file.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use etcd_client::{Client, Compare, CompareOp, GetOptions, MemberAddOptions, Txn, TxnOp};
use etcdplan::internal::{Flaw, read_backup};
use support::{Program, Servers};

use crate::changes::Stage;

use Damage::{
    BrokenSegment, BrokenSnapshots, Database, EmptyDatabase, NoDatabase, NoSegment, NoSnapshots,
    OnlyOldSnapshots, SentDatabase, TornRecord,
};
use Outcome::{DatabaseAlone, NeedsBackup, Replayed};

use crate::shared::data::inspect;
use crate::shared::data::salvage;

/// The history has writes 1 to 20 in the first WAL file, which is gone, 21 to 40 in the second, and the rest in
/// the third.
const WRITES: usize = 80;

#[derive(Clone, Copy, Debug)]
enum Damage {
    /// The database is as it was after this many writes.
    Database(usize),
    /// Such a database is there under the name that it has when the leader has sent it.
    SentDatabase(usize),
    NoDatabase,
    /// What etcd leaves behind when it is started without a database.
    EmptyDatabase,
    NoSnapshots,
    BrokenSnapshots,
    /// The snapshots that are newer than the database are gone.
    OnlyOldSnapshots,
    /// The record of the last write is incomplete.
    TornRecord,
    /// The record of this write has a wrong checksum.
    BrokenSegment(usize),
    /// The second WAL file is gone too.
    NoSegment,
}

/// What a recovery makes of the data, and how many writes come back.
#[derive(Clone, Copy, Debug)]
enum Outcome {
    Replayed(usize),
    DatabaseAlone(usize),
    NeedsBackup,
}

#[tokio::test]
#[ignore = "long"]
async fn the_log_is_replayed_from_the_database_and_never_across_a_gap() {
    recover_each(&[
        (&[Database(30), NoSnapshots, TornRecord], Replayed(WRITES - 1)),
        (&[Database(10)], DatabaseAlone(10)),
        (&[EmptyDatabase], NeedsBackup),
    ])
    .await;
}

#[tokio::test]
#[ignore = "quiet: it keeps the disk busy for minutes"]
async fn every_write_that_can_be_replayed_comes_back() {
    recover_each(&[
        (&[Database(30)], Replayed(WRITES)),
        (&[Database(WRITES), NoSnapshots], Replayed(WRITES)),
        (&[Database(60), BrokenSnapshots], Replayed(WRITES)),
        (&[Database(60), OnlyOldSnapshots], Replayed(WRITES)),
        (&[Database(60), BrokenSegment(25)], Replayed(WRITES)),
        (&[Database(30), BrokenSegment(35)], Replayed(34)),
        (&[NoDatabase, SentDatabase(60)], Replayed(WRITES)),
        (&[Database(30), NoSegment], DatabaseAlone(30)),
        (&[NoDatabase], NeedsBackup),
        (&[NoDatabase, NoSnapshots], NeedsBackup),
    ])
    .await;
}

/// Neither a voter of a larger cluster nor a learner could elect itself with the members in its database.
#[tokio::test]
#[ignore = "long"]
async fn any_member_replays_onto_its_old_database() {
    for program in Program::all() {
        let flags = ["--snapshot-count=10", "--strict-reconfig-check=false"];
        let mut servers = Servers::start(&program, 2, None, &flags);
        servers.etcdctl(&["member", "add", "m3", "--learner", "--peer-urls", &servers.peer_url(3)]);
        servers.join();
        let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
        let database = |i| servers.data_dir(i).join("member/snap/db");
        for write in 1..=30 {
            client.put(key(write), "acknowledged", None).await.unwrap();
            let index = client.status().await.unwrap().raft_index();
            for i in [2, 3].into_iter().filter(|_| write % 10 == 0) {
                while !read_backup(&database(i)).is_ok_and(|read| read.index >= index) {
                    client.put("next", "entry", None).await.unwrap();
                    tokio::time::sleep(std::time::Duration::from_millis(50)).await;
                }
                if write == 10 {
                    servers.freeze(i);
                    fs::copy(database(i), servers.file(&format!("{i}.db"))).unwrap();
                    servers.thaw(i);
                }
            }
        }
        (1..=3).for_each(|i| servers.kill(i));
        for i in [2, 3] {
            let (data, file) = (servers.data_dir(i), servers.file(&format!("{i}.db")));
            fs::rename(&file, data.join("member/snap/db")).unwrap();
            assert_eq!(inspect(&data, None).unwrap().unwrap().flaw, Some(Flaw::LostDatabase));
            salvage(&data, None, &program.path("etcd"), &file).await.unwrap();
            assert!((1..=30).all(|write| offset(&file, write) > 0));
            let members = read_backup(&file).unwrap().members;
            assert_eq!(members.len(), 1, "{}: {members:?}", program.version);
        }
    }
}

async fn recover_each(cases: &[(&[Damage], Outcome)]) {
    for program in Program::all() {
        let mut history = History::write(&program).await;
        for (damages, outcome) in cases {
            println!("{}: {damages:?}", program.version);
            history.reset();
            damages.iter().for_each(|damage| history.damage(*damage));
            history.recover(*outcome).await;
        }
    }
}

/// The stopped only member of a cluster, and earlier copies of its database.
struct History {
    stage: Stage,
    /// The raft index of each write.
    indexes: Vec<u64>,
}

impl History {
    async fn write(program: &Program) -> Self {
        let flags = ["--snapshot-count=10", "--max-snapshots=0", "--strict-reconfig-check=false"];
        let mut servers = Servers::start(program, 1, None, &flags);
        let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
        let member = servers.data_dir(1).join("member");
        let (mut indexes, mut learner) = (Vec::new(), 0);
        for write in 1..=WRITES {
            client.put(key(write), "acknowledged".repeat(200), None).await.unwrap();
            indexes.push(client.status().await.unwrap().raft_index());
            match write {
                10 | 30 | 60 | WRITES => {
                    let file = servers.file(&format!("{write}.db"));
                    // A snapshot makes etcd commit to its database.
                    servers.etcdctl(&["snapshot", "save", file.to_str().unwrap()]);
                    let file = File::options().write(true).open(file).unwrap();
                    file.set_len(file.metadata().unwrap().len() - 32).unwrap();
                }
                20 | 40 => fill_segment(&mut client, &member.join("wal")).await,
                // One old database lists a member that only the log removes.
                28 => {
                    let options = Some(MemberAddOptions::new().with_is_learner());
                    let added = client.member_add([servers.peer_url(2)], options).await.unwrap();
                    learner = added.member().unwrap().id();
                }
                32 => drop(client.member_remove(learner).await.unwrap()),
                _ => {}
            }
        }
        servers.kill(1);
        fs::remove_file(&files(&member.join("wal"), "wal")[0]).unwrap();
        let stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
        Self { stage, indexes }
    }

    fn data_dir(&self) -> PathBuf {
        self.stage.folder.path().join(format!("hosts/m1/{}/data", self.stage.servers.address(1)))
    }

    fn database(&self, writes: usize) -> PathBuf {
        self.stage.servers.file(&format!("{writes}.db"))
    }

    /// Puts an intact copy of the data into a new folder, which has no journal of an earlier recovery.
    fn reset(&mut self) {
        self.stage.folder = tempfile::tempdir().unwrap();
        self.stage.write("m1");
        fs::create_dir_all(self.data_dir()).unwrap();
        let member = self.stage.servers.data_dir(1).join("member");
        support::assert_succeeds(Command::new("cp").arg("-a").args([member, self.data_dir()]));
    }

    fn damage(&self, damage: Damage) {
        let [snap, wal] = ["member/snap", "member/wal"].map(|part| self.data_dir().join(part));
        let (database, snapshots) = (snap.join("db"), files(&snap, "snap"));
        match damage {
            Database(writes) => drop(fs::copy(self.database(writes), database).unwrap()),
            SentDatabase(writes) => {
                let name = format!("{:016x}.snap.db", self.indexes[writes - 1]);
                fs::copy(self.database(writes), snap.join(name)).unwrap();
            }
            NoDatabase => fs::remove_file(database).unwrap(),
            EmptyDatabase => {
                fs::remove_file(&database).unwrap();
                let mut etcd = Command::new(self.stage.servers.program.path("etcd"));
                etcd.env("ETCD_UNSUPPORTED_ARCH", std::env::consts::ARCH);
                for flag in
                    ["--listen-peer-urls", "--listen-client-urls", "--advertise-client-urls"]
                {
                    etcd.args([flag, "http://127.0.0.1:0"]);
                }
                let ended = etcd.arg("--data-dir").arg(self.data_dir()).output().unwrap();
                assert!(database.exists(), "{ended:?}");
            }
            NoSnapshots => snapshots.iter().try_for_each(fs::remove_file).unwrap(),
            BrokenSnapshots => snapshots.iter().for_each(|file| overwrite(file, 100, b"damage")),
            OnlyOldSnapshots => {
                let applied = format!("{:016x}.snap", read_backup(&database).unwrap().index);
                let is_newer =
                    |file: &&PathBuf| file.to_str().unwrap().rsplit('-').next() > Some(&applied);
                snapshots.iter().filter(is_newer).try_for_each(fs::remove_file).unwrap();
            }
            TornRecord => {
                let last = files(&wal, "wal").pop().unwrap();
                overwrite(&last, offset(&last, WRITES).next_multiple_of(512), &[0; 8192]);
            }
            BrokenSegment(write) => {
                let first = &files(&wal, "wal")[0];
                overwrite(first, offset(first, write), b"damage");
            }
            NoSegment => fs::remove_file(&files(&wal, "wal")[0]).unwrap(),
        }
    }

    async fn recover(&self, outcome: Outcome) {
        let recover = "recover -f test.yaml -o plan.json";
        let (Replayed(writes) | DatabaseAlone(writes)) = outcome else {
            let told = self.stage.run(recover, 3);
            assert!(told.contains("E0485") && told.contains("--backup FILE"), "{told}");
            return;
        };
        let disk = inspect(&self.data_dir(), None).unwrap().unwrap();
        let end = self.indexes[writes - 1];
        assert_eq!(disk.log.last, end);
        // The database of that time lists the learner, and no log tells of its removal.
        let mut learners = disk.lists[0].iter().filter(|member| member.id != disk.member);
        let lost = learners.next().map(|member| format!("--lost {}", member.id));
        assert_eq!(lost.is_some(), writes == 30);
        let told = self.stage.run(&format!("{recover} {}", lost.clone().unwrap_or_default()), 0);
        let told = told.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(disk.flaw.is_none() || told.contains(&format!("at index {end}")), "{told}");
        let is_alone = matches!(outcome, DatabaseAlone(_));
        assert_eq!(told.contains("ends with its database"), is_alone, "{told}");
        let confirmation = lost.unwrap_or_default().replace("--lost", "--confirm-lost");
        self.stage.run(&format!("apply plan.json --yes {confirmation}"), 0);

        let mut client = Client::connect([self.stage.servers.client_url(1)], None).await.unwrap();
        let found = client.get("write/", Some(GetOptions::new().with_prefix())).await.unwrap();
        // A write that was applied twice would have version 2.
        let found = found.kvs().iter().map(|pair| (pair.key_str().unwrap().into(), pair.version()));
        let expected: Vec<_> = (1..=writes).map(|write| (key(write), 1)).collect();
        assert_eq!(found.collect::<Vec<(String, _)>>(), expected);
        self.stage.kill(&["m1"]);
    }
}

fn key(write: usize) -> String {
    format!("write/{write:02}")
}

/// Makes etcd begin a new WAL file. Large comparisons fill the log, and leave the database small.
async fn fill_segment(client: &mut Client, wal: &Path) {
    let before = files(wal, "wal").len();
    while files(wal, "wal").len() == before {
        let large = Compare::value("filler", CompareOp::Equal, vec![b'x'; 1_400_000]);
        let request = Txn::new().when([large]).or_else([TxnOp::put("filler", "", None)]);
        client.txn(request).await.unwrap();
    }
}

/// The files with this extension, in order.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut files: Vec<_> =
        fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    files.retain(|file| file.extension().is_some_and(|found| found == extension));
    files.sort();
    files
}

/// Where the key of a write is in a file.
fn offset(file: &Path, write: usize) -> usize {
    let (bytes, key) = (fs::read(file).unwrap(), key(write));
    bytes.windows(key.len()).position(|found| found == key.as_bytes()).unwrap()
}

fn overwrite(file: &Path, offset: usize, bytes: &[u8]) {
    let file = File::options().write(true).open(file).unwrap();
    file.write_all_at(bytes, offset.try_into().unwrap()).unwrap();
}
