//! The site of these tests, and checks on disk images.

use std::fs::{self, File};
use std::io::Cursor;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use hive_gpt::Partition;
use hive_qemu::VmConfig;
use hive_tests::{Site, said};

const DEFINITION: &str = "plugin: hive_inventory
name: hive.example
stages:
  private:
    provider: kickstart
    separate_repository: false
    number_of_hosts: 4
    cidr: 10.0.2.0/24
    ip_address_list: [10.0.2.15, 10.0.2.16, 10.0.2.17, 10.0.2.18]
    disk_size: 6
    machines:
      p-hive0: {mac: '52:54:00:00:00:01'}
      p-hive1: {serial: SERVER1, target: /dev/disk/by-id/ata-QEMU_HARDDISK_SYSTEM, overwrite: true}
    kickstart_config:
      iso_dest: install.iso
      networks:
        - {interface: '52:54:00:00:00:01', ips: [10.0.2.15, 10.0.2.16, 10.0.2.17, 10.0.2.18]}
";
pub const PAYLOAD: &str = "carried by the install media";

/// The first test's `hive.lock`. Holding it also keeps other tests waiting.
static LOCK: Mutex<Vec<u8>> = Mutex::new(Vec::new());

pub fn site() -> (MutexGuard<'static, Vec<u8>>, Site) {
    let mut lock = LOCK.lock().unwrap_or_else(PoisonError::into_inner);
    let site = Site::new();
    fs::write(site.path("inventory/hive.yml"), DEFINITION).unwrap();
    fs::remove_file(site.path("inventory/services.yml")).unwrap();
    fs::create_dir_all(site.path(".hive/private/payload/extra")).unwrap();
    fs::write(site.path(".hive/private/payload/extra/Note.txt"), PAYLOAD).unwrap();
    if lock.is_empty() {
        site.ok(&["lock"]);
        *lock = fs::read(site.path("hive.lock")).unwrap();
    }
    fs::write(site.path("hive.lock"), &*lock).unwrap();
    (lock, site)
}

pub fn machine(site: &Site, serial: &str) -> VmConfig {
    let mut config = VmConfig::new("server", site.path("vm"));
    config.smbios.serial = Some(serial.into());
    config
}

pub fn read(disk: &Path, offset: u64, length: u64) -> Vec<u8> {
    let mut bytes = vec![0; length as usize];
    File::open(disk)
        .unwrap()
        .read_exact_at(&mut bytes, offset)
        .unwrap();
    bytes
}

pub fn write(disk: &Path, offset: u64, bytes: &[u8]) {
    File::options()
        .write(true)
        .open(disk)
        .unwrap()
        .write_all_at(bytes, offset)
        .unwrap();
}

/// Changes with every write to a disk image.
pub fn modified(disk: &Path) -> std::time::SystemTime {
    disk.metadata().unwrap().modified().unwrap()
}

pub fn partition(disk: &Path, name: &str) -> Option<Partition> {
    hive_gpt::primary(&read(disk, 0, 1 << 20))
        .ok()?
        .1
        .into_iter()
        .find(|partition| partition.name == name)
}

/// Short names of the hosts whose seeds are on a disk.
pub fn seeds(disk: &Path) -> Vec<String> {
    let seed = partition(disk, "HIVE-SEED").unwrap();
    let mut volume =
        hive_fat::Volume::open(Cursor::new(read(disk, seed.offset(), seed.bytes()))).unwrap();
    let entries = volume.list("").unwrap();
    entries
        .iter()
        .filter(|entry| entry.name != "OWNER")
        .map(|entry| {
            let seed: serde_json::Value =
                serde_json::from_slice(&volume.read_file(&entry.name).unwrap()).unwrap();
            seed["host"].as_str().unwrap().replace(".hive.example", "")
        })
        .collect()
}

pub fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", said(&output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

pub fn assert_valid_table(disk: &Path) {
    let report = run(Command::new("sgdisk").arg("--verify").arg(disk));
    assert!(report.contains("No problems found"), "{report}");
}

/// Checks the table, the root, the payload, and that only this host's seed was copied.
pub fn assert_installed(site: &Site, disk: &Path, host: &str) {
    assert_valid_table(disk);
    assert_eq!(seeds(disk), [host]);
    let raw = site.images().join("hive.raw");
    let [baked, root] = [raw.as_path(), disk].map(|image| partition(image, "root-a").unwrap());
    assert_eq!(baked.guid, root.guid);
    assert!(read(&raw, baked.offset(), baked.bytes()) == read(disk, root.offset(), baked.bytes()));
    let state = format!(
        "{}?offset={}",
        disk.display(),
        partition(disk, "state").unwrap().offset()
    );
    assert_eq!(
        run(Command::new("debugfs").args(["-R", "cat /lib/hive/payload/extra/Note.txt", &state])),
        PAYLOAD
    );
}
