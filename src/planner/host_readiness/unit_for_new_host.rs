//! The systemd unit that a new host gets: its peers' without their settings, or ours.

use std::path::Path;

use crate::model::etcd_config::unit_word;

/// The unit of a cluster's first hosts. `ProtectSystem=strict` would have to be edited for every new data directory.
const OURS: &str = "\
[Unit]
Description=etcd
Wants=network-online.target
After=network-online.target

[Service]
Type=notify
User=etcd
Environment=ETCD_DATA_DIR=/var/lib/etcd
EnvironmentFile=-/etc/default/%p
ExecStart=/usr/local/bin/etcd
Restart=on-failure
RestartSec=5
LimitNOFILE=65536
NoNewPrivileges=yes
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
ProtectSystem=full
ProtectHome=read-only
PrivateTmp=yes
PrivateDevices=yes
ProtectKernelTunables=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes

[Install]
WantedBy=multi-user.target
";

/// The binary and the user that [`OURS`] names.
pub(super) const OUR_PROGRAM: &str = "/usr/local/bin/etcd";
pub(super) const OUR_USER: &str = "etcd";

const OUR_DATA_DIR: &str = "/var/lib/etcd";

/// The directories that [`OURS`] makes read-only, and those that it replaces with private ones.
const READ_ONLY: [&str; 5] = ["/usr", "/boot", "/etc", "/home", "/root"];
const PRIVATE: [&str; 2] = ["/tmp", "/var/tmp"];

/// Where a member keeps its data and its WAL. `None` stands for the default.
#[derive(Clone, Debug, Default)]
pub(super) struct Directories {
    pub data: Option<String>,
    pub wal: Option<String>,
}

impl Directories {
    /// Returns the line that makes a unit wait for the disks. Otherwise etcd may start on an empty mount point.
    fn mounts(&self) -> String {
        let paths: Vec<_> =
            [self.data()].into_iter().chain(self.wal.as_deref()).map(unit_word).collect();
        format!("RequiresMountsFor={}\n", paths.join(" "))
    }

    /// Returns the lines that exempt these directories from our hardening. etcd creates a WAL directory by renaming its
    /// sibling, so it needs the parent.
    fn exemptions(&self) -> Vec<String> {
        let of_wal = self.wal.as_deref().and_then(|wal| Path::new(wal).parent()?.to_str());
        let exemption = |path: &str| {
            let is_in = |folders: &[&str]| folders.iter().any(|it| Path::new(path).starts_with(it));
            let directive = if is_in(&PRIVATE) {
                "BindPaths"
            } else {
                is_in(&READ_ONLY).then_some("ReadWritePaths")?
            };
            Some(format!("{directive}={}\n", unit_word(&format!("-{path}"))))
        };
        [self.data()].into_iter().chain(of_wal).filter_map(exemption).collect()
    }

    fn data(&self) -> &str {
        self.data.as_deref().unwrap_or(OUR_DATA_DIR)
    }

    fn add_to(&self, unit: &str) -> String {
        unit.replacen("[Unit]\n", &format!("[Unit]\n{}", self.mounts()), 1).replacen(
            "[Service]\n",
            &format!("[Service]\n{}", self.exemptions().concat()),
            1,
        )
    }
}

/// Returns our unit. If the file names a data directory, the usual one may be another etcd's.
pub(super) fn ours(own: &Directories) -> String {
    let lines = OURS.split_inclusive('\n');
    let kept = lines.filter(|line| !(own.data.is_some() && line.contains("ETCD_DATA_DIR")));
    own.add_to(&kept.collect::<String>())
}

/// Adapts the copy of a unit that waits for the directories of its `peer`, as ours does, to the member's `own`.
pub(super) fn with_directories(unit: &str, peer: &Directories, own: &Directories) -> String {
    let mut of_peer = peer.exemptions();
    of_peer.push(peer.mounts());
    if !unit.contains(&peer.mounts()) {
        return unit.to_owned();
    }
    let kept = unit.split_inclusive('\n').filter(|line| of_peer.iter().all(|it| it != line));
    own.add_to(&kept.collect::<String>())
}

/// Copies a peer's unit without that peer's identity and secrets. Of its variables, only Go's stay. The member gets its
/// settings when it starts.
pub(super) fn without_settings(unit: &str, program: &str) -> String {
    let kept = assignments(unit).into_iter().filter_map(|line| match line.split_once('=') {
        Some(("ExecStart", "")) => Some(line),
        Some(("ExecStart", command)) => {
            let (before, arguments) = command.split_once(program)?;
            Some(format!("ExecStart={}", bare_command(before, program, arguments)))
        }
        Some(("Environment", variables)) => {
            let is_for_go =
                variables.split_whitespace().all(|it| it.trim_start_matches('"').starts_with("GO"));
            (is_for_go && !variables.is_empty()).then_some(line)
        }
        // An alias may be another unit's name on the new host.
        Some((key, _)) if key.starts_with("SetCredential") || key == "Alias" => None,
        _ => Some(line),
    });
    kept.map(|line| line + "\n").collect()
}

/// Returns the values that a unit assigns to a key, since the last empty one.
pub(super) fn values(unit: &str, key: &str) -> Vec<String> {
    let mut values = Vec::new();
    for line in assignments(unit) {
        match line.strip_prefix(key).and_then(|rest| rest.strip_prefix('=')) {
            Some("") => values.clear(),
            value => values.extend(value.map(str::to_owned)),
        }
    }
    values
}

/// Returns a unit's lines without its comments, with continued lines joined, and without spaces around each `=`.
fn assignments(unit: &str) -> Vec<String> {
    let lines: Vec<_> =
        unit.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])).collect();
    let joined = lines.join("\n").replace("\\\n", " ");
    let tidy = |line: &str| match line.split_once('=') {
        Some((key, value)) => format!("{}={}", key.trim_end(), value.trim_start()),
        None => line.to_owned(),
    };
    joined.lines().map(tidy).collect()
}

/// Keeps of a command only the program, and the arguments that say where the settings are.
fn bare_command(before: &str, program: &str, arguments: &str) -> String {
    let is_setting = |word: &&str| {
        word.trim_start_matches(['"', '\'']).starts_with("ETCD") && word.contains('=')
    };
    let prefix = before
        .split_inclusive(' ')
        .map(|word| if is_setting(&word) { opening_quote(word) } else { word });
    let mut command = prefix.chain([program]).collect::<String>();

    // The quote of `bash -c "…"` is closed again after the arguments that stay.
    let open: Vec<_> =
        ['"', '\''].into_iter().filter(|quote| command.matches(*quote).count() % 2 == 1).collect();
    let arguments = arguments.trim_end();
    let mut words =
        arguments.strip_suffix(open.as_slice()).unwrap_or(arguments).split_whitespace().peekable();
    while let Some(word) = words.next() {
        let takes_next = word.starts_with('-') && !word.contains('=');
        let value = words.next_if(|next| takes_next && !next.starts_with('-') && !is_list(next));
        let (flag, own_value) = word.split_once('=').unwrap_or((word, ""));
        let is_variable =
            value.unwrap_or(own_value).trim_start_matches(['\\', '"']).starts_with("${ETCD_");
        if flag.trim_start_matches('-') == "config-file" || is_variable || is_list(word) {
            command.extend([word].into_iter().chain(value).flat_map(|word| [" ", word]));
        }
    }
    command.extend(open);
    command
}

/// Whether a word is a variable that systemd splits into arguments, such as `$DAEMON_ARGS`.
fn is_list(word: &str) -> bool {
    word.strip_prefix('$')
        .is_some_and(|name| name.chars().all(|it| it.is_ascii_uppercase() || it == '_'))
}

/// Returns the quote that a word opens without closing it.
fn opening_quote(word: &str) -> &str {
    let is_open = |quote: &&str| word.starts_with(*quote) && word.matches(*quote).count() == 1;
    ["\"", "'"].into_iter().find(is_open).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_no_identity_and_no_secret() {
        for (peer, copy) in [
            ("ExecStart=/bin/etcd $DAEMON_ARGS", "ExecStart=/bin/etcd $DAEMON_ARGS"),
            ("ExecStart = /bin/etcd \\\n  --name m1 \\\n# x\n  --debug", "ExecStart=/bin/etcd"),
            (
                "ExecStart=/bin/etcd --config-file /etc/etcd.yml",
                "ExecStart=/bin/etcd --config-file /etc/etcd.yml",
            ),
            ("ExecStart=/bin/env ETCD_NAME=m1 /bin/etcd --name=m1", "ExecStart=/bin/env /bin/etcd"),
            (
                r#"ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /bin/etcd --name=\"${ETCD_NAME}\" --data-dir=/m1""#,
                r#"ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /bin/etcd --name=\"${ETCD_NAME}\"""#,
            ),
            ("ExecStart=/bin/sh -c 'ETCD_NAME=m1 /bin/etcd'", "ExecStart=/bin/sh -c '/bin/etcd'"),
            (
                "Environment=GOGC=50\nEnvironment=GOGC=5 TOKEN=a\nSetCredential=a:b\nAlias=b",
                "Environment=GOGC=50",
            ),
        ] {
            assert_eq!(without_settings(peer, "/bin/etcd").trim_end(), copy);
        }
    }

    fn directories(data: &str, wal: Option<&str>) -> Directories {
        Directories { data: Some(data.to_owned()), wal: wal.map(str::to_owned) }
    }

    #[test]
    fn our_unit_waits_for_its_directories_and_may_write_to_them() {
        let lines = |own: &Directories| {
            ["RequiresMountsFor", "ReadWritePaths", "BindPaths"]
                .map(|key| values(&ours(own), key).join(" "))
        };
        assert_eq!(lines(&Directories::default()), ["/var/lib/etcd", "", ""]);
        assert_eq!(
            lines(&directories("/data/50% a", Some("/wal/m1"))),
            [r#""/data/50%% a" /wal/m1"#, "", ""]
        );
        assert_eq!(
            lines(&directories("/home/etcd", Some("/var/tmp/etcd/wal"))),
            ["/home/etcd /var/tmp/etcd/wal", "-/home/etcd", "-/var/tmp/etcd"]
        );
    }

    #[test]
    fn a_copy_of_our_unit_waits_for_its_own_directories() {
        let (peer, own) = (directories("/home/m1", None), directories("/usr/m4", Some("/wal/m4")));
        let copy = without_settings(&ours(&peer), OUR_PROGRAM);
        assert_eq!(with_directories(&copy, &peer, &own), ours(&own));

        let other = "[Unit]\nRequiresMountsFor=/home\n[Service]\n";
        assert_eq!(with_directories(other, &peer, &own), other);
    }

    #[test]
    fn an_empty_value_clears_the_earlier_ones() {
        assert_eq!(
            values(
                "EnvironmentFile=/a\nEnvironmentFile=\nEnvironmentFile = /b\n",
                "EnvironmentFile"
            ),
            ["/b"]
        );
    }
}
