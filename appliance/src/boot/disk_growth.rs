//! Watches the size of the host's disks, and grows `/var` and the thin pools into new space.

use std::error::Error;
use std::fs::File;
use std::thread::{sleep, spawn};
use std::time::Duration;

use hive_disks::Layout;
use hive_disks::grow::{self, SizeWatch};
use tracing::warn;

use crate::boot::mirrored_disk;
use crate::logging::notice;
use crate::paths::Paths;
use crate::status::observe;

const INTERVAL: Duration = Duration::from_secs(60);

/// Starts the thread. Does nothing in a test's directory tree, whose disks are not this machine's.
pub fn start(paths: Paths) {
    if paths.root().parent().is_some() {
        return;
    }
    spawn(move || {
        let (mut watch, mut last_error) = (SizeWatch::default(), None);
        loop {
            sleep(INTERVAL);
            let error = check(&paths, &mut watch).err().map(|error| {
                // Try again although no size has changed.
                watch = SizeWatch::default();
                match error.downcast_ref::<hive_disks::Error>() {
                    Some(error) => error.with_causes(),
                    None => error.to_string(),
                }
            });
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                warn!("checking for enlarged disks: {error}");
            }
            last_error = error;
        }
    });
}

fn check(paths: &Paths, watch: &mut SizeWatch) -> Result<(), Box<dyn Error>> {
    let layout = Layout::host();
    if !watch.has_changed(&layout)? {
        return Ok(());
    }
    let boot = observe::read_boot_report(&paths.boot_report)?;
    let pools = mirrored_disk::pools(paths)?;
    // An upgrade writes back the partition table that it read earlier.
    let upgrades = File::create(paths.run("hive/upgrade.lock"))?;
    upgrades.lock()?;
    let mut results = vec![grow::system_disk(&boot.disk)];
    results.extend(
        pools
            .iter()
            .map(|(group, pool)| grow::pool(&layout, group, pool)),
    );
    for message in results.iter().flatten().flatten() {
        notice!("{message}");
    }
    Ok(results
        .into_iter()
        .try_for_each(|result| result.map(drop))?)
}
