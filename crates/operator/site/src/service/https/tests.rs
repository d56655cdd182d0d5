use std::sync::Arc;

use super::*;
use crate::service::model::{FailureAction, Mode, PublishMode, Services, UpdateOrder, VolumeKind};
use crate::service::{HiveWide, Reading};
use crate::{InMemory, Injected, SourceFile, StageName};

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

fn caddyfile(settings: &str, services: &str, service: &str) -> String {
    read(METAL, settings, services).unwrap().services.services[service].labels[CADDYFILE_LABEL]
        .clone()
}

fn warnings(settings: &str, services: &str) -> String {
    let all = read(METAL, settings, services).unwrap().warnings;
    all.iter().map(ToString::to_string).collect()
}

#[test]
fn the_proxy_runs_on_every_node_and_the_stage_decides_the_rest() {
    let single = "provider: qemu, number_of_hosts: 1, separate_repository: false";
    // The issuer's configuration, whether its volume is mirrored, the seconds of draining, and the number of warnings.
    for (stage, settings, source, is_mirrored, drain, warnings) in [
        (
            METAL,
            "address: 10.0.0.99",
            Some("# address: 10.0.0.99\n"),
            true,
            "10",
            0,
        ),
        (
            METAL,
            "certificates: local",
            Some("local_certs"),
            true,
            "0",
            0,
        ),
        (
            CLOUD,
            "email: a@example.com",
            Some("email a@"),
            true,
            "20",
            0,
        ),
        (CLOUD, "certificates: secret", None, false, "20", 0),
        (single, "", Some("local_certs"), false, "0", 0),
        (
            "provider: qemu",
            "acme_directory: 'https://a/b'",
            Some("local_certs"),
            false,
            "0",
            2,
        ),
    ] {
        let reading = read(stage, settings, WEB).unwrap();
        let Services {
            services,
            volumes,
            secrets,
            ..
        } = &reading.services;
        let (proxy, issuer) = (&services[SERVICE], services.get(ISSUER));
        assert_eq!(proxy.mode, Mode::Global);
        assert_eq!(proxy.environment["DRAIN_SECONDS"], drain);
        assert!(
            proxy
                .ports
                .iter()
                .all(|port| port.mode == PublishMode::Host)
        );
        assert_eq!(
            proxy.labels.contains_key("HIVE_VIP"),
            proxy.ports.is_empty()
        );
        let order = proxy.update.as_ref().unwrap().order;
        assert_eq!(
            order == Some(UpdateOrder::StartFirst),
            proxy.ports.is_empty()
        );
        assert_eq!(
            (issuer.is_some(), secrets.is_empty()),
            (source.is_some(), source.is_some())
        );
        if let Some((issuer, source)) = issuer.zip(source) {
            assert!(
                issuer.labels[CADDYFILE_LABEL].contains(source),
                "{settings}"
            );
            assert_eq!(issuer.image.reference(), proxy.image.reference());
        }
        let volume = volumes.get("hive_proxy_data");
        assert_eq!(
            volume.is_some_and(|volume| matches!(volume.kind, VolumeKind::Drbd { .. })),
            is_mirrored
        );
        assert!(
            !services["web"]
                .networks
                .iter()
                .any(|name| name == ISSUER_NETWORK)
        );
        assert_eq!(reading.warnings.len(), warnings, "{:?}", reading.warnings);
    }
}

#[test]
fn a_virtual_ip_may_have_both_families() {
    let stage = format!("{METAL}, internal_cidr: 172.31.0.0/22, internal_cidr_v6: 'fd00::/64'");
    let reading = read(&stage, "address: [10.0.0.99, '2001:db8::9']", WEB).unwrap();
    let labels = &reading.services.services[SERVICE].labels;
    assert_eq!(
        [&labels["HIVE_VIP"], &labels["HIVE_VIP_V6"]],
        ["10.0.0.99", "2001:db8::9"]
    );
    assert_eq!(labels["HIVE_DNAT_PORTS_V6"], "80,443");
}

#[test]
fn a_name_with_a_path_keeps_the_other_paths_of_its_wildcard() {
    let services =
        "web: {image: a, domain: '*.example.com'}, api: {image: a, domain: a.example.com/api}";
    let text = caddyfile("certificates: local", services, SERVICE);
    let site = text.split_once("https://a.example.com {").unwrap().1;
    assert!(site.find("upstream api.").unwrap() < site.find("upstream web.").unwrap());
    let text = caddyfile("certificates: local", services, ISSUER);
    assert_eq!(Vec::from_iter(certificate_names(&text)), ["*.example.com"]);
}

#[test]
fn international_names_are_converted() {
    for (name, ascii) in [
        ("日本語.example.com", "xn--wgv71a119e.example.com"),
        ("XN--WGV71A119E.example.com.", "xn--wgv71a119e.example.com"),
        ("*.Bücher.example/API/", "*.xn--bcher-kva.example/api"),
        ("ｗｗｗ。example.com", "www.example.com"),
    ] {
        assert_eq!(domain::Route::parse(name).unwrap().to_string(), ascii);
    }
}

#[test]
fn an_invalid_name_is_refused_with_its_cause() {
    use domain::Invalid::*;
    for (name, cause) in [
        ("a.example.com,b.example.com", Several),
        ("a.example.com b.example.com", Several),
        ("my_app.example.com", Underscore),
        ("192.0.2.10", Address),
        ("[2001:db8::1]", Address),
        ("shop.example.com\u{200b}", Invisible('\u{200b}')),
        ("xn--wgv71a119.example.com", International),
        ("https://example.com", Scheme),
        ("example.com:8080", Port),
        ("a.*.example.com", Wildcard),
        ("*.com", Wildcard),
        ("a..com", Host),
        (&format!("{}.com", "a".repeat(64)), Length),
        ("example.com/é", Path),
    ] {
        assert_eq!(domain::Route::parse(name), Err(cause), "{name}");
    }
}

#[test]
fn braces_in_quotations_and_comments_open_no_block() {
    let text = "respond \"{ \\\" }\" # {\nrespond `{`\nrespond <<END\n  {\n  END 200\nheader {\n  A {b}\n}\n";
    let statements = syntax::statements(text).unwrap();
    let names = Vec::from_iter(statements.iter().map(syntax::Statement::name));
    assert_eq!(names, ["respond", "respond", "respond", "header"]);
    assert_eq!(statements[3].children, ["A"]);
}

proptest::proptest! {
    #[test]
    fn any_text_is_read_without_a_panic(text in r#"([a{}"`#\\<, \n\ré]|<<A\n){0,30}"#) {
        syntax::extend_blocks(&text, |_| Some("a".into()));
        drop(domain::Route::parse(&text));
    }
}

#[test]
fn a_servers_block_of_the_operator_keeps_the_defaults() {
    for (options, blocks) in [("servers {\\n}", 1), ("servers :443 {\\n}", 2), ("", 1)] {
        let text = caddyfile(&format!("options: \"{options}\""), WEB, SERVICE);
        for line in ["servers ", "protocols h1 h2", "read_header"] {
            assert_eq!(text.matches(line).count(), blocks, "{text}");
        }
    }
    let text = caddyfile("options: \"servers {\\nprotocols h1\\n}\"", WEB, SERVICE);
    assert_eq!(text.matches("protocols").count(), 1);
}

#[test]
fn likely_mistakes_are_warned_of() {
    let with = |keys: &str| format!("web: {{domain: www.example.com, {keys}}}");
    let check = "image: a, healthcheck: {test: 'curl localhost:3000/'}";
    for (settings, service, expected) in [
        ("", with(check), "add `http_port: 3000`"),
        (
            "",
            with("image: {packages: [aa], expose: [3001]}, healthcheck: {}"),
            "add `http_port: 3001`",
        ),
        (
            "",
            with("image: a, ports: ['8080:3002'], healthcheck: {}"),
            "add `http_port: 3002`",
        ),
        ("", with(&format!("{check}, http_port: 80")), ""),
        (
            "",
            with("image: a, ports: ['9000:9000'], healthcheck: {test: 'curl localhost/'}"),
            "",
        ),
        (
            "",
            with("image: a, healthcheck: {}, replicas: 250"),
            "has 253 addresses",
        ),
        (
            "",
            "web: {image: a, healthcheck: {}, domain: wiki.internal}".into(),
            "not a public name",
        ),
        (
            "options: on_demand_tls",
            WEB.into(),
            "on-demand TLS is not supported",
        ),
        (
            "options: admin off",
            WEB.into(),
            "`admin` in `options` is ignored",
        ),
        (
            "sites: \"http://a.example {\\n}\"",
            WEB.into(),
            "import hive_challenges",
        ),
    ] {
        let text = warnings(settings, &service);
        assert!(
            text.contains(expected) && text.is_empty() == expected.is_empty(),
            "{service}: {text}"
        );
    }
}

#[test]
fn the_site_can_enlarge_the_network() {
    let services = format!(
        "web: {{image: a, domain: a.example.com, healthcheck: {{}}, replicas: 250}}}}\n\
         networks: {{{NETWORK}: {{ipam: {{config: [{{subnet: 10.200.0.0/20}}]}}}}"
    );
    assert_eq!(warnings("", &services), "");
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
    assert!(caddyfile.find("upstream api.").unwrap() < caddyfile.find("upstream web.").unwrap());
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
            (
                (!keys.contains("volumes")).then_some(FailureAction::Rollback),
                update.order
            )
        );
    }
}

#[test]
fn only_a_service_address_is_cached_and_never_that_of_a_task() {
    let services = "a: {image: a, domain: a.example.com}, b: {image: a, domain: b.example.com, endpoint_mode: dnsrr}, \
        c: {image: a, domain: c.example.com, http_protocol: h2c}";
    let text = caddyfile("", services, SERVICE);
    let names = text
        .lines()
        .filter_map(|line| line.strip_prefix("# stable name: "));
    assert_eq!(Vec::from_iter(names), ["a.hive_proxy_network."]);
}

#[test]
fn a_name_that_the_ca_refuses_is_warned_of_with_the_result() {
    let private = "acme_directory: 'https://ca.internal/dir'";
    let staging = "acme_directory: 'https://acme-staging-v02.api.letsencrypt.org/directory'";
    let own_ca = "it gets one from hive-issuer's own CA";
    for (settings, name, expected) in [
        ("", "shop.internal", own_ca),
        (staging, "shop.home.arpa", own_ca),
        (private, "shop.internal", ""),
        (private, "shop.localhost", "no CA can reach"),
        ("certificates: local", "shop.localhost", ""),
        (r#"sites: "wiki.internal {\n}""#, "a.example.com", own_ca),
        (
            r#"sites: "*.example.com {\n}""#,
            "a.example.com",
            "wildcard",
        ),
        (
            r#"sites: "*.example.com {\ntls internal\n}""#,
            "a.example.com",
            "",
        ),
        ("options: 'default_sni {$A}'", "a.example.com", "is ignored"),
        ("options: default_sni a.example.com", "a.example.com", ""),
    ] {
        let service = format!("web: {{image: a, healthcheck: {{}}, domain: {name}}}");
        let text = warnings(settings, &service);
        assert!(
            text.contains(expected) && text.is_empty() == expected.is_empty(),
            "{settings} {name}: {text}"
        );
    }
}

#[test]
fn more_names_than_lets_encrypt_certifies_at_once_are_warned_of() {
    let check = |settings: &str, count: usize, name: &str| {
        let names =
            Vec::from_iter((0..count).map(|number| name.replace('N', &format!("n{number}"))));
        let service = format!(
            "web: {{image: a, healthcheck: {{}}, domain: [{}]}}",
            names.join(", ")
        );
        warnings(settings, &service)
    };
    let text = check("", 100, "N.shop.example.co.uk");
    assert!(
        text.contains("`example.co.uk` has 100 names") && text.contains("169 hours"),
        "{text}"
    );
    assert!(check(r#"sites: "a.example.com {\n}""#, 50, "N.example.com").contains("51 names"));
    for (settings, count, name) in [
        ("", 50, "N.example.com"),
        ("", 60, "N.co.uk"),
        ("", 60, "example.com/N"),
        ("acme_directory: 'https://ca/dir'", 60, "N.example.com"),
    ] {
        assert_eq!(check(settings, count, name), "");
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
        "a".repeat(120 << 10)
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
        (METAL, "", "hive-issuer: {image: a}", "services.yml:2"),
        (
            METAL,
            "",
            "api: {image: a, ports: ['80:80']}",
            "remove it from `ports`",
        ),
        (
            METAL,
            "",
            "api: {image: a, domain: b, caddy: 'header {'}",
            "is never closed",
        ),
        (
            METAL,
            "",
            "api: {image: a, domain: b, caddy: '}'}",
            "closes nothing",
        ),
        (
            METAL,
            "",
            "api: {image: a, domain: b, caddy: 'respond \"a'}",
            "never ends",
        ),
        (
            METAL,
            "",
            "api: {image: a, domain: b, caddy: log}",
            "only request handlers",
        ),
        (
            METAL,
            "",
            "api: {image: a, domain: *.example.com}",
            "in quotes",
        ),
        (METAL, "sites: 'a {'", "", "private.yml:1"),
        (METAL, "sites: \"www.example.com {\\n}\"", "", "also a site"),
        (METAL, "address: '2001:db8::9'", "", "internal_cidr_v6"),
        (
            METAL,
            "address: [10.0.0.98, 10.0.0.99]",
            "",
            "private.yml:1",
        ),
        (METAL, "", &large, "the limit is"),
        (METAL, "email: 'a@b }'", "", "private.yml:1"),
        (METAL, "acme_directory: 'https://{$A}'", "", "private.yml:1"),
        (METAL, "acme_root: ca.pem", "", "lookup("),
        (METAL, "address: 10.0.0", "", "private.yml:1"),
        (
            METAL,
            "",
            "a: {image: a, domain: b, http_protocol: http2}",
            "write `h2c`",
        ),
        (
            METAL,
            "",
            "a: {image: a, domain: b, http_protocol: gRPC}",
            "write `h2c`",
        ),
        (
            METAL,
            "",
            "a: {image: a, domain: b, http_protocol: https}",
            "does not use TLS",
        ),
        (CLOUD, "address: 10.0.0.99", "", "load_balancer"),
    ] {
        let error = read(stage, settings, &format!("{WEB}, {service}")).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
