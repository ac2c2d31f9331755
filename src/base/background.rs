//! Overlaps a wait with the work that will need its result.

use std::future::pending;

/// Runs `background` for as long as `work` takes, and no longer.
pub(crate) async fn with_background<T>(
    background: impl Future<Output = ()>,
    work: impl Future<Output = T>,
) -> T {
    let background = async {
        background.await;
        pending().await
    };
    tokio::select! {
        biased;
        done = Box::pin(work) => done,
        never = Box::pin(background) => never,
    }
}
