//! build-infra for `kickstart`: the installer with the hosts' seeds, written to `iso_dest`.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use hive_builder::media::drives::Drive;
use hive_site::Kickstart;

use crate::error::{Bug, Result};
use crate::invocation::args::Global;
use crate::invocation::progress::Reporter;
use crate::output;
use crate::provisioning::install_media;
use crate::site::phase_context::{Context, not_here};

/// Bakes and writes the media.
pub fn build(context: &Context<'_>, yes: bool) -> Result<()> {
    let stage = context.stage;
    if context.options.destroy || context.options.halt {
        return Err(not_here(
            format!(
                "build-infra cannot stop or remove the physical machines of stage {}",
                stage.name
            ),
            "power them off directly",
        ));
    }
    let config = stage
        .kickstart
        .as_ref()
        .ok_or_else(|| Bug("the stage has no kickstart_config".into()))?;
    let hosts = super::limited(context)?;
    if !config.iso_src.is_empty() {
        output::say("note: `iso_src` is ignored, because hive bakes its own installer");
    }
    if config.media_usb {
        install_media::check_usb_support(stage)?;
    }
    let (path, drive) = destination(context, config)?;
    if context.options.check {
        output::say(&format!(
            "Would write the installer and the hosts' seeds to {}.",
            path.display()
        ));
        return Ok(());
    }
    let device = drive
        .map(|drive| claim(context.global, &drive, yes))
        .transpose()?;
    if device.is_none() {
        hive_seeds::git::hide(&context.folder.root, &path, "private keys")?;
    }
    let iso = install_media::seeded_iso(context.global, context.folder, stage, &hosts)?;
    match &device {
        Some(device) => iso.write_drive(device, &Reporter::new()),
        None => iso.write_file(&path, &Reporter::new()),
    }
    .with_context(|| install_media::cannot_write(&path))?;
    install_media::report(&path, stage, &hosts);
    Ok(())
}

/// Resolves and checks `iso_dest`, with its drive if it is a device.
fn destination(context: &Context<'_>, config: &Kickstart) -> Result<(PathBuf, Option<Drive>)> {
    let path = match (config.iso_dest.strip_prefix("~/"), std::env::home_dir()) {
        (Some(rest), Some(home)) => home.join(rest),
        _ => context.folder.root.join(&config.iso_dest),
    };
    let path = path.canonicalize().unwrap_or(path);
    let refuse = |why: &str| {
        Err(anyhow!("{why}; check `iso_dest`")
            .context(install_media::cannot_write(&path))
            .into())
    };
    if path.exists() && !path.is_file() {
        let drive = install_media::drive(&path)?;
        if config.media_usb && !drive.is_removable() {
            return refuse("`media_usb` is set, and it is not a USB drive");
        }
        return Ok((path, Some(drive)));
    }
    if path.starts_with("/dev") && !path.starts_with("/dev/shm") {
        return refuse("there is no such drive");
    }
    if path.starts_with(context.private.images()) {
        return refuse("the images directory must stay free of secrets");
    }
    if !path.parent().is_some_and(Path::is_dir) {
        return refuse("its directory does not exist");
    }
    Ok((path, None))
}

/// Asks unless the drive holds an earlier installer.
fn claim(global: &Global, drive: &Drive, yes: bool) -> Result<std::fs::File> {
    let terminal = std::io::stdin().is_terminal();
    let confirmed = drive.holds_installer() || yes;
    if !confirmed && !terminal {
        let path = drive.path.display();
        return Err(not_here(
            format!("erasing {path} needs confirmation"),
            "run this in a terminal, or confirm with `hive build-infra --yes`",
        ));
    }
    install_media::claim(global, drive, confirmed)
}
