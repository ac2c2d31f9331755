//! The hosts and programs that this process is waiting for, so that the progress line can name them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError, Weak};

static ALL: Mutex<Vec<Weak<str>>> = Mutex::new(Vec::new());

/// A guard that lists a host or program as awaited until the guard is dropped.
#[derive(Debug)]
pub(crate) struct AwaitedGuard {
    _name: Arc<str>,
}

impl AwaitedGuard {
    pub(crate) fn new(name: &str) -> Self {
        let (name, mut all) = (Arc::from(name), ALL.lock().unwrap_or_else(PoisonError::into_inner));
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&name));
        Self { _name: name }
    }

    /// Returns the names of all hosts and programs that are currently awaited.
    pub(crate) fn names() -> BTreeSet<Arc<str>> {
        ALL.lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .filter_map(Weak::upgrade)
            .collect()
    }
}
