//! Sizes: of the pool, and whether a disk is the one that the inventory means.

const MIB: u64 = 1 << 20;

/// How much a disk may differ from what the inventory says, as a fraction: one hundredth. Clouds
/// make disks of exactly so many GiB; what a person reads off a drive is rounded.
const TOLERANCE: u64 = 100;

/// Whether `bytes` is a size of `gigabytes` (2^30 bytes each), within 1 %.
pub fn matches(bytes: u64, gigabytes: u64) -> bool {
    let wanted = gigabytes.saturating_mul(1 << 30);
    bytes.abs_diff(wanted) <= wanted / TOLERANCE
}

/// A thin pool, in MiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pool {
    /// What volumes can fill.
    pub data: u64,
    /// What the pool keeps books in; LVM sets a spare of the same size beside it.
    pub metadata: u64,
}

/// The pool for a partition of `partition` bytes, of whose volume group `free` bytes are free, in
/// extents of `extent` bytes. `None`: there is no room for one.
///
/// Metadata takes 64 bytes a chunk. LVM keeps a spare of the same size, and as much as both stays free so that the
/// metadata can be doubled.
pub fn pool(partition: u64, free: u64, extent: u64) -> Option<Pool> {
    let extent = extent.div_ceil(MIB).max(1);
    let largest = (partition / MIB).checked_sub(8)? / 16;
    (1..=largest)
        .rev()
        .map(|steps| steps * 16)
        .find_map(|data| {
            let chunks = data * 1024 / chunk_kib(data);
            // LVM's minimum is 2 MiB.
            let metadata = (chunks * 64).div_ceil(MIB).max(2).next_multiple_of(extent);
            (data.next_multiple_of(extent) + 4 * metadata <= free / MIB)
                .then_some(Pool { data, metadata })
        })
}

/// The size of an existing pool once it has taken its volume group's `free` bytes. It never shrinks.
pub fn grown(now: Pool, free: u64, extent: u64) -> Pool {
    let total = free / MIB + now.data + 2 * now.metadata;
    let ideal = pool((total + 8) * MIB, total * MIB, extent).unwrap_or(now);
    let metadata = ideal.metadata.max(now.metadata);
    let data = total.saturating_sub(4 * metadata).min(ideal.data) / 16 * 16;
    match data >= now.data {
        true => Pool { data, metadata },
        false => now,
    }
}

/// The chunk size of a new pool of `data` MiB. It matches DRBD's `rs-discard-granularity` up to 30 TiB; larger pools
/// would exceed LVM's limit of 15.8 GiB of metadata.
pub fn chunk_kib(data: u64) -> u64 {
    128 * data.div_ceil(30 << 20).next_power_of_two()
}

/// A size for people.
pub fn show(bytes: u64) -> String {
    let gib = bytes as f64 / f64::from(1 << 30);
    if gib >= 0.95 {
        format!("{gib:.1} GiB")
    } else {
        format!("{:.0} MiB", bytes as f64 / MIB as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rounded_size_is_the_disk_that_is_meant() {
        assert!(matches(100 << 30, 100));
        // A drive of «500 GB» has 465.76 GiB.
        assert!(matches(500_107_862_016, 465) && matches(500_107_862_016, 466));
        assert!(!matches(500_107_862_016, 500));
        assert!(!matches(2 << 30, 1) && !matches(0, 1));
    }

    #[test]
    fn pools_are_as_large_as_the_formula_says() {
        let usable = |mib: u64| (mib - 1) / 4 * 4 * MIB;
        let made = |mib: u64| pool(mib * MIB, usable(mib), 4 * MIB).unwrap();
        assert_eq!(
            made(1022),
            Pool {
                data: 992,
                metadata: 4
            }
        );
        assert_eq!(
            made(102_398),
            Pool {
                data: 102_176,
                metadata: 52
            }
        );
        assert!(made(64 << 20).metadata < 15 << 10);
        assert_eq!(pool(16 * MIB, usable(16), 4 * MIB), None);
        assert_eq!(pool(1022 * MIB, 0, 4 * MIB), None);
    }

    #[test]
    fn a_grown_pool_fits_and_stays_put() {
        for (data, metadata) in [(96, 4), (992, 4), (9_000, 128), (102_176, 52)] {
            for free in (0..400_000).step_by(3_988) {
                let now = Pool { data, metadata };
                let new = grown(now, free * MIB, 4 * MIB);
                assert!(new.data >= data && new.metadata >= metadata);
                let left = free - (new.data - data) - 2 * (new.metadata - metadata);
                assert!(left < 2 * new.metadata + 48, "{now:?} {free}: {new:?}");
                assert!(new == now || new.metadata * MIB >= new.data * 8 * 64);
                assert_eq!(grown(new, left * MIB, 4 * MIB), new);
            }
        }
    }

    #[test]
    fn every_pool_fits_its_volume_group_and_wastes_little() {
        for mib in (62..4 << 20).step_by(997).chain(62..70_000) {
            let usable = (mib - 1) / 4 * 4;
            let pool = pool(mib * MIB, usable * MIB, 4 * MIB).unwrap();
            assert!(pool.data + 4 * pool.metadata <= usable, "{mib}: {pool:?}");
            assert!(pool.metadata * MIB >= pool.data * 8 * 64);
            assert!(mib - pool.data - 4 * pool.metadata < 48, "{mib}: {pool:?}");
        }
    }
}
