//! The hybrid ISO: an ISO 9660 volume followed by an ESP and the seed volume.
//!
//! Firmware finds the ESP through El Torito on a CD and through the GPT on a USB drive.

use std::fs::File;
use std::os::unix::fs::FileExt;

use anyhow::{Context, Result};
use hive_gpt::{ENTRY_BYTES, Guid, Header, Partition};
use hive_inventory::disk::{MIB, NAME_ESP, NAME_SEED, SECTOR};
use hive_inventory::install::VOLUME_ID;

/// The xorriso command that writes `out`. It takes all dates from `SOURCE_DATE_EPOCH`.
pub fn command(tree: &str, esp: &str, seed: &str, out: &str) -> Vec<String> {
    let groups: &[&[&str]] = &[
        &["xorriso", "-no_rc", "-as", "mkisofs", "-quiet", "-no-pad"],
        // Level 3 allows files over 4 GiB.
        &["-iso-level", "3", "-V", VOLUME_ID],
        &["-r", "-file-mode", "0444", "-dir-mode", "0555"],
        &["--set_all_file_dates", "2025010100000000"],
        &["-partition_offset", "16", "-appended_part_as_gpt"],
        &["-append_partition", "2", "0xef", esp],
        &["-append_partition", "3", "0x0e", seed],
        &[
            "-e",
            "--interval:appended_partition_2:all::",
            "-no-emul-boot",
        ],
        &["-o", out, tree],
    ];
    groups.concat().into_iter().map(str::to_owned).collect()
}

/// Names the appended partitions, which xorriso cannot do, and derives their GUIDs from `key`.
pub fn name_partitions(iso: &File, key: &[u8]) -> Result<()> {
    let (header, partitions) = table(iso)?;
    let mut array = vec![0; header.entries as usize * ENTRY_BYTES];
    for mut partition in partitions {
        match partition.name.as_str() {
            "Appended2" => partition.name = NAME_ESP.into(),
            "Appended3" => partition.name = NAME_SEED.into(),
            _ => {}
        }
        partition.guid = Guid::derived(&[key, partition.name.as_bytes()]);
        partition.encode_into(&mut array);
    }
    for own in [header.own, header.other] {
        let mut sector = [0; SECTOR as usize];
        iso.read_exact_at(&mut sector, own * SECTOR)?;
        let Header {
            other, array_at, ..
        } = Header::decode(&sector)?;
        iso.write_all_at(&array, array_at * SECTOR)?;
        iso.write_all_at(
            &hive_gpt::seal(&sector, own, other, array_at, &array),
            own * SECTOR,
        )?;
    }
    partition(iso, NAME_SEED).map(drop)
}

/// The partition with this name in an ISO or a raw image.
pub fn partition(image: &File, name: &str) -> Result<Partition> {
    table(image)?
        .1
        .into_iter()
        .find(|partition| partition.name == name)
        .with_context(|| format!("the image has no partition {name}"))
}

/// Whether an image has exactly the partitions of hive's ISO.
pub fn is_installer(image: &File) -> bool {
    table(image).is_ok_and(|(_, partitions)| {
        partitions
            .iter()
            .map(|p| p.name.as_str())
            .eq(["ISO9660", NAME_ESP, NAME_SEED])
    })
}

fn table(image: &File) -> Result<(Header, Vec<Partition>)> {
    let mut head = vec![0; MIB as usize];
    image.read_exact_at(&mut head, 0)?;
    Ok(hive_gpt::primary(&head)?)
}
