//! Volumes with a single replica, on one VM.

mod random_writes;
mod snapshots;

use hive_tests::Site;
use hive_tests::cluster::Cluster;
use serde_json::json;

const HOST: &str = "p-hive0";

fn start() -> Cluster {
    Cluster::running().unwrap_or_else(|| {
        let site = Site::alone();
        site.host(HOST).run();
        Cluster::of(site)
    })
}

/// Writes the record itself, since `hive build-volumes` mirrors nothing on one host.
fn create_volume(cluster: &Cluster, name: &str, minor: u8, bytes: u64) {
    let identity = json!({
        "version": 1, "name": name, "birthmark": format!("{minor:016}"), "id": minor, "file_system": "xfs",
        "group": "drbdvg", "pool": "drbdpool", "module": "drbd84", "peers": 1, "secret": "hive.volume-secret",
    });
    let state = json!({
        "turn": 1, "size": bytes, "on_no_quorum": "io-error", "hosts": {HOST: {"node_id": 0, "kind": "copy"}},
        "birth": "unborn", "lease": {"holder": null, "current": [], "epoch": 0},
    });
    // Without a peer, only a forced promotion makes the replica UpToDate.
    cluster.sh(HOST, &format!(
        "is() {{ docker config inspect hive.volume.{name} | grep -q $1; }}
         ! is formatted || exit 0
         docker config inspect hive.volume-secret || printf %032d 7 | docker config create hive.volume-secret -
         echo '{identity}' | docker config create -l hive.volume.version=1 -l 'hive.volume.state={state}' hive.volume.{name} -
         within 100 is minting
         drbdsetup primary {minor} --force; drbdsetup secondary {minor}
         within 100 is formatted"
    ));
}
