//! What the issuer offers to the proxies. During an update, either side may be the script of release 0.4.0.

use std::collections::BTreeMap;
use std::io::{self, Read as _};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

/// The issuer's port for the two files below.
pub(crate) const PORT: u16 = 2021;
pub(crate) const FILE: &str = "certificates.tar.gz";
/// Has the SHA-256 digest of [`FILE`].
pub(crate) const VERSION: &str = "version";
const STATUS: &str = "issued";
const ROOT: &str = "root.crt";

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Archive {
    /// The format of `hive_repository::https::assess`. It has no keys.
    pub status: String,
    /// The root certificate of Caddy's own CA, if that is in use.
    pub root: Option<String>,
    /// Each chain with its key, by [`crate::caddyfile::file_name`].
    pub bundles: BTreeMap<String, String>,
}

impl Archive {
    pub fn pack(&self) -> io::Result<Vec<u8>> {
        let bundles = self.bundles.iter();
        let files = bundles
            .map(|(name, bundle)| (format!("{name}.pem"), bundle))
            .chain(self.root.iter().map(|root| (ROOT.into(), root)))
            .chain([(STATUS.into(), &self.status)]);
        let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for (name, content) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(1);
            tar.append_data(&mut header, name, content.as_bytes())?;
        }
        tar.into_inner()?.finish()
    }

    /// Fails unless the archive is complete.
    pub fn unpack(packed: &[u8]) -> io::Result<Self> {
        // The checksum is at the end, beyond what `tar` reads.
        let mut plain = Vec::new();
        GzDecoder::new(packed).read_to_end(&mut plain)?;
        let (mut archive, mut status) = (Self::default(), None);
        for entry in tar::Archive::new(plain.as_slice()).entries()? {
            let mut entry = entry?;
            let path = entry.path()?.to_string_lossy().into_owned();
            let content = io::read_to_string(&mut entry)?;
            match path.trim_start_matches("./") {
                STATUS => status = Some(content),
                ROOT => archive.root = Some(content),
                file => {
                    let name = file.strip_suffix(".pem").filter(|name| !name.contains('/'));
                    (archive.bundles).extend(name.map(|name| (name.into(), content)));
                }
            }
        }
        archive.status = status.ok_or_else(|| io::Error::other("it has no status"))?;
        Ok(archive)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use hive_system::Program;

    use super::*;

    fn sample() -> Archive {
        let long = format!("{}.example", "a.".repeat(110));
        let names = ["wildcard_.example.com".into(), long];
        Archive {
            status: "domain a\n".into(),
            root: Some("root".into()),
            bundles: names.map(|name| (name, "pem".into())).into(),
        }
    }

    /// These are the commands of release 0.4.0.
    #[test]
    fn the_released_scripts_read_and_write_the_same_archive() {
        let directory = tempfile::tempdir().unwrap();
        let tar = |mode: &str| Program::new("tar").arg(mode).arg(directory.path());
        tar("-xzC")
            .stdin(sample().pack().unwrap())
            .output()
            .unwrap();
        let status = fs::read_to_string(directory.path().join("issued"));
        assert_eq!(status.unwrap(), "domain a\n");
        let packed = tar("-czC").arg(".").output().unwrap().stdout;
        assert_eq!(Archive::unpack(&packed).unwrap(), sample());
    }

    #[test]
    fn a_part_of_an_archive_is_refused() {
        let packed = sample().pack().unwrap();
        for length in 0..packed.len() {
            assert!(Archive::unpack(&packed[..length]).is_err(), "{length}");
        }
    }
}
