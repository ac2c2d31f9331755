//! Slow links between members or to a client, on a machine whose kernel cannot delay packets.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::{Program, Servers};

impl Servers {
    /// Starts three members whose peers reach them through relays. These delay everything between the two `ends`.
    pub fn with_slow_link(
        parent: &Path,
        program: &Program,
        flags: &[&str],
        ends: [usize; 2],
        delay: Duration,
    ) -> Self {
        let mut servers = Self::unstarted(parent, program, 3, None, flags);
        servers.peer_port = 12380;
        // For each member, the process whose connections to it are slow.
        let far_peers = [(); 3].map(|()| Arc::new(AtomicU32::new(0)));
        for (member, far_peer) in (1..).zip(&far_peers) {
            let address = servers.address(member);
            relay(
                &format!("{address}:12380"),
                format!("{address}:2380"),
                Arc::clone(far_peer),
                delay,
            );
        }
        for member in 1..=3 {
            servers.run(member, "new");
            if let Some(end) = ends.iter().position(|end| *end == member) {
                far_peers[ends[1 - end] - 1].store(servers.pid(member), Ordering::Relaxed);
            }
        }
        (1..=3).for_each(|member| servers.wait_until_ready(member));
        servers
    }

    /// Starts three members with peer TLS, each a `round_trip` away from the others.
    pub fn in_regions(
        parent: &Path,
        program: &Program,
        flags: &[&str],
        round_trip: Duration,
    ) -> Self {
        let mut servers =
            Self::unstarted(parent, program, 3, None, &[flags, &["--peer-auto-tls"]].concat());
        (servers.peer_scheme, servers.peer_port) = ("https", 12380);
        for member in 1..=3 {
            distant_relay(servers.address(member), 2380, round_trip);
            servers.run(member, "new");
        }
        (1..=3).for_each(|member| servers.wait_until_ready(member));
        servers
    }

    /// A client URL that reaches a member without TLS in a `round_trip`.
    pub fn distant_client_url(&self, member: usize, round_trip: Duration) -> String {
        distant_relay(self.address(member), 2379, round_trip);
        format!("http://{}:12379", self.address(member))
    }
}

/// Listens 10,000 above `port`.
fn distant_relay(address: String, port: u16, round_trip: Duration) {
    let listener = TcpListener::bind((&*address, 10_000 + port)).unwrap();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect((&*address, port)) else { continue };
            thread::spawn(move || {
                // Over a real link, TCP takes this long to connect.
                thread::sleep(round_trip);
                forward(client.try_clone().unwrap(), server.try_clone().unwrap(), round_trip / 2);
                forward(server, client, round_trip / 2);
            });
        }
    });
}

fn relay(address: &str, server: String, slow_process: Arc<AtomicU32>, delay: Duration) {
    let listener = TcpListener::bind(address).unwrap();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&server) else { continue };
            let is_slow = is_from(&client, slow_process.load(Ordering::Relaxed));
            let delay = if is_slow { delay } else { Duration::ZERO };
            forward(client.try_clone().unwrap(), server.try_clone().unwrap(), delay);
            forward(server, client, delay);
        }
    });
}

/// All connections come from 127.0.0.1, so only the owner of the socket tells who has dialled.
fn is_from(client: &TcpStream, pid: u32) -> bool {
    let Ok(port) = client.peer_addr().map(|peer| format!(":{:04X}", peer.port())) else {
        return false;
    };
    let table = fs::read_to_string("/proc/net/tcp").unwrap();
    let rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let sockets: Vec<_> = rows
        .filter(|row| row[1].ends_with(&port))
        .map(|row| format!("socket:[{}]", row[9]))
        .collect();
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    files
        .filter_map(|file| fs::read_link(file.path()).ok())
        .any(|file| sockets.iter().any(|socket| file.as_os_str() == &**socket))
}

/// Each piece arrives `delay` after it was sent, however many are on their way.
fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let (send, receive) = mpsc::channel();
    let _ = to.set_nodelay(true);
    thread::spawn(move || {
        let mut piece = [0; 16 << 10];
        while let Ok(read @ 1..) = from.read(&mut piece) {
            let _ = send.send((Instant::now() + delay, piece[..read].to_vec()));
        }
    });
    thread::spawn(move || {
        for (due, piece) in receive {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&piece).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
