//! The CLI's side: sessions with agents, and the loop that carries out a rollout.

mod fleet;
mod remote;
mod reported;
mod seed;

pub use fleet::Fleet;
pub use remote::{Refused, Remote};
pub use reported::Reported;
pub use seed::Probe;

/// Runs `work` for all items at once, and returns the results in order.
pub fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = items
            .into_iter()
            .map(|item| scope.spawn(|| work(item)))
            .collect();
        threads
            .into_iter()
            .map(|thread| {
                thread
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
            .collect()
    })
}
