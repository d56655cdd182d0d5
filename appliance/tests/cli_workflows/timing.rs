//! The measurements of `cargo xtask bench deploy native`.

use std::time::Instant;

use hive_testkit::host::write;

use crate::team::desk::Team;

const REGISTRY: &str = "p-hive2.test:5000";
const HEALTH_CHECK: &str = r#"HEALTHCHECK CMD ["/bin/busybox", "wget", "-qO-", "127.0.0.1"]"#;
/// Namespaces lack IPVS, so clients find the tasks through DNS.
const DEFAULTS: &str = "hive_endpoint_mode: dnsrr\nhive_stop_grace_period: 1s\n";
/// A static BusyBox crashes in `getaddrinfo`.
const CLIENT: &str = r#"while sleep 0.1; do address=$(nslookup -type=a web | sed -n "s/^Address: 10/10/p" | head -1);
    timeout 2 wget -qO/dev/null $address && echo ok || echo failed; done"#;

fn seconds(work: impl FnOnce()) -> f64 {
    let start = Instant::now();
    work();
    start.elapsed().as_secs_f64()
}

fn start() -> Option<Team> {
    let team = crate::jobs::start("number_of_managers: 1", "")?;
    write(
        &team.site("alice").join("inventory/group_vars/services.yml"),
        DEFAULTS,
    );
    let login = format!(
        "docker login -u hive --password-stdin {REGISTRY} <alice/site/.hive/private/registry_password"
    );
    team.stage.sh(0, &login);
    Some(team)
}

#[test]
#[ignore = "suite bench"]
fn releases() {
    let Some(team) = start() else { return };
    let (site, stage) = (team.site("alice"), &team.stage);
    let services = format!(
        "plugin: hive_services
services:
  web: {{image: {{build: web}}, replicas: 2}}
  client: {{image: '{REGISTRY}/box:1', command: [sh, -c, '{CLIENT}'], logging: {{driver: json-file}}}}"
    );
    write(&site.join("inventory/services.yml"), &services);
    let requests = |result: &str| {
        let count = stage.sh(
            0,
            &format!("docker service logs --raw client 2>&1 | grep -c '^{result}' || true"),
        );
        count.parse::<u32>().unwrap()
    };
    let mut rows = Vec::new();
    for (name, check) in [("HEALTHCHECK", HEALTH_CHECK), ("no health check", "")] {
        let dockerfile = format!(
            "FROM {REGISTRY}/box:1\nCMD [\"/bin/busybox\", \"httpd\", \"-fh\", \"/srv\"]\n{check}\nCOPY index.html /srv/\n"
        );
        write(&site.join("web/Dockerfile"), &dockerfile);
        let edit = |text: &str| write(&site.join("web/index.html"), text);
        let build = |image: &str| {
            drop(stage.sh(2, &format!("docker build -qt {REGISTRY}/{image} alice/site/web; docker push -q {REGISTRY}/{image}")))
        };
        let update = |image: &str| {
            drop(stage.sh(
                0,
                &format!(
                    "docker service update -q --with-registry-auth --image {REGISTRY}/{image} plain"
                ),
            ))
        };
        edit("first");
        team.ok("alice", "hive apply --yes --allow-revert");
        build("plain:first");
        stage.sh(0, &format!(
            "docker service create -q --name plain --replicas 2 --endpoint-mode dnsrr --network hive_default_network \
             --stop-grace-period 1s --with-registry-auth {REGISTRY}/plain:first"
        ));
        let before = ["ok", "failed"].map(requests);

        edit("second");
        let hive = seconds(|| drop(team.ok("alice", "hive apply --yes")));
        let plain = seconds(|| {
            build("plain:second");
            update("plain:second");
        });
        rows.push(format!(
            "{name}, edit: {hive:.1} s against {plain:.1} s, ratio {:.2}",
            hive / plain
        ));

        let tag = format!("v{}", rows.len());
        edit(&format!("hive {tag}"));
        build(&format!("image_web:{tag}"));
        let hive = seconds(|| drop(team.ok("alice", &format!("hive deploy web={tag}"))));
        edit(&format!("plain {tag}"));
        build(&format!("plain:{tag}"));
        let plain = seconds(|| update(&format!("plain:{tag}")));
        rows.push(format!(
            "{name}, new tag: {hive:.1} s against {plain:.1} s, ratio {:.2}",
            hive / plain
        ));

        let [ok, failed] = [requests("ok") - before[0], requests("failed") - before[1]];
        assert!(ok > 0);
        rows.push(format!(
            "{name}, hive's service: {failed} of {} requests failed",
            ok + failed
        ));
        stage.sh(0, "docker service rm plain");
    }
    println!("\n{}", rows.join("\n"));
}

const COMMANDS: [&str; 16] = [
    "check",
    "inventory",
    "plan",
    "apply --yes",
    "deploy-services",
    "deploy s0=2 --no-snapshot",
    "status",
    "ps",
    "logs --tail 1 s0",
    "history",
    "volumes",
    "job ls",
    "images ls",
    "secret ls",
    "backup list",
    "lock --outdated",
];

#[test]
#[ignore = "suite bench"]
fn commands() {
    let Some(team) = start() else { return };
    let columns = [20, 200].map(|count| {
        let mut services = String::from("plugin: hive_services\nservices:\n");
        for number in 0..count {
            services += &format!("  s{number}: {{image: '{{{{ hive_registry }}}}/box:1', command: [sh], replicas: 0, environment: {{N: '{number}'}}}}\n");
        }
        write(&team.site("alice").join("inventory/services.yml"), &services);
        team.ok("alice", "hive apply --yes --allow-revert");
        COMMANDS.map(|command| seconds(|| drop(team.ok("alice", &format!("hive {command}")))))
    });
    println!("\nseconds with 20 and 200 services");
    for ((command, small), large) in COMMANDS.iter().zip(columns[0]).zip(columns[1]) {
        println!("{command:28}{small:6.2}{large:7.2}{:7.1}", large / small);
    }
}
