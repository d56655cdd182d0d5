//! The fixed VHD that Azure requires: raw data in whole MiB, then a footer (Microsoft, "Virtual
//! Hard Disk Image Format Specification"). qemu-img would write the time and a random ID into it.

use super::guid;

/// The footer for `size` bytes of data. The disk's ID is derived from `raw_sha256`.
pub fn footer(size: u64, raw_sha256: &str) -> [u8; 512] {
    const VERSION_1: [u8; 4] = [0, 1, 0, 0];
    let id = guid::derived("vhd", raw_sha256.as_bytes());
    let fields: [&[u8]; 14] = [
        b"conectix",
        &2u32.to_be_bytes(), // features: the reserved bit
        &VERSION_1,
        &u64::MAX.to_be_bytes(), // no dynamic header
        &[0; 4],                 // creation time
        b"hive",
        &VERSION_1,
        b"Wi2k",
        &size.to_be_bytes(), // original size
        &size.to_be_bytes(), // current size
        // The largest geometry, as with qemu-img's `force_size`: readers then use the exact size.
        &[0xff, 0xff, 16, 255],
        &2u32.to_be_bytes(), // fixed disk
        &[0; 4],             // checksum
        id.as_bytes(),
    ];
    let fields = fields.concat();
    let sum: u32 = fields.iter().copied().map(u32::from).sum();
    let mut footer = [0; 512];
    footer[..fields.len()].copy_from_slice(&fields);
    footer[64..68].copy_from_slice(&(!sum).to_be_bytes());
    footer
}
