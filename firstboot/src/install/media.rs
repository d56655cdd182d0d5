//! The install media: a mounted ISO, or a directory on a boot server or in the initrd.

use std::fs::{self, File};
use std::io::{self, Cursor, Read};
use std::path::{Path, PathBuf};

use hive_gpt::blockdev::{Disk, FileDisk, Window};
use hive_inventory::disk::{MIB, NAME_SEED, SEED_SIZE};
use hive_inventory::install::{INITRD_MEDIA, MEDIA_MANIFEST, MEDIA_SEEDS, MEDIA_URL};
use hive_system::text::without_bom;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};

use super::{drives, network};
use crate::failure::Cause;
use crate::seed_source::{Document, seeds_on};

const MOUNT_POINT: &str = "/run/media";

/// Where the files of the manifest are.
#[derive(Debug, Clone)]
pub enum Media {
    Mounted {
        directory: PathBuf,
        device: PathBuf,
    },
    /// The `tftp://` or `http://` URL of the directory.
    Remote(String),
    /// The initrd of a takeover.
    Initrd,
}

impl Media {
    /// Mounts the local drive whose ISO has this manifest.
    pub fn local(manifest: &[u8]) -> Option<Self> {
        drives::names().into_iter().find_map(|name| {
            let device = Path::new("/dev").join(name);
            FileDisk::read_only(&device)
                .ok()
                .filter(|disk| drives::is_media(disk))?;
            fs::create_dir_all(MOUNT_POINT).ok()?;
            mount(&device, MOUNT_POINT, "iso9660", MountFlags::RDONLY, None).ok()?;
            let media = Self::Mounted {
                directory: MOUNT_POINT.into(),
                device,
            };
            media
                .matching(manifest)
                .inspect_err(|_| {
                    let _ = unmount(MOUNT_POINT, UnmountFlags::empty());
                })
                .ok()
        })
    }

    /// The directory at `url`, or the one that it redirects to, if it has this manifest.
    pub fn remote(url: &str, manifest: &[u8]) -> io::Result<Self> {
        let at = |url: &str| Self::Remote(without_bom(url).trim().trim_end_matches('/').to_owned());
        match at(url).read(MEDIA_URL) {
            Ok(other) => at(&String::from_utf8_lossy(&other)),
            Err(_) => at(url),
        }
        .matching(manifest)
    }

    fn matching(self, manifest: &[u8]) -> io::Result<Self> {
        if self.read(MEDIA_MANIFEST)? != manifest {
            return Err(io::Error::other(
                "the files are from another bake than this installer",
            ));
        }
        Ok(self)
    }

    /// Streams a file.
    pub fn open(&self, path: &str) -> io::Result<Box<dyn Read>> {
        Ok(match self {
            Self::Mounted { directory, .. } => Box::new(File::open(directory.join(path))?),
            Self::Initrd => Box::new(File::open(Path::new(INITRD_MEDIA).join(path))?),
            Self::Remote(url) => Box::new(network::Download::start(format!("{url}/{path}"))?),
        })
    }

    /// Reads a small file; the seed volume is the largest.
    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        self.open(path)?.take(SEED_SIZE).read_to_end(&mut content)?;
        Ok(content)
    }

    /// The seeds on the media.
    pub fn seeds(&self) -> Result<Vec<Document>, Cause> {
        let Self::Mounted { device, .. } = self else {
            return Ok(seeds_on(Cursor::new(self.read(MEDIA_SEEDS)?), false));
        };
        // The kernel reads no partition table from a CD.
        let disk = FileDisk::read_only(device)?;
        let mut head = vec![0; MIB as usize];
        disk.read_at(0, &mut head)?;
        let (_, partitions) = hive_gpt::primary(&head)?;
        let seed = partitions
            .iter()
            .find(|p| p.name == NAME_SEED)
            .ok_or("the seed partition is missing")?;
        Ok(seeds_on(
            Window::new(&disk, seed.offset(), seed.bytes()),
            false,
        ))
    }
}
