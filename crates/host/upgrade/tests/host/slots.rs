//! The slot writer under power failures and bad input.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek};
use std::process::Command;

use hive_gpt::blockdev::{Disk, FileDisk, Window};
use hive_upgrade::image::Image;
use hive_upgrade::slots::Transfer;
use hive_upgrade::slots::esp::Esp;

use crate::disk::{boot, bootable, volume};
use crate::fixture::Site;

/// Long enough for directory entries to cross sectors.
const VERSIONS: [&str; 3] = [
    "trixie.55555555.55555555",
    "trixie.99999999.99999999",
    "trixie.11111111.11111111",
];

/// Calls `check` on the states that a power failure during each write can leave. Fails after `limit` writes.
struct Fragile<'a> {
    disk: &'a FileDisk,
    check: &'a dyn Fn(),
    limit: usize,
    writes: Cell<usize>,
    /// Offset, with the bytes before and after.
    unflushed: RefCell<Vec<(u64, [Vec<u8>; 2])>>,
}

impl<'a> Fragile<'a> {
    fn new(disk: &'a FileDisk, limit: usize, check: &'a dyn Fn()) -> Self {
        Self {
            disk,
            check,
            limit,
            writes: Cell::new(0),
            unflushed: RefCell::default(),
        }
    }
}

impl Disk for Fragile<'_> {
    fn size(&self) -> u64 {
        self.disk.size()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.disk.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if self.writes.replace(self.writes.get() + 1) >= self.limit {
            return Err(io::Error::other("power failure"));
        }
        let mut before = vec![0; bytes.len()];
        self.disk.read_at(offset, &mut before)?;
        // Torn, with either half on the medium.
        let half = bytes.len() / 1024 * 512;
        for torn in [
            [&bytes[..half], &before[half..]],
            [&before[..half], &bytes[half..]],
        ] {
            self.disk.write_at(offset, &torn.concat())?;
            (self.check)();
        }
        // Ahead of all earlier writes since the last flush, and then after them.
        let mut unflushed = self.unflushed.borrow_mut();
        unflushed
            .iter()
            .rev()
            .try_for_each(|(at, [old, _])| self.disk.write_at(*at, old))?;
        self.disk.write_at(offset, bytes)?;
        (self.check)();
        unflushed.push((offset, [before, bytes.to_vec()]));
        unflushed
            .iter()
            .try_for_each(|(at, [_, new])| self.disk.write_at(*at, new))?;
        (self.check)();
        Ok(())
    }

    fn flush(&self) -> io::Result<()> {
        self.unflushed.borrow_mut().clear();
        Ok(())
    }
}

fn baked(site: &Site, version: &str) -> (String, [Vec<u8>; 3]) {
    bootable(&FileDisk::read_only(&site.path(version)).unwrap())
}

#[test]
fn a_power_failure_at_any_write_leaves_a_bootable_slot() {
    let site = Site::new();
    let disk = site.install(VERSIONS[0]);
    for (pair, root) in VERSIONS.windows(2).zip(2..) {
        let (old, new) = (pair[0], pair[1]);
        let image = site.bake(new, root);
        let expected = BTreeMap::from([baked(&site, old), baked(&site, new)]);
        let is_staging = Cell::new(true);
        let check = || {
            let (version, parts) = bootable(&disk);
            assert!(
                version == old || !is_staging.get(),
                "staging selected {version}"
            );
            assert!(
                parts[..2] == expected[&version][..2],
                "{version} is damaged"
            );
            assert!(
                expected.values().any(|whole| whole[2] == parts[2]),
                "the boot loader is damaged"
            );
        };
        let fragile = Fragile::new(&disk, usize::MAX, &check);
        site.stage(&fragile, old, &image).unwrap();
        is_staging.set(false);
        Esp::open(&fragile).unwrap().start_trial(new, 600).unwrap();
        assert_eq!(boot(&disk), new);
        assert_eq!(bootable(&disk).0, old);
        Esp::open(&fragile).unwrap().accept(new, Some(old)).unwrap();
        assert!(bootable(&disk) == baked(&site, new));
        println!("{} writes", fragile.writes.get());
    }
    assert_eq!(volume(&disk, "esp").list("EFI/Linux").unwrap().len(), 2);

    let Some(fsck) = hive_testkit::which("fsck.fat") else {
        return hive_testkit::skip("fsck.fat is not installed");
    };
    let esp = hive_gpt::read(&disk)
        .unwrap()
        .table
        .named("esp")
        .unwrap()
        .clone();
    let mut copy = File::create(site.path("esp")).unwrap();
    io::copy(&mut Window::new(&disk, esp.offset(), 16 << 20), &mut copy).unwrap();
    copy.set_len(esp.bytes()).unwrap();
    let output = Command::new(fsck)
        .arg("-n")
        .arg(site.path("esp"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn staging_completes_after_repeated_interruptions() {
    let site = Site::new();
    let [old, new, _] = VERSIONS;
    let (disk, image) = (site.install(old), site.bake(new, 2));
    let completes = |limit: &usize| {
        site.stage(&Fragile::new(&disk, *limit, &|| ()), old, &image)
            .is_ok()
    };
    assert!((0..200).find(completes).unwrap() > 10);
    Esp::open(&disk).unwrap().start_trial(new, 600).unwrap();
    assert!(bootable(&disk) == baked(&site, new));
}

#[test]
fn only_missing_chunks_are_sent() {
    let site = Site::new();
    let disk = site.install("a");
    let (settings, package) = (site.bake("b", 1), site.bake("c", 2));
    let table = hive_gpt::read(&disk).unwrap();
    let (offsets, _) = site.stage(&disk, "a", &settings).unwrap();
    assert!(offsets[0] > settings.description.root_bytes);
    assert_eq!(hive_gpt::read(&disk).unwrap(), table);
    let sent = || site.stage(&disk, "a", &package).unwrap().1.len() as u64;
    assert!((1..package.bytes() / 5).contains(&sent()));
    assert_eq!(sent(), 0);

    disk.write_at(
        table.table.named("root-b").unwrap().offset() + 300_500,
        b"damage",
    )
    .unwrap();
    assert!(sent() > 0);
    Esp::open(&disk).unwrap().start_trial("c", 600).unwrap();
    assert!(bootable(&disk) == baked(&site, "c"));
}

#[test]
fn bad_images_and_a_full_esp_are_refused_without_a_write() {
    let site = Site::new();
    let (disk, image) = (site.install("a"), site.bake("b", 2));
    let (frozen, spool) = (
        Fragile::new(&disk, 0, &|| ()),
        tempfile::tempfile().unwrap(),
    );
    let prepare = |signed| Transfer::prepare(&frozen, "a", &signed, &spool);
    let refused = |error: Option<anyhow::Error>, expected: &str| {
        let message = error.expect(expected).to_string();
        assert!(message.contains(expected), "{message}");
        assert_eq!(frozen.writes.get(), 0);
    };
    let good = || image.manifest.sign(&site.key).unwrap();

    let mut foreign = image.manifest.clone();
    foreign.image.site = "other".into();
    refused(
        prepare(foreign.sign(&site.key).unwrap()).err(),
        "of site \"other\"",
    );
    refused(
        prepare(image.manifest.sign(&Site::new().key).unwrap()).err(),
        "signature is invalid",
    );
    let mut altered = good();
    altered.text = altered.text.replace("6.12", "6.13");
    refused(prepare(altered).err(), "signature is invalid");
    refused(
        site.stage(&frozen, "a", &Site::new().bake("b", 2)).err(),
        "another seed key",
    );

    let mut chunks = Vec::new();
    image
        .send(&prepare(good()).unwrap().missing(), &mut chunks)
        .unwrap();
    refused(
        prepare(good()).unwrap().install(&mut &chunks[1..]).err(),
        "does not match its manifest",
    );
    refused(
        prepare(good())
            .unwrap()
            .install(&mut &chunks[..chunks.len() - 1])
            .err(),
        "truncated",
    );
    assert_eq!(
        prepare(good()).unwrap().missing().len(),
        1,
        "the transfer resumes"
    );
    File::options()
        .write(true)
        .open(site.path("b"))
        .unwrap()
        .set_len(18 << 20)
        .unwrap();
    refused(Image::open(&site.path("b")).err(), "truncated");

    // A smaller file system in the same partition is quicker to fill.
    let uki = Esp::open(&disk).unwrap().uki("a").unwrap();
    let mut window = volume(&disk, "esp").into_inner();
    window.rewind().unwrap();
    hive_fat::format(&mut window, 8 << 20, 1, "ESP").unwrap();
    let mut esp = volume(&disk, "esp");
    esp.write_atomically("EFI/Linux/hive_a.efi", &uki).unwrap();
    assert!(prepare(good()).is_ok());
    esp.write_atomically("filler", &vec![0; esp.free_bytes() as usize - 100_000])
        .unwrap();
    refused(prepare(good()).err(), "the ESP is full");
}
