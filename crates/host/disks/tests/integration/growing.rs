//! Disks that are enlarged while they are in use, with real tools.

use hive_disks::grow::{self, SizeWatch};
use hive_disks::{Decision, Outcome};
use hive_inventory::disk::TYPE_STATE;

use crate::site::{MIB, Site, run, site};

fn number(text: &str) -> u64 {
    text.trim().parse().unwrap()
}

fn partition_mib(site: &Site, partition: u32) -> u64 {
    let device = format!("{}p{partition}", site.path(0));
    number(&run("blockdev", &["--getsize64", &device])) / MIB
}

fn file_system_mib(device: &str) -> u64 {
    let text = run("dumpe2fs", &["-h", device]);
    let field = |name| number(text.lines().find_map(|l| l.strip_prefix(name)).unwrap());
    field("Block count:") * field("Block size:") / MIB
}

#[track_caller]
fn assert_valid_table(site: &Site) {
    let script = format!("sfdisk --verify {} 2>&1", site.path(0));
    let text = run("sh", &["-c", &script]);
    assert!(text.contains("No errors detected"), "{text}");
    assert!(
        !text.contains("mismatch") && !text.contains("backup GPT"),
        "{text}"
    );
}

fn system(last: &str) -> Option<(Site, String)> {
    let site = site(&[128])?;
    site.loops[0].divide(&format!(
        "label: gpt\nsize=8MiB, name=esp\nsize=64MiB, type={TYPE_STATE}, name=state\n{last}"
    ));
    let state = format!("{}p2", site.path(0));
    run("mkfs.ext4", &["-q", &state]);
    Some((site, state))
}

#[test]
fn var_grows_with_the_system_disk_even_after_an_interruption() {
    let Some((site, state)) = system("") else {
        return;
    };
    let mut watch = SizeWatch::default();
    assert!(watch.has_changed(&site.layout).unwrap());
    assert!(!watch.has_changed(&site.layout).unwrap());
    let before = site.hashes();
    assert_eq!(grow::system_disk(&site.path(0)).unwrap(), None);
    assert_eq!(site.hashes(), before);

    site.loops[0].enlarge(256);
    assert!(watch.has_changed(&site.layout).unwrap());
    let old_table = site.loops[0].read(0, 4096);
    let message = grow::system_disk(&site.path(0)).unwrap().unwrap();
    assert_eq!(message, "/var has grown to 246 MiB");
    assert_eq!(
        (partition_mib(&site, 2), file_system_mib(&state)),
        (246, 246)
    );
    assert_valid_table(&site);

    // As after a power loss between the backup table and the primary table.
    let finished = site.hashes();
    site.loops[0].write(0, &old_table);
    assert_eq!(grow::system_disk(&site.path(0)).unwrap(), None);
    assert_eq!(site.hashes(), finished);
}

#[test]
fn a_disk_that_ends_with_a_foreign_partition_is_not_written() {
    let Some((site, _)) = system("name=theirs\n") else {
        return;
    };
    site.loops[0].enlarge(256);
    let before = site.hashes();
    assert_eq!(grow::system_disk(&site.path(0)).unwrap(), None);
    assert_eq!(site.hashes(), before);
}

#[test]
fn the_pool_grows_with_the_mirror_disk() {
    for sector in [512, 4096] {
        let Some(mut site) = site(&[]) else { return };
        site.add(128, sector);
        assert!(matches!(site.prepare(), Outcome::Ready { .. }));
        let group = site.wanted.volume_group.clone();
        let grow = || grow::pool(&site.layout, &group, "drbdpool");
        let report = |field| {
            let options = ["--noheadings", "--units", "b", "--nosuffix", "-o", field];
            site.lvm("lvs", &[&options[..], &[&group]].concat())
        };
        let before = site.hashes();
        assert_eq!(grow().unwrap(), None);
        assert_eq!(site.hashes(), before);

        site.loops[0].enlarge(512);
        // The host may reboot before it notices.
        assert!(matches!(site.decide(), Decision::Ready { .. }));
        let grown = grow();
        assert_eq!(partition_mib(&site, 1), 510);
        assert_eq!(number(&report("vg_size")) / MIB, 508);
        assert_valid_table(&site);
        assert!(matches!(site.decide(), Decision::Ready { .. }));
        if site.stand_in.get() {
            // Without dm-thin-pool, `lvextend` fails. The tag makes the next call try again.
            assert!(grown.unwrap_err().with_causes().contains("lvextend"));
            assert_eq!(report("vg_tags").trim(), "hive-growing");
            assert!(grow().unwrap_err().with_causes().contains("lvextend"));
        } else {
            assert!(grown.unwrap().unwrap().ends_with("has grown to 480 MiB"));
            assert_eq!(number(&report("lv_size")) / MIB, 480);
            assert_eq!(report("vg_tags").trim(), "");
            assert_eq!(grow().unwrap(), None);
        }
    }
}
