//! The report in `/run`, and the journal's lines about its changes.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hive_inventory::follow::{AddressState, FOLLOW_VERSION, FollowReport};

use crate::durable;

/// The last report; `None` if this boot has none in this version.
pub fn read(path: &Path) -> Option<FollowReport> {
    let report: FollowReport = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
    (report.version == FOLLOW_VERSION).then_some(report)
}

/// Corrects the report of a daemon that has stopped: a running one gives up its addresses when its proof expires.
pub(crate) fn discard_if_outdated(report: &mut FollowReport) {
    let expired =
        |until| Duration::from_millis(until) + Duration::from_secs(1) < super::observers::now();
    if !report.proved_until.is_some_and(expired) {
        return;
    }
    let addresses = report.addresses.iter_mut();
    for address in addresses.filter(|address| address.state == AddressState::Held) {
        address.state = AddressState::Waiting;
        report.fenced = Some(
            "follow-swarm-service no longer renews this host's virtual IPs; run `systemctl restart follow-swarm-service`".into(),
        );
    }
}

fn write(path: &Path, report: &FollowReport) -> io::Result<()> {
    durable::replace(path, &serde_json::to_vec_pretty(report)?)
}

/// Writes the report when it changes.
#[derive(Debug)]
pub struct Reporter {
    path: PathBuf,
    report: FollowReport,
    /// The state that the journal shows. Unlike `report`, it keeps the problems that a fenced host cannot check.
    logged: FollowReport,
    /// Why it is not on disk.
    fault: Option<String>,
}

impl Reporter {
    /// Starts from an earlier daemon's report at `path`.
    pub fn before(path: &Path, report: FollowReport) -> Self {
        Self {
            path: path.to_owned(),
            logged: report.clone(),
            report,
            fault: None,
        }
    }

    /// Writes the report if it has changed, and returns the lines to log. A failure to write is logged once and retried.
    pub fn tell(&mut self, report: FollowReport) -> Vec<String> {
        if report == self.report && self.fault.is_none() {
            return Vec::new();
        }
        let mut logged = report.clone();
        if report.fenced.is_some() {
            let is_reported = |service| report.complaints.iter().any(|c| c.service == service);
            let earlier = self.logged.complaints.iter();
            let unchecked = earlier.filter(|c| !is_reported(c.service.as_str()));
            logged.complaints.extend(unchecked.cloned());
        }
        let mut lines = news(&self.logged, &logged);
        let fault = write(&self.path, &report).err().map(|e| e.to_string());
        match (&self.fault, &fault) {
            (None, Some(error)) => lines.push(format!(
                "<4>{error}; `df /run` shows whether it is full. Until it is written, `hive vips` shows this host as it was"
            )),
            (Some(error), None) => lines.push(format!("<6>resolved: {error}")),
            _ => {}
        }
        (self.report, self.logged, self.fault) = (report, logged, fault);
        lines
    }
}

/// A line for each change, in the format of [`crate::logging`].
pub fn news(before: &FollowReport, now: &FollowReport) -> Vec<String> {
    let mut lines = Vec::new();
    if before.fenced != now.fenced {
        lines.push(match &now.fenced {
            Some(why) => format!("<4>{why} EVENT=fenced"),
            None => "<6>this host belongs to the swarm's majority EVENT=unfenced".to_owned(),
        });
    }
    let held = |report: &FollowReport| -> Vec<(std::net::IpAddr, String, String)> {
        let held = report
            .addresses
            .iter()
            .filter(|a| a.state == AddressState::Held);
        held.map(|a| {
            (
                a.address,
                a.service.clone(),
                a.interface.clone().unwrap_or_default(),
            )
        })
        .collect()
    };
    let (had, has) = (held(before), held(now));
    for (ip, service, interface) in has.iter().filter(|h| !had.iter().any(|b| b.0 == h.0)) {
        lines.push(format!(
            "<6>{ip} is on {interface} now EVENT=held VIP={ip} SERVICE={service} INTERFACE={interface}"
        ));
    }
    for (ip, service, interface) in had.iter().filter(|b| !has.iter().any(|h| h.0 == b.0)) {
        lines.push(format!(
            "<6>{ip} is off {interface} now EVENT=released VIP={ip} SERVICE={service} INTERFACE={interface}"
        ));
    }
    for complaint in now
        .complaints
        .iter()
        .filter(|c| !before.complaints.contains(c))
    {
        lines.push(match complaint.service.as_str() {
            "" => format!("<4>{} EVENT=complaint", complaint.text),
            name => format!(
                "<4>{name}: {} EVENT=complaint SERVICE={name}",
                complaint.text
            ),
        });
    }
    for (service, text) in before
        .complaints
        .iter()
        .filter(|c| !now.complaints.contains(c))
        .map(|c| (&c.service, &c.text))
    {
        // Only if the service has no other warning, since most are replaced by a newer one.
        if !now.complaints.iter().any(|c| c.service == *service) {
            lines.push(format!(
                "<6>{service}: resolved: {text} EVENT=mended SERVICE={service}"
            ));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use hive_inventory::follow::{AddressReport, Complaint};

    fn report() -> FollowReport {
        FollowReport {
            version: FOLLOW_VERSION,
            fenced: None,
            proved_until: Some(5),
            addresses: vec![AddressReport {
                address: [10, 0, 0, 9].into(),
                service: "web".into(),
                state: AddressState::Held,
                owner: Some("h1".into()),
                interface: Some("eth0".into()),
                since: None,
                router: None,
            }],
            marks: Vec::new(),
            complaints: vec![Complaint {
                service: "web".into(),
                text: "no".into(),
            }],
        }
    }

    #[test]
    fn changes_are_logged_once() {
        let mut before = report();
        assert_eq!(news(&before, &report()), [""; 0]);
        before.addresses.clear();
        before.complaints.clear();
        let told = news(&before, &report());
        assert!(
            told[0].contains("EVENT=held VIP=10.0.0.9 SERVICE=web INTERFACE=eth0"),
            "{told:?}"
        );
        assert!(told[1].starts_with("<4>web: no"), "{told:?}");
        let told = news(&report(), &before);
        assert!(
            told[0].contains("EVENT=released") && told[1].contains("mended"),
            "{told:?}"
        );
    }

    #[test]
    fn a_problem_is_resolved_only_after_the_host_has_regained_quorum() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = Reporter::before(&dir.path().join("follow.json"), report());
        let mut healthy = report();
        healthy.complaints.clear();
        let fenced = FollowReport {
            fenced: Some("no quorum".into()),
            ..healthy.clone()
        };
        let mut events = |report: &FollowReport| -> Vec<String> {
            let lines = log.tell(report.clone());
            let words = lines.iter().flat_map(|line| line.split(' '));
            let events = words.filter_map(|word| word.strip_prefix("EVENT="));
            events.map(str::to_owned).collect()
        };
        assert_eq!(events(&fenced), ["fenced"]);
        assert_eq!(events(&report()), ["unfenced"]);
        assert_eq!(events(&fenced), ["fenced"]);
        assert_eq!(events(&healthy), ["unfenced", "mended"]);
    }

    #[test]
    fn a_report_that_cannot_be_written_is_logged_once_and_tried_again() {
        let dir = tempfile::tempdir().unwrap();
        let (folder, path) = (dir.path().join("run"), dir.path().join("run/follow.json"));
        fs::write(&folder, "in the way").unwrap();
        let mut before = report();
        before.addresses.clear();
        let mut told = Reporter::before(&path, before);
        let lines = told.tell(report());
        let [held, fault] = &lines[..] else {
            panic!("{lines:?}");
        };
        assert!(held.contains("EVENT=held") && fault.contains("follow.json"));
        assert_eq!(told.tell(report()), [""; 0]);
        fs::remove_file(&folder).unwrap();
        let lines = told.tell(report());
        assert!(
            lines.len() == 1 && lines[0].contains("resolved"),
            "{lines:?}"
        );
        assert_eq!(read(&path), Some(report()));
        assert_eq!(told.tell(report()), [""; 0]);
    }

    #[test]
    fn a_report_of_another_version_is_none() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("run/follow.json");
        assert_eq!(read(&path), None);
        write(&path, &report()).unwrap();
        assert_eq!(read(&path), Some(report()));
        let newer = FollowReport {
            version: FOLLOW_VERSION + 1,
            ..report()
        };
        write(&path, &newer).unwrap();
        assert_eq!(read(&path), None);
    }
}
