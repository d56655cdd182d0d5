use std::sync::Arc;

use super::*;
use crate::service::model::{FailureAction, UpdateOrder, VolumeKind};
use crate::service::{HiveWide, Reading};
use crate::{InMemory, Injected};

const METAL: &str = "provider: prepared";
const CLOUD: &str = "provider: gcp, region: asia-northeast1, instance_type: a, repository_instance_type: a, \
    load_balancer: true, mirrored_disk_size: 9";
const WEB: &str = "web: {image: a, domain: www.example.com, healthcheck: {}}";

/// Also checks that the early phases see the same proxy.
fn read(stage: &str, settings: &str, services: &str) -> Result<Reading, String> {
    let files = [
        (
            "hive.yml",
            format!(
                "plugin: hive_inventory\nname: a\nstages:\n  private: {{cidr: 10.0.0.0/24, {stage}}}\n"
            ),
        ),
        (
            "services.yml",
            format!("plugin: hive_services\nservices: {{{services}}}\n"),
        ),
        (
            "group_vars/private.yml",
            format!("hive_https: {{{settings}}}\n"),
        ),
    ];
    let files = files.map(|(name, text)| SourceFile {
        path: format!("inventory/{name}"),
        text,
    });
    let site = crate::parse(&files)
        .map_err(|errors| errors.to_string())?
        .site;
    let stage = &site.stages[&StageName::Private];
    let (evaluation, hive) = (
        site.evaluate(stage.name, Arc::new(InMemory::new()), Injected::new()),
        HiveWide::of_stage(stage),
    );
    let reading = site
        .services(&evaluation, &hive)
        .unwrap()
        .map_err(|errors| errors.to_string())?;
    let exposure = |all: &Services| {
        all.services.get(SERVICE).map(|proxy| {
            (
                proxy.ports.clone(),
                proxy.mode,
                proxy.labels.get("HIVE_VIP").cloned(),
            )
        })
    };
    assert_eq!(
        exposure(
            &site
                .services_for_infrastructure(stage, &evaluation, &hive)
                .unwrap()
        ),
        exposure(&reading.services)
    );
    let image = |all: &Services| all.services.get(SERVICE).map(|proxy| proxy.image.clone());
    assert_eq!(
        image(&site.services_for_roles(stage, &evaluation, &hive).unwrap()),
        image(&reading.services)
    );
    Ok(reading)
}

#[test]
fn the_stage_decides_the_certificates_their_storage_and_the_ports() {
    use PublishMode::{Host, Ingress};
    let single = "provider: qemu, number_of_hosts: 1, separate_repository: false";
    for (stage, settings, source, is_mirrored, ports, warnings) in [
        (METAL, "address: 10.0.0.99", "acme_ca https", true, None, 0),
        (
            METAL,
            "certificates: local",
            "local_certs",
            true,
            Some(Ingress),
            0,
        ),
        (
            CLOUD,
            "email: a@example.com",
            "email a@",
            true,
            Some(Ingress),
            0,
        ),
        (
            CLOUD,
            "certificates: secret",
            "/run/secrets",
            false,
            Some(Host),
            0,
        ),
        (single, "", "local_certs", false, Some(Host), 0),
        (
            "provider: qemu",
            "acme_directory: 'https://a/b'",
            "local_certs",
            false,
            Some(Host),
            2,
        ),
    ] {
        let reading = read(stage, settings, WEB).unwrap();
        let (proxy, volume) = (
            &reading.services.services[SERVICE],
            reading.services.volumes.get("hive_proxy_data"),
        );
        assert!(proxy.labels[CADDYFILE_LABEL].contains(source), "{settings}");
        assert_eq!(
            volume.is_some_and(|volume| matches!(volume.kind, VolumeKind::Drbd { .. })),
            is_mirrored,
            "{settings}"
        );
        assert_eq!(
            proxy.ports.first().map(|port| port.mode),
            ports,
            "{settings}"
        );
        assert_eq!(proxy.labels.contains_key("HIVE_VIP"), ports.is_none());
        assert_eq!(
            proxy.mode == Mode::Global,
            !reading.services.secrets.is_empty()
        );
        assert_eq!(reading.warnings.len(), warnings, "{:?}", reading.warnings);
    }
}

#[test]
fn a_domain_changes_no_other_service_and_only_a_label_of_the_proxy() {
    let services = |more: &str| {
        read(METAL, "", &format!("db: {{image: a}}, {more}"))
            .unwrap()
            .services
            .services
    };
    let without = services("web: {image: a, domain: a.example, available_on: [production]}");
    assert_eq!(Vec::from_iter(without.keys()), ["db"]);
    let (mut one, mut two) = (
        services(WEB),
        services(&format!(
            "{WEB}, api: {{image: a, domain: WWW.example.com./api/}}"
        )),
    );
    assert_eq!(one["db"], without["db"]);
    assert_eq!(
        two.remove("api").unwrap().labels["hive.domain"],
        "www.example.com/api"
    );
    let [_, caddyfile] = [&mut one, &mut two].map(|all| {
        all.get_mut(SERVICE)
            .unwrap()
            .labels
            .remove(CADDYFILE_LABEL)
            .unwrap()
    });
    assert_eq!(one, two);
    assert!(caddyfile.find("api:80").unwrap() < caddyfile.find("web:80").unwrap());
}

#[test]
fn updates_start_first_unless_two_tasks_cannot_coexist() {
    for keys in [
        "",
        "update_config: {order: stop-first}",
        "ports: [{target_port: 9, mode: host}]",
        "placement: {max_replicas_per_node: 1}",
        "volumes: [{source: data, target: /a, type: volume, drbd: {fstype: ext4, size: 1G}}]",
    ] {
        let all = read(
            METAL,
            "",
            &format!("web: {{image: a, domain: a.example, {keys}}}"),
        )
        .unwrap()
        .services
        .services;
        let [update, rollback] =
            [&all["web"].update, &all["web"].rollback].map(|policy| policy.clone().unwrap());
        assert_eq!(
            update.order == Some(UpdateOrder::StartFirst),
            keys.is_empty(),
            "{keys}"
        );
        assert_eq!(
            (update.failure_action, rollback.order),
            (Some(FailureAction::Rollback), update.order)
        );
    }
}

#[test]
fn caddyfile_syntax_and_conflicts_are_refused_with_their_line() {
    let domains = [
        "a b",
        "a,b",
        "a\\n}",
        "a/{$HOME}",
        "a/{path}",
        "a/*",
        "a/#",
        "a/\\\"",
        "a/`",
        "a//b",
        "a/../b",
        "(a)",
        "*",
        "-a",
        "/a",
        "http://a",
        "a:81",
        "10.0.0.1",
        "é.example",
    ];
    for domain in domains {
        let error = read(
            METAL,
            "",
            &format!("web: {{image: a, domain: \"{domain}\"}}"),
        )
        .unwrap_err();
        assert!(
            error.contains("invalid `domain`") && error.contains("services.yml:2"),
            "{error}"
        );
    }
    let large = format!(
        "api: {{image: a, domain: b, caddy: {}}}",
        "a".repeat(MAX_CADDYFILE)
    );
    for (stage, settings, service, expected) in [
        (
            METAL,
            "",
            "api: {image: a, domain: www.example.com/}",
            "already routed",
        ),
        (
            METAL,
            "",
            "api: {image: a, domain: '*.example.com'}",
            "wildcard",
        ),
        (
            METAL,
            "",
            "api: {image: a, ports: ['80:80']}",
            "services.yml:2",
        ),
        (METAL, "", "hive-proxy: {image: a}", "services.yml:2"),
        (METAL, "", &large, "the limit is"),
        (METAL, "email: 'a@b }'", "", "private.yml:1"),
        (METAL, "acme_directory: 'https://{$A}'", "", "private.yml:1"),
        (METAL, "acme_root: ca.pem", "", "lookup("),
        (METAL, "address: 10.0.0", "", "private.yml:1"),
        (CLOUD, "address: 10.0.0.99", "", "load_balancer"),
    ] {
        let error = read(stage, settings, &format!("{WEB}, {service}")).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
