//! The first boot of an upgraded image. It has one try, so any restart returns to the previous image.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use hive_fat::Volume;
use hive_gpt::blockdev::{FileDisk, Window};
use hive_inventory::upgrade::{ESP_FAILURE, RUN_ACCEPTED, TRIAL_ENTRY};
use rustix::system::{RebootCommand, reboot};

use crate::console::Console;
use crate::failure::Failure;
use crate::{block_scan, boot_disk};

/// Set by systemd-boot: the name of the booted entry, without its counter.
const SELECTED: &str =
    "/sys/firmware/efi/efivars/LoaderEntrySelected-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f";
const GUARD_ARGUMENT: &str = "--trial-guard";
/// Seconds after the timeout in which the system may still reboot cleanly.
const GRACE: u64 = 120;

/// The timeout in seconds, if this is a trial boot.
fn timeout() -> Option<u64> {
    parse_timeout(&fs::read(SELECTED).ok()?)
}

/// Four bytes of attributes, then ASCII as UTF-16.
fn parse_timeout(variable: &[u8]) -> Option<u64> {
    let name: String = variable
        .get(4..)?
        .iter()
        .step_by(2)
        .map(|byte| char::from(*byte))
        .collect();
    name.strip_prefix(TRIAL_ENTRY)?
        .split(['.', '+'])
        .next()?
        .parse()
        .ok()
}

/// In a trial boot, starts a process that outlives the initrd and resets a machine that hangs.
pub fn start_guard(console: &Console) {
    let Some(seconds) = timeout() else { return };
    console.say(&format!(
        "trial boot: the image must be accepted within {seconds} s"
    ));
    // The working directory follows /run when it moves to the real root.
    let started = Command::new("/init")
        .args([GUARD_ARGUMENT, &seconds.to_string()])
        .current_dir("/run")
        .spawn();
    if let Err(error) = started {
        console.warn(&format!(
            "cannot start the guard of the trial boot: {error}"
        ));
    }
}

/// Does not return if [`start_guard`] started this process.
pub fn run_if_guard() {
    let arguments: Vec<String> = std::env::args().collect();
    let [program, flag, seconds] = arguments.as_slice() else {
        return;
    };
    let ("/init", GUARD_ARGUMENT, Ok(seconds)) =
        (program.as_str(), flag.as_str(), seconds.parse::<u64>())
    else {
        return;
    };
    sleep(Duration::from_secs(seconds.saturating_add(GRACE)));
    if !Path::new(RUN_ACCEPTED).exists() {
        // The disk may be what hangs.
        std::thread::spawn(rustix::fs::sync);
        sleep(Duration::from_secs(5));
        let _ = reboot(RebootCommand::Restart);
    }
    std::process::exit(0);
}

/// Leaves the cause of a failed trial boot on the ESP, if that can be written.
pub fn record_failure(failure: &Failure) -> Option<()> {
    timeout()?;
    let guid = boot_disk::loader_esp()?;
    let disks = block_scan::disks().ok()?;
    let (info, esp) = disks
        .iter()
        .find_map(|info| Some((info, info.found()?.table.with_guid(guid)?)))?;
    let disk = FileDisk::read_write(&info.path()).ok()?;
    let mut volume = Volume::open(Window::new(&disk, esp.offset(), esp.bytes())).ok()?;
    volume
        .write_atomically(ESP_FAILURE, failure.story().as_bytes())
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_trial_entry_has_a_timeout() {
        let parse = |name: &str| {
            let units = [6, 0].into_iter().chain(name.encode_utf16()).chain([0]);
            parse_timeout(&units.flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        };
        assert_eq!(parse("hive_trial-600.conf"), Some(600));
        assert_eq!(parse("hive_accepted.conf"), None);
        assert_eq!(parse("hive_trixie.957e39d0.9d5ecda6.efi"), None);
    }
}
