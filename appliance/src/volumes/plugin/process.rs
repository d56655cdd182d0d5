//! Identifies one run of a program by its PID and start time (proc_pid_stat(5), field 22), since PIDs are reused.

use std::fs;
use std::io;

/// The ID of a process that cannot be identified.
const UNKNOWN: &str = "unknown";

/// The run of a process.
pub fn run_of(process: Option<i32>) -> String {
    let start = process.and_then(|process| Some((process, start_time(process).ok()?)));
    match start {
        Some((process, start)) => format!("{process}@{start}"),
        None => UNKNOWN.into(),
    }
}

/// Whether the process has exited. An unknown one has not.
pub fn has_ended(run: &str) -> bool {
    let parts = run.split_once('@');
    let Some((Ok(process), at)) = parts.map(|(process, at)| (process.parse(), at)) else {
        return false;
    };
    match start_time(process) {
        Ok(start) => start.to_string() != at,
        Err(e) => e.kind() == io::ErrorKind::NotFound,
    }
}

fn start_time(process: i32) -> io::Result<u64> {
    let path = format!("/proc/{process}/stat");
    let stat = fs::read_to_string(&path)?;
    field(&stat).ok_or_else(|| io::Error::other(format!("cannot parse {path}: {stat:?}")))
}

fn field(stat: &str) -> Option<u64> {
    // The command name, in parentheses, may itself contain spaces and parentheses.
    let (_, fields) = stat.rsplit_once(") ")?;
    fields.split(' ').nth(19)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_name_with_parentheses_does_not_mislead() {
        let stat = "7 (a) b (c) S 1 7 7 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 4711 8 9";
        assert_eq!(field(stat), Some(4711));
        assert_eq!(field("7 (a) S 1"), None);
    }

    #[test]
    fn a_run_lasts_until_its_process_ends() {
        let own = run_of(i32::try_from(std::process::id()).ok());
        assert!(!has_ended(&own), "{own}");
        let (process, start) = own.split_once('@').unwrap();
        let before = start.parse::<u64>().unwrap() - 1;
        assert!(has_ended(&format!("{process}@{before}")));
        let mut child = Command::new("sleep").arg("1000").spawn().unwrap();
        let run = run_of(i32::try_from(child.id()).ok());
        assert!(!has_ended(&run), "{run}");
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(has_ended(&run), "{run}");
    }

    #[test]
    fn an_unknown_process_has_not_exited() {
        assert_eq!(run_of(None), UNKNOWN);
        assert!(!has_ended(UNKNOWN) && !has_ended("") && !has_ended("x@1"));
    }
}
