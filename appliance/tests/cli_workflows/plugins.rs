//! The node's description does not change when its first volume is used.

use hive_testkit::{missing, skip};

use crate::stage::Stage;

#[test]
fn a_node_has_the_volume_plugin_when_it_enters_the_swarm() {
    if let Some(reason) = missing(&["dockerd", "docker", "sshd"]) {
        return skip(reason);
    }
    let stage = Stage::start();
    for node in ["p-hive0", "p-hive1"] {
        let format = "'{{.Description.Engine.Plugins}}'";
        stage.wait_until(
            0,
            &format!("docker node inspect -f {format} {node} | grep 'Volume local'"),
        );
        stage.sh(
            0,
            &format!("docker node inspect -f {format} {node} | grep 'Volume drbd'"),
        );
    }
}
