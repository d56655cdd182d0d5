//! Selects the image to boot.
//!
//! systemd-boot sorts UKIs by version, and image versions are hashes. Two boot entries therefore sort
//! before all UKIs: the trial entry, until its one try is used, and then the accepted entry. Both
//! match `default hive_*`, and UKIs keep the names that `hived` looks for.

use anyhow::{Context, Result, ensure};
use hive_fat::{FatError, Volume};
use hive_gpt::blockdev::{Disk, Window};
use hive_inventory::architecture::Architecture;
use hive_inventory::disk::{NAME_ESP, uki_name};
use hive_inventory::upgrade::{ESP_FAILURE, TRIAL_ENTRY};
use serde::{Deserialize, Serialize};

pub(crate) const UKIS: &str = "EFI/Linux";
pub(crate) const LOADER: &str = Architecture::NATIVE.boot_loader();
const ENTRIES: &str = "loader/entries";
const ACCEPTED: &str = "loader/entries/hive_accepted.conf";

/// Image versions by their role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The default; `None` until an upgrade has been staged.
    pub accepted: Option<String>,
    /// The image that was accepted before it, while that is still installed.
    pub previous: Option<String>,
    /// The image of the trial entry, used up or not.
    pub trial: Option<String>,
}

/// An unmounted ESP.
pub struct Esp<'a> {
    pub(crate) volume: Volume<Window<'a, dyn Disk + 'a>>,
}

pub(crate) fn uki_path(version: &str) -> String {
    format!("{UKIS}/{}.efi", uki_name(version))
}

/// Where an image's boot loader waits for the trial boot.
pub(super) fn loader_path(version: &str) -> String {
    format!("{UKIS}/{}.loader", uki_name(version))
}

fn entry(title: &str, sort_key: u8, version: &str) -> String {
    format!(
        "title hive {version} ({title})\nsort-key {sort_key}\nversion {version}\nlinux /{}\n",
        uki_path(version)
    )
}

impl<'a> Esp<'a> {
    /// Opens the ESP of a disk.
    pub fn open(disk: &'a dyn Disk) -> Result<Self> {
        let table = hive_gpt::read(disk)?.table;
        let esp = table.named(NAME_ESP).context("the disk has no ESP")?;
        Ok(Self {
            volume: Volume::open(Window::new(disk, esp.offset(), esp.bytes()))?,
        })
    }

    pub(crate) fn read(&mut self, path: &str) -> Result<Option<Vec<u8>>> {
        match self.volume.read_file(path) {
            Err(FatError::Missing(_)) => Ok(None),
            other => Ok(Some(other?)),
        }
    }

    /// Paths and sizes of hive's files in a directory, including any that lost their long name.
    pub(crate) fn own_files(&mut self, directory: &str) -> Result<Vec<(String, u64)>> {
        if !self.volume.exists(directory)? {
            return Ok(Vec::new());
        }
        let entries = self.volume.list(directory)?.into_iter();
        let own = entries.filter(|entry| entry.name.to_ascii_lowercase().starts_with("hive_"));
        Ok(own
            .map(|entry| (format!("{directory}/{}", entry.name), entry.size.into()))
            .collect())
    }

    /// An installed UKI.
    pub fn uki(&mut self, version: &str) -> Result<Vec<u8>> {
        self.read(&uki_path(version))?.with_context(|| {
            format!("image {version} is not installed, or its first boot was never marked successful; check `hive status`")
        })
    }

    fn field(&mut self, path: &str, key: &str) -> Result<Option<String>> {
        let text = String::from_utf8(self.read(path)?.unwrap_or_default())?;
        Ok(text
            .lines()
            .find_map(|line| line.strip_prefix(key))
            .map(str::to_owned))
    }

    /// Reads the boot entries.
    pub fn selection(&mut self) -> Result<Selection> {
        let trial = self
            .own_files(ENTRIES)?
            .into_iter()
            .find(|(path, _)| path.contains(TRIAL_ENTRY));
        Ok(Selection {
            accepted: self.field(ACCEPTED, "version ")?,
            previous: self.field(ACCEPTED, "# previous ")?,
            trial: trial.map_or(Ok(None), |(path, _)| self.field(&path, "version "))?,
        })
    }

    /// Makes an image the default and ends any trial.
    pub fn accept(&mut self, version: &str, previous: Option<&str>) -> Result<()> {
        ensure!(
            self.volume.exists(&uki_path(version))?,
            "image {version} is not installed"
        );
        let mut text = entry("accepted", 1, version);
        text.extend(previous.map(|previous| format!("# previous {previous}\n")));
        self.volume.write_atomically(ACCEPTED, text.as_bytes())?;
        self.end_trial()
    }

    fn end_trial(&mut self) -> Result<()> {
        for (path, _) in self.own_files(ENTRIES)? {
            if path != ACCEPTED {
                self.volume.remove_atomically(&path)?;
            }
        }
        Ok(self.volume.remove_atomically(ESP_FAILURE)?)
    }

    /// Boots a staged image once. It must be accepted within `timeout` seconds.
    pub fn start_trial(&mut self, version: &str, timeout: u64) -> Result<()> {
        ensure!(
            self.volume.exists(&uki_path(version))? && self.volume.exists(ACCEPTED)?,
            "image {version} is not staged; run `hive upgrade` again"
        );
        self.end_trial()?;
        // The boot loader has no fallback. Replacing it only now limits a bad one to the first host.
        if let Some(loader) = self.read(&loader_path(version))? {
            self.volume.write_atomically(LOADER, &loader)?;
            self.volume.remove_atomically(&loader_path(version))?;
        }
        let path = format!("{ENTRIES}/{TRIAL_ENTRY}{timeout}+1.conf");
        Ok(self
            .volume
            .write_atomically(&path, entry("trial", 0, version).as_bytes())?)
    }
}
