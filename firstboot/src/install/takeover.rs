//! Installing over the system that started the installer with kexec. No one is at the console.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use hive_gpt::blockdev::{Disk, FileDisk};
use hive_inventory::image::BakedImage;
use hive_inventory::install::{DiskFingerprint, INITRD_TAKEOVER, Takeover};
use sha2::{Digest, Sha256};

use super::choice::Request;
use super::dialog::{self, Dialog};
use super::drives::Drive;
use super::layout::{self, Layout, Volumes};
use crate::failure::{Explain, Failure};
use crate::seed_choice::{Chosen, Verdict};
use crate::seed_source::{Class, Document, Source};

const RETRY: &str = "correct this and run `hive build-infra --takeover` again";
const DISK_TIMEOUT: Duration = Duration::from_secs(120);

pub fn is_requested() -> bool {
    Path::new(INITRD_TAKEOVER).exists()
}

pub fn read() -> Result<Takeover, Failure> {
    let text = fs::read(INITRD_TAKEOVER).explain("cannot read the takeover request", RETRY)?;
    serde_json::from_slice(&text).explain("cannot parse the takeover request", RETRY)
}

/// Verifies the seed as the first boot will.
pub fn host(takeover: &Takeover, image: &BakedImage) -> Result<Box<Chosen>, Failure> {
    let source = Source {
        class: Class::BootDisk,
        name: "the takeover request".into(),
        documents: vec![Document {
            file: None,
            text: Ok(takeover.seed.clone()),
        }],
    };
    match dialog::choose_seed(&[source], image, None) {
        Verdict::Chosen(chosen) => Ok(chosen),
        Verdict::Fault(fault) => Err(Failure::new(fault.table(), RETRY)),
        Verdict::Missing => Err(Failure::new("the takeover request has no seed", RETRY)),
    }
}

/// Waits for the confirmed disk.
pub fn target(
    dialog: &mut Dialog<'_>,
    request: &Request<'_>,
    disk: &DiskFingerprint,
) -> Result<(Drive, Layout), Failure> {
    let is_confirmed = |drive: &Drive| {
        FileDisk::read_only(&drive.path()).is_ok_and(|found| has_fingerprint(&found, disk))
    };
    let start = Instant::now();
    loop {
        match choose(request, dialog.drives(), is_confirmed) {
            Ok(target) => return Ok(target),
            Err(why) if start.elapsed() > DISK_TIMEOUT => return Err(Failure::new(why, RETRY)),
            Err(_) => std::thread::sleep(Duration::from_secs(1)),
        }
    }
}

pub fn has_fingerprint(disk: &dyn Disk, expected: &DiskFingerprint) -> bool {
    let mut head = [0; 1024];
    disk.size() == expected.size
        && disk.read_at(0, &mut head).is_ok()
        && hex::encode(Sha256::digest(head)) == expected.head
}

pub fn choose(
    request: &Request<'_>,
    drives: &[Drive],
    is_confirmed: impl Fn(&Drive) -> bool,
) -> Result<(Drive, Layout), String> {
    let found: Vec<_> = drives.iter().filter(|drive| is_confirmed(drive)).collect();
    let [drive] = found[..] else {
        return Err(format!(
            "{} disks match the one that was confirmed",
            found.len()
        ));
    };
    let layout = layout::plan(request, drive, drives)
        .map_err(|why| format!("{} cannot be used: {why}", drive.name))?;
    if layout.volumes == Volumes::NoSpace {
        return Err(format!(
            "{} has no space for mirrored volumes beyond `disk_size`",
            drive.name
        ));
    }
    Ok((drive.clone(), layout))
}
