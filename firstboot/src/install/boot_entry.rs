//! The firmware's boot entry for the installed disk (UEFI 2.10, sections 3.1.3 and 10.3.5).

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use hive_gpt::Partition;
use hive_inventory::architecture::Architecture;

/// Where efivarfs is mounted.
pub const VARIABLES: &str = "/sys/firmware/efi/efivars";
const GLOBAL: &str = "8be4df61-93ca-11d2-aa0d-00e098032b8c";
/// Non-volatile, with boot service and runtime access.
const ATTRIBUTES: [u8; 4] = [7, 0, 0, 0];
const DESCRIPTION: &str = "hive";

/// Creates or updates hive's entry and selects it for the next boot. With `first`, also puts it at
/// the top of the boot order.
pub fn register(variables: &Path, esp: &Partition, first: bool) -> io::Result<()> {
    register_after(variables, esp, first, |_| false)
}

/// Like [`register`] with `first`, but leading network entries stay in front. Hosting providers start their rescue
/// systems through them.
pub fn register_behind_network(variables: &Path, esp: &Partition) -> io::Result<()> {
    register_after(variables, esp, true, |number| {
        get(variables, &entry(number)).is_some_and(|option| is_network(&option))
    })
}

/// Whether a load option's device path has a MAC, IPv4, IPv6 or URI node.
fn is_network(option: &[u8]) -> bool {
    const MESSAGING: u8 = 3;
    let after_header = option.get(6..).unwrap_or_default();
    let description = after_header.chunks(2).position(|unit| unit == [0, 0]);
    let mut path = description.map_or(&[][..], |length| &after_header[2 * length + 2..]);
    while let &[kind @ ..0x7F, subtype, low, high, ..] = path {
        if kind == MESSAGING && matches!(subtype, 11..=13 | 24) {
            return true;
        }
        let length = usize::from(u16::from_le_bytes([low, high])).max(4);
        path = path.get(length..).unwrap_or_default();
    }
    false
}

fn register_after(
    variables: &Path,
    esp: &Partition,
    reorders: bool,
    stays_ahead: impl Fn(u16) -> bool,
) -> io::Result<()> {
    let unused = || (0..=u16::MAX).find(|number| !path(variables, &entry(*number)).exists());
    let number = existing(variables)
        .or_else(unused)
        .ok_or(io::ErrorKind::StorageFull)?;
    set(variables, &entry(number), &load_option(esp))?;
    let number = number.to_le_bytes();
    if reorders {
        let old = get(variables, "BootOrder").unwrap_or_default();
        let mut order = old.as_chunks().0.to_vec();
        order.retain(|other| *other != number);
        let ahead = order
            .iter()
            .take_while(|other| stays_ahead(u16::from_le_bytes(**other)));
        order.insert(ahead.count(), number);
        set(variables, "BootOrder", order.as_flattened())?;
    }
    set(variables, "BootNext", &number)
}

/// The number of the entry that an earlier installation left.
pub fn existing(variables: &Path) -> Option<u16> {
    fs::read_dir(variables).ok()?.flatten().find_map(|file| {
        let name = file.file_name().into_string().ok()?;
        let number = u16::from_str_radix(name.strip_prefix("Boot")?.get(..4)?, 16).ok()?;
        get(variables, &entry(number))?
            .get(6..)?
            .starts_with(&utf16(DESCRIPTION))
            .then_some(number)
    })
}

/// Whether an entry refers to this ESP.
pub fn boots(variables: &Path, number: u16, esp: &Partition) -> bool {
    get(variables, &entry(number))
        .is_some_and(|option| option.windows(16).any(|bytes| bytes == esp.guid.0))
}

fn load_option(esp: &Partition) -> Vec<u8> {
    const ACTIVE: [u8; 4] = [1, 0, 0, 0];
    const HARD_DRIVE: [u8; 2] = [4, 1];
    const FILE: [u8; 2] = [4, 4];
    const END: [u8; 2] = [0x7F, 0xFF];
    const GPT_WITH_GUID: [u8; 2] = [2, 2];
    let node =
        |kind: [u8; 2], data: &[u8]| [&kind, &(data.len() as u16 + 4).to_le_bytes(), data].concat();
    let partition = [
        &esp.number.to_le_bytes()[..],
        &esp.first.to_le_bytes(),
        &esp.sectors().to_le_bytes(),
        &esp.guid.0,
        &GPT_WITH_GUID,
    ]
    .concat();
    let device = [
        node(HARD_DRIVE, &partition),
        node(
            FILE,
            &utf16(&format!("/{}", Architecture::NATIVE.boot_loader()).replace('/', "\\")),
        ),
        node(END, &[]),
    ]
    .concat();
    [
        &ACTIVE[..],
        &(device.len() as u16).to_le_bytes(),
        &utf16(DESCRIPTION),
        &device,
    ]
    .concat()
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16()
        .chain([0])
        .flat_map(u16::to_le_bytes)
        .collect()
}

fn entry(number: u16) -> String {
    format!("Boot{number:04X}")
}

fn path(variables: &Path, name: &str) -> PathBuf {
    variables.join(format!("{name}-{GLOBAL}"))
}

pub fn get(variables: &Path, name: &str) -> Option<Vec<u8>> {
    Some(
        fs::read(path(variables, name))
            .ok()?
            .get(ATTRIBUTES.len()..)?
            .to_vec(),
    )
}

pub fn set(variables: &Path, name: &str, value: &[u8]) -> io::Result<()> {
    if get(variables, name).as_deref() == Some(value) {
        return Ok(());
    }
    // On efivarfs one write replaces the whole variable.
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path(variables, name))?;
    file.write_all(&[&ATTRIBUTES, value].concat())
}
