//! Backup and restore of a mirrored volume, as seen from the repository host.

use hive_inventory::seed::Peer;
use hive_inventory::volumes::VolumeReport;
use hive_system::Program;

use super::shell::Shell;
use super::stream::{END_MARKER, Sink, copy_until};
use crate::agent;
use crate::error::{Result, fail};
use crate::host::Host;
use crate::report::Stage;

pub const MOUNT_POINT: &str = "/volume";
/// Owners are those of containers, so the host's user names do not apply. ACLs are extended attributes.
pub const TAR_OPTIONS: [&str; 3] = ["--numeric-owner", "--xattrs", "--xattrs-include=*"];
/// An image that contains only links into `/usr`, which is mounted from the host.
const TOOLS_IMAGE: &str = "hive-restore";

fn reports<'a>(
    stage: &'a Stage,
    name: &'a str,
) -> impl Iterator<Item = (&'a Peer, &'a VolumeReport)> {
    stage.reports().filter_map(move |(peer, report)| {
        Some((
            peer,
            report
                .status
                .as_ref()?
                .volumes
                .as_ref()?
                .volumes
                .get(name)?,
        ))
    })
}

/// The host with current data, preferably the primary.
fn current_replica<'a>(stage: &'a Stage, name: &'a str) -> Result<&'a Peer> {
    let resources = || {
        reports(stage, name).filter_map(|(peer, volume)| Some((peer, volume.resource.as_ref()?)))
    };
    // A disconnected secondary can call itself UpToDate while the primary moves on.
    let current = resources().filter(|(_, resource)| {
        let connected = resource.peers.is_empty()
            || resource.peers.values().any(|peer| {
                peer.disk != "DUnknown"
                    && !matches!(peer.connection.as_str(), "Trying" | "StandAlone")
            });
        resource.disk == "UpToDate" && !resource.suspended && (resource.primary || connected)
    });
    match current.max_by_key(|(_, resource)| resource.primary) {
        Some((peer, _)) => Ok(peer),
        None => fail!(
            "no host has a current replica of volume {name} (see `hive volumes`){}",
            stage.unreachable()
        ),
    }
}

pub fn archive(host: &Host, stage: &Stage, name: &str, sink: Sink<'_>) -> Result {
    let peer = current_replica(stage, name)?;
    if !copy_until(
        &mut agent::client::snapshot(host, peer, name)?,
        END_MARKER,
        sink,
    )? {
        fail!(
            "the archive is incomplete; see `journalctl -u hive-agent` on {}",
            peer.host
        );
    }
    Ok(())
}

/// A shell in a temporary container, so that the volume driver promotes and mounts the volume as usual.
pub fn restore_shell(host: &Host, stage: &Stage, name: &str) -> Result<Shell> {
    if let Some((peer, _)) = reports(stage, name).find(|(_, volume)| volume.users > 0) {
        fail!(
            "volume {name} is in use on {}; stop its services first, for example with `hive deploy-services -D -l SERVICE`",
            peer.host
        );
    }
    let docker = host.docker(current_replica(stage, name)?);
    if docker
        .clone()
        .args(["image", "inspect", TOOLS_IMAGE])
        .output()
        .is_err()
    {
        let links = Program::new("tar")
            .args([
                "-cf",
                "-",
                "--no-recursion",
                "-C",
                "/",
                "bin",
                "lib",
                "lib64",
            ])
            .output()?;
        docker
            .clone()
            .args(["import", "-", TOOLS_IMAGE])
            .stdin(links.stdout)
            .output()?;
    }
    let mount = format!(
        "--mount=type=volume,volume-driver=drbd,volume-nocopy,source={name},target={MOUNT_POINT}"
    );
    Ok(Shell::new(docker.args([
        "run",
        "--rm",
        "-i",
        "--network=none",
        "--log-driver=none",
        "--volume=/usr:/usr:ro",
        &mount,
        TOOLS_IMAGE,
    ])))
}
