//! The installer: what `hive-init` runs when its initrd contains an install manifest.
//!
//! [`run`] lists the steps. `drives` inspects the disks, `choice` and `layout` decide without I/O,
//! `dialog` asks the operator, `media` and `network` supply files, `write` and `state` fill the
//! target, and `boot_entry` registers it with the firmware. `takeover` replaces the dialog after a kexec.
//! `interfaces` lists the network cards, `check` reports on the hardware, and `rescue` starts a shell.

mod boot_entry;
mod check;
mod choice;
mod dialog;
mod drives;
mod interfaces;
mod layout;
mod media;
mod network;
mod rescue;
mod state;
mod takeover;
#[cfg(test)]
mod tests;
mod write;

use std::fs;
use std::path::Path;
use std::time::Duration;

use hive_gpt::blockdev::FileDisk;
use hive_inventory::disk::INITRD_CMDLINE;
use hive_inventory::install::{INITRD_MANIFEST, Manifest};
use rustix::system::{RebootCommand, reboot};

use crate::console::Console;
use crate::failure::{Explain, Failure};
use crate::keyboard::Keyboards;
use crate::modules::Drivers;
use crate::root_program::RootPrograms;
use crate::seed_choice::Chosen;
use crate::{cmdline, disk_owner, encryption, mounts, network_cards, sealed_image};
use choice::Request;
use dialog::Dialog;
use media::Media;

const REBAKE: &str = "bake the install media again";
const CHECK_DISK: &str = "check the disk and its cable, then run the installer again";

/// Whether this initrd is an installer's.
pub fn is_installer() -> bool {
    Path::new(INITRD_MANIFEST).exists()
}

/// Installs and powers off. An error stays on the console until the operator presses Enter.
pub fn run(console: &Console, cmdline: &str) -> ! {
    let mut is_written = false;
    let end = install(console, cmdline, &mut is_written).unwrap_or_else(|failure| {
        if takeover::is_requested() && !is_written {
            console.fail(&format!(
                "takeover failed: {}\nnothing was erased; the previous system starts in 30 s",
                failure.story()
            ));
            std::thread::sleep(Duration::from_secs(30));
            return RebootCommand::Restart;
        }
        console.fail(&format!(
            "installation failed: {}\nnext step: {}\npress Enter to restart",
            failure.story(),
            failure.next()
        ));
        let mut keyboards = Keyboards::open();
        while keyboards.lines(Duration::from_secs(3600)).is_empty() {}
        RebootCommand::Restart
    });
    rustix::fs::sync();
    let _ = reboot(end);
    std::process::exit(1)
}

fn install(
    console: &Console,
    cmdline: &str,
    is_written: &mut bool,
) -> Result<RebootCommand, Failure> {
    let image = sealed_image::baked_image()?;
    // Network boot loaders replace the command line, so the root hash comes from the initrd alone.
    let sealed = fs::read_to_string(INITRD_CMDLINE)
        .explain("cannot read the sealed command line", REBAKE)?;
    let root = sealed_image::sealed_root(&sealed, &image)?;
    let text = fs::read(INITRD_MANIFEST).explain("cannot read the manifest", REBAKE)?;
    let manifest: Manifest =
        serde_json::from_slice(&text).explain("cannot parse the manifest", REBAKE)?;
    console.warn(&format!(
        "installer for site {}, stage {}, image {}",
        image.site, image.stage, image.image_version
    ));
    let mut drivers = Drivers::load_listed(console)?;
    drivers.load_alias("fs-iso9660", console);
    mounts::efi_variables();

    let url = cmdline::value(cmdline, network::ARG_MEDIA);
    let mut dialog = Dialog::new(console, drivers, &manifest, &text, url);
    let takeover = takeover::is_requested().then(takeover::read).transpose()?;
    dialog.show_cards();
    let installed = dialog.installed().filter(|_| takeover.is_none());
    if let Some((name, esp)) = &installed
        && !dialog.wants_reinstall(name)
    {
        boot_entry::register(Path::new(boot_entry::VARIABLES), esp, false).explain(
            format!("cannot create a UEFI boot entry for {name}"),
            "remove the install media",
        )?;
        return Ok(RebootCommand::Restart);
    }
    if takeover.is_none() && installed.is_none() {
        dialog.offer_check();
    }
    let ((chosen, is_unmatched), media) = match &takeover {
        Some(takeover) => ((takeover::host(takeover, &image)?, false), Media::Initrd),
        None => {
            let media = dialog.media();
            (dialog.host(&media, &image, cmdline)?, media)
        }
    };
    let host = &chosen.seed.host;
    let settings = manifest.hosts.get(host).ok_or_else(|| {
        Failure::new(
            format!("{host} was added to the inventory after the media were baked"),
            REBAKE,
        )
    })?;
    let encrypt_for = encryption::mode()?.map(|_| -> &Chosen { &chosen });
    encrypt_for.map_or(Ok(()), encryption::check_prerequisites)?;
    let mut settings = settings.clone();
    settings.overwrite &= !is_unmatched;
    let request = Request {
        manifest: &manifest,
        root: sealed_image::root_guid(&root)?,
        settings: &settings,
        mirrored: chosen.seed.disks.mirrored.as_ref(),
    };
    let (drive, layout) = match &takeover {
        Some(takeover) => takeover::target(&mut dialog, &request, &takeover.disk)?,
        None => dialog.target(&request, installed.is_some()),
    };

    let name = &drive.name;
    console.warn(&format!("installing {host} on {name}"));
    let disk =
        FileDisk::read_write(&drive.path()).explain(format!("cannot open {name}"), CHECK_DISK)?;
    let writer = write::Writer {
        media: &media,
        manifest: &manifest,
        console,
    };
    if !choice::is_free(&drive) {
        writer.check_media()?;
    }
    *is_written = true;
    let clear_seed = encrypt_for.is_none().then_some(&*chosen.text);
    writer.install(&disk, &layout, clear_seed, || {
        state::create(
            name,
            &layout,
            &root,
            &writer,
            takeover.as_ref(),
            encrypt_for,
        )
    })?;
    // The system's initrd may lack the driver of the card that identified the machine.
    if chosen.seed.me().is_some_and(|me| me.machine.mac.is_some()) {
        disk_owner::write(&disk, &layout.table, host)
            .explain("cannot write the seed", CHECK_DISK)?;
    }
    let variables = Path::new(boot_entry::VARIABLES);
    let registered = match takeover {
        Some(_) => boot_entry::register_behind_network(variables, &layout.esp),
        None => boot_entry::register(variables, &layout.esp, true),
    };
    if let Err(error) = registered {
        console.warn(&format!(
            "cannot create a UEFI boot entry ({error}); select {name} in the firmware setup"
        ));
        std::thread::sleep(Duration::from_secs(30));
    }
    if takeover.is_some() {
        console.warn(&format!("{host} is installed on {name}; restarting"));
        return Ok(RebootCommand::Restart);
    }
    let cards = interfaces::installed(&RootPrograms::new(mounts::SYSROOT)?, &sealed);
    console.warn(&interfaces::table(&cards));
    let missing = network_cards::missing(&chosen.seed.interfaces, &cards);
    if !missing.is_empty() {
        let warnings = Vec::from_iter(missing.into_iter().map(network_cards::warning));
        dialog.acknowledge(&warnings.join("\n"));
    }
    dialog.pause(&format!(
        "{host} is installed on {name}; powering off in 30 s or at Enter. Remove the media and power on"
    ));
    Ok(RebootCommand::PowerOff)
}
