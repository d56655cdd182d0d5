//! `domain`, with the proxy's image from the lock and certificates from Pebble.
//!
//! Namespaces have neither DRBD nor IPVS, so the proxy stays on one host and finds tasks by DNS. The suite `https`
//! covers the mirrored volume, the virtual IP and Swarm's load balancer.

use std::fs;

use crate::stage::stdout;
use crate::team::desk::{Team, assert_has};

const PEBBLE: &str = r#"{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000",
    "certificate": "/acme_pem", "privateKey": "/acme_key", "httpPort": 80, "tlsPort": 443}}"#;
const SETTINGS: &str = r#"hive_no_mirrored_device: true
hive_https: {acme_directory: "https://acme:14000/dir", acme_root: "{{ lookup('file', hive_root_dir ~ '/acme.pem') }}"}
"#;
const API: &str = "  api:
    <<: *web
    replicas: 1
    environment: {VERSION: api}
    domain: [www.example.com/api, api.example.com/v1, elsewhere.example.com]
    caddy: uri strip_prefix /v1
";
const FUNCTIONS: &str = r#"address=10.77.0.4
    get() { url=https://$1; shift; curl -sS --cacert root.pem --connect-to ::$address: "$@" $url; }
    under() { python3 load.py $address "$@"; }
    certificate() {
        openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=$1 -addext "subjectAltName=DNS:$2" -keyout $1.key -out $1.pem 2>/dev/null
    }"#;

struct Site(Team);

impl Site {
    fn start() -> Option<Self> {
        let site = Self(Team::without_services("number_of_managers: 1")?);
        let root = site.0.site("alice");
        site.run("mkdir inventory/host_vars; certificate acme acme");
        for (name, content) in [
            ("inventory/services.yml", include_str!("services.yml")),
            ("inventory/group_vars/all.yml", SETTINGS),
            (
                "inventory/group_vars/services.yml",
                "hive_endpoint_mode: dnsrr\nhive_update_config: {monitor: 1s}\n",
            ),
            ("app.py", include_str!("app.py")),
            ("load.py", include_str!("load.py")),
            ("pebble.json", PEBBLE),
            ("api.yml", API),
        ] {
            fs::write(root.join(name), content).unwrap();
        }
        // This fills the cache, so that the rest needs no route out. It would also fetch the image of `web`.
        let cache = concat!(env!("CARGO_TARGET_TMPDIR"), "/domains");
        site.run(&format!(
            "mkdir -p '{cache}'; rm -rf ~/.cache; ln -s '{cache}' ~/.cache
            echo 'hive_image: {{packages: [pebble, python3]}}' >inventory/host_vars/web.yml"
        ));
        let mut bundle = site.0.stage.command("bundle create ../site.bundle");
        stdout(
            bundle
                .current_dir(root)
                .env("XDG_CACHE_HOME", cache)
                .output()
                .unwrap(),
        );
        site.run("rm inventory/host_vars/web.yml; hive check; hive build-images; hive deploy-services -l acme; hive apply --yes
            get acme:15000/roots/0 --cacert acme.pem -o root.pem");
        Some(site)
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        let output = self.0.ok("alice", &format!("{FUNCTIONS}\n{script}"));
        println!("{output}");
        output
    }

    fn serial(&self) -> String {
        self.run("get www.example.com --retry 30 --retry-delay 1 --retry-all-errors -w '\\n%{certs}' 2>&1 | grep -m1 '^Serial Number'")
    }

    fn container(&self) -> String {
        self.0.stage.sh(0, "docker ps -qf name=hive-proxy")
    }
}

#[test]
#[ignore = "suite domains"]
fn routes_and_releases_fail_no_request() {
    let Some(site) = Site::start() else { return };
    let serial = site.serial();
    let page = site.run("get www.example.com/a -H X-Forwarded-For:203.0.113.1");
    assert!(page.starts_with("v0 /a ") && !page.contains("203.0.113.1"));
    assert_eq!(
        site.run("curl -s --connect-to ::$address: -w '%{redirect_url}' http://www.example.com/a"),
        "https://www.example.com/a"
    );
    add_routes(&site);
    repeat_interrupted_changes(&site);
    release(&site);
    assert_eq!(site.serial(), serial);
    use_own_certificate(&site);
}

fn add_routes(site: &Site) {
    let container = site.container();
    let output = site.run("under new,slow,websocket 'cat api.yml >>inventory/services.yml; hive apply --yes; sleep 7'");
    assert_has(&output, &["elsewhere.example.com has no certificate yet"]);
    assert_has(
        &site.run("hive logs hive-proxy | grep error"),
        &["elsewhere.example.com"],
    );
    for (url, start) in [
        ("www.example.com/api", "api /api "),
        ("www.example.com/api/a", "api /api/a "),
        ("www.example.com/apiary", "v0 /apiary "),
        ("api.example.com/v1/a", "api /a "),
        ("api.example.com/a", "404"),
    ] {
        assert!(
            site.run(&format!("get {url} -w '%{{http_code}}'"))
                .starts_with(start),
            "{url}"
        );
    }
    site.run(
        "sed -i 's/, elsewhere.example.com//; s/caddy: uri/caddy: urri/' inventory/services.yml",
    );
    site.0
        .fails("alice", "hive apply --yes", "unrecognized directive: urri");
    assert!(
        !site
            .0
            .inspect("hive-proxy", "{{.Spec.Labels}}")
            .contains("urri")
    );
    site.0
        .fails("alice", "hive rollback hive-proxy", "hive apply");
    site.run("sed -i s/urri/uri/ inventory/services.yml; hive apply --yes; hive plan");
    site.0.stage.wait_until(0, "[ $(pgrep -cx caddy) = 1 ]");
    assert_eq!(site.container(), container);
}

/// A deployment that stops after updating the label leaves a task with other routes.
fn repeat_interrupted_changes(site: &Site) {
    let (stage, container) = (&site.0.stage, site.container());
    // The container's environment still has the first routes.
    let outdate = format!("docker exec {container} bash /proxy.sh load");
    stage.sh(0, &outdate);
    let (status, plan) = site.0.run("alice", "hive plan");
    assert!(
        status == 100 && plan.contains("p-hive0 has outdated routes"),
        "{plan}"
    );
    site.run("hive apply --yes; get www.example.com/api | grep ^api");
    // Swarm replaces a task whose Caddy hangs, and the new one has the label's routes.
    stage.sh(0, &format!("{outdate}; docker exec {container} sh -c 'kill -STOP $(cat $(ls -t /run/hive-proxy/*/pid | head -n 1))'"));
    stage.wait_until(
        0,
        "docker service ps --no-trunc hive-proxy | grep unhealthy",
    );
    site.serial();
    site.run("get www.example.com/api | grep ^api");
}

fn release(site: &Site) {
    let output = site.run(r#"under new,kept,slow 'release() {
            sed -i "s/VERSION: \(v[0-9]*\|broken\)/VERSION: $1/" inventory/services.yml; hive deploy-services
        }
        for version in $(seq 10); do release v$version; done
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

fn use_own_certificate(site: &Site) {
    site.run("sed -i 's/^hive_https.*/hive_https: {certificates: secret}/' inventory/group_vars/all.yml; certificate root '*.example.com'");
    let (status, output) = site.0.run("alice", "hive apply --yes");
    assert!(
        status != 0 && output.contains("hive secret set https_key"),
        "{output}"
    );
    site.run("hive secret set https_certificate <root.pem; hive secret set https_key <root.key");
    let remove = "hive deploy-services -D -l hive-proxy";
    site.0.fails("alice", "hive apply --yes", remove);
    site.run(&format!("{remove} --yes; hive apply --yes; for address in 10.77.0.4 10.77.0.5; do get www.example.com | grep ^v10; done"));

    site.0.stage.set_reachable("p-hive1", false);
    site.0.stage.wait_until(0, "docker node ls | grep Down");
    site.run("sed -i s,com/api,com/new, inventory/services.yml; hive deploy-services; get www.example.com/new | grep ^api");
    site.0.stage.set_reachable("p-hive1", true);
    site.run("address=10.77.0.5; for try in $(seq 120); do get www.example.com/new -m 5 | grep ^api && exit; sleep 1; done; false");
}
