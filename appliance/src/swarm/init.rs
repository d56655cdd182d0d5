//! Making a swarm of this node alone.

use std::time::Duration;

use bollard::Docker;
use bollard::models::{LocalNodeState, SwarmInitRequest, SwarmSpec, SwarmSpecCaConfig};
use bollard::query_parameters::{ListNodesOptions, UpdateSwarmOptions};

use super::act::{LONG, wait};
use super::standing::AGREED;
use super::{Engine, EngineError};
use crate::docker::network;

/// How long the certificates hold that the swarm gives to its nodes. Docker renews them when half to four fifths of
/// that are over, but only while it runs. Of its own 90 days as few as 18 may be left when a whole stage is switched
/// off, and once they are over on all managers Docker can't use the swarm any more.
///
/// It opens no door for longer than it is open anyway: whoever has a host's disk has the host's own certificate too,
/// which holds for ten years. A node that is taken out of the list is refused by its id, for as long as its
/// certificate holds; `docker swarm ca --rotate` ends all that were given before.
const CERTIFICATES: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// How long they hold by Docker's own choice.
const DOCKERS_CHOICE: Duration = Duration::from_secs(90 * 24 * 3600);

impl Engine {
    /// Makes a swarm, or of this manager's state one with it as the only manager.
    pub(super) async fn init(
        &self,
        docker: &Docker,
        force_new_cluster: bool,
    ) -> Result<(), EngineError> {
        let doing = "initializing the swarm";
        let request = self.init_request(force_new_cluster);
        self.bounded(doing, LONG, docker.init_swarm(request))
            .await?;
        self.until(docker, doing, LONG, LocalNodeState::ACTIVE)
            .await?;
        if force_new_cluster {
            // A CA rotation is not awaited, since lost nodes would have to answer first.
            return self.ensure_network_agent().await;
        }
        // The tokens to join with change at its end.
        wait(doing, LONG, async || {
            let looked = self.bounded(doing, AGREED, docker.inspect_swarm()).await?;
            Ok(looked.root_rotation_in_progress != Some(true))
        })
        .await
    }

    /// Gives a swarm that has no other node yet the certificates that it was to be founded with: Docker founds first and
    /// writes the settings then, and a slow disk or a power cut may end it in between.
    pub(super) async fn ensure_certificates(&self, docker: &Docker) -> Result<(), EngineError> {
        let doing = "extending the swarm's certificate lifetime";
        let listing = docker.list_nodes(None::<ListNodesOptions>);
        let nodes = self.bounded(doing, AGREED, listing).await?;
        let swarm = self.bounded(doing, AGREED, docker.inspect_swarm()).await?;
        let mut spec = swarm.spec.unwrap_or_default();
        let certificates = spec.ca_config.get_or_insert_default();
        if nodes.len() > 1 || certificates.node_cert_expiry != nanoseconds(DOCKERS_CHOICE) {
            return Ok(());
        }
        certificates.node_cert_expiry = nanoseconds(CERTIFICATES);
        certificates.force_rotate = Some(certificates.force_rotate.unwrap_or_default() + 1);
        let version = swarm.version.and_then(|version| version.index);
        let options = UpdateSwarmOptions {
            version: version.unwrap_or_default().cast_signed(),
            ..UpdateSwarmOptions::default()
        };
        self.bounded(doing, LONG, docker.update_swarm(spec, options))
            .await
    }

    fn init_request(&self, force_new_cluster: bool) -> SwarmInitRequest {
        let certificates = SwarmSpecCaConfig {
            // What a person has set since the founding stays.
            node_cert_expiry: nanoseconds(CERTIFICATES).filter(|_| !force_new_cluster),
            // Docker founds with its own 90 days, and a manager takes another setting to heart only with another
            // authority. The same number again, as when a swarm is recovered, asks for none.
            force_rotate: Some(1),
            ..SwarmSpecCaConfig::default()
        };
        let spec = SwarmSpec {
            ca_config: Some(certificates),
            ..SwarmSpec::default()
        };
        // A recovered swarm keeps the pool that it has.
        let pool = (!force_new_cluster).then(|| network::address_pool(&self.paths));
        SwarmInitRequest {
            default_addr_pool: pool.map(|pool| vec![pool.to_owned()]),
            subnet_size: pool.map(|_| 24),
            listen_addr: Some(self.listen_address()),
            advertise_addr: Some(self.own.to_string()),
            data_path_port: self.options.data_path_port.map(u32::from),
            force_new_cluster: Some(force_new_cluster),
            spec: Some(spec),
            ..SwarmInitRequest::default()
        }
    }
}

fn nanoseconds(duration: Duration) -> Option<i64> {
    i64::try_from(duration.as_nanos()).ok()
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::path::Path;

    use hive_inventory::seed::SwarmOptions;

    use super::*;
    use crate::paths::Paths;

    #[test]
    fn a_new_swarm_outlives_months_without_power_and_a_recovered_one_keeps_its_settings() {
        let own = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let paths = Paths::below(Path::new("/"));
        let engine = Engine::new(&paths, SwarmOptions::default(), own, &[]);
        let told = serde_json::to_value(engine.init_request(false)).unwrap();
        let expiry = told["Spec"]["CAConfig"]["NodeCertExpiry"].as_u64().unwrap();
        let left_at_least = Duration::from_nanos(expiry / 5);
        assert!(left_at_least > Duration::from_secs(365 * 24 * 3600));
        assert!(told["DefaultAddrPool"][0].is_string());
        let told = serde_json::to_value(engine.init_request(true)).unwrap();
        assert_eq!(told.get("DefaultAddrPool"), None);
        let certificates = serde_json::json!({"ForceRotate": 1});
        assert_eq!(told["Spec"], serde_json::json!({"CAConfig": certificates}));
    }
}
