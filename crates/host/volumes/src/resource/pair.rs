//! DRBD 8.4: two copies, and hived as the one that is asked before either is used without the other.

use super::{FENCE_HANDLER, IO_ERROR_HANDLER, RESYNC_HANDLER, net, section};
use crate::record::Record;
use crate::replicas;

/// All but the hosts.
pub(super) fn options(record: &Record, secret: &str, common_disk: &[&str]) -> String {
    // Without sight of the peer, all I/O is frozen until the handler ends.
    let mut disk = vec![
        "fencing resource-and-stonith",
        "on-io-error call-local-io-error",
    ];
    disk.extend(common_disk);
    let identity = &record.identity;
    let (group, name, minor) = (&identity.group, &identity.name, identity.id);
    let instance = &identity.birthmark;
    let handlers = [
        format!("fence-peer \"{FENCE_HANDLER}\""),
        format!("before-resync-target \"{RESYNC_HANDLER} {group} {name} {minor}\""),
        format!("local-io-error \"{IO_ERROR_HANDLER} {name} {instance} {minor}\""),
    ];
    // Hosts of an earlier generation must not connect. DRBD takes 63 characters, and the suffix has 11.
    let secret = match replicas::generation(&record.state) {
        0 => secret.to_owned(),
        generation => format!("{secret:.52}{generation:x}"),
    };
    format!(
        "resource \"{}\" {{\n{}{}{}{}",
        record.identity.name,
        // A primary that loses its disk disconnects. Its containers are stopped before they see an error.
        section("options", &["on-no-data-accessible suspend-io"]),
        section("disk", &disk),
        section("net", &net(record, &secret)),
        section("handlers", &handlers),
    )
}
