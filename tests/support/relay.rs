//! A TCP proxy that delays or cuts off a server's answers, or withholds some requests from it.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::Duration;

/// What happens to a server's answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// They are held until [`Relay::heal`].
    Hold,
    /// Their connection is closed.
    Cut,
}

/// Requests that a relay without TLS can recognize.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Every request.
    Any,
    /// The page `/metrics`.
    Metrics,
    /// `HashKV`.
    Hash,
    /// `Defragment`.
    Defragment,
}

/// Forwards connections to a server.
#[derive(Debug)]
pub struct Relay(Arc<(Mutex<State>, Condvar)>);

#[derive(Debug, Default)]
struct State {
    /// The pending fault, and how many more bytes may pass before it triggers.
    fault: Option<(Fault, usize)>,
    withheld: Option<Request>,
    withheld_count: usize,
    delay: Duration,
}

impl Relay {
    /// Listens on `address` and forwards to `server`. Both are `host:port`.
    pub fn open(address: &str, server: &str) -> Self {
        let listener = TcpListener::bind(address).unwrap();
        let state: Arc<(Mutex<State>, Condvar)> = Arc::default();
        let (server, shared) = (server.to_owned(), Arc::clone(&state));
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(&server) else { continue };
                let (for_requests, for_answers) = (Arc::clone(&shared), Arc::clone(&shared));
                let (asks, asked) = (client.try_clone().unwrap(), server.try_clone().unwrap());
                thread::spawn(move || {
                    let _ = ask(&asks, &asked, &for_requests.0);
                    let _ = asked.shutdown(Shutdown::Both);
                });
                thread::spawn(move || {
                    let _ = answer(&server, &client, &for_answers);
                    let _ = client.shutdown(Shutdown::Both);
                });
            }
        });
        Self(state)
    }

    /// Triggers `fault` after the server has sent `bytes` more bytes.
    pub fn fail_after(&self, bytes: usize, fault: Fault) {
        self.0.0.lock().unwrap().fault = Some((fault, bytes));
    }

    /// Closes a connection instead of forwarding such a request.
    pub fn withhold(&self, request: Request) {
        self.0.0.lock().unwrap().withheld = Some(request);
    }

    /// Delays the first answer of each new connection, as the handshakes over a slow link do.
    pub fn delay_connections(&self, delay: Duration) {
        self.0.0.lock().unwrap().delay = delay;
    }

    /// Forwards everything again, and releases any held answers.
    pub fn heal(&self) {
        let mut state = self.0.0.lock().unwrap();
        (state.fault, state.withheld) = (None, None);
        self.0.1.notify_all();
    }

    /// Whether the fault has triggered.
    pub fn has_failed(&self) -> bool {
        matches!(self.0.0.lock().unwrap().fault, Some((_, 0)))
    }

    /// How many requests were withheld.
    pub fn withheld_count(&self) -> usize {
        self.0.0.lock().unwrap().withheld_count
    }
}

impl Request {
    /// Whether a request of this kind begins in these bytes. HTTP/2 sends the path of a gRPC call in a fixed Huffman code.
    fn is_in(self, bytes: &[u8]) -> bool {
        // `/etcdserverpb.Maintenance/`, but for its last bits.
        const MAINTENANCE: &[u8] =
            b"\x60\xa9\x24\x88\x2d\x9d\xcb\x65\x71\xaf\xa0\x66\xa9\x25\xa8\x75\x10\xac";
        let path = match self {
            Self::Any => return true,
            Self::Metrics => b"GET /metrics".to_vec(),
            Self::Hash => [MAINTENANCE, b"\x63\x1a\x27\xcd\xc7"].concat(),
            Self::Defragment => [MAINTENANCE, b"\x5f\x2c\xb6\x0e\x6a\x4b\x52\x7f"].concat(),
        };
        bytes.windows(path.len()).any(|window| window == path)
    }
}

fn ask(mut client: &TcpStream, mut server: &TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut piece = [0; 16 << 10];
    while let read @ 1.. = client.read(&mut piece)? {
        let mut state = state.lock().unwrap();
        if state.withheld.is_some_and(|request| request.is_in(&piece[..read])) {
            state.withheld_count += 1;
            break;
        }
        drop(state);
        server.write_all(&piece[..read])?;
    }
    Ok(())
}

fn answer(
    mut server: &TcpStream,
    mut client: &TcpStream,
    (state, healed): &(Mutex<State>, Condvar),
) -> io::Result<()> {
    let (mut piece, delay) = ([0; 16 << 10], state.lock().unwrap().delay);
    thread::sleep(delay);
    while let read @ 1.. = server.read(&mut piece)? {
        let mut state = state.lock().unwrap();
        if let Some((fault, left)) = &mut state.fault {
            *left = left.saturating_sub(read);
            if *left == 0 && *fault == Fault::Cut {
                break;
            }
        }
        let is_held = |state: &mut State| matches!(state.fault, Some((Fault::Hold, 0)));
        drop(healed.wait_while(state, is_held).unwrap());
        client.write_all(&piece[..read])?;
    }
    Ok(())
}
