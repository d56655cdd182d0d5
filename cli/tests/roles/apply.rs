//! `hive plan` and `hive apply` with real engines, ssh, Ansible and a registry.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Instant;

use hive_testkit::wait;
use serde_json::Value;

use super::stage::{Stage, sh};

const SERVICES: &str = "
  web:
    image: {build: web}
    replicas: 1
    command: [sleep, '1000']
    environment: {MODE: first}
    initialize_roles: [count]
    secrets: [token]
    configs: [motd]
  db:
    image: base
    command: [sleep, '1000']
    volumes: [{source: data, target: /data, type: volume, driver: local}]
secrets:
  token: {external: true}
configs:
  motd: {content: hello}
";
const APPLY: &[&str] = &["apply", "--yes"];

#[test]
#[ignore = "suite apply"]
fn apply_converges_from_an_empty_swarm_and_after_each_edit() {
    let Some(stage) = start() else {
        return;
    };
    from_empty(&stage);
    edits(&stage);
    manual_changes(&stage);
    interrupted(&stage);
    crash_loop_and_prune(&stage);
    repository_host_off(&stage);
    stack_secret(&stage);
}

/// The steps of `docs/guide/recover/volumes.md` that follow `hive volumes adopt`, which needs DRBD.
#[test]
#[ignore = "suite apply"]
fn apply_redeploys_after_the_swarm_is_lost() {
    let Some(stage) = start() else {
        return;
    };
    let lose_swarm = || {
        let script = "docker swarm leave --force; until [ -z \"$(docker ps -q)\" ]; do sleep 1; done; \
            docker swarm init --advertise-addr 192.0.2.10";
        sh(&stage.node, script);
    };
    set_secret(&stage, "first");
    stage.hive(0, APPLY);
    exec(&stage, "db", "touch /data/kept");

    lose_swarm();
    stage.hive(0, APPLY);
    exec(&stage, "db", "ls /data/kept");
    assert_eq!(
        exec(&stage, "web", "cat /initialized /run/secrets/token"),
        "x\nfirst"
    );

    // The guide's way to skip `initialize_roles`.
    lose_swarm();
    stage.hive(0, &["deploy-services"]);
    stage.hive(0, APPLY);
    exec(&stage, "web", "test ! -e /initialized");
    assert_eq!(changes(&stage, 0, &[]), [""; 0]);
}

pub fn add_host_programs(stage: &Stage) {
    for (name, script) in [
        ("hived", include_str!("hived.sh")),
        ("sudo", "#!/bin/sh\nshift\nexec \"$@\"\n"),
    ] {
        let path = stage.directory().join("host-bin").join(name);
        fs::write(&path, script).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
}

fn start() -> Option<Stage> {
    let stage = super::sites::start(SERVICES)?;
    add_host_programs(&stage);
    fs::remove_file(stage.path("inventory/host_vars/image_web.yml")).unwrap();
    stage.hive(0, &["set", "zabbix", "false"]);
    stage.write(
        "inventory/group_vars/all/fast.yml",
        "hive_update_config: {monitor: 1s}",
    );
    stage.write("web/Dockerfile", "FROM base\nRUN echo one > /version");
    stage.write(
        "roles/count/tasks/main.yml",
        "- raw: echo x >> /initialized",
    );
    Some(stage)
}

/// `ACTION KIND NAME` of each change, without the hashes of secrets and configs.
#[track_caller]
fn changes(stage: &Stage, status: i32, options: &[&str]) -> Vec<String> {
    let output = stage.hive(status, &[&["plan", "--json"], options].concat());
    let plan: Value = serde_json::Deserializer::from_str(&output)
        .into_iter()
        .next()
        .unwrap()
        .unwrap();
    let line = |change: &Value| {
        let [action, kind, name] =
            ["action", "kind", "name"].map(|key| change[key].as_str().unwrap());
        format!("{action} {kind} {}", name.split('-').next().unwrap())
    };
    plan["plan"]["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(line)
        .collect()
}

/// Checks the plan, applies it, and checks that nothing is left.
#[track_caller]
fn converge(stage: &Stage, expected: &[&str]) -> String {
    assert_eq!(changes(stage, 100, &[]), expected);
    let output = stage.hive(0, APPLY);
    assert_eq!(changes(stage, 0, &[]), [""; 0]);
    output
}

fn edit(stage: &Stage, from: &str, to: &str) {
    let text = fs::read_to_string(stage.path("inventory/services.yml")).unwrap();
    assert!(text.contains(from), "{from}");
    stage.write("inventory/services.yml", &text.replacen(from, to, 1));
}

fn exec(stage: &Stage, service: &str, command: &str) -> String {
    sh(
        &stage.node,
        &format!(
            "docker exec $(docker ps -q -f label=com.docker.swarm.service.name={service}) {command}"
        ),
    )
}

fn set_secret(stage: &Stage, value: &str) {
    stage.run(
        0,
        &[
            "sh",
            "-c",
            &format!("printf {value} | \"$0\" secret set token"),
            env!("CARGO_BIN_EXE_hive"),
        ],
    );
}

fn from_empty(stage: &Stage) {
    assert!(stage.hive(1, APPLY).contains("hive secret set token"));
    set_secret(stage, "first");
    converge(
        stage,
        &[
            "update host_settings private",
            "build container_image web",
            "create volume data",
            "create network hive_default_network",
            "create secret token",
            "create config motd",
            "create service db",
            "create service web",
            "initialize service web",
        ],
    );
    assert_eq!(
        exec(stage, "web", "cat /version /initialized /run/secrets/token"),
        "one\nx\nfirst"
    );
    exec(stage, "db", "touch /data/kept");

    let seconds = |args: &[&str]| {
        let start = Instant::now();
        let output = stage.hive(0, args);
        (start.elapsed().as_secs_f64(), output)
    };
    // Needs no confirmation, and runs no phase.
    let (idle, output) = seconds(&["apply"]);
    assert!(output.contains("matches the site") && !output.contains("PHASE"));
    let baseline = seconds(&["status"]).0 + seconds(&["deploy-services", "--plan"]).0;
    println!("idle apply: {idle:.2} s; status and deploy-services --plan: {baseline:.2} s");
    assert!(
        !stage
            .hive(0, &["all", "-S", "initialize-services"])
            .contains("skipping")
    );
}

fn edits(stage: &Stage) {
    edit(stage, "MODE: first", "MODE: second");
    assert!(
        stage
            .hive(1, &["all"])
            .contains("inputs changed: deploy-services (service web)")
    );
    assert!(!converge(stage, &["update service web"]).contains("initialize"));
    assert_eq!(
        exec(stage, "web", "sh -c 'echo $MODE; ! ls /initialized 2>&-'"),
        "second"
    );

    set_secret(stage, "second");
    edit(stage, "content: hello", "content: bye");
    converge(
        stage,
        &[
            "create secret token",
            "create config motd",
            "update service web",
        ],
    );
    assert_eq!(
        exec(stage, "web", "cat /run/secrets/token /motd"),
        "secondbye"
    );

    stage.write("web/Dockerfile", "FROM base\nRUN echo two > /version");
    converge(stage, &["build container_image web"]);
    assert_eq!(exec(stage, "web", "cat /version"), "two");

    stage.write("web/Dockerfile", "FROM base\nRUN echo three > /version");
    stage.hive(0, &["build-images"]);
    converge(stage, &["update service web"]);
    assert_eq!(exec(stage, "web", "cat /version"), "three");

    edit(
        stage,
        "secrets:\n  token",
        "networks:\n  back: {}\nsecrets:\n  token",
    );
    edit(
        stage,
        "driver: local}]",
        "driver: local}, {source: more, target: /more, type: volume, driver: local}]",
    );
    assert!(
        changes(stage, 100, &[])
            .starts_with(&["create volume more".into(), "create network back".into()])
    );
    stage.hive(0, APPLY);
    exec(stage, "db", "ls /data/kept /more");

    edit(
        stage,
        "    image: base\n",
        "    image: base\n    backup_scripts: [{name: all, directory: /data}]\n",
    );
    converge(stage, &["update backup_settings private"]);
    assert!(
        fs::read_to_string(stage.directory().join("host-bin/configuration"))
            .unwrap()
            .contains("/data")
    );

    stage.write(
        "inventory/group_vars/all/user.yml",
        "hive_registry_port: 5000",
    );
    converge(stage, &["update host_settings private"]);
}

fn manual_changes(stage: &Stage) {
    sh(
        &stage.node,
        "docker service update -d --label-add by=hand db",
    );
    converge(stage, &["update service db"]);
    sh(&stage.node, "docker service rm db");
    converge(stage, &["create service db"]);
    exec(stage, "db", "ls /data/kept");

    // A replaced host has no images.
    let remove = "docker service scale -d web=0; until [ -z \"$(docker ps -q -f name=web)\" ]; do sleep 1; done; \
        docker container prune -f; docker image prune -af";
    sh(&stage.node, remove);
    converge(stage, &["update service web", "pull service_image web"]);
}

/// Stops `apply` after it has created a service, and before it initializes it.
fn interrupted(stage: &Stage) {
    let script = "\"$0\" apply --yes > log 2>&1 & until grep -q \"service $2 created\" log; do sleep 0.05; done; kill -$1 $!; wait $!";
    for (name, signal, status) in [("term", "TERM", 143), ("kill", "KILL", 137)] {
        edit(
            stage,
            "  db:\n",
            &format!(
                "  {name}: {{image: base, command: [sleep, '1000'], initialize_roles: [count]}}\n  db:\n"
            ),
        );
        stage.run(
            status,
            &["sh", "-c", script, env!("CARGO_BIN_EXE_hive"), signal, name],
        );
        assert!(changes(stage, 100, &[]).contains(&format!("initialize service {name}")));
        stage.hive(0, APPLY);
        assert_eq!(changes(stage, 0, &[]), [""; 0]);
    }
    for name in ["term", "kill"] {
        assert_eq!(exec(stage, name, "cat /initialized"), "x");
    }
}

fn crash_loop_and_prune(stage: &Stage) {
    let crash = "  crash: {image: base, command: [sh, -c, 'exit 3']}\n";
    edit(stage, "  db:\n", &format!("{crash}  db:\n"));
    assert!(
        stage
            .hive(1, &["apply", "--yes", "--timeout", "8"])
            .contains("1 of 1 services failed to start")
    );
    assert!(
        stage
            .hive(1, &["all", "-S", "deploy-services", "--timeout", "8"])
            .contains("failed to start")
    );
    wait("the crash to be listed", || {
        stage
            .hive(0, &["status"])
            .contains("problem: service crash runs 0 of 1 replicas: ")
            .then_some(())
    });
    wait("the crash in JSON", || {
        stage
            .hive(0, &["status", "--json"])
            .contains("\"service\": \"crash\"")
            .then_some(())
    });

    edit(stage, crash, "");
    assert!(
        stage
            .hive(0, APPLY)
            .contains("service crash is no longer in the inventory and is kept; --prune")
    );
    assert_eq!(changes(stage, 100, &["--prune"]), ["remove service crash"]);
    stage.hive(0, &["apply", "--yes", "--prune"]);
    assert!(!stage.hive(0, &["status"]).contains("problem"));
}

fn repository_host_off(stage: &Stage) {
    sh(&stage.repository, "ip link set eth0 down");
    edit(stage, "name: all", "name: everything");
    edit(
        stage,
        "    image: base\n",
        "    image: base\n    environment: {WHILE: down}\n",
    );
    let output = stage.hive(1, APPLY);
    assert!(
        output.contains("p-hive1.roles.test is unreachable")
            && output.contains("were not delivered")
    );
    assert_eq!(exec(stage, "db", "sh -c 'echo $WHILE'"), "down");
    sh(&stage.repository, "ip link set eth0 up");
    converge(stage, &["update backup_settings private"]);
}

fn stack_secret(stage: &Stage) {
    stage.write(
        "shop.yml",
        "services: {app: {image: base, command: [sleep, '1000'], secrets: [key], stop_grace_period: 1s}}\nsecrets: {key: {external: true, name: token}}",
    );
    stage.hive(0, &["stack", "deploy", "shop.yml", "shop"]);
    assert_eq!(exec(stage, "shop_app", "cat /run/secrets/key"), "second");
    assert_eq!(changes(stage, 0, &["--prune"]), [""; 0]);
}
