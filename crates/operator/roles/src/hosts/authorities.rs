//! The CA certificates that hosts trust in addition to Debian's.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use x509_parser::pem::Pem;

use crate::shell::quote;

/// Larger than a bundle of all public CAs.
const MAX_BYTES: u64 = 1 << 20;

/// A certificate in PEM format, without the other text of its file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authority(String);

impl Authority {
    /// Reads all certificates of a PEM file.
    ///
    /// # Errors
    /// The file is unreadable or too large, or contains anything but certificates.
    pub fn read(path: &Path) -> Result<Vec<Self>> {
        let read = || {
            let metadata = fs::metadata(path)?;
            ensure!(
                metadata.is_file() && metadata.len() <= MAX_BYTES,
                "expected a file of at most 1 MiB"
            );
            Self::parse(&fs::read(path)?)
        };
        read().with_context(|| format!("reading the CA certificates in {}", path.display()))
    }

    fn parse(text: &[u8]) -> Result<Vec<Self>> {
        const EXPECTED: &str = "expected PEM; `openssl x509 -inform der` converts a binary file";
        let mut all = Vec::new();
        for pem in Pem::iter_from_buffer(text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)) {
            let pem = pem.map_err(|_| anyhow!(EXPECTED))?;
            ensure!(
                pem.label == "CERTIFICATE" && pem.parse_x509().is_ok(),
                "block {} is not a certificate; remove it, especially if it is a private key",
                all.len() + 1
            );
            let lines = pem.contents.chunks(48).map(|c| STANDARD.encode(c) + "\n");
            let body = String::from_iter(lines);
            all.push(Self(format!(
                "-----BEGIN CERTIFICATE-----\n{body}-----END CERTIFICATE-----"
            )));
        }
        ensure!(!all.is_empty(), EXPECTED);
        Ok(all)
    }

    /// Adds it to `/etc/ssl/certs`. OpenSSL looks there by the subject's hash, and Go reads every file.
    /// Debian's bundle stays unchanged, because a layer would keep its old content across upgrades.
    pub(super) fn script(&self) -> String {
        format!(
            r#"certificate={}
name=/etc/ssl/certs/$(printf '%s\n' "$certificate" | openssl x509 -noout -hash) number=0
while [ -e "$name.$number" ] || [ -L "$name.$number" ]; do number=$((number + 1)); done
printf '%s\n' "$certificate" >"$name.$number"
"#,
            quote(&self.0)
        )
    }
}

#[cfg(test)]
mod tests {
    use hive_system::Program;

    use super::*;

    /// A CA with a server certificate, and another CA of the same name.
    const CERTIFICATES: &str = "new='openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'
        $new -subj /CN=private -keyout other.key -out other.pem
        $new -subj /CN=private -keyout ca.key -out ca.pem
        $new -subj /CN=server -addext subjectAltName=IP:127.0.0.1 -CA ca.pem -CAkey ca.key -keyout server.key -out server.pem
        openssl x509 -in ca.pem -outform der -out ca.der
        { echo comment; cat other.pem ca.pem; } | sed 's/$/\\r/' >both.pem; cat ca.pem ca.key >secret.pem; : >empty.pem";

    fn certificates() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        let shell = Program::new("sh").args(["-ec", CERTIFICATES]);
        shell.dir(directory.path()).output().unwrap();
        directory
    }

    #[test]
    fn anything_but_certificates_is_refused() {
        let directory = certificates();
        for (file, message) in [
            ("secret.pem", "block 2 is not a certificate"),
            ("ca.der", "expected PEM"),
            ("empty.pem", "expected PEM"),
            ("absent.pem", "No such file"),
            (".", "expected a file"),
        ] {
            let error = Authority::read(&directory.path().join(file)).unwrap_err();
            let error = format!("{error:#}");
            assert!(error.contains(message) && error.contains(file), "{error}");
        }
    }

    /// Checks that `client` reaches a server of the private CA only once that is installed.
    fn assert_trusts(program: &str, client: &str) {
        if let Some(reason) = hive_testkit::missing(&[program, "openssl"]) {
            return hive_testkit::skip(reason);
        }
        let directory = certificates();
        let authorities = Authority::read(&directory.path().join("both.pem")).unwrap();
        let install = String::from_iter(authorities.iter().map(Authority::script));
        let script = format!(
            "ip link set lo up; cp -a /etc/ssl/certs certs; mount --bind certs /etc/ssl/certs
            openssl s_server -quiet -www -accept 443 -cert server.pem -key server.key >/dev/null 2>&1 &
            until ss -Hltn | grep -q :443; do sleep 0.1; done
            reach() {{ {client}; }}
            if reach; then exit 1; fi
            {install}
            reach"
        );
        Program::new("unshare")
            .clear_env()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .args(["-m", "-n", "-p", "-f", "sh", "-ec", &script])
            .dir(directory.path())
            .output()
            .unwrap();
    }

    #[test]
    fn curl_trusts_an_installed_authority() {
        assert_trusts("curl", "curl --disable -sS https://127.0.0.1/");
    }

    /// restic and dockerd both use Go's trust store. The server is no repository, so only the absence of a
    /// certificate error counts.
    #[test]
    #[ignore = "suite repository"]
    fn restic_trusts_an_installed_authority() {
        let restic =
            "RESTIC_PASSWORD=p timeout 10 restic --no-cache -r rest:https://127.0.0.1/ cat config";
        assert_trusts("restic", &format!("! {restic} 2>&1 | grep x509"));
    }
}
