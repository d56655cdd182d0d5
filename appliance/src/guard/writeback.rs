//! Bounds dirty memory. By default it may reach 20% of the host's memory, and on a large host that takes DRBD longer
//! to write than an unmount or a backup may take.

use std::path::Path;
use std::{fs, io};

const DIRTY_BYTES: u64 = 1 << 30;
/// The kernel's `vm.dirty_ratio` and `vm.dirty_background_ratio`, in percent.
const DEFAULT_RATIOS: [u64; 2] = [20, 10];

/// Lowers the limits, unless the defaults are lower or the site has set its own.
pub(super) fn limit(root: &Path, host_memory: u64) -> io::Result<()> {
    let file = |name: &str| root.join("proc/sys/vm").join(name);
    // A ratio is 0 while its limit is set in bytes.
    let ratio = |name| fs::read_to_string(file(name)).map(|text| text.trim().parse().ok());
    let ratios = [ratio("dirty_ratio")?, ratio("dirty_background_ratio")?];
    if ratios != DEFAULT_RATIOS.map(Some) || host_memory / 100 * DEFAULT_RATIOS[0] <= DIRTY_BYTES {
        return Ok(());
    }
    fs::write(file("dirty_bytes"), DIRTY_BYTES.to_string())?;
    fs::write(
        file("dirty_background_bytes"),
        (DIRTY_BYTES / 4).to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_host_with_the_default_ratios_is_limited() {
        let limits = |gibibytes: u64, ratio: &str| {
            let root = tempfile::tempdir().unwrap();
            let vm = root.path().join("proc/sys/vm");
            fs::create_dir_all(&vm).unwrap();
            fs::write(vm.join("dirty_ratio"), ratio).unwrap();
            fs::write(vm.join("dirty_background_ratio"), "10\n").unwrap();
            limit(root.path(), gibibytes << 30).unwrap();
            ["dirty_bytes", "dirty_background_bytes"]
                .map(|name| fs::read_to_string(vm.join(name)).unwrap_or_default())
        };
        assert_eq!(limits(256, "20\n"), ["1073741824", "268435456"]);
        assert_eq!(limits(4, "20\n"), ["", ""]);
        assert_eq!(limits(256, "0\n"), ["", ""]);
    }
}
