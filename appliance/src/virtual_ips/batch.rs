//! Shares one query between requests, without returning a result that is older than the request.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, OnceCell, Semaphore};
use tokio::time::sleep;

/// How long the first request waits for others. This limits the rate of queries, however many hosts there are.
const WINDOW: Duration = Duration::from_millis(200);
/// More than one, because a query can hang during an election.
const MAX_CONCURRENT: usize = 4;

pub(super) struct Batcher<T> {
    /// The result of the next query, which has not started yet.
    next: Mutex<Arc<OnceCell<T>>>,
    permits: Semaphore,
}

impl<T: Clone> Batcher<T> {
    pub(super) fn new() -> Self {
        Self {
            next: Mutex::default(),
            permits: Semaphore::new(MAX_CONCURRENT),
        }
    }

    /// Returns the result of `query`, or of another caller's that started after this call.
    pub(super) async fn run(&self, query: impl Future<Output = T>) -> T {
        let batch = Arc::clone(&*self.next.lock().await);
        let result = batch.get_or_init(|| async {
            sleep(WINDOW).await;
            let _permit = self.permits.acquire().await;
            *self.next.lock().await = Arc::default();
            query.await
        });
        result.await.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::future::join_all;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn concurrent_requests_share_a_query() {
        let batcher = Batcher::new();
        let requests = (0..20).map(|index| batcher.run(ready(index)));
        assert_eq!(join_all(requests).await, [0; 20]);
    }

    #[tokio::test]
    async fn a_request_does_not_join_a_running_query() {
        let batcher = Batcher::new();
        let query = async { batcher.run(ready(1)).await + 1 };
        assert_eq!(timeout(WINDOW * 100, batcher.run(query)).await, Ok(2));
    }

    #[tokio::test]
    async fn a_canceled_request_does_not_block_its_batch() {
        let batcher = Batcher::new();
        let canceled = timeout(WINDOW * 2, batcher.run(pending()));
        let (canceled, other) = tokio::join!(canceled, batcher.run(ready(1)));
        assert_eq!((canceled.ok(), other), (None, 1));
    }
}
