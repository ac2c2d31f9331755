//! `etcdplan init`: writes the topology file and the CA of a new cluster. It contacts nobody.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use crate::base::amount::{now, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::local_path::{HOME, local_path};
use crate::base::url::is_loopback;
use crate::cli::args::{InitArgs, address};
use crate::cli::console::Console;
use crate::cli::{Exit, default_file, file, hosts};
use crate::live::supplies::issue::new_authority;
use crate::model::topology::{self, Ssh};
use crate::report::init::FirstFile;
use crate::report::{code, counted};

const RELEASES: &str = "https://github.com/etcd-io/etcd/releases/download";

/// Where the CAs' keys go. `XDG_DATA_HOME` is ignored, so that the file works for a colleague.
const KEYS: &str = "~/.local/share/etcdplan/ca-keys";

/// A file to create.
struct NewFile {
    path: PathBuf,
    text: String,
    is_private: bool,
}

pub(super) fn run(args: &InitArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let InitArgs { name, out, .. } = args;
    let addresses = addresses(&args.addresses)?;
    if out == Path::new("-") {
        return Err(Code::Usage
            .error("`-o` needs the path of a file, beside which the CA is written")
            .into());
    }
    let ca = new_authority(name, seconds(&now()).unwrap_or_default());
    let ca = ca.map_err(|why| Code::CannotIssue.error("cannot create a CA").detail(why))?;

    // A flag's path starts at the working directory, and the file's at the file.
    let folder = out.parent().unwrap_or(Path::new(""));
    let in_file = |path: &String| {
        let is_the_same = folder == Path::new("") || path.starts_with(HOME) || path.contains("://");
        if is_the_same { Ok(path.clone()) } else { hosts::whole_path(path) }
    };
    let first = FirstFile {
        name,
        version: args.etcd_version,
        ssh: Ssh {
            user: args.ssh_user.clone(),
            config_file: args.ssh_config.as_ref().map(in_file).transpose()?,
        },
        install_from: args
            .install_from
            .as_ref()
            .map_or_else(|| Ok(RELEASES.to_owned()), in_file)?,
        ca: format!("pki/{name}-ca.crt"),
        ca_key: args
            .ca_key
            .as_ref()
            .map_or_else(|| Ok(format!("{KEYS}/{name}-{}.key", ca.id)), in_file)?,
        addresses: &addresses,
    };
    let (text, shown) = (first.text(), out.to_string_lossy());
    let warnings = topology::load(&shown, text.as_bytes())?.warnings;

    let (key, certificate) = (local_path(folder, &first.ca_key), folder.join(&first.ca));
    create_all(&[
        NewFile { path: key.clone(), text: ca.key, is_private: true },
        NewFile { path: certificate.clone(), text: ca.certificate, is_private: false },
        NewFile { path: out.clone(), text, is_private: false },
    ])?;

    console.report(&warnings);
    let members = counted(addresses.len(), "member");
    console.note(format!(
        "Wrote {}, with {members}, and the CA {}.",
        code(&shown),
        code(certificate.display())
    ));
    console.note(format!(
        "The CA's key is {}. Back it up, and keep it out of git: no certificate can be issued or renewed without it.",
        code(key.display())
    ));
    let flag = if default_file::is_default(out) {
        String::new()
    } else {
        format!(" -f {}", shell_words::quote(&shown))
    };
    console.note(format!("Next: `etcdplan apply{flag} --bootstrap`"));
    Ok(Exit::Done)
}

/// Checks the members' addresses, and returns each in its canonical form.
fn addresses(typed: &[String]) -> Result<Vec<String>, Finding> {
    let mut all = Vec::new();
    for text in typed {
        let host = address(text).map_err(|help| {
            Code::Usage.error(format!("invalid address {}", code(text))).help(help)
        })?;
        if all.contains(&host) {
            let error = Code::Usage.error(format!("the address {} is given twice", code(host)));
            return Err(error.help("give each member a host of its own"));
        }
        all.push(host);
    }

    let local = all.iter().find(|host| is_loopback(host));
    if let Some(local) = local.filter(|_| !all.iter().all(|host| is_loopback(host))) {
        let error = Code::Usage.error(format!("the other hosts cannot reach {}", code(local)));
        return Err(error.help("name that host by an address of its network"));
    }

    let count = all.len();
    if count.is_multiple_of(2) {
        return Err(Code::Usage
            .error(format!("an even number of members: {count}"))
            .detail(format!("{count} members survive no more failures than {}", count - 1))
            .help("name three hosts, or five; the cluster's name comes first"));
    }
    Ok(all)
}

/// Creates all of the files, or none.
fn create_all(files: &[NewFile]) -> Result<(), Finding> {
    files.iter().rev().try_for_each(|new| file::check_is_new(&new.path))?;
    for (done, new) in files.iter().enumerate() {
        if let Err(why) = new.create() {
            files.iter().take(done).for_each(|created| drop(fs::remove_file(&created.path)));
            return Err(why);
        }
    }
    Ok(())
}

impl NewFile {
    fn create(&self) -> Result<(), Finding> {
        let (of_folder, of_file) = if self.is_private { (0o700, 0o600) } else { (0o777, 0o666) };
        let folder = self.path.parent().unwrap_or(Path::new(""));
        DirBuilder::new()
            .recursive(true)
            .mode(of_folder)
            .create(folder)
            .map_err(|error| file::unwritable(folder, &error))?;
        file::create(&self.path, &self.text, of_file)
    }
}
