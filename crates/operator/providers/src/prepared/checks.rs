//! Decides whether a system can be taken over, without I/O.

use std::net::IpAddr;

use anyhow::{Result, bail, ensure};
use hive_inventory::disk::{GIB, MIB, SECTOR};
use hive_inventory::image::KernelFlavour;
use hive_inventory::install::Target;
use hive_inventory::seed::Machine;
use hive_site::{Host, Stage};
use ipnet::IpNet;

use super::facts::{Disk, Facts};
use super::network::Network;
use crate::output::size;
use crate::seeds::document;

/// The network drivers of the cloud kernel.
const VIRTUAL_DRIVERS: [&str; 6] = ["virtio_net", "vmxnet3", "hv_netvsc", "vif", "ena", "gve"];
/// The installer's minimum for mirrored volumes.
const LEAST_MIRRORED: u64 = 512 * MIB;

/// The disk to erase and the network to keep, for an installer of `bytes`. The error lists every obstacle.
pub fn check(stage: &Stage, host: &Host, facts: &Facts, bytes: u64) -> Result<(Disk, Network)> {
    let mut problems = system(facts, bytes);
    match (disk(stage, host, facts, bytes), network(stage, host, facts)) {
        (Ok(disk), Ok(network)) if problems.is_empty() => return Ok((disk, network)),
        (disk, network) => problems.extend(
            disk.err()
                .into_iter()
                .chain(network.err())
                .map(|error| format!("{error:#}")),
        ),
    }
    bail!(
        "{} cannot be taken over:\n- {}",
        host.name,
        problems.join("\n- ")
    )
}

fn system(facts: &Facts, bytes: u64) -> Vec<String> {
    let requirements = [
        (
            facts.text("architecture") == "x86_64",
            "it is not an x86-64 machine",
        ),
        (
            facts.text("hived").is_empty(),
            "it already runs hive with other keys; check its address and the stage, and copy the stage directory from another operator if it belongs to this stage; otherwise reinstall it from media",
        ),
        (
            !facts.text("uefi").is_empty(),
            "it did not boot with UEFI, which hive requires; switch the firmware to UEFI and install from media",
        ),
        (
            facts.text("secure-boot") != "1",
            "Secure Boot is on; turn it off in the firmware setup",
        ),
        (
            !facts.text("kexec").is_empty(),
            "kexec is not installed; install the package kexec-tools",
        ),
        (
            facts.text("kexec-disabled") == "0",
            "its kernel does not allow kexec; boot one that does, without `kernel.kexec_load_disabled`",
        ),
    ];
    let mut problems = Vec::from_iter(
        requirements
            .into_iter()
            .filter(|(is_met, _)| !is_met)
            .map(|(_, problem)| problem.to_owned()),
    );
    for (section, what, needed) in [
        // The initrd is unpacked into a tmpfs, which may use half of the remaining memory.
        ("memory", "memory", 3 * bytes + 256 * MIB),
        // kexec holds two copies while it loads.
        ("available-memory", "available memory", 2 * bytes + 64 * MIB),
        ("space", "free space in /var/tmp", bytes),
    ] {
        let found = facts.bytes(section);
        if found < needed {
            problems.push(format!(
                "it has {} of {what}, and the installer needs {}",
                size(found),
                size(needed)
            ));
        }
    }
    problems
}

fn disk(stage: &Stage, host: &Host, facts: &Facts, bytes: u64) -> Result<Disk> {
    let (disks, settings) = (facts.disks(), stage.install(host));
    let (section, serial, subject) = match &settings.target {
        Target::Named(name) => ("target", Some(name), format!("`target: {name}` matches")),
        _ => ("root", None, "the root file system is on".to_owned()),
    };
    let found = Vec::from_iter(disks.iter().filter(|disk| {
        facts.text(section).lines().any(|path| path == disk.path) || serial == Some(&disk.serial)
    }));
    let [disk] = found[..] else {
        let paths = Vec::from_iter(disks.iter().map(|disk| disk.path.as_str()));
        bail!(
            "{subject} {} disks; set the host's `target` under `machines` to one of {}",
            found.len(),
            paths.join(", ")
        );
    };
    let path = &disk.path;
    let others = || disks.iter().filter(|other| other.path != *path);
    if let Some(twin) = others().find(|other| other.fingerprint == disk.fingerprint) {
        bail!(
            "{path} and {} have the same size and first sectors, so the installer cannot distinguish them; give {path} its own disk GUID",
            twin.path
        );
    }
    ensure!(
        disk.sector == SECTOR,
        "{path} has {}-byte sectors; set `target` to a disk with 512 or 512e",
        disk.sector
    );
    let mut system = disk.fingerprint.size;
    if document::mirrored(stage, host, false).is_some()
        && others().all(|other| other.is_removable || other.fingerprint.size < LEAST_MIRRORED)
    {
        ensure!(
            system >= settings.system_gib * GIB + LEAST_MIRRORED,
            "{path} ({}) has no space for mirrored volumes beyond `disk_size` ({} GiB); lower it, add a disk, or set `hive_no_mirrored_device`",
            size(system),
            settings.system_gib
        );
        system = settings.system_gib * GIB;
    }
    // Two slots with space to grow, the ESP and the smallest state partition.
    let needed = 3 * bytes + 2 * GIB;
    ensure!(
        system >= needed,
        "the system would get {} of {path} and needs {}; check `target` and `disk_size`",
        size(system),
        size(needed)
    );
    Ok(disk.clone())
}

/// Network drivers that bring no link up without a package from non-free-firmware.
const FIRMWARE: [(&str, &str); 4] = [
    ("bnx2", "firmware-bnx2"),
    ("bnx2x", "firmware-bnx2x"),
    ("myri10ge", "firmware-myricom"),
    ("qede", "firmware-qlogic"),
];

fn network(stage: &Stage, host: &Host, facts: &Facts) -> Result<Network> {
    let mut network = Network::read(facts)?;
    let additional = stage
        .options
        .host_networks
        .get(host.short_name())
        .cloned()
        .unwrap_or_default();
    for (interface, addresses) in &additional.addresses {
        network.assign(interface, addresses)?;
    }
    ensure!(
        additional.is_dedicated || network.has(host.private_ip.into()),
        "it does not have its inventory address {}, only {}; correct `ip_address_list`, or set `hive_internal_net_if`",
        host.private_ip,
        network.summary()
    );
    super::paths::compare(&mut network, facts)?;
    let machine = Machine {
        macs: network.macs(),
        serial: Some(facts.text("serial").into()),
        uuid: Some(facts.text("uuid").into()),
    };
    if let Some(mismatch) = host.hardware.recognised_by.mismatch(&machine) {
        bail!("its entry in `machines` does not match: {mismatch}");
    }
    if stage.image.kernel == KernelFlavour::Cloud
        && let Some((name, driver)) = facts
            .interfaces()
            .find(|(_, driver)| !VIRTUAL_DRIVERS.contains(driver))
    {
        bail!("{name} needs the driver {driver}; set `kernel: generic` under `image:`");
    }
    for (name, driver) in facts.interfaces().filter(|(name, _)| network.uses(name)) {
        if let Some((_, package)) = FIRMWARE.iter().find(|(needs, _)| *needs == driver) {
            ensure!(
                stage.image.firmware.iter().any(|listed| listed == package),
                "{name} uses the driver {driver}, which needs firmware; add `{package}` to `firmware:` under `image:`"
            );
        }
    }
    let sources = &stage.settings.ssh_source_ips;
    if let Some(client) = facts.client().filter(|_| !sources.is_empty()) {
        let allows = |source: &String| {
            source.parse::<IpAddr>() == Ok(client)
                || source
                    .parse::<IpNet>()
                    .is_ok_and(|net| net.contains(&client))
        };
        ensure!(
            sources.iter().any(allows),
            "`hive_ssh_source_ips` would lock out this computer; add {client}"
        );
    }
    Ok(network)
}
