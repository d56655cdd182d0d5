//! Changes that survive a power failure, given that a sector is written whole or not at all.
//!
//! Each is on the medium when it returns. An interruption can leak clusters or leave a complete file
//! under its short name alone, but never a partial file.

use std::collections::BTreeSet;
use std::io::{Read, Seek, SeekFrom, Write};

use crate::error::io;
use crate::volume::{Place, Volume, runs, split};
use crate::{FatError, directory, name};

const SECTOR: usize = 512;

impl<T: Read + Write + Seek> Volume<T> {
    /// Creates or replaces a file, and creates its parent directories.
    pub fn write_atomically(&mut self, path: &str, content: &[u8]) -> Result<(), FatError> {
        let (parent, last) = split(path)?;
        name::check(last)?;
        let size = u32::try_from(content.len()).map_err(|_| self.full(path))?;
        self.create_directories(parent)?;
        let old = self.file_entry(path)?;
        let chain = self.allocate(path, content.len())?;
        self.store(&chain, content)?;
        let first = chain.first().copied().unwrap_or(0);
        let Some(old) = old else {
            return self.link(parent, last, false, first, size);
        };
        let place = self.folder(parent)?;
        let mut bytes = self.folder_bytes(&place)?;
        let record = &mut bytes[old.slots.1 * 32..][..32];
        record[20..22].copy_from_slice(&first.to_le_bytes()[2..]);
        record[26..28].copy_from_slice(&first.to_le_bytes()[..2]);
        record[28..].copy_from_slice(&size.to_le_bytes());
        self.update_directory(&place, &bytes)?;
        self.free(old.cluster)
    }

    /// Removes a file if it exists.
    pub fn remove_atomically(&mut self, path: &str) -> Result<(), FatError> {
        let Some(entry) = self.file_entry(path)? else {
            return Ok(());
        };
        let place = self.folder(split(path)?.0)?;
        let mut bytes = self.folder_bytes(&place)?;
        directory::delete(&mut bytes, &entry);
        self.update_directory(&place, &bytes)?;
        self.free(entry.cluster)
    }

    /// Removes the file `path`, after all its clusters were overwritten with zeros.
    pub fn wipe_file(&mut self, path: &str) -> Result<(), FatError> {
        let entry = self.entry(path)?;
        if !entry.folder && entry.cluster != 0 {
            let zeros = vec![0u8; self.geometry.cluster_bytes() as usize];
            for cluster in self.table.chain(entry.cluster)? {
                self.write_at(self.geometry.cluster_offset(cluster), &zeros)?;
            }
        }
        self.remove_atomically(path)
    }

    /// Zeroes the clusters that belong to no file or directory, including leaked ones. Writes nothing if they are zero.
    pub fn wipe_unused(&mut self) -> Result<(), FatError> {
        let mut used = BTreeSet::new();
        let mut directories = vec![String::new()];
        if let Place::Clusters(chain) = self.folder("")? {
            used.extend(chain);
        }
        while let Some(path) = directories.pop() {
            for entry in self.list(&path)? {
                if entry.cluster == 0 || used.contains(&entry.cluster) {
                    continue;
                }
                used.extend(self.table.chain(entry.cluster)?);
                if entry.folder {
                    directories.push(format!("{path}/{}", entry.name));
                }
            }
        }
        let unused = Vec::from_iter((2..self.geometry.clusters + 2).filter(|c| !used.contains(c)));
        for (first, count) in runs(&unused, self.clusters_at_once()) {
            let at = self.geometry.cluster_offset(first);
            let zeros = vec![0; count * self.geometry.cluster_bytes() as usize];
            let mut bytes = zeros.clone();
            self.read_at(at, &mut bytes)
                .map_err(io("read unused clusters"))?;
            if bytes != zeros {
                self.write_at(at, &zeros)?;
            }
        }
        self.disk.flush().map_err(io("flush unused clusters"))
    }

    /// Creates a directory and its parents, unless they exist.
    pub fn create_directories(&mut self, path: &str) -> Result<(), FatError> {
        if path.is_empty() || self.exists(path)? {
            return Ok(());
        }
        let (parent, last) = split(path)?;
        name::check(last)?;
        self.create_directories(parent)?;
        // `..` of a directory in the root is 0, also where the root is a cluster.
        let above = if parent.is_empty() {
            0
        } else {
            self.entry(parent)?.cluster
        };
        let own = self.take(None, path)?;
        self.store(&[own], &directory::dots(own, above))?;
        self.link(parent, last, true, own, 0)
    }

    fn allocate(&mut self, path: &str, bytes: usize) -> Result<Vec<u32>, FatError> {
        if bytes as u64 > self.free_bytes() {
            return Err(self.full(path));
        }
        let mut chain = Vec::new();
        for _ in 0..bytes.div_ceil(self.geometry.cluster_bytes() as usize) {
            chain.push(self.take(chain.last().copied(), path)?);
        }
        Ok(chain)
    }

    /// Fills clusters that nothing refers to yet, padded with zeros.
    fn store(&mut self, chain: &[u32], mut content: &[u8]) -> Result<(), FatError> {
        for (first, count) in runs(chain, self.clusters_at_once()) {
            let mut buffer = vec![0; count * self.geometry.cluster_bytes() as usize];
            let (head, rest) = content.split_at(content.len().min(buffer.len()));
            buffer[..head.len()].copy_from_slice(head);
            content = rest;
            self.write_at(self.geometry.cluster_offset(first), &buffer)?;
        }
        // Allocating them has changed the table, so this also flushes them.
        self.write_tables()
    }

    fn free(&mut self, first: u32) -> Result<(), FatError> {
        if first != 0 {
            let chain = self.table.chain(first)?;
            self.table.release(&chain);
        }
        self.write_tables()
    }

    fn link(
        &mut self,
        parent: &str,
        name: &str,
        is_directory: bool,
        first: u32,
        size: u32,
    ) -> Result<(), FatError> {
        loop {
            let place = self.folder(parent)?;
            let mut bytes = self.folder_bytes(&place)?;
            let record =
                directory::encode(name, &directory::entries(&bytes), is_directory, first, size);
            if let Some(slot) = directory::free_slots(&bytes, record.len() / 32) {
                bytes[slot * 32..][..record.len()].copy_from_slice(&record);
                return self.update_directory(&place, &bytes);
            }
            let Place::Clusters(chain) = place else {
                return Err(self.full(name));
            };
            let next = self.take(None, name)?;
            self.store(&[next], &[])?;
            self.table.set(chain[chain.len() - 1], next);
            self.write_tables()?;
        }
    }

    /// Writes changed sectors in order, so that an entry's last record, which makes it exist, lands last.
    fn update_directory(&mut self, place: &Place, bytes: &[u8]) -> Result<(), FatError> {
        let before = self.folder_bytes(place)?;
        let offsets = self
            .extents(place)
            .into_iter()
            .flat_map(|(at, length)| (at..at + length).step_by(SECTOR));
        for (at, (old, new)) in offsets.zip(before.chunks(SECTOR).zip(bytes.chunks(SECTOR))) {
            if old != new {
                self.write_at(at, new)?;
                self.disk.flush().map_err(io("flush a directory"))?;
            }
        }
        Ok(())
    }

    fn write_tables(&mut self) -> Result<(), FatError> {
        let Some((offset, bytes)) = self.table.take_changes() else {
            return Ok(());
        };
        for copy in 0..self.geometry.fats {
            self.write_at(self.geometry.fat_offset(copy) + offset, &bytes)?;
        }
        if !matches!(self.geometry.info_sector, 0 | 0xFFFF) {
            let info = info_sector(self.table.free(), self.table.hint());
            let at = u64::from(self.geometry.info_sector) * u64::from(self.geometry.sector);
            self.write_at(at, &info)?;
        }
        self.disk.flush().map_err(io("flush the tables"))
    }

    fn write_at(&mut self, at: u64, bytes: &[u8]) -> Result<(), FatError> {
        self.disk
            .seek(SeekFrom::Start(at))
            .and_then(|_| self.disk.write_all(bytes))
            .map_err(io("write into a file or directory"))
    }

    fn full(&self, path: &str) -> FatError {
        FatError::Full {
            path: path.to_owned(),
            free: self.free_bytes(),
        }
    }

    fn take(&mut self, previous: Option<u32>, path: &str) -> Result<u32, FatError> {
        self.table.take(previous).ok_or_else(|| self.full(path))
    }
}

/// FAT32's hint of free clusters and of where to look for the next.
fn info_sector(free: u32, next: u32) -> [u8; 512] {
    let mut s = [0u8; 512];
    s[0..4].copy_from_slice(b"RRaA");
    s[484..488].copy_from_slice(b"rrAa");
    s[488..492].copy_from_slice(&free.to_le_bytes());
    s[492..496].copy_from_slice(&next.to_le_bytes());
    s[510..].copy_from_slice(&[0x55, 0xAA]);
    s
}
