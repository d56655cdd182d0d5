//! Disk choice and installation on sparse files.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;

use hive_gpt::Guid;
use hive_gpt::blockdev::Disk;
use hive_inventory::disk::{GIB, MIB};
use hive_inventory::install::{HostInstall, Manifest, MediaFile, Target};
use hive_inventory::seed::MirroredDisk;
use sha2::{Digest, Sha256};

use super::choice::{self, Request};
use super::drives::{self, Drive, Holds};
use super::layout::{self, Layout, Volumes};
use super::media::Media;
use super::write::Writer;
use super::{boot_entry, network};
use crate::console::Console;
use crate::failure::Failure;
use crate::grow;

struct TestDisk {
    file: File,
    /// Writes until the power fails.
    writes: Cell<usize>,
    /// A write at this offset is silently lost.
    bad: Option<u64>,
}

impl TestDisk {
    fn new(size: u64) -> Self {
        let file = tempfile::tempfile().unwrap();
        file.set_len(size).unwrap();
        Self {
            file,
            writes: Cell::new(usize::MAX),
            bad: None,
        }
    }

    fn drive(&self, name: &str) -> Drive {
        let (holds, table) = drives::inspect(self).unwrap();
        Drive {
            name: name.into(),
            size: self.size(),
            sector: 512,
            model: "Model".into(),
            serial: name.to_uppercase(),
            wwid: format!("naa.5000{name}"),
            removable: false,
            read_only: false,
            holds,
            table,
        }
    }

    fn bytes<const N: usize>(&self, offset: u64) -> [u8; N] {
        let mut bytes = [0; N];
        self.read_at(offset, &mut bytes).unwrap();
        bytes
    }
}

impl Disk for TestDisk {
    fn size(&self) -> u64 {
        self.file.metadata().unwrap().len()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.writes.set(
            self.writes
                .get()
                .checked_sub(1)
                .ok_or(io::ErrorKind::BrokenPipe)?,
        );
        if self.bad == Some(offset) {
            return Ok(());
        }
        self.file.write_all_at(bytes, offset)
    }

    fn flush(&self) -> io::Result<()> {
        Ok(())
    }
}

struct Fixture {
    media: tempfile::TempDir,
    manifest: Manifest,
    settings: HostInstall,
    mirrored: Option<MirroredDisk>,
}

impl Fixture {
    /// `options` are space-separated inventory settings.
    fn new(options: &str) -> Self {
        let media = tempfile::tempdir().unwrap();
        fs::create_dir(media.path().join("esp")).unwrap();
        let file = |path: &str, content: &[u8]| {
            fs::write(media.path().join(path), content).unwrap();
            MediaFile {
                path: path.into(),
                size: content.len() as u64,
                sha256: hex::encode(Sha256::digest(content)),
            }
        };
        let manifest = Manifest {
            root: file("root", &[7; 8192]),
            esp: vec![file("esp/loader", b"loader")],
            payload: Vec::new(),
            hosts: BTreeMap::new(),
        };
        let value = |key| crate::cmdline::value(options, key).map(str::to_owned);
        let default = if options.contains("kickstart") {
            Target::PreferSda
        } else {
            Target::Any
        };
        let settings = HostInstall {
            target: value("target").map_or(default, Target::Named),
            overwrite: options.contains("overwrite"),
            system_gib: 4,
        };
        let mirrored = (!options.contains("diskless")).then(|| MirroredDisk {
            device: value("mirror"),
            gigabytes: value("mirror_size").map(|size| size.parse().unwrap()),
            volume_group: "drbdvg".into(),
            pool: "drbdpool".into(),
        });
        Self {
            media,
            manifest,
            settings,
            mirrored,
        }
    }

    fn request(&self) -> Request<'_> {
        Request {
            manifest: &self.manifest,
            root: Guid([1; 16]),
            settings: &self.settings,
            mirrored: self.mirrored.as_ref(),
        }
    }

    fn install(&self, disk: &TestDisk) -> Result<Layout, Failure> {
        let layout = layout::plan(&self.request(), &disk.drive("sda"), &[]).unwrap();
        let media = Media::Mounted {
            directory: self.media.path().into(),
            device: "unused".into(),
        };
        let writer = Writer {
            media: &media,
            manifest: &self.manifest,
            console: &Console::default(),
        };
        writer.install(disk, &layout, Some("{}"), || Ok(()))?;
        Ok(layout)
    }
}

/// Builds and inspects disks from descriptions such as `sda:usb:20`. Numbers are GiB.
fn machine(description: &str) -> Vec<Drive> {
    let one = |text: &str| {
        let words: Vec<&str> = text.split(':').collect();
        let disk =
            TestDisk::new(words.iter().find_map(|word| word.parse().ok()).unwrap_or(8) * GIB);
        let put = |offset, bytes: &[u8]| disk.write_at(offset, bytes).unwrap();
        for word in &words {
            match *word {
                "ext4" => put(1080, &[0x53, 0xEF]),
                "mbr" => put(510, &[0x55, 0xAA]),
                "md" => put(4096, &[0xFC, 0x4E, 0x2B, 0xA9]),
                "tail" => put(disk.size() - 65536, b"RAID metadata"),
                "marker" => put(0, &drives::marker()),
                "iso" => put(
                    32768,
                    format!("{:40}{:32}", "\x01CD001", "HIVE_INSTALL").as_bytes(),
                ),
                "hive" => drop(Fixture::new("").install(&disk).unwrap()),
                "volumes" => {
                    let mut table =
                        layout::plan(&Fixture::new("").request(), &disk.drive("x"), &[])
                            .unwrap()
                            .table;
                    table.partitions = vec![hive_gpt::mirrored::partition(
                        table.disk,
                        1,
                        2048,
                        table.last_usable,
                    )];
                    hive_gpt::write(&disk, &table).unwrap();
                }
                _ => {}
            }
        }
        // Inspecting must not write.
        disk.writes.set(0);
        let drive = disk.drive(words[0]);
        Drive {
            removable: words.contains(&"usb"),
            read_only: words.contains(&"ro"),
            sector: if words.contains(&"4kn") { 4096 } else { 512 },
            holds: if words.contains(&"broken") {
                Holds::Unreadable
            } else {
                drive.holds
            },
            serial: if words.contains(&"twin") {
                "TWIN".into()
            } else {
                drive.serial.clone()
            },
            wwid: match words.contains(&"multipath") {
                true => "naa.5000".into(),
                false => drive.wwid.clone(),
            },
            ..drive
        }
    };
    description.split_whitespace().map(one).collect()
}

/// Disks, settings, and the chosen disk (`+` if it gets the mirrored volumes) or why it waits.
#[rustfmt::skip]
const LAYOUTS: &[(&str, &str, Result<&str, &str>)] = &[
    ("", "", Err("no disk")),
    ("sda", "", Ok("sda+")),
    ("sda", "diskless", Ok("sda")),
    ("sda", "mirror=/dev/sda", Ok("sda+")),
    ("sda:4", "", Err("no space for mirrored")),
    ("sda:1", "", Err("no disk")),
    ("sda:1 sdb", "", Ok("sdb")),
    ("sda sdb", "", Err("several")),
    ("sda sdb", "kickstart", Ok("sda")),
    ("sda sdb", "mirror=/dev/sda", Ok("sdb")),
    ("sda:20 sdb", "kickstart mirror_size=20", Ok("sdb")),
    ("sda sdb", "kickstart mirror_size=8", Ok("sda")),
    ("sda sdb", "target=/dev/sdb", Ok("sdb")),
    ("sda sdb", "target=SDB", Ok("sdb")),
    ("sda sdb", "target=/dev/disk/by-id/ata-Model_SDB", Ok("sdb")),
    ("sda sdb", "target=disk/by-id/wwn-0x5000sdb", Ok("sdb")),
    ("sda sdb", "target=/dev/disk/by-id/ata-Model_SDB-part1", Err("not found")),
    ("sda", "target=sdb", Err("not found")),
    ("nvme0n1:twin nvme0n2:twin", "target=TWIN", Err("several")),
    ("nvme0n1:twin nvme0n2:twin", "target=nvme-Model_TWIN_2", Ok("nvme0n2")),
    ("sda:usb:iso nvme0n1", "kickstart", Ok("nvme0n1+")),
    ("sda:usb:iso sdb sdc", "target=sda", Ok("sdb")),
    ("sda:usb:iso sdb", "target=sdb", Ok("sdb+")),
    ("sda:usb:iso sdb:ext4 sdc:ext4", "target=sda overwrite", Err("holds data")),
    ("vda:iso", "target=vda overwrite", Err("install media")),
    ("sda:usb", "", Err("no disk")),
    ("sda:usb:ext4 nvme0n1", "target=sda overwrite", Err("removable")),
    ("sda:usb", "target=SDA", Ok("sda+")),
    ("sda:ro mmcblk0", "", Ok("mmcblk0+")),
    ("sda:broken", "target=sda overwrite", Err("read error")),
    ("sda:4kn", "target=sda", Err("4096-byte")),
    ("sda:4kn sdb", "kickstart", Ok("sdb")),
    ("sda:ext4", "", Err("holds data")),
    ("sda:mbr", "target=sda", Err("holds data")),
    ("sda:tail", "", Err("holds data")),
    ("sda:ext4", "overwrite", Ok("sda+")),
    ("sda:ext4 sdb", "", Ok("sdb")),
    ("sda:ext4 sdb", "kickstart overwrite", Err("holds data")),
    ("sda:ext4 sdb:md", "overwrite", Err("several")),
    ("sda:ext4 sdb:md", "target=SDB overwrite", Ok("sdb")),
    ("sda:ext4 sdb:md", "target=sdb overwrite", Err("serial number or ID")),
    ("nvme0n1:ext4 nvme1n1:ext4", "target=/dev/nvme0n1 overwrite", Err("serial number or ID")),
    ("nvme0n1:ext4 sda:ext4", "target=nvme0n1 overwrite", Ok("nvme0n1")),
    ("sda:multipath sdb:multipath", "target=sda", Err("sdb is a second path")),
    ("sda:multipath sdb:multipath nvme0n1", "kickstart", Ok("nvme0n1")),
    ("sda sdb:marker", "kickstart", Ok("sdb")),
    ("sda:marker:md", "", Err("holds data")),
    ("sda:hive", "target=sda overwrite", Err("already installed")),
    ("sda sdb:hive", "target=sda", Err("already installed")),
    ("sda:volumes sdb", "kickstart", Ok("sdb")),
    ("sda:volumes sdb", "target=sda overwrite", Err("holds mirrored volumes")),
];

#[test]
fn unattended_choice() {
    for (disks, options, expected) in LAYOUTS {
        let found = choice::unattended(&Fixture::new(options).request(), &machine(disks)).map(
            |(drive, layout)| match layout.volumes {
                Volumes::New(_) => format!("{}+", drive.name),
                _ => drive.name.clone(),
            },
        );
        let same = match (&found, expected) {
            (Ok(found), Ok(expected)) => found == expected,
            (Err(found), Err(expected)) => found.contains(expected),
            _ => false,
        };
        assert!(same, "{disks:?} with {options:?}: {found:?}");
    }
}

#[test]
fn the_console_needs_erase_for_data_and_never_takes_volumes() {
    let (fixture, drives) = (
        Fixture::new(""),
        machine("sda sdb:ext4 sdc:volumes sdd:iso"),
    );
    let typed = |line| {
        choice::typed(line, &fixture.request(), &drives)
            .ok()
            .map(|(drive, _)| drive.name.as_str())
    };
    assert_eq!(typed("sda"), Some("sda"));
    assert_eq!(typed(" erase  /dev/sdb "), Some("sdb"));
    for line in [
        "sdb",
        "y",
        "1",
        "erase",
        "erase sdc",
        "erase sdd",
        "erase sda sdb",
    ] {
        assert_eq!(typed(line), None, "{line}");
    }
}

#[test]
fn first_boot_leaves_an_installed_table_alone() {
    let disk = TestDisk::new(8 * GIB);
    let layout = Fixture::new("").install(&disk).unwrap();
    disk.writes.set(0);
    let table = grow::prepare(
        &disk,
        &hive_gpt::read(&disk).unwrap(),
        layout.root.guid,
        8192,
        Guid::default,
    );
    assert_eq!(table.unwrap(), layout.table);
}

#[test]
fn power_cuts_leave_a_retryable_disk_and_keep_volumes() {
    let fixture = Fixture::new("");
    let disk = TestDisk::new(8 * GIB);
    fixture.install(&disk).unwrap();
    let total = usize::MAX - disk.writes.get();
    // The writes in between only fill partitions.
    for cut in (1..8).chain(total - 12..total) {
        let fresh = TestDisk::new(8 * GIB);
        fresh.writes.set(cut);
        fixture.install(&fresh).unwrap_err();
        assert_eq!(fresh.bytes::<2>(510), [0, 0], "bootable after {cut} writes");
        assert_eq!(fresh.drive("sda").holds, Holds::Interrupted, "{cut}");
    }
    let volumes = disk.drive("sda").mirrored().unwrap().clone();
    let ends = [volumes.offset(), volumes.offset() + volumes.bytes() - 4];
    for at in ends {
        disk.write_at(at, b"data").unwrap();
    }
    // Neither a new `disk_size` nor repeated cuts move the partition.
    let mut fixture = fixture;
    fixture.settings.system_gib = 6;
    for cut in (1..8)
        .chain((total - 12..total).rev())
        .chain(total - 12..total + 3)
    {
        disk.writes.set(cut);
        let expected = fixture
            .install(&disk)
            .map_or(Holds::Interrupted, |_| Holds::System);
        let drive = disk.drive("sda");
        assert_eq!(
            (drive.holds, drive.mirrored()),
            (expected, Some(&volumes)),
            "{cut}"
        );
        assert_eq!(ends.map(|at| disk.bytes::<4>(at)), [*b"data"; 2]);
    }
    assert_eq!(disk.drive("sda").holds, Holds::System);
}

#[test]
fn a_bad_disk_and_bad_media_are_distinguished() {
    let fixture = Fixture::new("");
    let fail = |bad| {
        let disk = TestDisk {
            bad,
            ..TestDisk::new(8 * GIB)
        };
        let story = fixture.install(&disk).unwrap_err().story();
        assert!(hive_gpt::read(&disk).is_err());
        story
    };
    assert!(fail(Some(18 * MIB)).contains("differs from the original"));
    fs::write(fixture.media.path().join("root"), [8; 8192]).unwrap();
    assert!(fail(None).contains("media are corrupt"));
    fs::write(fixture.media.path().join("root"), [7; 100]).unwrap();
    assert!(fail(None).contains("cannot read root from the install media"));
}

#[test]
fn a_payload_must_fit_the_state_partition() {
    let mut fixture = Fixture::new("target=sda");
    fixture.manifest.payload.push(MediaFile {
        size: 5 * GIB,
        ..fixture.manifest.root.clone()
    });
    let error = choice::unattended(&fixture.request(), &machine("sda:100")).unwrap_err();
    assert!(error.contains("`disk_size` is too small"), "{error}");
    assert!(choice::unattended(&fixture.request(), &machine("sda:100 sdb")).is_ok());
}

#[test]
fn the_boot_entry_is_reused_and_others_stay() {
    let dir = tempfile::tempdir().unwrap();
    let variables = dir.path();
    boot_entry::set(variables, "Boot0000", b"another system").unwrap();
    boot_entry::set(variables, "BootOrder", &[0, 0]).unwrap();
    for _ in 0..2 {
        let esp = layout::plan(&Fixture::new("").request(), &machine("sda")[0], &[])
            .unwrap()
            .esp;
        boot_entry::register(variables, &esp, true).unwrap();
        assert!(boot_entry::boots(variables, 1, &esp));
        assert_eq!(
            boot_entry::get(variables, "BootOrder").unwrap(),
            [1, 0, 0, 0]
        );
    }
    assert_eq!(
        boot_entry::get(variables, "Boot0000").unwrap(),
        b"another system"
    );
}

#[test]
fn a_takeover_leaves_network_boot_first() {
    let directory = tempfile::tempdir().unwrap();
    let variables = directory.path();
    // Attributes, the length of the device path, the description "A", and the path.
    let option = |node: [u8; 2]| {
        [
            &[1, 0, 0, 0, 14, 0, b'A', 0, 0, 0, 1, 1, 6, 0, 0, 3][..],
            &node,
            &[4, 0, 0x7F, 0xFF, 4, 0],
        ]
        .concat()
    };
    let (mac, hard_drive) = (option([3, 11]), option([4, 1]));
    for (name, option) in [
        ("Boot0000", &mac),
        ("Boot0001", &hard_drive),
        ("Boot0002", &mac),
    ] {
        boot_entry::set(variables, name, option).unwrap();
    }
    boot_entry::set(variables, "BootOrder", &[0, 0, 1, 0, 2, 0]).unwrap();
    let layout = layout::plan(&Fixture::new("").request(), &machine("sda")[0], &[]).unwrap();
    for _ in 0..2 {
        boot_entry::register_behind_network(variables, &layout.esp).unwrap();
        assert_eq!(
            boot_entry::get(variables, "BootOrder").unwrap(),
            [0, 0, 3, 0, 1, 0, 2, 0]
        );
        assert_eq!(boot_entry::get(variables, "BootNext").unwrap(), [3, 0]);
    }
}

#[test]
fn the_owner_of_an_installed_disk_is_recorded() {
    let disk = TestDisk::new(8 * GIB);
    let table = Fixture::new("").install(&disk).unwrap().table;
    assert_eq!(crate::disk_owner::read(&disk, &table), None);
    crate::disk_owner::write(&disk, &table, "a.s").unwrap();
    disk.writes.set(0);
    crate::disk_owner::write(&disk, &table, "a.s").unwrap();
    assert_eq!(
        crate::disk_owner::read(&disk, &table).as_deref(),
        Some("a.s")
    );
}

#[test]
fn the_media_are_beside_the_boot_file() {
    for (lease, url) in [
        ("192.0.2.1 installer.efi\n", Some("tftp://192.0.2.1")),
        (
            "192.0.2.1 a\\b\\installer.efi\n",
            Some("tftp://192.0.2.1/a/b"),
        ),
        (
            "192.0.2.1 http://boot:81/a/installer.efi\n",
            Some("http://boot:81/a"),
        ),
        ("192.0.2.1 \n", None),
        ("", None),
    ] {
        assert_eq!(network::directory(lease).as_deref(), url);
    }
}

#[test]
fn a_takeover_erases_only_the_one_disk_with_the_fingerprint() {
    use super::takeover::{choose, has_fingerprint};
    let fixture = Fixture::new("");
    let request = Request {
        manifest: &fixture.manifest,
        root: Guid([7; 16]),
        settings: &fixture.settings,
        mirrored: None,
    };
    let fingerprint = hive_inventory::install::DiskFingerprint {
        size: 8 * GIB,
        head: hex::encode(Sha256::digest([1; 1024])),
    };
    for (layout, expected) in [
        ([(8, 0), (8, 1)], Some("1")),
        ([(8, 1), (9, 1)], Some("0")),
        ([(8, 1), (8, 1)], None),
        ([(8, 0), (8, 2)], None),
    ] {
        let disks = layout.map(|(gib, byte)| {
            let disk = TestDisk::new(gib * GIB);
            disk.write_at(0, &[byte; 1024]).unwrap();
            disk
        });
        let drives = [disks[0].drive("0"), disks[1].drive("1")];
        let chosen = choose(&request, &drives, |drive| {
            has_fingerprint(&disks[usize::from(drive.name == "1")], &fingerprint)
        });
        assert_eq!(
            chosen.ok().map(|(drive, _)| drive.name).as_deref(),
            expected
        );
    }
}
