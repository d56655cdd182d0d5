//! Volumes with a single replica, on one VM.

mod lifecycle;
mod pool_notes;
mod random_writes;
mod snapshots;

use hive_tests::Site;
use hive_tests::cluster::Cluster;

const HOST: &str = "p-hive0";

fn start() -> Cluster {
    Cluster::running().unwrap_or_else(|| {
        let site = Site::alone();
        site.host(HOST).run();
        Cluster::of(site)
    })
}

/// Makes these the stage's only definitions.
fn define(cluster: &Cluster, definitions: &str) {
    let text = format!("plugin: hive_services\n{definitions}\n");
    std::fs::write(cluster.path("inventory/services.yml"), text).unwrap();
}
