//! Limits concurrent logins across all clusters of a command. By default, sshd on a jump host drops logins once ten are
//! in progress.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

static TURNS: Semaphore = Semaphore::const_new(8);

/// How long a login may hold its turn. By then it has passed the jump host, and is waiting for a host that is off.
const TURN: Duration = Duration::from_secs(2);

/// Begins a login once it is its turn.
pub(in crate::live::drivers::ssh) async fn with_turn<T>(login: impl Future<Output = T>) -> T {
    let (turn, mut login) = (TURNS.acquire().await, Box::pin(login));
    let early = timeout(TURN, &mut login).await;
    drop(turn);
    if let Ok(early) = early { early } else { login.await }
}
