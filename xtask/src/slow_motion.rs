//! Slower clocks for stories of several emulated machines. Where these are more than the processors, the time limits of
//! Docker's swarm pass while its programs wait for their turn: it elects leaders in place of working. With clocks that go
//! as slowly as the machines do, three of them are one swarm in half of the (real) time.

use std::env;
use std::process::Command;
use std::thread::available_parallelism;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::cases::UNTIL;
use crate::step::{self, Result};

/// Processors that keep three emulated hosts in time. With one each, docker does not always write to its Raft in time.
pub const CLUSTER_CORES: f64 = 6.0;

/// The variable with the number of 2 GHz cores that this machine is worth.
const CORES: &str = "HIVE_CORES";

/// Scales the clock of `command` and its children if this machine has fewer than `cores` and no accelerator.
pub fn fitting(command: Command, cores: f64, until: Option<SystemTime>) -> Result<Command> {
    let here = match env::var_os(CORES) {
        Some(value) => parse_cores(&value.to_string_lossy())?,
        None => available_parallelism().map_or(1.0, |count| count.get() as f64),
    };
    let emulated = env::var_os("HIVE_ACCEL").is_none_or(|accelerator| accelerator == "tcg");
    let speed = here / cores;
    if !emulated || speed >= 1.0 {
        return Ok(command);
    }
    println!(
        "In slow motion: what takes a second below takes {:.1} s",
        1.0 / speed
    );
    Ok(slowed(&command, speed, until))
}

fn parse_cores(value: &str) -> Result<f64> {
    let cores = value.parse().ok().filter(|cores| *cores >= 1.0);
    cores.ok_or_else(|| format!("{CORES} is `{value}`; set it to a number of at least 1"))
}

/// Through faketime(1), whose clock begins at the real time and then goes at this speed.
fn slowed(command: &Command, speed: f64, until: Option<SystemTime>) -> Command {
    let mut slow = step::wrapped("faketime", &["-f", &format!("+0 x{speed:.3}")], command);
    if let Some(until) = until {
        let there = shown_at(until, SystemTime::now(), speed);
        slow.env(UNTIL, there.as_secs().to_string());
    }
    slow
}

/// What a clock shows at a moment, since 1970, that goes at this speed from now on.
fn shown_at(moment: SystemTime, now: SystemTime, speed: f64) -> Duration {
    let left = moment.duration_since(now).unwrap_or_default();
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    now + left.mul_f64(speed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_the_same_moment_by_a_slow_clock() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let there = shown_at(at(1600), at(1000), 0.5);
        assert_eq!(there.as_secs(), 1300);
        assert!(shown_at(at(900), at(1000), 0.5).as_secs() <= 1000, "passed");
    }

    #[test]
    fn cores_are_a_number_of_at_least_one() {
        assert_eq!(parse_cores("4.5"), Ok(4.5));
        for value in ["", "0", "-2", "NaN", "four"] {
            assert!(parse_cores(value).unwrap_err().contains(CORES), "{value}");
        }
    }

    #[test]
    fn a_slowed_command_is_otherwise_the_same() {
        let mut command = Command::new("story");
        command.arg("--nocapture").current_dir("/").env("HIVE", "h");
        command.env_remove("GONE");
        let slow = slowed(&command, 0.25, None);
        let words: Vec<_> = slow.get_args().map(|word| word.to_str().unwrap()).collect();
        assert_eq!(words, ["-f", "+0 x0.250", "story", "--nocapture"]);
        assert_eq!(slow.get_current_dir(), command.get_current_dir());
        assert!(slow.get_envs().eq(command.get_envs()));
    }
}
