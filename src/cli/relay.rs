//! `etcdplan relay`: forwards TCP connections from a member's old address to its new one.

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

use crate::base::finding::{Code, Finding};
use crate::cli::console::Console;
use crate::cli::{Exit, block_on, until_interrupted};

pub(super) fn run(old: &str, new: &str, console: Console) -> Result<Exit, Vec<Finding>> {
    let failed =
        |error| Code::RelayCannotListen.error(format!("cannot listen at `{old}`: {error}"));
    block_on(until_interrupted(async {
        let listener = TcpListener::bind(old).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        console.note(format!("Forwarding `{address}` to `{new}`"));
        loop {
            let (caller, _) = listener.accept().await.map_err(failed)?;
            tokio::spawn(forward(caller, new.to_owned(), console));
        }
    }))
}

async fn forward(mut caller: TcpStream, new: String, console: Console) {
    match TcpStream::connect(&new).await {
        // Both ends notice a broken connection themselves.
        Ok(mut member) => drop(copy_bidirectional(&mut caller, &mut member).await),
        Err(error) => console.note(format!("cannot connect to `{new}`: {error}")),
    }
}
