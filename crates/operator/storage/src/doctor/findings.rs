//! Findings, and their steps as commands.

use serde::Serialize;

/// A situation that the guide has a repair for; the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Situation {
    /// The swarm has lost quorum.
    NoQuorum,
    /// No host can mount the volume.
    Unusable,
    /// Replicas on the disks have no record in the swarm.
    Unknown,
    /// No replica is up to date.
    AllOutdated,
    /// The replicas have diverged, and DRBD refuses to connect them.
    SplitBrain,
    /// A pool takes no more writes, or soon will not.
    PoolFull,
    /// A file system needs repair.
    FileSystemDamaged,
    /// A replica has failed, or is not up.
    FailedCopy,
    /// The host of a replica is unreachable.
    Degraded,
    /// One end of a connection is `StandAlone`.
    StandAlone,
    /// Only one end reports the connection.
    HalfConnected,
    /// Blocks are out of sync, and no resync is running.
    Marked,
    /// A service has no second usable host.
    NoFailover,
    /// A volume is nearly full.
    VolumeNearlyFull,
    /// A former replica takes space until the operator deletes it.
    FormerReplica,
    /// Any other error that `hived` reports.
    Other,
}

/// A command on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// Short name of the host; without one it is a command on this computer.
    pub host: Option<String>,
    /// The program and its arguments.
    pub words: Vec<String>,
}

/// Something that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What it is.
    pub situation: Situation,
    /// The volume, unless it concerns a whole host.
    pub volume: Option<String>,
    /// Hosts that it is about.
    pub hosts: Vec<String>,
    /// What was seen.
    pub what: String,
    /// What to do, in this order.
    pub steps: Vec<Step>,
    /// Whether the steps lose nothing in any case, so that `--fix` does them.
    pub safe: bool,
    /// What to know before they are done.
    pub advice: Option<String>,
}

impl Step {
    /// A program on a host, as root.
    pub fn on(host: &str, words: &[&str]) -> Self {
        Self {
            host: Some(host.to_owned()),
            words: words.iter().map(|word| (*word).to_owned()).collect(),
        }
    }

    /// A command of hive.
    pub fn here(words: &[&str]) -> Self {
        Self {
            host: None,
            words: words.iter().map(|word| (*word).to_owned()).collect(),
        }
    }

    /// The command line for the operator.
    pub fn command(&self) -> String {
        let words = self.words.join(" ");
        match &self.host {
            Some(host) => format!("hive ssh -t {host} -- sudo {words}"),
            None => words,
        }
    }
}

impl Finding {
    /// Of a volume.
    pub fn of(situation: Situation, volume: &str, hosts: &[&str], what: String) -> Self {
        Self {
            situation,
            volume: Some(volume.to_owned()),
            hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
            what,
            steps: Vec::new(),
            safe: false,
            advice: None,
        }
    }

    /// With steps.
    pub fn steps(mut self, steps: Vec<Step>) -> Self {
        self.steps = steps;
        self
    }

    /// Its steps lose nothing.
    pub fn safe(mut self) -> Self {
        self.safe = true;
        self
    }

    /// With what to know before.
    pub fn advice(mut self, advice: impl Into<String>) -> Self {
        self.advice = Some(advice.into());
        self
    }

    /// Volume and host of all that it explains.
    pub fn parts(&self) -> Vec<String> {
        let volume = self.volume.as_deref().unwrap_or_default();
        let hosts = self.hosts.iter();
        hosts.map(|host| part(volume, host)).collect()
    }
}

/// A volume on a host.
pub fn part(volume: &str, host: &str) -> String {
    format!("{volume} on {host}")
}

/// Formats findings for the terminal.
pub fn text(findings: &[Finding]) -> String {
    let mut text = String::new();
    for finding in findings {
        let subject = match &finding.volume {
            Some(volume) => format!("volume {volume}"),
            None => finding.hosts.join(", "),
        };
        text.push_str(&format!("{subject}: {}\n", finding.what));
        if let Some(advice) = &finding.advice {
            text.push_str(&format!("  {advice}\n"));
        }
        for step in &finding.steps {
            let sign = match finding.situation {
                _ if finding.safe => "safe",
                Situation::Degraded
                | Situation::NoFailover
                | Situation::Unknown
                | Situation::VolumeNearlyFull => "next",
                _ => "risky",
            };
            text.push_str(&format!("  {sign:<5} {}\n", step.command()));
        }
    }
    text
}
