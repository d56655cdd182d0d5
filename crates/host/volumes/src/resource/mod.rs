//! DRBD's configuration of a volume, `/etc/drbd.d/NAME.res` (drbd.conf(5)), the same on all its hosts.

mod mesh;
mod pair;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::name::VolumeName;
use crate::record::{Module, Part, PartKind, Record};

/// What DRBD 8.4 starts when a primary loses sight of its peer, with `DRBD_RESOURCE` in its environment.
pub const FENCE_HANDLER: &str = "/usr/bin/hived fence-peer";
/// What DRBD 8.4 runs before it overwrites a replica, followed by the volume group, the volume and its minor.
const RESYNC_HANDLER: &str = "/usr/bin/hived volumes before-resync";
/// What DRBD 8.4 runs when a disk fails, followed by the volume, its instance ID and its minor.
const IO_ERROR_HANDLER: &str = "/usr/bin/hived volumes disk-failed";
/// DRBD takes secrets of up to 64 characters.
const LONGEST_SECRET: usize = 64;

/// The secret by which hosts know each other is unfit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the secret of volume {volume} is not of 16 to {LONGEST_SECRET} letters and digits; the config {config} holds it"
)]
pub struct UnfitSecret {
    /// The volume.
    volume: VolumeName,
    /// Where the secret lies.
    config: String,
}

/// Where the file lies.
pub fn path(volume: &VolumeName) -> String {
    format!("/etc/drbd.d/{volume}.res")
}

/// The text of the file. It holds the secret: mode 0600. `addresses` are the private ones of the site's
/// hosts, by short name. A host without one, which the seeds know not yet or not any more, counts for the majority and is
/// not in reach.
pub fn render(
    record: &Record,
    addresses: &BTreeMap<String, IpAddr>,
    secret: &str,
) -> Result<String, UnfitSecret> {
    render_with_rate(record, addresses, secret, None)
}

/// [`render`] with a minimum resync rate in MiB/s, which overrides the default in `global_common.conf`.
pub fn render_with_rate(
    record: &Record,
    addresses: &BTreeMap<String, IpAddr>,
    secret: &str,
    resync_min_rate: Option<u64>,
) -> Result<String, UnfitSecret> {
    let identity = &record.identity;
    let fit = (16..=LONGEST_SECRET).contains(&secret.len())
        && secret.bytes().all(|b| b.is_ascii_alphanumeric());
    if !fit {
        return Err(UnfitSecret {
            volume: identity.name.clone(),
            config: identity.secret.clone(),
        });
    }
    let mut text = "# Written by hived from the swarm's record of this volume; it writes it anew when it is changed.\n"
        .to_owned();
    let rate = resync_min_rate.map(|rate| format!("c-min-rate {rate}M"));
    let disk = Vec::from_iter(DISK.into_iter().chain(rate.as_deref()));
    text.push_str(&match identity.module {
        Module::Drbd9 => mesh::options(record, secret, &disk),
        Module::Drbd84 => pair::options(record, secret, &disk),
    });
    for (host, part) in record.state.present() {
        let address = addresses.get(host).copied();
        let address = address.unwrap_or_else(|| nowhere(part, addresses));
        text.push_str(&on(record, host, part, address));
    }
    if identity.module == Module::Drbd9 {
        text.push_str(&mesh::connections(record));
    }
    text.push_str("}\n");
    Ok(text)
}

/// An address at which nobody answers, another for each host, as DRBD wants it: on this host itself, or in the block whose
/// packets are thrown away (RFC 6666).
fn nowhere(part: Part, addresses: &BTreeMap<String, IpAddr>) -> IpAddr {
    let number = part.node_id + 2;
    match addresses.values().next() {
        Some(IpAddr::V6(_)) => Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, number.into()).into(),
        _ => Ipv4Addr::new(127, 0, 0, number).into(),
    }
}

/// The disk options of both kinds. Resync goes as fast as the disks can while nothing else is to be
/// done; zeroed areas stay unallocated in the thin pool. DRBD 8.4 does that only if the granularity fits in one
/// request to the disk, often 128 KiB on NVMe. The kernel raises it to the chunk size of pools with larger chunks.
const DISK: [&str; 8] = [
    // A write outside the activity log first waits for a metadata write. This covers 25 GiB, the most that the default
    // metadata holds. Only the extents that were written are resynced after a crash.
    "al-extents 6433",
    "disk-flushes yes",
    "md-flushes yes",
    "c-plan-ahead 1",
    "c-max-rate 1024000",
    "c-delay-target 1",
    "c-fill-target 1M",
    "rs-discard-granularity 131072",
];

/// `max-buffers`, in pages. A resync requests at most half of them every 100 ms, so the smaller number allows 312 MiB/s
/// and the larger one `c-max-rate`. They are allocated only while the receiving disk lags.
fn buffers(record: &Record) -> u32 {
    const LARGE: u64 = 64 << 30;
    match record.state.size {
        ..LARGE => 16_000,
        _ => 52_000,
    }
}

/// The network options of both kinds. A peer that says nothing is given up within 6 s (`timeout` or
/// `ping-int`, then `ping-timeout`); a host that knows no secret is not let in.
fn net(record: &Record, secret: &str) -> Vec<String> {
    let buffers = format!("max-buffers {}", buffers(record));
    let fixed = [
        "protocol C",
        &buffers,
        "max-epoch-size 16000",
        "sndbuf-size 1048576",
        "timeout 40",
        "ping-int 3",
        "ping-timeout 20",
        // Defaults to `ping-timeout`, and delays every connection.
        "socket-check-timeout 5",
        "connect-int 3",
        "cram-hmac-alg sha256",
        // What online verify compares.
        "verify-alg crc32c",
    ];
    let mut lines: Vec<String> = fixed.map(str::to_owned).to_vec();
    lines.push(format!("shared-secret \"{secret}\""));
    lines
}

/// A section with a line per option.
fn section<S: AsRef<str>>(name: &str, lines: &[S]) -> String {
    let mut text = format!("\t{name} {{\n");
    for line in lines {
        let _ = writeln!(text, "\t\t{};", line.as_ref());
    }
    text.push_str("\t}\n");
    text
}

fn on(record: &Record, host: &str, part: Part, address: IpAddr) -> String {
    let identity = &record.identity;
    let port = identity.port();
    let address = match address {
        IpAddr::V4(address) => format!("ipv4 {address}:{port}"),
        IpAddr::V6(address) => format!("ipv6 [{address}]:{port}"),
    };
    let mut text = format!("\ton \"{host}\" {{\n");
    if identity.module == Module::Drbd9 {
        let _ = writeln!(text, "\t\tnode-id {};", part.node_id);
    }
    let disk = match part.kind {
        PartKind::Copy => format!("disk {};\n\t\t\tmeta-disk internal;", identity.backing()),
        PartKind::Diskless | PartKind::Gone => "disk none;".to_owned(),
    };
    let _ = write!(
        text,
        "\t\taddress {address};\n\t\tvolume 0 {{\n\t\t\tdevice minor {};\n\t\t\t{disk}\n\t\t}}\n\t}}\n",
        identity.id
    );
    text
}

#[cfg(test)]
mod tests;
