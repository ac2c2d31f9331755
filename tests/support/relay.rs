//! A TCP proxy that delays or cuts off a server's answers.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

/// What happens to a server's answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// They are held until [`Relay::heal`].
    Hold,
    /// Their connection is closed.
    Cut,
}

/// Forwards connections to a server. Faults affect only the answers, not the requests.
#[derive(Debug)]
pub struct Relay(Arc<(Mutex<Gate>, Condvar)>);

/// The pending fault, and how many more bytes may pass before it triggers.
type Gate = Option<(Fault, usize)>;

impl Relay {
    /// Listens on `address` and forwards to `server`. Both are `host:port`.
    pub fn open(address: &str, server: &str) -> Self {
        let listener = TcpListener::bind(address).unwrap();
        let gate: Arc<(Mutex<Gate>, Condvar)> = Arc::default();
        let (server, shared) = (server.to_owned(), Arc::clone(&gate));
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(&server) else { continue };
                let gate = Arc::clone(&shared);
                let (mut asks, mut asked) =
                    (client.try_clone().unwrap(), server.try_clone().unwrap());
                thread::spawn(move || {
                    let _ = io::copy(&mut asks, &mut asked);
                    let _ = asked.shutdown(Shutdown::Both);
                });
                thread::spawn(move || {
                    let _ = answer(&server, &client, &gate);
                    let _ = client.shutdown(Shutdown::Both);
                });
            }
        });
        Self(gate)
    }

    /// Triggers `fault` after the server has sent `bytes` more bytes.
    pub fn fail_after(&self, bytes: usize, fault: Fault) {
        *self.0.0.lock().unwrap() = Some((fault, bytes));
    }

    /// Clears the fault and releases any held answers.
    pub fn heal(&self) {
        *self.0.0.lock().unwrap() = None;
        self.0.1.notify_all();
    }

    /// Whether the fault has triggered.
    pub fn has_failed(&self) -> bool {
        matches!(*self.0.0.lock().unwrap(), Some((_, 0)))
    }
}

fn answer(
    mut server: &TcpStream,
    mut client: &TcpStream,
    gate: &(Mutex<Gate>, Condvar),
) -> io::Result<()> {
    let mut piece = [0; 16 << 10];
    loop {
        let read = server.read(&mut piece)?;
        if read == 0 {
            return Ok(());
        }
        let mut state = gate.0.lock().unwrap();
        if let Some((fault, left)) = &mut *state {
            *left = left.saturating_sub(read);
            if *left == 0 && *fault == Fault::Cut {
                return Ok(());
            }
        }
        let is_held = |gate: &mut Gate| matches!(gate, Some((Fault::Hold, 0)));
        drop(gate.1.wait_while(state, is_held).unwrap());
        client.write_all(&piece[..read])?;
    }
}
