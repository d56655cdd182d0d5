//! A host's disks, certificates, killed containers and last upgrade, for metrics and alerts.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use hive_inventory::disk::PACKAGE_DATE;
use hive_inventory::kills::{KILLS, Kill};
use hive_inventory::node::NodeStatus;
use hive_inventory::options::ETC_LAST_UPDATE;
use hive_system::{Failure, Program};
use serde::{Deserialize, Serialize};
use x509_parser::pem::Pem;

use crate::error::Result;
use crate::files;
use crate::host::{Host, TLS_AUTHORITY, TLS_CERTIFICATE};
use crate::report::Stage;

/// Debian's point releases come about every two months.
const DEFAULT_MAX_IMAGE_AGE_DAYS: u32 = 90;
const SMART: &str = "/run/hive/smart.json";
const SMART_TIMEOUT: Duration = Duration::from_secs(120);
/// The upgrade agent's record. Its fields are only ever added to.
const TRIAL: &str = "/var/lib/hive/upgrade/trial.json";
const CERTIFICATES: [(&str, &str); 3] = [
    ("host", TLS_CERTIFICATE),
    ("authority", TLS_AUTHORITY),
    ("swarm", "/var/lib/docker/swarm/certificates/swarm-node.crt"),
];

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Machine {
    /// The used share of `/var`, from 0 to 1.
    pub disk_used: Option<f64>,
    /// Whether each disk passes its SMART self-assessment.
    pub smart: BTreeMap<String, bool>,
    /// When each certificate expires, in Unix time.
    pub certificates: BTreeMap<String, i64>,
    pub rolled_back: bool,
    /// The Unix time of the image's last full update, or else of its newest package.
    pub package_date: Option<i64>,
    /// The alert setting, if this host has it.
    pub max_image_age_days: Option<u32>,
    pub kills: Vec<Kill>,
}

impl Machine {
    /// In seconds.
    pub fn image_age(&self, now: jiff::Timestamp) -> Option<i64> {
        Some(now.as_second().saturating_sub(self.package_date?).max(0))
    }

    pub fn local(host: &Host, status: Option<&NodeStatus>) -> Self {
        let space = files::space(&host.path("/var")).ok();
        let expiry = |(name, path): (&str, &str)| {
            let text = fs::read(host.path(path)).ok()?;
            let times = Pem::iter_from_buffer(&text)
                .map_while(Result::ok)
                .filter_map(|pem| Some(pem.parse_x509().ok()?.validity().not_after.timestamp()));
            Some((name.to_owned(), times.min()?))
        };
        let smart = files::read_json(&host.path(SMART));
        let date = fs::read_to_string(host.path(PACKAGE_DATE)).unwrap_or_default();
        let last_update = fs::read_to_string(host.path("/etc").join(ETC_LAST_UPDATE));
        let kills = files::read_json(&host.path(KILLS));
        Self {
            kills: kills.ok().flatten().unwrap_or_default(),
            package_date: last_update
                .ok()
                .and_then(|day| midnight(&day))
                .or(date.trim().parse().ok()),
            max_image_age_days: crate::alerts::max_image_age_days(&host.root),
            disk_used: space.map(|space| 1.0 - space.free as f64 / space.total.max(1) as f64),
            smart: smart.ok().flatten().unwrap_or_default(),
            certificates: CERTIFICATES.into_iter().filter_map(expiry).collect(),
            rolled_back: was_rolled_back(host, status).unwrap_or(false),
        }
    }
}

/// The Unix time at which a day such as `2027-01-04` starts.
pub fn midnight(day: &str) -> Option<i64> {
    let time = format!("{}T00:00:00Z", day.trim()).parse();
    time.ok().map(jiff::Timestamp::as_second)
}

/// The age in seconds beyond which an image is outdated. Only the hosts that may send alerts know the setting.
pub fn max_image_age(stage: &Stage) -> i64 {
    let mut reports = stage.reports();
    let days = reports.find_map(|(_, report)| report.machine.as_ref()?.max_image_age_days);
    match days.unwrap_or(DEFAULT_MAX_IMAGE_AGE_DAYS) {
        0 => i64::MAX,
        days => i64::from(days) * 24 * 3600,
    }
}

fn was_rolled_back(host: &Host, status: Option<&NodeStatus>) -> Option<bool> {
    #[derive(Deserialize)]
    struct Trial {
        image: Image,
        boot_id: String,
    }
    #[derive(Deserialize)]
    struct Image {
        version: String,
    }
    let trial: Trial = files::read_json(&host.path(TRIAL)).ok()??;
    let boot_id = fs::read_to_string(host.path("/proc/sys/kernel/random/boot_id")).ok()?;
    let running = &status?.boot.as_ref()?.image.image_version;
    Some(trial.boot_id != boot_id.trim() && trial.image.version != *running)
}

/// A notice for each disk of the host below `root` that failed its last SMART check.
pub fn smart_notices(root: &Path) -> Vec<String> {
    let path = root.join(SMART.trim_start_matches('/'));
    let results: BTreeMap<String, bool> =
        files::read_json(&path).ok().flatten().unwrap_or_default();
    let failing = results.into_iter().filter(|(_, has_passed)| !has_passed);
    failing
        .map(|(disk, _)| format!("disk {disk} fails its SMART self-assessment; replace it"))
        .collect()
}

/// Records the SMART status of all disks that have one. Images for virtual machines have no smartctl.
pub fn check_disks(host: &Host) -> Result {
    #[derive(Deserialize)]
    struct Scan {
        #[serde(default)]
        devices: Vec<Device>,
    }
    #[derive(Deserialize)]
    struct Device {
        name: String,
        info_name: String,
        r#type: String,
    }
    #[derive(Deserialize)]
    struct Health {
        smart_status: Status,
    }
    #[derive(Deserialize)]
    struct Status {
        passed: bool,
    }
    let scan = Program::new("smartctl").args(["--json", "--scan-open"]);
    let scan: Scan = match scan.within(SMART_TIMEOUT).text() {
        Err(Failure::Missing { .. }) => return Ok(()),
        text => serde_json::from_str(&text?)?,
    };
    let check = |device: Device| {
        // The exit status is a bit mask that is nonzero for a failing disk.
        let script = r#"smartctl --json --health --device "$0" "$1" || true"#;
        let health = Program::new("sh").args(["-c", script, &device.r#type, &device.name]);
        let text = health.within(SMART_TIMEOUT).text().ok()?;
        let health: Health = serde_json::from_str(&text).ok()?;
        Some((device.info_name, health.smart_status.passed))
    };
    let results: BTreeMap<_, _> = scan.devices.into_iter().filter_map(check).collect();
    files::write(&host.path(SMART), 0o644, &serde_json::to_vec(&results)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failing_disk_is_reported() {
        let root = tempfile::tempdir().unwrap();
        assert!(smart_notices(root.path()).is_empty());
        fs::create_dir_all(root.path().join("run/hive")).unwrap();
        let results = r#"{"/dev/sda":true,"/dev/sdb":false}"#;
        fs::write(root.path().join("run/hive/smart.json"), results).unwrap();
        assert_eq!(
            smart_notices(root.path()),
            ["disk /dev/sdb fails its SMART self-assessment; replace it"]
        );
    }
}
