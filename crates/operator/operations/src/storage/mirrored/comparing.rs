//! Runs DRBD's online verify on a host.

use std::time::{Duration, Instant};

use anyhow::Context as _;
pub use hive_storage::verify::{Comparison, who};
use hive_storage::verify::{outcome, seen};
use hive_volumes::{Module, Record};

use super::reports::Asker;
use crate::remote;

/// Between two looks; longer where a look takes long, since each is a login that a small or busy host has to pay for.
const PAUSE: Duration = Duration::from_secs(2);
/// A pause is so many times as long as the look before it,
const SPARING: u32 = 5;
/// but no longer than this.
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// Seconds until a host that does not even take the connection counts as silent.
const CONNECT: u64 = 10;

/// Compares, and waits until it is done.
///
/// # Errors
/// The host refuses, or a connection was lost in the middle.
pub async fn compare(
    asker: &Asker,
    record: &Record,
    host: &str,
    others: &[String],
) -> anyhow::Result<Comparison> {
    let name = record.identity.name.as_str();
    let full = asker.full(host).unwrap_or(host);
    let run = |words: &[&str]| {
        let program = remote::on_host(asker.config(), full, CONNECT, words);
        remote::told(program)
    };
    run(&["sudo", "-n", "drbdadm", "verify", name])
        .await
        .with_context(|| format!("starting the comparison of volume {name} on {host}"))?;
    let mut pause = PAUSE;
    loop {
        tokio::time::sleep(pause).await;
        let since = Instant::now();
        let doing = || format!("checking volume {name} on {host}");
        let text = match record.identity.module {
            Module::Drbd84 => run(&["cat", "/proc/drbd"]).await,
            Module::Drbd9 => run(&["sudo", "-n", "drbdsetup", "status", "--json"]).await,
        };
        let resource = seen(record, others, &text.with_context(doing)?).with_context(doing)?;
        if let Some(outcome) = outcome(&resource, others).with_context(doing)? {
            return Ok(Comparison {
                volume: name.to_owned(),
                host: host.to_owned(),
                differing: outcome,
            });
        }
        pause = (SPARING * since.elapsed()).clamp(PAUSE, LONGEST_PAUSE);
    }
}
