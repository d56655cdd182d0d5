//! One lock per volume, with a description of what its holder is doing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

/// Locks a mutex whose data stays valid if a holder panics.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug, Default)]
pub(super) struct Locks(Mutex<BTreeMap<String, Lock>>);

/// The current operation and when it started.
type Activity = Arc<Mutex<Option<(String, Instant)>>>;

#[derive(Debug, Clone)]
struct Lock {
    released: Arc<tokio::sync::Mutex<Instant>>,
    activity: Activity,
}

/// A volume's lock, while it is held.
#[derive(Debug)]
pub struct Held {
    released: OwnedMutexGuard<Instant>,
    activity: Activity,
}

impl Locks {
    pub async fn lock(&self, name: &str) -> Held {
        let Lock { released, activity } = self.of(name);
        let released = released.lock_owned().await;
        Held { released, activity }
    }

    /// What the lock's holder is doing, and for how long.
    pub fn activity(&self, name: &str) -> Option<String> {
        let (operation, start) = locked(&self.of(name).activity).clone()?;
        Some(format!("{operation} for {} s", start.elapsed().as_secs()))
    }

    fn of(&self, name: &str) -> Lock {
        let new = || Lock {
            released: Arc::new(tokio::sync::Mutex::new(Instant::now())),
            activity: Arc::default(),
        };
        (locked(&self.0).entry(name.to_owned()).or_insert_with(new)).clone()
    }
}

impl Held {
    /// When the lock was last released. Nothing on this host has changed the volume since.
    pub fn unchanged_since(&self) -> Instant {
        *self.released
    }

    /// Describes the operation that starts now, for those who wait for the lock.
    pub fn says(&self, what: String) {
        *locked(&self.activity) = Some((what, Instant::now()));
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        *locked(&self.activity) = None;
        *self.released = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::timeout;

    const SHORT: Duration = Duration::from_millis(20);

    #[tokio::test]
    async fn a_waiter_sees_the_activity_of_the_holder() {
        let locks = Locks::default();
        let held = locks.lock("web").await;
        assert_eq!(locks.activity("web"), None);
        held.says("checking its file system".into());
        assert!(timeout(SHORT, locks.lock("web")).await.is_err());
        let activity = locks.activity("web").unwrap();
        assert_eq!(activity, "checking its file system for 0 s");
        assert!(timeout(SHORT, locks.lock("db")).await.is_ok());
        let released = Instant::now();
        assert!(held.unchanged_since() < released);
        drop(held);
        let next = locks.lock("web").await;
        assert_eq!(locks.activity("web"), None);
        assert!(next.unchanged_since() >= released);
    }
}
