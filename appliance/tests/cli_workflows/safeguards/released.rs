//! Services that release 0.5.0 has deployed keep their tasks under the new CLI.

use std::fs;

use hive_testkit::released::released_cli;

const SERVICES: &str = "secrets:
  token: {generate: {length: 20}}
configs:
  motd: {content: hello}
networks:
  back: {}
services:
  simple: {image: 'IMAGE:1'}
  whole:
    image: 'IMAGE:1'
    replicas: 2
    environment: {B: two, A: one}
    labels: {team: a}
    hosts: {z.test: 10.0.0.9, a.test: 10.0.0.8}
    dns: [10.0.0.53]
    cap_add: [NET_ADMIN, CHOWN]
    ulimits: {nofile: 2048}
    mem_limit: 64M
    networks: [{name: back, aliases: [www]}]
    secrets: [token]
    configs: [motd]
    healthcheck: {test: [CMD, sh, -c, exit], start_interval: 1s}
    volumes: [{type: tmpfs, target: /scratch}, {source: /tmp, target: /host, readonly: true}]
    jobs: {nightly: {command: [sh, -c, exit], schedule: '0 3 * * *'}}
  data:
    image: 'IMAGE:1'
    volumes: [{source: rows, target: /data, type: volume}]
stacks:
  shop:
    file: app.yml
    volumes: {cache: local}
    services:
      changed:
        replicas: 2
        environment: {B: site, C: site}
        labels: {team: b}
        hosts: {a.test: 10.0.0.7}
        cap_add: [SYS_TIME]
        mem_limit: 96M
        networks: [back]
        secrets: [token]
        healthcheck: {retries: 7}
        restart_config: {max_attempts: 5}
        update_config: {order: start-first}
        placement: {constraints: [node.platform.os == linux]}
        volumes: [{type: tmpfs, target: /more}]
";
const COMPOSE: &str = "x-box: &box
  image: IMAGE:1
  command: [sh, -c, sleep 1d]
  stop_grace_period: 1s
  deploy: {endpoint_mode: dnsrr, update_config: {monitor: 1s}}
x-full: &full
  <<: *box
  hostname: inner
  environment: [B=file, A=file, UNSET]
  labels: {of: container}
  extra_hosts: ['z.test:10.0.0.9', 'a.test:10.0.0.8', 'a.test:10.0.0.6']
  dns_search: [example.test]
  cap_add: [NET_ADMIN]
  cap_drop: [MKNOD]
  group_add: ['7']
  init: true
  tty: true
  stop_signal: SIGINT
  ulimits: {nofile: {soft: 1024, hard: 2048}}
  logging: {driver: json-file, options: {max-size: 1m}}
  networks: {default: {aliases: [z, a]}}
  secrets: [second, {source: first, target: one, mode: 0400}]
  configs: [page]
  healthcheck: {test: [CMD, sh, -c, exit], interval: 1s, start_period: 5s}
  tmpfs: ['/scratch:size=1m']
  volumes: [{type: volume, source: cache, target: /cache, volume: {nocopy: true}}, '/tmp:/host:ro']
  deploy:
    endpoint_mode: dnsrr
    labels: {hive.local-data: 'true'}
    update_config: {monitor: 1s, parallelism: 2}
    restart_policy: {delay: 1s}
    placement: {constraints: [node.hostname != p-hive2], preferences: [{spread: node.labels.zone}]}
    resources: {limits: {memory: 64M, pids: 50}, reservations: {cpus: '0.01'}}
services:
  plain: *box
  full: *full
  changed: *full
  unchecked: {<<: *box, healthcheck: {disable: true}, deploy: {mode: global, endpoint_mode: dnsrr, resources: {}}}
volumes: {cache: {}}
secrets: {first: {file: first.txt}, second: {file: first.txt}}
configs: {page: {content: hello}}
";

#[test]
#[ignore = "suite safeguards"]
fn the_services_of_the_last_release_do_not_restart() {
    let Some(team) = crate::jobs::start("number_of_managers: 1", SERVICES) else {
        return;
    };
    let compose = COMPOSE.replace("IMAGE", "p-hive2.test:5000/box");
    fs::write(team.site("alice").join("app.yml"), compose).unwrap();
    let stack = "stack deploy --with-registry-auth app.yml outside";
    let old = released_cli().display().to_string();
    team.ok(
        "alice",
        &format!("echo x >first.txt; {old} deploy-services; {old} {stack}"),
    );
    let tasks = || {
        team.stage
            .sh(0, "docker service ps -q $(docker service ls -q) | sort")
    };
    let before = tasks();

    let plan = team.ok("alice", "hive deploy-services --plan");
    let changes = Vec::from_iter(
        plan.lines()
            .filter(|line| line.starts_with(['~', '+', '-', '!'])),
    );
    assert!(changes.len() == 1 && plan.contains("data_host"), "{plan}");
    assert!(
        team.ok("alice", &format!("hive {stack}"))
            .contains("4 services unchanged")
    );
    team.ok("alice", "hive apply --yes");
    // Nor does a change that needs no new task, whatever the order in which the last release wrote its lists.
    team.ok(
        "alice",
        "sed -i 's/team: [ab]/team: c/' inventory/services.yml; hive apply --yes",
    );
    assert_eq!(tasks(), before);
}
