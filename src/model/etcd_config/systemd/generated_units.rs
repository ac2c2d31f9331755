//! Units with drop-ins and environment files, made from a seed, and as untidy as people's.

use fastrand::Rng;

use crate::model::etcd_config::fixture::{BINARY, Host, writes};
use crate::model::etcd_config::{SettingName, SettingWrite, StoredSettings};

/// The etcd flags that the generated units and edits set. Variables that only carry flags have other names.
pub(crate) const FLAGS: [&str; 5] = ["name", "cors", "data-dir", "auth-token", "log-level"];
pub(crate) const VARIABLES: [&str; 2] = ["GOGC", "NOTE"];
pub(crate) const PROGRAM: &str = "/usr/local/bin/etcd";

/// The fragments from which random values are built. Most have a special meaning to one of the parsers.
const PIECES: [&str; 30] = [
    "a",
    "b7",
    "/x",
    "=",
    ",",
    " ",
    "  ",
    "\t",
    "\"",
    "'",
    "\\",
    "\\\\",
    "\\n",
    "\\x41",
    "$",
    "$$",
    "$ONE",
    "${ONE}",
    "%-",
    "%%",
    "%H",
    "%i",
    "#",
    ";",
    "`",
    "*",
    "{\"k\":1}",
    "\u{e4}",
    "-",
    "\n",
];

pub(crate) struct Generator {
    random: Rng,
    /// The prefix of the generated unit and directory names, so that many units fit on one host.
    prefix: String,
}

impl Generator {
    pub(crate) fn new(seed: u64) -> Self {
        Self { random: Rng::with_seed(seed), prefix: format!("case{seed}") }
    }

    pub(crate) fn host(&mut self) -> Host {
        let prefix = self.prefix.clone();
        let (name, file) = match self.random.u8(..4) {
            0 => (format!("{prefix}-db@a-1.service"), format!("{prefix}-db@.service")),
            _ => (format!("{prefix}-db.service"), format!("{prefix}-db.service")),
        };
        let folder = self.pick(&["/etc", "/etc", "/usr/lib"]);
        let unit = format!("{}ExecStart={}\n{}", self.lines(), self.command(), self.lines());
        let unit = self.file(&format!("[Service]\nType=oneshot\n{unit}"));
        let mut host = Host::new(&[(&format!("{folder}/systemd/system/{file}"), &unit)]);
        for _ in 0..self.random.u8(..4) {
            let folder = self.pick(&["/etc", "/run", "/usr/lib"]);
            let owner = self.pick(&[&name, &file, &format!("{prefix}-.service")]);
            let path =
                format!("{folder}/systemd/system/{owner}.d/{}.conf", self.pick(&["1", "2", "zzz"]));
            let command = format!("ExecStart=\nExecStart={}\n", self.command());
            let text = format!("[Service]\n{}{}", self.lines(), self.pick(&["", "", "", &command]));
            host = host.and(&path, &self.file(&text));
        }
        for name in ["a", "b"] {
            let text: String = (0..self.random.u8(..6)).map(|_| self.assignment()).collect();
            host = host.and(&format!("/etc/{prefix}/{name}.env"), &self.file(&text));
        }
        host.and(PROGRAM, BINARY).named(&[&name])
    }

    pub(crate) fn writes(&mut self, stored: &StoredSettings) -> Vec<SettingWrite> {
        let mut names: Vec<&str> = FLAGS.into_iter().chain(VARIABLES).collect();
        self.random.shuffle(&mut names);
        names.truncate(self.random.usize(1..4));
        let write = |name: &str| match self.random.u8(..4) {
            0 => name.to_owned(),
            _ => format!("{name}={}", self.junk()),
        };
        let settings: Vec<_> = names.into_iter().map(write).collect();
        writes(stored, &settings.iter().map(String::as_str).collect::<Vec<_>>())
    }

    fn lines(&mut self) -> String {
        (0..self.random.u8(..3)).map(|_| self.line() + "\n").collect()
    }

    fn line(&mut self) -> String {
        match self.random.u8(..16) {
            0 => self.pick(&["Environment=", "EnvironmentFile=", "# a \\", "; b", ""]),
            1 => format!("UnsetEnvironment={}", self.variable()),
            2..=8 => {
                let path = self.pick(&["a.env", "b.env", "*.env", "none"]);
                format!("EnvironmentFile=-/etc/{}/{path}", self.prefix)
            }
            _ => {
                let mut line = self.pick(&["Environment=", "  Environment = "]);
                for _ in 0..self.random.u8(1..4) {
                    let (name, quote) = (self.variable(), self.pick(&["", "\"", "'"]));
                    let value = self.value_of(&name).replace('\n', "\\\n");
                    line.extend([quote.as_str(), &name, "=", &value, &quote, &self.gap()]);
                }
                line + "LAST=1"
            }
        }
    }

    fn assignment(&mut self) -> String {
        let start = self.pick(&["", "", "", "", " ", "export ", "#"]);
        let (name, quote) = (self.variable(), self.pick(&["", "\"", "'"]));
        let (equals, end) = (self.pick(&["=", "=", " = "]), self.pick(&["", "", " ", "\n"]));
        format!("{start}{name}{equals}{quote}{}{quote}{end}\n", self.value_of(&name))
    }

    fn command(&mut self) -> String {
        let is_in_shell = self.random.u8(..3) == 0;
        let mut command = self.pick(&["", "", "env -u ETCD_NAME NOTE=n ", "nice -n 1 "]);
        command += &self.pick(&[PROGRAM, "etcd"]);
        for _ in 0..self.random.u8(..4) {
            let (flag, quote) = (self.pick(&FLAGS), self.pick(&["", "", "\"", "'"]));
            let value = match self.random.u8(..6) {
                0 => self.pick(&["${ONE}", "${TWO}", "${ETCD_NAME}", "$TWO", "x${ONE}"]),
                _ => self.value().replace('\n', " "),
            };
            let (dashes, equals) = (self.pick(&["--", "--", "-"]), self.pick(&["=", " "]));
            command.extend(
                [&self.gap(), &dashes, &flag, &equals, &quote, &value, &quote].map(String::as_str),
            );
        }
        command += &self.pick(&["", "", " $ARGS"]);
        if !is_in_shell {
            return self.pick(&["", "", "", "", "-", ":"]) + &command;
        }
        let shell = self.pick(&["/bin/sh", "/bin/bash"]);
        let start = self.pick(&["", "exec ", "GOMAXPROCS=$(nproc) ", "GOGC=$ONE "]);
        format!("{shell} -c \"{start}{}\"", command.replace('"', "\\\""))
    }

    fn variable(&mut self) -> String {
        let of_flag = SettingName::from_flag(&self.pick(&FLAGS)).to_string();
        self.pick(&[&of_flag, &of_flag, "GOGC", "NOTE", "ONE", "TWO", "ARGS"])
    }

    fn value_of(&mut self, variable: &str) -> String {
        match variable {
            "ARGS" => format!("--{} {} --max-wals=5", self.pick(&FLAGS), self.value()),
            _ => self.value(),
        }
    }

    fn value(&mut self) -> String {
        if self.random.bool() { format!("v{}", self.random.u8(..)) } else { self.junk() }
    }

    fn junk(&mut self) -> String {
        (0..self.random.u8(1..5)).map(|_| self.pick(&PIECES)).collect()
    }

    fn gap(&mut self) -> String {
        self.pick(&[" ", " ", " \\\n  ", "\\\n# c\n\t"])
    }

    /// Returns the text as a file's content, at random with CRLF line endings or without its final line break.
    fn file(&mut self, text: &str) -> String {
        match self.random.u8(..8) {
            0 => text.replace('\n', "\r\n"),
            1 => text.trim_end().to_owned(),
            _ => text.to_owned(),
        }
    }

    fn pick(&mut self, choices: &[&str]) -> String {
        choices[self.random.usize(..choices.len())].to_owned()
    }
}
