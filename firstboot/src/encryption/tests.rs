use hive_gpt::blockdev::FileDisk;
use hive_gpt::{Guid, Partition};
use hive_inventory::disk::{MIB, SEED_FILE};
use hive_inventory::seed::{KeyPolicy, Seed, SigningKey};

use super::*;
use crate::seed_choice::world::one;
use crate::seed_source::Class;

fn disk_with(name: &str) -> (tempfile::NamedTempFile, FileDisk, Table) {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(4 * MIB).unwrap();
    let partition = Partition {
        number: 1,
        kind: Guid([1; 16]),
        guid: Guid([2; 16]),
        first: 0,
        last: 8191,
        attributes: 0,
        name: name.into(),
    };
    let table = Table {
        disk: Guid([3; 16]),
        first_usable: 0,
        last_usable: 8191,
        backup_at: 8192,
        partitions: vec![partition],
    };
    let disk = FileDisk::read_write(file.path()).unwrap();
    (file, disk, table)
}

fn seed(host: &str, revision: u64, recovery_keys: &[&str]) -> Seed {
    let text = format!(
        r#"{{"version":2,"site":"s","stage":"private","host":"{host}",
            "identity":{{"certificate":"","key":"","authority":""}}}}"#
    );
    let mut seed = Seed::from_json(&text).unwrap();
    let mut policy = KeyPolicy::default();
    policy.revision = revision;
    policy.recovery_keys = recovery_keys.iter().map(|key| (*key).into()).collect();
    seed.identity.as_mut().unwrap().set_policy(&policy);
    seed
}

#[test]
fn either_header_identifies_an_encrypted_partition_and_its_host() {
    let (file, disk, table) = disk_with(NAME_STATE);
    assert_eq!(encrypted_state(&disk, &table), None);
    hive_system::Program::new("/usr/sbin/cryptsetup")
        .package("cryptsetup-bin")
        .args(["luksFormat", "-q", "--key-file=-", "--label=h0"])
        .args(["--offset=4096", "--disable-locks"])
        .args(hive_inventory::encryption::KEY_SLOT_OPTIONS)
        .arg(file.path())
        .stdin("key")
        .output()
        .unwrap();
    assert_eq!(encrypted_state(&disk, &table).as_deref(), Some("h0"));
    disk.write_at(0, &[0; 4096]).unwrap();
    assert_eq!(encrypted_state(&disk, &table).as_deref(), Some("h0"));
    disk.write_at(1080, &[0x53, 0xEF]).unwrap();
    assert_eq!(encrypted_state(&disk, &table), None);
}

#[test]
fn wiping_removes_current_and_replaced_seeds_and_keeps_other_files() {
    let (file, disk, table) = disk_with(NAME_SEED);
    let window = || Window::new(&disk, 0, 4 * MIB);
    hive_fat::format(&mut window(), 4 * MIB, 1, NAME_SEED).unwrap();
    let mut volume = Volume::open(window()).unwrap();
    volume.write_atomically("notes/kept", b"kept").unwrap();
    for name in [SEED_FILE, SEED_FILE, "other.seed.json"] {
        let content = "PRIVATE".repeat(2000);
        volume.write_atomically(name, content.as_bytes()).unwrap();
    }
    wipe_seeds(&disk, &table).unwrap();
    let bytes = fs::read(file.path()).unwrap();
    assert!(!bytes.windows(7).any(|window| window == b"PRIVATE"));
    let mut volume = Volume::open(window()).unwrap();
    assert_eq!(volume.read_file("notes/kept").unwrap(), b"kept");
    assert!(!volume.exists(SEED_FILE).unwrap());
}

#[test]
fn the_recovery_key_in_use_is_never_forgotten() {
    let root = tempfile::tempdir().unwrap();
    let store = Store::new(root.path());
    let after = |keys: &[&str]| {
        store.save(&seed("h0", 0, keys), "text").unwrap();
        store.recovery_keys()
    };
    assert!(!store.exists());
    assert_eq!(after(&["a"]), ["a"]);
    assert_eq!(after(&[]), ["a"]);
    assert_eq!(after(&["x"]), ["a"]);
    assert_eq!(after(&["b", "a"]), ["b", "a"]);
    assert_eq!(after(&["a"]), ["b", "a"]);
    assert!(store.check_recovery_key(&seed("h0", 0, &["a"])).is_err());
}

#[test]
fn only_a_current_seed_of_the_same_host_replaces_the_stored_one() {
    let root = tempfile::tempdir().unwrap();
    let (store, key) = (Store::new(root.path()), SigningKey::generate().unwrap().0);
    let text = |seed: &Seed| serde_json::to_string(&key.sign(seed).unwrap()).unwrap();
    let stored = seed("h0", 2, &["a"]);
    store.save(&stored, &text(&stored)).unwrap();
    for (host, revision, is_accepted) in [("h0", 2, true), ("h0", 1, false), ("h1", 3, false)] {
        let new = seed(host, revision, &["a"]);
        assert_eq!(store.check_successor(&new).is_ok(), is_accepted);
        let mut sources = vec![one(Class::FwCfg, text(&new))];
        store.add_source(&mut sources, Some(&key.verifying_key()));
        assert_eq!(sources[0].name != store::PLACE, is_accepted);
    }
}

#[test]
fn lvm_sees_only_encrypted_partitions() {
    let text = String::from_utf8(etc_files()[0].content.clone()).unwrap();
    assert!(text.contains(r#"global_filter = [ "a|^/dev/mapper/hive-pool-|", "r|.*|" ]"#));
}
