//! Changes of routes and services on a running site.

use super::{ACME, Site};
use crate::team::desk::assert_has;

const API: &str = "  api:
    <<: *web
    replicas: 1
    environment: {VERSION: api}
    domain: [www.example.com/api, api.example.com/v1]
    caddy: uri strip_prefix /v1
";

#[test]
#[ignore = "suite domains"]
fn routes_and_releases_fail_no_request() {
    let Some(site) = Site::new(ACME) else { return };
    site.deploy();
    let serial = site.run("serial www.example.com");
    let page = site.run("get www.example.com/a -H X-Forwarded-For:203.0.113.1");
    assert!(page.starts_with("v0 /a ") && !page.contains("203.0.113.1"));
    assert_eq!(
        site.run("curl -s --connect-to ::$address: -w '%{redirect_url}' http://www.example.com/a"),
        "https://www.example.com/a"
    );
    let container = site.container("hive-proxy");
    add_routes(&site);
    refuse_mistakes(&site);
    repeat_interrupted_change(&site);
    assert_eq!(site.container("hive-proxy"), container);
    survive_restart_with_rejected_label(&site);
    release(&site);
    assert_eq!(site.run("serial www.example.com"), serial);
    use_own_certificate(&site);
}

fn add_routes(site: &Site) {
    site.add(API);
    site.run("under slow,websocket 'hive apply --yes; sleep 7'");
    for (url, start) in [
        ("www.example.com/api", "api /api "),
        ("www.example.com/api/a", "api /api/a "),
        ("www.example.com/apiary", "v0 /apiary "),
        ("api.example.com/v1/a", "api /a "),
        ("api.example.com/a", "404"),
    ] {
        let response = site.run(&format!("get {url} -w '%{{http_code}}'"));
        assert!(response.starts_with(start), "{url}");
    }
}

fn refuse_mistakes(site: &Site) {
    site.run("sed -i 's/caddy: uri/caddy: urri/' inventory/services.yml");
    let output = site
        .0
        .fails("alice", "hive apply --yes", "unrecognized directive: urri");
    assert_has(&output, &["`hive caddyfile`"]);
    // Caddy names the end of the service's block.
    let (_, place) = output.split_once("at Caddyfile:").unwrap();
    let line = place.split(',').next().unwrap();
    site.run(&format!(
        "hive caddyfile 2>/dev/null | head -n {line} | tail -n 4 | grep urri"
    ));
    site.run("sed -i s/urri/uri/ inventory/services.yml");

    // Only a start shows that the address does not exist.
    site.configure(&format!(
        "{ACME}, sites: \"http://:81 {{\\nbind 192.0.2.1\\n}}\""
    ));
    site.0.fails(
        "alice",
        "hive apply --yes",
        "cannot assign requested address",
    );
    site.configure(ACME);
    site.0
        .fails("alice", "hive rollback hive-proxy", "hive apply");
    site.run("hive plan");
}

/// A deployment that stops after updating the label leaves a task with other routes.
fn repeat_interrupted_change(site: &Site) {
    // The container's environment still has the first routes.
    site.exec("hive-proxy", "hive-proxy proxy load");
    let (status, plan) = site.0.run("alice", "hive plan");
    assert!(
        status == 100 && plan.contains("p-hive0 has outdated routes"),
        "{plan}"
    );
    site.run("hive apply --yes; get www.example.com/api | grep ^api");
}

/// Swarm replaces a task whose Caddy hangs. The new one falls back to the configuration that worked.
fn survive_restart_with_rejected_label(site: &Site) {
    let stage = &site.0.stage;
    stage.sh(
        0,
        "docker service update -d --label-add hive.proxy.caddyfile='a { b' hive-proxy",
    );
    site.exec("hive-proxy", "kill -STOP $(cat /run/hive-proxy/pid)");
    stage.wait_until(
        0,
        "docker service ps --no-trunc hive-proxy | grep unhealthy",
    );
    site.run("eventually 'get www.example.com/api -m 5 | grep ^api'; hive apply --yes; hive plan");
}

/// Each kind of connection to the service gets ten updates and a broken release.
fn release(site: &Site) {
    for protocol in ["http1", "http1-keepalive"] {
        site.run(&format!(
            "sed -i '/http_protocol/d; s/^    http_port.*/&\\n    http_protocol: {protocol}/; s/VERSION: v10/VERSION: v0/' inventory/services.yml
            hive deploy-services"
        ));
        let output = site.run(r#"under new,kept,slow 'release() {
                sed -i "s/VERSION: \(v[0-9]*\|broken\)/VERSION: $1/" inventory/services.yml; hive deploy-services
            }
            sleep 1; for version in $(seq 10); do release v$version; done
            release broken || echo "status $?"; release v10'"#);
        assert_has(
            &output,
            &[
                "rolled back",
                "status 1",
                "new: 11 versions",
                "kept: 11 versions",
            ],
        );
    }
}

fn use_own_certificate(site: &Site) {
    site.configure("certificates: secret");
    site.run("certificate root '*.example.com'; certificate other www.example.com");
    site.0
        .fails("alice", "hive apply --yes", "hive secret set https_key");
    site.run("hive secret set https_certificate <other.pem; hive secret set https_key <root.key");
    for command in ["hive check", "hive apply --yes"] {
        let (status, output) = site.0.run("alice", command);
        assert!(
            status != 0 && output.contains("is not the key of the first certificate"),
            "{output}"
        );
    }
    let uncovered = "https_certificate does not cover api.example.com";
    assert_has(
        &site.run("hive secret set https_key <other.key; hive check"),
        &[uncovered],
    );
    assert_has(&site.run("hive apply --yes --prune"), &[uncovered]);
    site.run(&format!("eventually 'hive status | grep \"{uncovered}\"'"));
    site.run("hive secret set https_certificate <root.pem; hive secret set https_key <root.key; hive apply --yes
        for address in 10.77.0.4 10.77.0.5; do get api.example.com/v1 | grep ^api; done");

    site.0.stage.set_reachable("p-hive1", false);
    site.0.stage.wait_until(0, "docker node ls | grep Down");
    site.run("sed -i s,com/api,com/new, inventory/services.yml; hive deploy-services; get www.example.com/new | grep ^api");
    site.0.stage.set_reachable("p-hive1", true);
    site.run("address=10.77.0.5; eventually 'get www.example.com/new -m 5 | grep ^api'");
}
