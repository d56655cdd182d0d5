//! The result of a rehearsal. Users publish it, so it has no names, addresses, serial numbers or error messages.

use std::fmt;

use serde::Serialize;

use crate::output;

/// The result of a rehearsal.
#[derive(Default, Serialize)]
pub struct Report {
    pub(super) hive: &'static str,
    pub(super) pull_plug: bool,
    pub(super) wireguard: bool,
    pub(super) rounds: Vec<Round>,
    pub(super) acknowledged_writes: usize,
    pub(super) lost_writes: usize,
    /// Whether every host was tested and no write was lost.
    pub passed: bool,
}

/// The failure of one host.
#[derive(Serialize)]
pub(super) struct Round {
    /// Its position in the inventory.
    pub host: usize,
    /// The vendor, product and kernel release.
    pub machine: String,
    pub writer: Writer,
    pub pause_seconds: f64,
    /// Until the stage was healthy again.
    pub recovery_seconds: f64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Writer {
    /// It was on another host.
    Elsewhere,
    /// It failed over.
    Moved,
    /// It resumed only once its host was back.
    Stayed,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fault = if self.pull_plug {
            "power failure"
        } else {
            "reset"
        };
        writeln!(
            f,
            "hive {}, {fault} of each host, WireGuard {}",
            self.hive,
            if self.wireguard { "on" } else { "off" }
        )?;
        let rows = Vec::from_iter(self.rounds.iter().map(|round| {
            vec![
                round.host.to_string(),
                format!("{:?}", round.writer).to_lowercase(),
                format!("{:.1} s", round.pause_seconds),
                format!("{:.0} s", round.recovery_seconds),
                round.machine.clone(),
            ]
        }));
        f.write_str(&output::table(
            &["HOST", "WRITER", "PAUSE", "RECOVERY", "MACHINE"],
            &rows,
        ))?;
        let verdict = match (self.passed, self.lost_writes) {
            (true, _) => "passed",
            (false, 0) => "incomplete",
            (false, _) => "FAILED",
        };
        writeln!(
            f,
            "{verdict}: {} of {} acknowledged writes lost",
            self.lost_writes, self.acknowledged_writes
        )
    }
}
