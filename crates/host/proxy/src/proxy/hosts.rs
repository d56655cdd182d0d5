//! Caches the addresses of services in `/etc/hosts`.
//!
//! Docker's DNS server is part of dockerd, so each new connection would otherwise wait while dockerd is stalled.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Stdio;

use hive_system::Program;

use crate::caddyfile::stable_names;
use crate::error::{Error, Result};

/// Looked up last: unless it resolves, a missing response means nothing.
const OWN_NAME: &str = "hive-proxy.hive_proxy_network";

pub(super) struct Hosts {
    path: PathBuf,
    /// What Docker wrote.
    initial: String,
    cached: String,
}

impl Hosts {
    pub fn open(path: PathBuf) -> Self {
        Self {
            initial: fs::read_to_string(&path).unwrap_or_default(),
            path,
            cached: String::new(),
        }
    }

    pub fn update(&mut self, caddyfile: &str) -> Result<()> {
        let names = stable_names(caddyfile).flat_map(|name| [name.into(), format!("tasks.{name}")]);
        let names: Vec<String> = names.collect();
        if names.is_empty() {
            return self.write(String::new());
        }
        // It fails for a service without tasks, but still prints the others.
        let output = Program::new("getent")
            .args(["-s", "dns", "ahostsv4"])
            .args(names)
            .arg(format!("{OWN_NAME}."))
            .env("RES_OPTIONS", "timeout:1 attempts:1")
            .command()
            .stdin(Stdio::null())
            .output()
            .map_err(Error::io("running getent"))?;
        entries(&String::from_utf8_lossy(&output.stdout)).map_or(Ok(()), |lines| self.write(lines))
    }

    /// The file is a mount point, so it cannot be replaced. It is never empty in between.
    fn write(&mut self, lines: String) -> Result<()> {
        if lines != self.cached {
            let text = format!("{}\n{lines}", self.initial.trim_end());
            let write = || {
                let mut file = File::options().write(true).open(&self.path)?;
                let old = usize::try_from(file.metadata()?.len()).unwrap_or_default();
                let padding = "\n".repeat(old.saturating_sub(text.len()));
                file.write_all(format!("{text}{padding}").as_bytes())?;
                file.set_len(text.len() as u64)
            };
            write().map_err(Error::io(format!("writing {}", self.path.display())))?;
            self.cached = lines;
        }
        Ok(())
    }
}

/// Turns the output of `getent` into lines of the file; `None` if it is incomplete.
///
/// A task's hostname is the name of its service, so that name has the tasks' addresses too. The service's own is the
/// one that `tasks.NAME` lacks.
fn entries(output: &str) -> Option<String> {
    let (mut addresses, mut name) = (BTreeMap::<_, BTreeSet<_>>::new(), "");
    for line in output.lines() {
        if let [address, "STREAM", ref rest @ ..] = Vec::from_iter(line.split_whitespace())[..] {
            name = rest.first().copied().unwrap_or(name);
            addresses.entry(name).or_default().insert(address);
        }
    }
    let none = BTreeSet::new();
    let entry = |(name, all): (&&str, &BTreeSet<&str>)| {
        let tasks = addresses.get(format!("tasks.{name}").as_str());
        let is_service = *name != OWN_NAME && !name.starts_with("tasks.");
        match Vec::from_iter(all.difference(tasks.unwrap_or(&none)))[..] {
            [address] if is_service => Some(format!("{address} {name} {name}.\n")),
            _ => None,
        }
    };
    (name == OWN_NAME).then(|| addresses.iter().filter_map(entry).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_address_of_the_service_itself_is_cached() {
        let service = "10.0.0.7 STREAM a.n\n10.0.0.7 DGRAM\n10.0.0.2 STREAM\n10.0.0.8 STREAM\n";
        let tasks = "10.0.0.8 STREAM tasks.a.n\n";
        let own = format!("10.0.0.9 STREAM {OWN_NAME}");
        let complete = format!("{service}{tasks}10.0.0.7 STREAM\n{own}");
        assert_eq!(entries(&complete).unwrap(), "10.0.0.2 a.n a.n.\n");
        // A task ended between the two queries.
        assert_eq!(entries(&format!("{service}{tasks}{own}")).unwrap(), "");
        assert_eq!(entries(service), None);
    }

    #[test]
    fn the_entries_of_docker_stay() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "127.0.0.1 localhost\n").unwrap();
        let mut hosts = Hosts::open(file.path().into());
        for lines in ["10.0.0.2 long.name\n", "10.0.0.3 a\n", ""] {
            hosts.write(lines.into()).unwrap();
            let expected = format!("127.0.0.1 localhost\n{lines}");
            assert_eq!(fs::read_to_string(&file).unwrap(), expected);
        }
    }
}
