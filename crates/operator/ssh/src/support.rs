//! Collects diagnostics from hosts into one archive. It needs only ssh, so it works without quorum and on old images.

use std::io;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use flate2::Compression;
use flate2::write::GzEncoder;
use hive_system::{Failure, Program};
use regex::Regex;

/// Everything that is collected, by file name. Nothing here prints seeds, keys, service definitions or service logs.
#[rustfmt::skip]
const REPORTS: &[(&str, &str)] = &[
    ("status.json", "hived status --json"),
    ("system.txt", "uname -a; date -u; uptime; free -m; df -h -x overlay; systemctl --failed; chronyc tracking"),
    ("kernel.log", "journalctl --no-pager --output short-iso --lines 10000 _TRANSPORT=kernel"),
    ("hive.log", "journalctl --no-pager --output short-iso --lines 20000 -u hived -u follow-swarm-service -u hive-agent \
        -u hive-disks -u hive-drbd -u hive-firewall -u hive-handover -u hive-trial -u hive-volumes"),
    ("docker.log", "journalctl --no-pager --output short-iso --lines 20000 -u docker -u containerd"),
    ("network.log", "journalctl --no-pager --output short-iso --lines 5000 -u systemd-networkd -u chrony"),
    ("docker.txt", "docker info; docker ps --all --format \"table {{.Names}}\\t{{.Image}}\\t{{.Status}}\"; docker network ls"),
    ("swarm.txt", "docker node ls && docker service ls && docker service ls --quiet | xargs -r docker service ps --no-trunc"),
    ("drbd.txt", "cat /proc/drbd; drbdsetup status --verbose --statistics"),
    ("storage.txt", "lsblk --output NAME,SIZE,TYPE,FSTYPE,MOUNTPOINT,MODEL; pvs; vgs; lvs --all; cat /run/hive/smart.json"),
    ("network.txt", "ip -details address; ip -stats link; ip route; ip -6 route; ip neighbor; networkctl --no-pager"),
    ("firewall.txt", "nft list ruleset"),
];
const SECONDS_PER_REPORT: u64 = 60;
/// Of a longer report, the end is kept.
const MAX_REPORT_BYTES: usize = 8 << 20;
const SEPARATOR: &str = "\0hive-support\0";

/// What a log may quote by accident. The first group is kept.
static SECRETS: LazyLock<Regex> = LazyLock::new(|| {
    let patterns = [
        r"(-----BEGIN [A-Z ]*PRIVATE KEY-----)(?s:.*?)(?:-----END [A-Z ]*PRIVATE KEY-----|\z)",
        r"(SWM(?:TKN|KEY)-)\S+",
        r"(hive\.seed=)\S+",
        r"(://)[^/@\s]+@",
        r#"((?i:password|passwd|token|shared-secret|secret_?key|authorization)\\?"?\s*[=:]\s*|shared-secret\s+)[^\n]+"#,
    ];
    #[allow(clippy::expect_used, reason = "the pattern is constant")]
    Regex::new(&patterns.join("|")).expect("the pattern is valid")
});

/// The reports of one host, by file name.
pub type Reports = Vec<(&'static str, String)>;

/// Runs the reports in `shell`, a root shell on a host that reads its standard input.
///
/// # Errors
/// The host is unreachable. A report that fails contains its error instead.
pub fn collect(shell: Program) -> Result<Reports, Failure> {
    run(shell, REPORTS)
}

fn run(shell: Program, reports: &[(&'static str, &str)]) -> Result<Reports, Failure> {
    let separator = SEPARATOR.replace('\0', r"\000");
    let mut script = String::new();
    for (_, command) in reports {
        script += &format!(
            "printf '{separator}'; {{ timeout --kill-after=5 {SECONDS_PER_REPORT} sh -c '{command}' || echo \"(exit status $?)\"; }} \
             </dev/null 2>&1 | tr -d '\\000' | tail -c {MAX_REPORT_BYTES}\n"
        );
    }
    let timeout = Duration::from_secs(SECONDS_PER_REPORT * (reports.len() as u64 + 2));
    let output = shell.stdin(script).within(timeout).output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let texts = text.split(SEPARATOR).skip(1).map(redact);
    Ok(reports.iter().map(|(name, _)| *name).zip(texts).collect())
}

fn redact(text: &str) -> String {
    SECRETS.replace_all(text, "$1$2$3$4$5(hidden)").into_owned()
}

/// A `.tar.gz` archive with one directory per host.
pub fn archive(hosts: &[(&str, Reports)]) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    for (host, reports) in hosts {
        for (name, text) in reports {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_mtime(now.as_secs());
            archive.append_data(&mut header, format!("{host}/{name}"), text.as_bytes())?;
        }
    }
    archive.into_inner()?.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_report_does_not_stop_the_others() {
        let reports = [
            ("a", "echo partial; exit 3"),
            ("b", "cat; echo SWMTKN-1-abc"),
        ];
        let collected = run(Program::new("sh"), &reports).unwrap();
        let archive = archive(&[("host", collected)]).unwrap();
        let tar = Program::new("tar").args(["-xzO", "host/a", "host/b"]);
        assert_eq!(
            tar.stdin(archive).output().unwrap().stdout,
            b"partial\n(exit status 3)\nSWMTKN-(hidden)\n"
        );
        assert!(run(Program::new("false"), &reports).is_err());
        assert!(REPORTS.iter().all(|(_, command)| !command.contains('\'')));
    }

    #[test]
    fn secrets_in_logs_are_hidden() {
        for line in [
            "Command line: ro hive.seed=base64:S3CR3T quiet",
            "proxy http://user:S3CR3T@proxy.example/",
            "shared-secret \"S3CR3T\";",
            "{\"Password\": \"S3CR3T\"}",
            "env POSTGRES_PASSWORD=S3CR3T",
            "Authorization: Basic S3CR3T",
            "-----BEGIN PRIVATE KEY-----\nS3CR3T\n-----END PRIVATE KEY-----",
        ] {
            let text = redact(&format!("{line}\nnext line"));
            assert!(
                !text.contains("S3CR3T") && text.ends_with("\nnext line"),
                "{text}"
            );
        }
    }
}
