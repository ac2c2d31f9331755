//! `etcdplan sandbox`: a local cluster to practice on.

use std::path::Path;

use crate::apply::sandbox::{self, SandboxProcess};
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cli::args::SandboxCommand;
use crate::cli::console::Console;
use crate::cli::{Exit, block_on};

pub(super) fn run(args: &SandboxCommand, console: Console) -> Result<Exit, Vec<Finding>> {
    match args {
        SandboxCommand::Up { etcd, members, first_address, dir, name } => {
            let (folder, etcd) = (dir.clone(), etcd.clone());
            let (members, first_address) = (*members, *first_address);
            let wanted = sandbox::Sandbox { folder, etcd, members, first_address };
            let file = block_on(sandbox::up_named(&wanted, name))?;
            let plan = shell_words::join(["etcdplan", "plan", "-f", &file.to_string_lossy()]);
            console.note(format!("Change the file, then: `{plan}`"));
            console.print(&format!("{}\n", file.display()))
        }
        SandboxCommand::Down { dir, keep_data } => block_on(async {
            let ended =
                if *keep_data { sandbox::stop(dir).await? } else { sandbox::down(dir).await? };
            let data = if *keep_data {
                "kept"
            } else if dir.exists() {
                "contains only your own files now"
            } else {
                "deleted"
            };
            console.note(format!("{ended} processes ended, `{}` {data}", dir.display()));
            Ok(Exit::Done)
        }),
        SandboxCommand::Status { dir } => console.print(&status(dir)),
    }
}

fn status(folder: &Path) -> String {
    let mut lines = Vec::new();
    for SandboxProcess { member, host, pid } in sandbox::processes(folder) {
        let state = pid.map_or("ended".to_owned(), |pid| format!("pid {}", pid.as_raw_nonzero()));
        lines.push(Text::from(format!("{member:<12} {host:<16} {state}")));
    }

    if lines.is_empty() {
        lines.push(format!("There is no sandbox in {}.", folder.display()).into());
    }
    lines.sort();
    lines.iter().map(|line| line.as_str().to_owned() + "\n").collect()
}
