//! Subnets of 127.0.0.0/8, so that tests can run side by side.

use std::fmt;
use std::net::TcpListener;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread::sleep;
use std::time::Duration;

/// A subnet that no other test uses, even in another process. It prints as the first three bytes of its addresses.
#[derive(Debug)]
pub struct Network {
    prefix: String,
    /// Listening on the last address reserves the subnet.
    _claim: TcpListener,
}

impl Network {
    /// Any subnet that is free.
    pub fn free() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(0);
        loop {
            let (second, third) =
                (64 + std::process::id() % 128, NEXT.fetch_add(1, Ordering::Relaxed));
            if let Some(network) = Self::claim(&format!("127.{second}.{third}")) {
                return network;
            }
        }
    }

    /// Waits for the subnet of the samples in `tests/released`. A sandbox there has their cluster id and member ids.
    pub fn of_the_samples() -> Self {
        loop {
            if let Some(network) = Self::claim("127.0.50") {
                return network;
            }
            sleep(Duration::from_millis(200));
        }
    }

    fn claim(prefix: &str) -> Option<Self> {
        let claim = TcpListener::bind(format!("{prefix}.254:2381")).ok()?;
        Some(Self { prefix: prefix.to_owned(), _claim: claim })
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.prefix)
    }
}
