//! Returns a DRBD 9 volume to a snapshot. Only DRBD 8.4 can [switch](hive_volumes::switch), so this writes the blocks that
//! differ through the DRBD device.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

const BLOCK: usize = 128 << 10;

/// The first block has the superblock. It is zeroed first and written last, so that a partial result cannot be mounted.
pub fn overwrite(device: &Path, snapshot: &Path) -> io::Result<()> {
    let mut device = File::options().read(true).write(true).open(device)?;
    let mut snapshot = File::open(snapshot)?;
    let end = (device.seek(SeekFrom::End(0))?).min(snapshot.seek(SeekFrom::End(0))?);
    let (mut old, mut new) = (vec![0; BLOCK], vec![0; BLOCK]);
    device.write_all_at(&new, 0)?;
    device.sync_data()?;
    let mut copy = |offset: u64| {
        let length = (end - offset).min(BLOCK as u64) as usize;
        device.read_exact_at(&mut old[..length], offset)?;
        snapshot.read_exact_at(&mut new[..length], offset)?;
        match old[..length] == new[..length] {
            true => Ok(()),
            false => device.write_all_at(&new[..length], offset),
        }
    };
    (BLOCK as u64..end).step_by(BLOCK).try_for_each(&mut copy)?;
    device.sync_data()?;
    copy(0)?;
    device.sync_data()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_device_gets_the_snapshot_up_to_the_end_of_the_shorter() {
        let directory = tempfile::tempdir().unwrap();
        let [device, snapshot] = ["device", "snapshot"].map(|name| directory.path().join(name));
        let content = Vec::from_iter((0..3 * BLOCK + 512).map(|n| (n / 1000) as u8));
        fs::write(&snapshot, &content).unwrap();
        for size in [2 * BLOCK + 512, 4 * BLOCK] {
            fs::write(&device, vec![7; size]).unwrap();
            overwrite(&device, &snapshot).unwrap();
            let mut expected = content.clone();
            expected.resize(size, 7);
            assert!(fs::read(&device).unwrap() == expected);
        }
    }
}
