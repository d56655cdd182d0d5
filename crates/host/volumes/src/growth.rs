//! Zeroing the former metadata area of a device that has grown.
//!
//! DRBD's internal metadata is at the end of the logical volume, and moves when that is extended. Its old location
//! becomes data that differs between the hosts, and `--assume-clean` skips the resync that would fix it. So the primary
//! writes zeros there, through DRBD, before the file system grows over it, and never afterwards.

use std::ops::Range;

use crate::record::Identity;

/// What a file system may leave unused at the end of its device. ext4 drops a last block group that is too small for
/// its tables (mke2fs(8): at most 32768 inodes of 256 bytes).
const UNUSED_TAIL: u64 = 16 << 20;

/// Sizes in bytes. The last two are 0 after a mount.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    /// The DRBD device.
    pub device: u64,
    /// The file system.
    pub file_system: u64,
    /// The device when zeros were last written. It is recorded before the file system is told to grow.
    pub zeroed: u64,
    /// The device when the file system last finished growing.
    pub grown: u64,
}

/// An earlier `resize2fs` or `xfs_growfs` may still be running, and may be using the area.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "growing the file system to {0} bytes was not confirmed; growth resumes after its service moves or restarts"
)]
pub struct Unconfirmed(u64);

/// Whether zeros must be written before the file system grows.
pub fn needs_zeroing(sizes: Sizes) -> Result<bool, Unconfirmed> {
    if sizes.zeroed == sizes.device || sizes.file_system >= sizes.device {
        Ok(false)
    } else if sizes.zeroed > sizes.grown {
        Err(Unconfirmed(sizes.zeroed))
    } else {
        Ok(true)
    }
}

/// The bytes to zero on a device of size `device`, whose file system ends at or shortly before `end`.
pub fn area(identity: &Identity, device: u64, end: u64) -> Range<u64> {
    end..device.min(end + UNUSED_TAIL + identity.notes(device))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_area_that_the_file_system_may_be_using_is_never_zeroed() {
        let needs = |device, file_system, zeroed, grown| {
            needs_zeroing(Sizes {
                device,
                file_system,
                zeroed,
                grown,
            })
        };
        assert_eq!(needs(100, 100, 0, 0), Ok(false));
        assert_eq!(needs(200, 100, 0, 0), Ok(true), "after a power failure");
        assert_eq!(needs(200, 100, 200, 100), Ok(false), "hived was killed");
        assert_eq!(needs(300, 200, 200, 200), Ok(true), "a second growth");
        assert_eq!(needs(300, 150, 200, 100), Err(Unconfirmed(200)));
    }
}
