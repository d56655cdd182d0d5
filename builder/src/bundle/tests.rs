use std::fs::{self, File};

use anyhow::Result;

use super::*;
use crate::cache::{Cache, sha256_hex};
use crate::lock::{LOCK_VERSION, LockedPackage, LockedSet};
use crate::oci::{Blob, Image, RunConfig};
use crate::progress::Silent;
use crate::recipe::TreeFile;

struct Machine {
    dir: tempfile::TempDir,
    cache: Cache,
}

impl Machine {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(Some(&dir.path().join("cache"))).unwrap();
        Self { dir, cache }
    }

    fn import(&self, bytes: &[u8]) -> Result<()> {
        Reader::open(bytes)?.import(&self.cache, self.dir.path(), self.dir.path(), &Silent)
    }
}

/// One package for each of two stages. Its content is the set's name and the version.
fn lock(version: &str) -> Lock {
    let mut lock = Lock {
        version: LOCK_VERSION,
        ..Lock::default()
    };
    for set in ["private.host", "staging.host"] {
        let content = format!("{set} {version}");
        let package = LockedPackage {
            name: "a".into(),
            version: version.into(),
            archive: "debian".into(),
            path: "pool/a.deb".into(),
            size: content.len() as u64,
            sha256: sha256_hex(content.as_bytes()),
            sets: [].into(),
        };
        let set = LockedSet {
            name: set.into(),
            suite: "trixie".into(),
            request: vec!["a".into()],
        };
        lock.replace_set(set, vec![package]);
    }
    lock
}

fn image(user: &str) -> Image {
    let file = TreeFile {
        path: "shared".into(),
        mode: 0o644,
        content: vec![7; 100],
    };
    Image::from_files(
        &[file],
        &RunConfig {
            user: Some(user.into()),
            ..RunConfig::default()
        },
    )
    .unwrap()
}

fn bundle(images: &[&str]) -> Vec<u8> {
    let machine = Machine::new();
    fs::write(
        machine.cache.deb(&sha256_hex(b"private.host 1")),
        "private.host 1",
    )
    .unwrap();
    let mut writer = Writer::new("example", "private", lock("1"), &machine.cache).unwrap();
    images
        .iter()
        .for_each(|name| writer.add_image(name, &image(name)));
    let mut bytes = Vec::new();
    writer.stream(&mut bytes, &Silent).unwrap();
    bytes
}

#[test]
fn import_restores_the_stage_and_replaces_the_previous_import() {
    let (machine, bytes) = (Machine::new(), bundle(&["web", "db"]));
    let dir = machine.dir.path();
    // Index, checksum, one package, one shared layer, two configurations and two manifests.
    assert_eq!(tar::Archive::new(&bytes[..]).entries().unwrap().count(), 8);
    assert_eq!(bytes, bundle(&["db", "web"]));
    lock("2").save(dir).unwrap();
    assert_eq!(
        Reader::open(&bytes[..])
            .unwrap()
            .index
            .conflicts(&lock("2")),
        ["private.host"]
    );
    machine.import(&bytes).unwrap();
    assert!(machine.cache.has_deb(&sha256_hex(b"private.host 1"), 14));
    let merged = Lock::load(dir).unwrap().unwrap();
    assert_eq!(merged.set("private.host")[0].version, "1");
    assert_eq!(merged.set("staging.host")[0].version, "2");

    machine.import(&bundle(&["db"])).unwrap();
    let imported = Imported::load(dir).unwrap();
    assert_eq!(imported.references().collect::<Vec<_>>(), ["db"]);
    assert_eq!(imported.image("db").unwrap().digest(), image("db").digest());
    assert_eq!(
        fs::read_dir(dir.join("bundle/blobs/sha256"))
            .unwrap()
            .count(),
        3
    );
}

#[test]
fn truncated_or_altered_bundles_import_nothing() {
    let (machine, bytes) = (Machine::new(), bundle(&["web"]));
    for position in (0..bytes.len()).rev().step_by(13) {
        let mut altered = bytes.clone();
        altered[position] ^= 1;
        assert!(machine.import(&altered).is_err(), "altered at {position}");
        assert!(
            machine.import(&bytes[..position]).is_err(),
            "cut at {position}"
        );
    }
    assert!(machine.import(&[&bytes[..], b"\0"].concat()).is_err());
    assert!(machine.cache.entries().unwrap().is_empty());
    assert_eq!(
        fs::read_dir(machine.cache.root().join("tmp"))
            .unwrap()
            .count(),
        0
    );
    assert_eq!(fs::read_dir(machine.dir.path()).unwrap().count(), 1);
}

#[test]
fn a_damaged_package_leaves_the_previous_file_intact() {
    let machine = Machine::new();
    fs::write(
        machine.cache.deb(&sha256_hex(b"private.host 1")),
        "private.host X",
    )
    .unwrap();
    let path = machine.dir.path().join("site.bundle");
    fs::write(&path, "previous").unwrap();
    let writer = Writer::new("example", "private", lock("1"), &machine.cache).unwrap();
    assert!(format!("{:#}", writer.write(&path, &Silent).unwrap_err()).contains("is damaged"));
    assert_eq!(fs::read(path).unwrap(), b"previous");
}

#[test]
#[ignore = "suite airgap"]
fn blobs_over_4_gib_are_streamed() {
    const SIZE: u64 = (4 << 30) + 1;
    let machine = Machine::new();
    let sparse = machine.dir.path().join("sparse");
    File::create(&sparse).unwrap().set_len(SIZE).unwrap();
    let mut writer = Writer::new("example", "private", Lock::default(), &machine.cache).unwrap();
    writer.add(Blob::from_file(&sparse).unwrap());
    let (input, mut output) = std::io::pipe().unwrap();
    let writing = std::thread::spawn(move || writer.stream(&mut output, &Silent).unwrap());
    let mut reader = Reader::open(input).unwrap();
    reader.verify(&Silent).unwrap();
    assert_eq!(reader.index.size(), SIZE);
    assert_eq!(reader.checksum, writing.join().unwrap());
}
