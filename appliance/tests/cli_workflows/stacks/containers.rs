//! What a container sees of its definition, and of the names of others.

use super::{APPLY, Site, Tool};
use crate::team::desk::assert_has;

const SETTINGS: &str = r#"include: [empty.yml]
services:
  all:
    BOX
    user: "1000:1001"
    group_add: ["7"]
    working_dir: /tmp
    read_only: true
    env_file: vars.env
    environment: {SEEN_A: "{{ a }} $$b", SEEN_B: 1.10, SEEN_C: "${FROM_DOTENV}"}
    cap_drop: [ALL]
    cap_add: [NET_RAW]
    security_opt: ["no-new-privileges:true", seccomp=unconfined, "label:disable"]
    sysctls: {net.core.somaxconn: 999}
    ulimits: {nproc: {soft: 9000, hard: 10000}}
    extra_hosts: ["elsewhere:192.0.2.7"]
    dns_search: [example.test]
    shm_size: 3m
    tmpfs: ["/scratch:size=2m,mode=1777"]
    volumes: ["./conf:/conf:ro", "cache:/cache:roz"]
  cleared:
    BOX
    image: IMAGE:entry
    entrypoint: []
  pulled:
    BOX
    pull_policy: always
    build: source
  files:
    BOX
    container_name: file-server
    command: [sh, -c, "echo ok >/tmp/index.html; own=$$(ping -c1 files | grep -om1 '[0-9][0-9.]*' | head -1); exec httpd -f -p $$own:5000 -h /tmp"]
    healthcheck: {test: "wget -qO- http://files:5000/", interval: 1s}
  renamed:
    BOX
    hostname: other
    container_name: third
    command: [sh, -c, "echo ok >/tmp/index.html; exec httpd -f -h /tmp"]
    healthcheck: {test: "wget -qO- http://renamed/ && wget -qO- third:80", interval: 1s}
  queue:
    BOX
    command: [sh, -c, "mkdir -p /data/node-$$(uname -n); exec sleep 1d"]
    volumes: ["queue:/data"]
volumes: {cache: {}, queue: {}}
"#;
const OBSERVATIONS: &str = "id; pwd; env | grep ^SEEN_ | sort; tr '\\0' ' ' </proc/1/cmdline; echo; grep processes /proc/1/limits
    grep -E '^(CapBnd|NoNewPrivs|Seccomp):' /proc/1/status; cat /proc/sys/net/core/somaxconn /conf/*
    grep elsewhere /etc/hosts; grep ^search /etc/resolv.conf; df -k /dev/shm /scratch | awk '{print $2, $6}'
    awk '$2 ~ /^.(cache|scratch)?$/ {print $2, substr($4, 1, 2)}' /proc/mounts | sort";

#[test]
#[ignore = "suite stacks"]
fn containers_get_the_same_settings_and_find_themselves() {
    let Some(site) = Site::start() else { return };
    site.file("app", SETTINGS);
    for (name, content) in [
        ("empty.yml", "# Add your own services here.\n"),
        (
            ".env",
            "COMPOSE_FILE=compose.yml:more.yml\nFROM_DOTENV='x y'\n",
        ),
        (
            "more.yml",
            "services: {all: {environment: {SEEN_D: second file}}}\n",
        ),
        ("vars.env", "SEEN_E=\"quoted\" # comment\n"),
        ("conf/a", "shipped\n"),
        ("source/Dockerfile", "FROM scratch\nCOPY absent /\n"),
    ] {
        site.write(&format!("app/{name}"), content);
    }
    site.inventory("stacks: {app: {file: app}}");
    site.compose("app", "up -d --wait");
    site.ok(APPLY);
    assert_has(&site.ok("hive plan"), &["matches the site"]);

    let seen = site.observe("app", "all", OBSERVATIONS);
    assert_has(
        &seen,
        &[
            "SEEN_A={{ a }} $b",
            "SEEN_D=second file",
            "NoNewPrivs:\t1",
            "Seccomp:\t0",
            "/cache rw",
            "shipped",
        ],
    );
    for service in ["cleared", "pulled"] {
        assert_has(
            &site.observe("app", service, "cat /proc/1/cmdline"),
            &["sleep"],
        );
    }
    let fetch = "for host in files:5000 file-server:5000 renamed other third; do wget -qO- http://$host/; done | xargs";
    assert_eq!(site.observe("app", "queue", fetch), "ok ok ok ok ok");
    assert_eq!(site.observe("app", "renamed", "uname -n"), "other");
    site.restart("app", "queue");
    assert_eq!(
        site.observe("app", "queue", "sleep 1; ls /data | wc -l"),
        "1"
    );
}

/// `common` has the role of the proxy's network, and is searched before `wiki_default` too.
#[test]
#[ignore = "suite stacks"]
fn no_name_of_one_stack_resolves_to_another() {
    let Some(site) = Site::start() else { return };
    let server = |text: &str| {
        format!("command: [sh, -c, 'echo {text} >/tmp/index.html; exec httpd -f -h /tmp']")
    };
    site.file(
        "budget",
        &format!(
            "services:\n  web: {{BOX, hostname: app, {}}}\n  cron: {{BOX}}\n",
            server("budget")
        ),
    );
    site.file(
        "wiki",
        &format!(
            "services:\n  app: {{BOX, {}}}\n  front: {{BOX}}\n",
            server("wiki")
        ),
    );
    let stacks = "networks: {common: {}}
stacks:
  budget: {file: budget, services: {web: {networks: [common]}}}
  wiki: {file: wiki, services: {front: {networks: [common]}}}
";
    site.inventory(stacks);
    site.ok(APPLY);
    for (stack, client) in [("budget", "cron"), ("wiki", "front")] {
        site.compose(stack, "up -d --wait");
        assert_eq!(site.observe(stack, client, "wget -qO- http://app/"), stack);
    }

    let with_service = |name: &str| {
        let service = format!(
            "{name}: {{image: 'IMAGE:plain', networks: [common], {}}}",
            server("inventory")
        );
        site.inventory(&format!("{stacks}services: {{{service}}}"));
    };
    with_service("app");
    for command in ["hive check", APPLY] {
        site.fails(
            command,
            "`app` may resolve to service app on common instead of wiki_app",
        );
    }
    with_service("renamed");
    site.ok(&format!("hive check; {APPLY}"));
    assert_eq!(
        site.exec(Tool::Hive, "wiki", "front", "wget -qO- http://app/"),
        "wiki"
    );
}
