//! Services that clients could not reach on a stage.

use bollard::models::EndpointPortConfigPublishModeEnum as PublishMode;
use hive_site::{Provider, Stage};

use crate::desired::DesiredService;

/// Returns warnings about ports that the hosts' firewall blocks.
///
/// # Errors
/// The service has a virtual IP on a cloud whose network ignores ARP announcements.
pub fn check(service: &DesiredService, stage: &Stage) -> Result<Vec<String>, String> {
    let DesiredService { name, spec, .. } = service;
    let labels = spec.labels.iter().flatten();
    let virtual_ips = labels.filter(|(key, value)| {
        key.starts_with("HIVE_VIP") && !["", "null"].contains(&value.trim())
    });
    let virtual_ip = virtual_ips.min();
    let has_second_network = !stage.options.host_networks.is_empty()
        || stage
            .kickstart
            .iter()
            .any(|kickstart| kickstart.networks.len() > 1);
    // `IP/PREFIX@INTERFACE` names a network that the inventory need not know.
    if let Some((label, _)) = virtual_ip
        .filter(|(_, value)| !value.contains('@') && !stage.has_cidr() && !has_second_network)
    {
        return Err(format!(
            "service {name} has the label {label}, but a virtual IP cannot move between subnets, and the stage has no `cidr`; remove the address in this stage, and list the servers in DNS"
        ));
    }
    if let Some((label, _)) = virtual_ip
        && matches!(
            stage.provider,
            Provider::Aws | Provider::Gcp | Provider::Azure
        )
    {
        return Err(format!(
            "service {name} has the label {label}, but virtual IPs cannot move between hosts with provider {}; leave the label empty in this stage, and publish a port behind a load balancer",
            stage.provider
        ));
    }
    let firewall = &stage.options.firewall;
    let mut networks = spec
        .task_template
        .iter()
        .flat_map(|task| task.networks.iter().flatten());
    let is_on_host = networks.any(|network| network.target.as_deref() == Some("host"));
    let ports: Vec<_> = spec
        .endpoint_spec
        .iter()
        .flat_map(|endpoint| endpoint.ports.iter().flatten())
        .collect();
    let mut blocked = Vec::new();
    if is_on_host && ports.is_empty() && firewall.allow.is_empty() {
        blocked.push("its ports on the host network".to_owned());
    }
    for port in ports {
        // Unless the gateway bridge has IPv6, such connections go to a proxy on the host.
        // The HTTPS proxy has such ports without the operator's asking, so its guide covers this.
        let is_proxied = port.publish_mode == Some(PublishMode::HOST)
            && stage.internal_cidr_v6.is_none()
            && name != hive_site::service::https::SERVICE;
        let (number, path) = match (is_on_host, is_proxied) {
            (true, _) => (port.target_port, "on the host network"),
            (false, true) => (port.published_port, "over IPv6"),
            (false, false) => continue,
        };
        let protocol = port
            .protocol
            .map_or("tcp".into(), |protocol| protocol.to_string());
        if let Some(Ok(number)) = number.map(u16::try_from)
            && !firewall.names(number, &protocol)
        {
            blocked.push(format!("{number}/{protocol} {path}"));
        }
    }
    let warning = |what| {
        format!(
            "service {name}: the firewall blocks {what}; if clients need access, add a rule to `firewall.allow` and update the hosts' image"
        )
    };
    Ok(blocked.into_iter().map(warning).collect())
}

#[cfg(test)]
mod tests {
    use hive_site::{SourceFile, StageName};

    use super::*;

    fn check_on(keys: &str, spec: &str) -> Result<Vec<String>, String> {
        let text = format!(
            "plugin: hive_inventory\nname: a\nstages:\n  private: {{cidr: 10.0.0.0/24, {keys}}}\n"
        );
        let site = hive_site::parse(&[SourceFile {
            path: "inventory/hive.yml".into(),
            text,
        }])
        .unwrap()
        .site;
        let service = DesiredService {
            name: "web".into(),
            spec: serde_json::from_str(spec).unwrap(),
            keep_replicas: false,
        };
        check(&service, &site.stages[&StageName::Private])
    }

    #[test]
    fn a_virtual_ip_is_refused_only_on_a_cloud() {
        let cloud =
            "provider: gcp, region: asia-northeast1, instance_type: a, repository_instance_type: a";
        let spec = r#"{"Labels": {"HIVE_VIP0": "10.0.0.99"}}"#;
        assert!(check_on(cloud, spec).unwrap_err().contains("HIVE_VIP0"));
        assert_eq!(check_on("provider: qemu", spec), Ok(vec![]));
        assert_eq!(
            check_on(cloud, r#"{"Labels": {"HIVE_VIP": "", "HIVE_MARK": "m"}}"#),
            Ok(vec![])
        );
    }

    #[test]
    fn blocked_ports_cause_a_warning_until_a_rule_opens_them() {
        for (spec, what) in [
            (
                r#"{"TaskTemplate": {"Networks": [{"Target": "host"}]}}"#,
                "host network",
            ),
            (
                r#"{"EndpointSpec": {"Ports": [{"PublishedPort": 80, "PublishMode": "host"}]}}"#,
                "80/tcp over IPv6",
            ),
        ] {
            assert!(check_on("provider: qemu", spec).unwrap()[0].contains(what));
            assert_eq!(
                check_on("provider: qemu, firewall: {allow: [{ports: 80}]}", spec),
                Ok(vec![])
            );
        }
    }
}
