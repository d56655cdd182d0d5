//! Ports that the hosts need for themselves.

use bollard::models::EndpointPortConfigPublishModeEnum as PublishMode;
use hive_deploy::desired::DesiredService;
use hive_site::Stage;

use crate::error::{CommandError, Result, Usage};

/// Refuses what would take a port from the hosts themselves.
pub fn spare(services: &[DesiredService], stage: &Stage) -> Result<()> {
    for service in services {
        let ports = service
            .spec
            .endpoint_spec
            .iter()
            .flat_map(|spec| spec.ports.iter().flatten());
        for port in ports.filter(|port| port.publish_mode == Some(PublishMode::INGRESS)) {
            let published = port
                .published_port
                .and_then(|port| u16::try_from(port).ok());
            let protocol = port.protocol.map(|protocol| protocol.to_string());
            let need = published
                .zip(protocol)
                .and_then(|(port, protocol)| stage.need_for_port(port, &protocol));
            if let (Some(need), Some(published)) = (need, published) {
                let what = format!(
                    "service {} publishes port {published} on all hosts, which need it for {need}",
                    service.name
                );
                return Err(CommandError::from(Usage(what)).hint("publish another port"));
            }
        }
    }
    Ok(())
}
