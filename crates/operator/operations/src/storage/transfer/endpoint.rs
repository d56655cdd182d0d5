//! A directory or Docker volume on a host outside the stage.

use std::net::Ipv6Addr;
use std::path::Path;

use anyhow::{Context as _, anyhow};
use hive_repository::backup::transfer::Pass;
use hive_system::{Failure, Program};

use super::{PREFER_AES, quote};
use crate::error::{Result, Usage};

const AS_ROOT: &str = r#"[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@""#;
const FORMS: &str = "expected HOST:/ABSOLUTE/PATH, HOST:DOCKER-VOLUME or ./FILE";
/// An export would create a directory of such a name.
const ARCHIVE_SUFFIXES: [&str; 7] = [
    ".tar", ".tar.gz", ".tgz", ".tar.zst", ".tar.xz", ".tar.bz2", ".zip",
];

pub struct Endpoint {
    ssh: Program,
    host: String,
    location: String,
}

impl Endpoint {
    /// Parses `[USER@]HOST:LOCATION`. As with scp, text without a colon before its first slash names a file.
    pub fn parse(text: &str, ssh_config: Option<&Path>) -> Result<Option<Self>> {
        let invalid =
            |cause: &str| Err(Usage(format!("invalid location `{text}`; {cause}")).into());
        let first = text.split('/').next().unwrap_or_default();
        let Some(colon) = first.rfind(':') else {
            return if text.is_empty() {
                invalid(FORMS)
            } else {
                Ok(None)
            };
        };
        let (host, location) = (text[..colon].replace(['[', ']'], ""), &text[colon + 1..]);
        let is_volume =
            location.starts_with(|c: char| c.is_ascii_alphanumeric()) && !location.contains('/');
        let name = host.rsplit('@').next().unwrap_or_default();
        let address = name.split('%').next().unwrap_or_default();
        if location.starts_with("//") {
            return invalid(&format!("URLs are not supported, {FORMS}"));
        } else if ARCHIVE_SUFFIXES.iter().any(|end| location.ends_with(end)) {
            return invalid(
                "an archive must be on this machine; write ./FILE if its name has a colon",
            );
        } else if name.contains(':') && address.parse::<Ipv6Addr>().is_err() {
            return invalid(&format!("{FORMS}, with any port in the ssh configuration"));
        } else if name.is_empty() || !(is_volume || location.starts_with('/')) {
            return invalid(FORMS);
        }
        let mut ssh = Program::new("ssh").package("openssh-client");
        if let Some(path) = ssh_config {
            ssh = ssh.arg("-F").arg(path);
        }
        let timeouts = ["-oConnectTimeout=20", "-oServerAliveInterval=20"];
        Ok(Some(Self {
            ssh: ssh.args(timeouts).args([PREFER_AES, "-T", "--", &host]),
            host,
            location: location.to_owned(),
        }))
    }

    fn program(&self, action: &str, is_final: bool) -> Program {
        let mut words = vec!["sh", "-c", AS_ROOT, "sh"];
        if !self.location.starts_with('/') {
            words.extend(["unshare", "--mount", "--propagation=slave"]);
        }
        let script = include_str!("endpoint.sh");
        words.extend(["sh", "-c", script, "sh", action, &self.location]);
        words.extend(is_final.then_some("final"));
        self.ssh.clone().args(words.into_iter().map(quote))
    }

    /// Checks that it can be imported, and returns its disk usage in bytes.
    pub fn size(&self, is_final: bool) -> Result<u64> {
        let host = &self.host;
        let text = match self.program("size", is_final).text() {
            Err(Failure::Failed { stderr, .. }) => {
                return Err(anyhow!("{host}: {}", stderr.trim()).into());
            }
            other => other?,
        };
        let kibibytes: u64 = text.trim().parse().with_context(|| {
            format!("{host} printed {text:?} instead of a size; its login scripts must be silent")
        })?;
        Ok(kibibytes.saturating_mul(1024))
    }

    /// The sending side of a pass.
    pub fn sender(&self, pass: Pass, is_final: bool) -> Program {
        self.program(pass.name(), is_final)
    }

    /// Extracts the tar.gz on standard input.
    pub fn extractor(&self) -> Program {
        self.program("extract", true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_distinguished_from_files() {
        for (text, host, location) in [
            ("me@old:shop_db", "me@old", "shop_db"),
            ("old:/srv/a:b", "old", "/srv/a:b"),
            ("me@[2001:db8::1]:/srv", "me@2001:db8::1", "/srv"),
            ("fe80::1%eth0:db", "fe80::1%eth0", "db"),
            ("old:/srv/a.tar/", "old", "/srv/a.tar/"),
        ] {
            let endpoint = Endpoint::parse(text, None).unwrap().unwrap();
            assert_eq!([endpoint.host, endpoint.location], [host, location]);
        }
        for file in ["db.tar", "./12:00.tar"] {
            assert!(Endpoint::parse(file, None).unwrap().is_none());
        }
        for text in [
            "old:",
            ":db",
            "old:srv/db",
            "old:~",
            "old:-f",
            "",
            "me@:/srv",
            "ssh://old/srv",
            "s3://bucket/db",
            "old:2222:/srv",
            "old::module",
            "old:/srv/db.tar.gz",
            "db-12:00.tar",
            "db-12:00:00",
        ] {
            assert!(Endpoint::parse(text, None).is_err(), "{text}");
        }
    }
}
