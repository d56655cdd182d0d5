//! Rebinds the driver of an e1000e card whose transmit queue stays hung.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::time::{Duration, Instant};

use tracing::warn;

const DRIVER: &str = "/sys/bus/pci/drivers/e1000e";
/// The driver repeats its report every two seconds, and its own reset takes about ten.
const REPORTS: u32 = 10;
/// A longer pause between reports means that the card has recovered.
const RECOVERED: Duration = Duration::from_secs(10);

/// The time of the last report and the number of consecutive ones, by PCI address.
#[derive(Default)]
struct Hangs(BTreeMap<String, (Instant, u32)>);

impl Hangs {
    /// Takes a record of the kernel log, and returns the card to rebind.
    fn observe<'a>(&mut self, record: &'a str, now: Instant) -> Option<&'a str> {
        let (card, message) = record
            .split_once(';')?
            .1
            .strip_prefix("e1000e ")?
            .split_once(' ')?;
        message.find(": Detected Hardware Unit Hang")?;
        let (last, count) = self.0.entry(card.into()).or_insert((now, 0));
        *count = if now - *last > RECOVERED {
            1
        } else {
            *count + 1
        };
        *last = now;
        count.is_multiple_of(REPORTS).then_some(card)
    }
}

/// Starts a thread that follows the kernel log.
pub(crate) fn start() {
    std::thread::spawn(|| {
        follow().inspect_err(|error| warn!("watching for hung network cards: {error}"))
    });
}

fn follow() -> io::Result<()> {
    let (mut log, mut record, mut hangs) = (File::open("/dev/kmsg")?, [0; 8192], Hangs::default());
    log.seek(SeekFrom::End(0))?;
    loop {
        let length = match log.read(&mut record) {
            // A broken pipe means that unread records were overwritten.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::BrokenPipe | io::ErrorKind::Interrupted
                ) =>
            {
                continue;
            }
            length => length?,
        };
        if let Some(card) =
            hangs.observe(&String::from_utf8_lossy(&record[..length]), Instant::now())
        {
            warn!("network card {card} is hung; rebinding its driver");
            for action in ["unbind", "bind"] {
                if let Err(error) = fs::write(format!("{DRIVER}/{action}"), card) {
                    warn!("cannot {action} {card}: {error}");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_hang_causes_a_rebind() {
        let record = "3,900,5000,-;e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang:";
        for (interval, expected) in [(2, "0000:00:1f.6"), (60, "")] {
            let (mut hangs, start) = (Hangs::default(), Instant::now());
            let times = (0..15).map(|index| start + Duration::from_secs(index * interval));
            assert_eq!(
                String::from_iter(times.filter_map(|now| hangs.observe(record, now))),
                expected
            );
        }
    }
}
