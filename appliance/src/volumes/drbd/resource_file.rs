//! The files in `/etc/drbd.d`. A host has something of a volume for as long as its file exists.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use hive_volumes::{Record, VolumeName, resource};

use super::error::{Error, Result};
use crate::durable;

/// The directory of the files.
pub struct ResourceFiles(pub PathBuf);

fn failed(action: &str, path: &Path, cause: &io::Error) -> Error {
    Error::ResourceFile(format!("{action} {}: {cause}", path.display()))
}

/// The file that `me` should have. It is empty if the host is not a member or the volume is being removed.
pub fn render(
    record: &Record,
    me: &str,
    addresses: &BTreeMap<String, IpAddr>,
    secrets: &BTreeMap<String, String>,
    resync_min_rate: Option<u64>,
) -> Result<String> {
    if record.state.removal.is_some() || record.state.part(me).is_none() {
        return Ok(String::new());
    }
    let identity = &record.identity;
    let secret = (secrets.get(&identity.secret)).ok_or_else(|| Error::NoSecret {
        volume: identity.name.clone(),
        config: identity.secret.clone(),
    })?;
    resource::render_with_rate(record, addresses, secret, resync_min_rate)
        .map_err(|e| Error::ResourceFile(e.to_string()))
}

impl ResourceFiles {
    fn path(&self, name: &VolumeName) -> PathBuf {
        self.0.join(format!("{name}.res"))
    }

    pub fn exists(&self, name: &VolumeName) -> bool {
        self.path(name).exists()
    }

    pub fn read(&self, name: &VolumeName) -> Result<Option<String>> {
        let path = self.path(name);
        match fs::read_to_string(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            text => text.map(Some).map_err(|e| failed("reading", &path, &e)),
        }
    }

    pub fn write(&self, name: &VolumeName, text: &str) -> Result<()> {
        let written = durable::replace_secret(&self.path(name), text.as_bytes());
        written.map_err(|e| Error::ResourceFile(e.to_string()))
    }

    pub fn remove(&self, name: &VolumeName) -> Result<()> {
        let path = self.path(name);
        match fs::remove_file(&path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(failed("removing", &path, &e)),
            _ => Ok(()),
        }
    }

    /// The names of the resources, sorted.
    pub fn names(&self) -> Result<Vec<String>> {
        let unreadable = |e| failed("reading", &self.0, &e);
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.0).map_err(unreadable)? {
            let file = entry.map_err(unreadable)?.file_name();
            names.extend((file.to_string_lossy().strip_suffix(".res")).map(str::to_owned));
        }
        names.sort_unstable();
        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::sample;

    #[test]
    fn resources_are_found_by_their_files() {
        let dir = tempfile::tempdir().unwrap();
        for file in ["web.res", "a.b.res", "web.new", "global_common.conf"] {
            fs::write(dir.path().join(file), "").unwrap();
        }
        let files = ResourceFiles(dir.path().to_owned());
        assert_eq!(files.names().unwrap(), ["a.b", "web"]);
    }

    #[test]
    fn a_removal_does_not_need_the_secret() {
        let mut record = sample::pair("db", 2);
        let render =
            |record: &Record| render(record, "h0", &BTreeMap::new(), &BTreeMap::new(), None);
        assert!(matches!(render(&record), Err(Error::NoSecret { .. })));
        record.state.removal = Some(Default::default());
        assert_eq!(render(&record), Ok(String::new()));
    }
}
