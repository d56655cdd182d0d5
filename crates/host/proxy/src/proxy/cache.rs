//! The node's copy of the issuer's certificates. Caddy reads it at each handshake, so a renewal needs no reload, and a
//! restart needs no issuer.

use std::fs;
use std::time::Duration;

use crate::archive::{self, Archive};
use crate::caddyfile::{certificate_names, file_name, wildcard_of};
use crate::error::{Error, Result};
use crate::files::{Files, LOCAL_ROOT, TEMPORARY};
use crate::network;

const DIRECTORY: &str = "certificates";
/// Written last, so that it implies a complete copy.
const STATUS: &str = "issued";
const TIMEOUT: Duration = Duration::from_secs(10);
/// An older temporary file is not another task's.
const ABANDONED: Duration = Duration::from_secs(600);

pub(super) struct Cache {
    files: Files,
    issuer: String,
    /// The archive's version and the Caddyfile at the last copy.
    copied: Option<(Vec<u8>, Option<String>)>,
}

/// The issuer's status at the last complete copy.
pub(super) fn status(files: &Files) -> Option<String> {
    fs::read_to_string(files.data.join(STATUS)).ok()
}

impl Cache {
    pub fn open(files: &Files, issuer: String) -> Self {
        for entry in fs::read_dir(&files.data).into_iter().flatten().flatten() {
            let modified = entry.metadata().and_then(|metadata| metadata.modified());
            if entry.file_name().to_string_lossy().starts_with(TEMPORARY)
                && modified.is_ok_and(|time| time.elapsed().unwrap_or_default() > ABANDONED)
            {
                // Release 0.4.0 left directories.
                drop(fs::remove_file(entry.path()).or_else(|_| fs::remove_dir_all(entry.path())));
            }
        }
        Self {
            files: files.clone(),
            issuer,
            copied: None,
        }
    }

    pub fn update(&mut self) -> Result<()> {
        let address = network::resolve(&self.issuer).pop_first();
        let address = address.ok_or_else(|| Error::Unresolved(self.issuer.clone()))?;
        let download = |file: &str| {
            let path = format!("/{file}");
            match network::get((address, archive::PORT).into(), "issuer", &path, TIMEOUT) {
                Ok((200, body)) => Ok(body),
                Ok((status, _)) => Err(Error::Refused(status)),
                Err(error) => Err(Error::Io(format!("querying {}", self.issuer), error)),
            }
        };
        let current = (download(archive::VERSION)?, self.files.loaded());
        if self.copied.as_ref() != Some(&current) {
            let archive = Archive::unpack(&download(archive::FILE)?);
            let archive = archive.map_err(Error::io("reading the issuer's archive"))?;
            install(&self.files, &archive, current.1.as_deref())?;
            self.copied = Some(current);
        }
        Ok(())
    }
}

fn install(files: &Files, archive: &Archive, caddyfile: Option<&str>) -> Result<()> {
    for (name, bundle) in &archive.bundles {
        files.store(&format!("{DIRECTORY}/{name}.pem"), bundle)?;
    }
    let entries = fs::read_dir(files.data.join(DIRECTORY));
    for entry in entries.into_iter().flatten().flatten() {
        let file = entry.file_name();
        if let Some(name) = file.to_str().and_then(|file| file.strip_suffix(".pem"))
            && caddyfile.is_some_and(|text| is_unused(name, archive, text))
        {
            // The other task of an update may be faster.
            drop(fs::remove_file(entry.path()));
        }
    }
    if let Some(root) = &archive.root {
        files.store(LOCAL_ROOT, root)?;
    }
    files.store(STATUS, &archive.status)
}

/// A certificate that the issuer has lost stays for as long as its name is in use, unless a wildcard has replaced it.
fn is_unused(file: &str, archive: &Archive, caddyfile: &str) -> bool {
    let name = file.replace("wildcard_", "*");
    let is_offered = |name: &str| archive.bundles.contains_key(&file_name(name));
    let is_replaced = wildcard_of(&name).is_some_and(|wildcard| is_offered(&wildcard));
    !is_offered(&name)
        && certificate_names(caddyfile).all(|needed| needed != name)
        && (is_replaced || !caddyfile.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archive(names: &[&str]) -> Archive {
        let bundles = names.iter().map(|name| (file_name(name), "pem".into()));
        Archive {
            status: names.join(" "),
            root: None,
            bundles: bundles.collect(),
        }
    }

    #[test]
    fn a_certificate_is_removed_only_once_no_name_needs_it() {
        let directory = tempfile::tempdir().unwrap();
        let files = &Files::below(directory.path());
        let names = [
            "needed.a.example",
            "covered.a.example",
            "site.example",
            "gone.example",
        ];
        let kept =
            || names.map(|name| files.data.join(format!("certificates/{name}.pem")).exists());
        install(files, &archive(&names), None).unwrap();
        install(files, &archive(&[]), None).unwrap();
        assert_eq!(kept(), [true; 4]);
        let caddyfile = "# certificate: needed.a.example\ncovered.a.example, site.example {\n}";
        install(files, &archive(&["*.a.example"]), Some(caddyfile)).unwrap();
        assert_eq!(kept(), [true, false, true, false]);
    }

    #[test]
    fn a_failed_copy_is_not_reported_and_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let files = &Files::below(directory.path());
        fs::create_dir_all(files.data.join("certificates/b.pem")).unwrap();
        install(files, &archive(&["a", "b"]), None).unwrap_err();
        assert_eq!(status(files), None);
        assert_eq!(fs::read_dir(&files.data).unwrap().count(), 1);
    }
}
