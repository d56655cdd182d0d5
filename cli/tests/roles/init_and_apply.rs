//! An application goes from its own repository to a swarm, with real engines and a registry.

use std::fs;

use super::stage::{PROGRAMS, Stage, sh};

const COMPOSE: &str = "x-build: &build
  context: .
  dockerfile: docker/web
  target: run
  args: [VERSION]
services:
  web:
    build: *build
    command: [sleep, '1000']
    environment: {DB_PASSWORD: '${DB_PASSWORD:-changeme}'}
    volumes: ['.:/app']
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate: {build: *build, command: [cat, /app/page]}
";
const DOCKERFILE: &str = "FROM base AS compile
ARG VERSION
RUN echo $VERSION > /version; cat /proc/sys/kernel/random/uuid > /build
FROM base AS run
COPY --from=compile /version /build /
COPY . /app
FROM absent AS debug
";
const COMMIT: &str = "git add -A; git -c user.name=a -c user.email=a@a.example commit -qm commit";

/// Runs a script as the operator.
fn shell(stage: &Stage, status: i32, script: &str) -> String {
    // The suite names the directory in which the Docker CLI finds buildx.
    let docker = std::env::var("DOCKER_CONFIG").unwrap_or_default();
    let script = format!("export DOCKER_CONFIG='{docker}'; hive() {{ \"$0\" \"$@\"; }}; {script}");
    stage.run(status, &["sh", "-ec", &script, env!("CARGO_BIN_EXE_hive")])
}

fn in_web(stage: &Stage, script: &str) -> String {
    let container = "$(docker ps -q -f label=com.docker.swarm.service.name=my-19-site_web)";
    sh(
        &stage.node,
        &format!("docker exec {container} sh -c '{script}'"),
    )
}

/// Gives the site's files to the stage's two hosts.
fn start(files: &[(&str, &str)], init: &str) -> Option<Stage> {
    if let Some(reason) = hive_testkit::missing(PROGRAMS) {
        hive_testkit::skip(reason);
        return None;
    }
    let stage = Stage::start();
    super::apply::add_host_programs(&stage);
    let kept = ["inventory/hive.yml", "inventory/group_vars/services.yml"]
        .map(|path| (path, fs::read_to_string(stage.path(path)).unwrap()));
    shell(&stage, 0, "rm -r *; git init -q");
    for (path, text) in files {
        stage.write(path, text);
    }
    shell(&stage, 0, init);
    for (path, text) in kept {
        stage.write(path, &text);
    }
    stage.write(
        "inventory/group_vars/hives.yml",
        "hive_update_config: {monitor: 1s}",
    );
    shell(&stage, 0, COMMIT);
    Some(stage)
}

#[test]
#[ignore = "suite apply"]
fn commits_and_secrets_arrive_and_a_clone_plans_no_change() {
    let files = [
        ("compose.yml", COMPOSE),
        ("docker/web", DOCKERFILE),
        ("page", "first"),
        (".dockerignore", "docker\ncompose.yml\n.*ignore"),
        (".gitignore", ".env.local\n"),
        (".env.local", "API_KEY=hunter0\n"),
        (".env", "VERSION=7\nDB_PASSWORD=hunter1\n"),
    ];
    let Some(stage) = start(&files, "hive init --compose .") else {
        return;
    };
    let applied = shell(&stage, 0, "hive apply --yes; hive plan");
    assert_eq!(applied.matches(": building").count(), 1, "{applied}");
    let image = |service| stage.pushed(&format!("image_my-19-site_{service}"));
    assert_eq!(image("web"), image("migrate"));
    let state = "echo $(cat /version /app/page) $DB_PASSWORD $(cd /app; find . -type f)";
    assert_eq!(in_web(&stage, state), "7 first hunter1 ./page");

    let change = "echo second >page; EDITOR='sed -i s/hunter1/hunter2/' hive secret edit";
    shell(
        &stage,
        0,
        &format!("{change}; {COMMIT}; hive apply --yes; {COMMIT} --allow-empty"),
    );
    assert_eq!(in_web(&stage, state), "7 second hunter2 ./page");
    assert_eq!(image("web"), image("migrate"));
    assert!(!shell(&stage, 0, "git log -p").contains("hunter"));
    shell(
        &stage,
        0,
        "git clone -q . ../clone; cp -a .hive ../clone; cd ../clone; hive plan",
    );
}

#[test]
#[ignore = "suite apply"]
fn build_secrets_come_from_encrypted_files_and_variables() {
    let compose = "services:
  web: {build: {context: ., secrets: [token, {source: file, target: other}], args: {A: b}, target: run}, command: [sleep, '1000']}
secrets: {token: {environment: TOKEN}, file: {file: keys/file.txt}}";
    let dockerfile = "FROM base AS run\nARG A\nCOPY . /app\n\
        RUN --mount=type=secret,id=token --mount=type=secret,id=other echo $A $(cat /run/secrets/* | tr a-z A-Z) > /seen\n\
        FROM absent";
    let files = [
        ("compose.yml", compose),
        ("Dockerfile", dockerfile),
        (".env", "TOKEN=hunter1"),
        ("keys/file.txt", "hunter2"),
    ];
    let Some(stage) = start(&files, "hive init --compose .") else {
        return;
    };
    shell(&stage, 0, "hive apply --yes");
    assert_eq!(
        in_web(&stage, "cat /seen; grep -r hunter /app; true"),
        "b HUNTER2HUNTER1"
    );
    assert_eq!(sh(&stage.node, "docker secret ls -q"), "");
}

#[test]
#[ignore = "suite apply"]
fn a_site_of_release_0_5_0_deploys_and_its_conversion_restarts_nothing() {
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/site-0.5.0");
    let Some(stage) = start(&[], &format!("cp -r {fixture}/. .")) else {
        return;
    };
    let base = stage.directory().join("base.tar");
    sh(
        &stage.node,
        &format!("docker import {} base", base.display()),
    );
    let warning = "has a password in clear text";
    assert!(shell(&stage, 0, "hive apply --yes").contains(warning));
    let read = "hive exec shop_web -- sh -c 'echo $DB_PASSWORD $(cat /run/secrets/key)'";
    assert!(shell(&stage, 0, read).contains("dummy-password dummy-key"));
    assert!(!shell(&stage, 0, "hive secret encrypt; hive plan").contains(warning));
}
