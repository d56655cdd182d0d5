//! The installer's hardware check, which writes nothing.

use std::path::Path;

use super::drives::{Drive, Holds};
use super::{boot_entry, interfaces, layout};
use crate::hardware::text;
use crate::slot::size_text;
use crate::{encryption, network_cards};

/// Describes the machine, and ends with a verdict.
pub fn report(drives: &[Drive]) -> String {
    let sys = Path::new("/sys");
    let cards = interfaces::current();
    let mut lines = vec![interfaces::table(&cards), "disks:".into()];
    let disks = || drives.iter().filter(|drive| drive.holds != Holds::Media);
    lines.extend(disks().map(
        |Drive {
             name,
             size,
             sector,
             model,
             ..
         }| {
            format!(
                "  {name}: {}, {sector}-byte sectors {model}",
                size_text(*size)
            )
        },
    ));
    let clock = ["date", "time"]
        .map(|file| text(&sys.join("class/rtc/rtc0").join(file)).unwrap_or("unknown".into()));
    lines.push(format!(
        "hardware clock, which should show UTC: {}",
        clock.join(" ")
    ));
    let has_tpm = encryption::has_tpm();
    lines.push(format!(
        "TPM 2.0: {}",
        if has_tpm { "found" } else { "not found" }
    ));
    let requirements = [
        (
            cards.iter().any(|card| card.has_link == Some(true)),
            "no network card has a link; check the cables",
        ),
        (
            cards.iter().all(|card| card.has_link.is_some()),
            "a network card does not start; add its package to `image.firmware`",
        ),
        (
            network_cards::without_driver(sys).is_empty(),
            "a network card has no driver; if you need it, try `image.backports_kernel`",
        ),
        (
            disks().any(|drive| layout::is_fixed(drive) && drive.sector == 512),
            "no fixed disk has 512-byte sectors",
        ),
        (
            disks().all(|drive| drive.holds != Holds::Unreadable),
            "a disk cannot be read; check its cable",
        ),
        (
            has_tpm || matches!(encryption::mode(), Ok(None)),
            "the stage encrypts its disks; enable the TPM in the firmware setup",
        ),
        (
            boot_entry::get(Path::new(boot_entry::VARIABLES), "BootOrder").is_some(),
            "the UEFI boot order cannot be read; select the disk in the firmware setup",
        ),
    ];
    let problems = Vec::from_iter(
        requirements
            .iter()
            .filter(|(is_met, _)| !is_met)
            .map(|(_, problem)| format!("problem: {problem}")),
    );
    let verdict = format!(
        "hardware check: {} problem(s); nothing was written",
        problems.len()
    );
    [lines, problems, vec![verdict]].concat().join("\n")
}
