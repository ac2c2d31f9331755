//! What a command line of `etcdctl` does, read as its parser does: whether it is refused, and what it takes from
//! standard input.

use std::ffi::OsString;

use crate::base::finding::{Code, Finding};

/// The flags without a value. Any other flag without `=` takes the next word, unless that begins with `--`: a switch of
/// a later etcdctl must not hide the flag after it.
const SWITCHES: [&str; 30] = [
    "--auto-compact",
    "--auto-defrag",
    "--cluster",
    "--count-only",
    "--debug",
    "--dest-insecure-transport",
    "--detail",
    "--from-key",
    "--help",
    "--hex",
    "--ignore-lease",
    "--ignore-value",
    "--insecure-discovery",
    "--insecure-skip-tls-verify",
    "--insecure-transport",
    "--interactive",
    "--keys",
    "--keys-only",
    "--no-dest-prefix",
    "--no-password",
    "--once",
    "--physical",
    "--prefix",
    "--prev-kv",
    "--print-value-only",
    "--progress-notify",
    "--range",
    "--stream",
    "-h",
    "-i",
];

const EDIT_THE_FILE: &str = "edit `members` in the file, then: `etcdplan apply -f FILE`";
const CHANGES_MEMBERS: &str =
    "it changes the membership without the checks that protect the quorum";

/// The commands that are refused, each with the reason and the alternatives.
const REFUSED: [(&[&str], &str, &[&str]); 7] = [
    (&["member", "add"], CHANGES_MEMBERS, &[EDIT_THE_FILE]),
    (&["member", "remove"], CHANGES_MEMBERS, &[EDIT_THE_FILE]),
    (&["member", "update"], CHANGES_MEMBERS, &[EDIT_THE_FILE]),
    (&["member", "promote"], CHANGES_MEMBERS, &[EDIT_THE_FILE]),
    (
        &["downgrade"],
        "it begins a change of every member",
        &["set `cluster.version` in the file, then: `etcdplan apply -f FILE --downgrade`"],
    ),
    (
        &["snapshot"],
        "it works on files, which would be on a member's host",
        &[
            "save a backup: `etcdplan backup -f FILE --out DIRECTORY`",
            "check one: `etcdplan backup verify BACKUP`",
            "restore one: `etcdplan apply -f FILE --backup BACKUP`",
        ],
    ),
    (
        &["migrate"],
        "it rewrites a data directory",
        &["check the v2 store first: `etcdplan doctor -f FILE`"],
    ),
];

const RUN_IT_YOURSELF: &str = "run your own `etcdctl`, with the variables that this prints: \
    `etcdplan issue NAME -f FILE --out DIR`";

/// The arguments of `etcdctl`, sorted into flags and other words.
pub(super) struct EtcdctlCommand {
    /// Each flag's name with its dashes, and its value if it has one.
    flags: Vec<(String, Option<String>)>,
    /// The command's name, and its arguments.
    words: Vec<String>,
    has_separator: bool,
}

/// What a command reads from standard input. Any other must leave that to the script which runs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ExpectedInput {
    /// Whether the first line is the password of the user who logs in.
    pub logs_in: bool,
    /// How many of the next lines are a new password.
    pub new_passwords: usize,
    pub has_data: bool,
}

impl EtcdctlCommand {
    pub(super) fn new(arguments: &[OsString]) -> Self {
        let mut command = Self { flags: Vec::new(), words: Vec::new(), has_separator: false };
        let mut rest = arguments.iter().map(|word| word.to_string_lossy().into_owned()).peekable();
        while let Some(word) = rest.next() {
            if command.has_separator || !word.starts_with('-') || word == "-" {
                command.words.push(word);
            } else if word == "--" {
                command.has_separator = true;
            } else if let Some((name, value)) =
                word.split_once('=').filter(|_| word.starts_with("--"))
            {
                command.flags.push((name.to_owned(), Some(value.to_owned())));
            } else if let Some((name, value @ [_, ..])) =
                word.as_bytes().split_at_checked(2).filter(|_| !word.starts_with("--"))
            {
                let [name, value] =
                    [name, value].map(|part| String::from_utf8_lossy(part).into_owned());
                command.flags.push((name, Some(value)));
            } else {
                let value =
                    rest.next_if(|next| !SWITCHES.contains(&&*word) && !next.starts_with("--"));
                command.flags.push((word, value));
            }
        }
        command
    }

    /// Refuses what must go through a plan, what leads to another cluster, and what runs a program.
    pub(super) fn check(&self) -> Result<(), Finding> {
        let refused = |what: &str, why: &str| {
            Code::EtcdctlCommandRefused
                .refusal(format!("`{what}` is not passed on to etcdctl"))
                .detail(why)
        };
        if let Some((names, why, hints)) = REFUSED.iter().find(|(names, ..)| self.is(names)) {
            return Err(hints.iter().copied().fold(refused(&names.join(" "), why), Finding::help));
        }

        if let Some(flag) =
            ["--endpoints", "--discovery-srv", "-d"].into_iter().find(|it| self.has(it))
        {
            return Err(refused(flag, "it may lead to another cluster")
                .help("to ask every member, use etcdctl's `--cluster`")
                .help("to ask one member, name its host: `etcdplan etcdctl --from-host HOST -- endpoint status`"));
        }
        if self.login().is_some_and(|it| matches!(it.split_once(':'), Some(("", _) | (_, ""))))
            || self.value("--user") == Some("")
        {
            return Err(empty_login());
        }
        if self.has("--data-dir") {
            return Err(refused("--data-dir", "it rewrites a data directory").help(
                "defragment one member at a time: `etcdplan apply -f FILE --defragment all`",
            ));
        }

        // An interactive `watch` takes its program from standard input.
        let watch_runs = self.has_separator || self.has("-i") || self.has("--interactive");
        if (self.is(&["lock"]) && self.words.len() > 2) || (self.is(&["watch"]) && watch_runs) {
            let name =
                if self.is(&["lock"]) { "lock NAME PROGRAM" } else { "watch KEY -- PROGRAM" };
            return Err(refused(
                name,
                "it can run a program, which may be as root on a member's host",
            )
            .help(RUN_IT_YOURSELF));
        }
        Ok(())
    }

    /// `lacks_password` says that the file or a variable names a user, but no password.
    pub(super) fn input(&self, lacks_password: bool) -> ExpectedInput {
        let lacks_password =
            self.value("--user").map_or(lacks_password, |user| !user.contains(':'));
        let logs_in = lacks_password && !self.has("--password");
        let has_new_password = self.has("--no-password")
            || self.has("--new-user-password")
            || self.words.get(2).is_some_and(|name| name.contains(':'));
        let sets_password =
            self.is(&["user", "passwd"]) || (self.is(&["user", "add"]) && !has_new_password);
        let puts = self.is(&["put"]) && self.words.len() < 3 && !self.has("--ignore-value");
        ExpectedInput {
            logs_in,
            new_passwords: if sets_password { 2 } else { 0 },
            has_data: puts || self.is(&["txn"]),
        }
    }

    /// Returns the user that the flags name, as `USER` or `USER:PASSWORD`.
    pub(super) fn login(&self) -> Option<String> {
        let user = self.value("--user")?;
        Some(self.value("--password").map_or_else(|| user.to_owned(), |it| format!("{user}:{it}")))
    }

    /// Whether only the leader can serve the command.
    pub(super) fn needs_leader(&self) -> bool {
        self.is(&["move-leader"])
    }

    pub(super) fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|(name, _)| name == flag)
    }

    fn value(&self, flag: &str) -> Option<&str> {
        self.flags.iter().rfind(|(name, _)| name == flag)?.1.as_deref()
    }

    /// Whether the command has these names. etcdctl skips empty words, and takes any beginning of a name.
    fn is(&self, names: &[&str]) -> bool {
        let mut words = self.words.iter().filter(|word| !word.is_empty() && *word != "-");
        names.iter().all(|name| words.next().is_some_and(|word| name.starts_with(word.as_str())))
    }
}

impl ExpectedInput {
    /// How many lines are passwords.
    pub(super) fn passwords(self) -> usize {
        usize::from(self.logs_in) + self.new_passwords
    }
}

/// An unset variable in a script must not turn a user's command into root's.
pub(super) fn empty_login() -> Finding {
    Code::EtcdctlCommandRefused
        .refusal("the user or its password is empty")
        .detail("etcdctl would not log in, and would act with the rights of the certificate")
        .help("give both, or leave the user out")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(line: &str) -> EtcdctlCommand {
        EtcdctlCommand::new(
            &shell_words::split(line).unwrap().into_iter().map(OsString::from).collect::<Vec<_>>(),
        )
    }

    #[test]
    fn every_spelling_of_a_refused_command_is_refused() {
        for line in [
            "member remove 1",
            "memb rem 1",
            "-w json member add m",
            "-wjson --debug member --hex promote 1",
            "--user=a '' member --peer-urls x update 1",
            "member --learner x add",
            "down enable 3.5",
            "snap save x",
            "get a --endpoints=b",
            "--endpoints b get a",
            "-dexample.org get a",
            "defrag --data-dir /var/lib/etcd",
            "lock --ttl 5 a id",
            "lock a -- id",
            "watch a -- id",
            "w -i",
            "watch a --prefix -- id",
            "watch a --a-later-switch -- id",
            "get a --keys-only --endpoints b",
            "put a b --user al:",
            "put a b --user ''",
            "put a b --user al --password ''",
        ] {
            assert!(command(line).check().is_err(), "{line}");
        }
        for line in [
            "member list",
            "put member remove",
            "put -- a --endpoints",
            "--user snapshot get a",
            "del snapshot",
            "lock --ttl 5 a",
            "watch --prefix a",
            "endpoint status --cluster",
            "move-leader 1",
        ] {
            assert_eq!(command(line).check(), Ok(()), "{line}");
        }
    }

    #[test]
    fn only_a_command_that_reads_gets_the_input() {
        for (line, passwords, has_data) in [
            ("get a", 0, false),
            ("put a b", 0, false),
            ("put a ''", 0, false),
            ("put --lease 7 --prev-kv a", 0, true),
            ("put a --ignore-value", 0, false),
            ("txn -i", 0, true),
            ("user add a", 2, false),
            ("user add a:b", 0, false),
            ("user add --no-password a", 0, false),
            ("--user root user passwd a", 3, false),
            ("--user root:b put a", 0, true),
            ("get a --prefix --user al", 1, false),
            ("--user root --password b get a", 0, false),
        ] {
            let input = command(line).input(false);
            assert_eq!((input.passwords(), input.has_data), (passwords, has_data), "{line}");
        }
    }
}
