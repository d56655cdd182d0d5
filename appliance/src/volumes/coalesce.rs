//! Shares one observation between concurrent callers, each of which needs a result no older than its request.
//!
//! A caller that arrives during an observation waits for the next one. That starts after a pause as long as the last
//! one took, so that an overloaded source is not queried continuously.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

const MAX_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Observation<T, E> {
    started: Instant,
    ended: Instant,
    result: Result<Arc<T>, E>,
}

#[derive(Debug)]
pub(super) struct Coalesced<T, E>(Mutex<Option<Observation<T, E>>>);

impl<T, E> Default for Coalesced<T, E> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T, E: Clone> Coalesced<T, E> {
    /// The result of an observation that started at `oldest` or later. This is safe to cancel.
    pub async fn since<F: Future<Output = Result<T, E>>>(
        &self,
        oldest: Instant,
        observe: impl FnOnce() -> F,
    ) -> Result<Arc<T>, E> {
        let mut slot = self.0.lock().await;
        if let Some(last) = &*slot {
            if last.started >= oldest {
                return last.result.clone();
            }
            sleep_until(last.ended + (last.ended - last.started).min(MAX_PAUSE)).await;
        }
        let started = Instant::now();
        let result = observe().await.map(Arc::new);
        *slot = Some(Observation {
            started,
            ended: Instant::now(),
            result: result.clone(),
        });
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};
    use tokio::time::sleep;

    #[tokio::test(flavor = "current_thread")]
    async fn callers_share_an_observation_that_is_newer_than_their_request() {
        let shared = Arc::new(Coalesced::<u32, ()>::default());
        let count = Arc::new(AtomicU32::new(0));
        let request = || {
            let (shared, count) = (Arc::clone(&shared), Arc::clone(&count));
            tokio::spawn(async move {
                let observe = async || {
                    sleep(Duration::from_millis(30)).await;
                    Ok(count.fetch_add(1, Ordering::SeqCst) + 1)
                };
                shared.since(Instant::now(), observe).await.unwrap()
            })
        };
        let start = Instant::now();
        let first = request();
        sleep(Duration::from_millis(10)).await;
        let late: Vec<_> = (0..9).map(|_| request()).collect();
        assert_eq!(*first.await.unwrap(), 1);
        for result in late {
            assert_eq!(*result.await.unwrap(), 2);
        }
        // Two observations of 30 ms, and the pause between them.
        assert!(start.elapsed() >= Duration::from_millis(90));
        assert_eq!(*shared.since(start, async || Err(())).await.unwrap(), 2);
    }
}
