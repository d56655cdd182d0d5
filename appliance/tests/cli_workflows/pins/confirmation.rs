//! Changes that turn out to be needed after the plan was confirmed.

use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};

use super::Site;
use crate::stage::stdout;
use crate::team::desk::assert_has;

const SERVICES: &str = "services:
  edited: {image: 'REGISTRY/web:1', environment: {ROUND: one}}
  other: {image: 'REGISTRY/web:1', replicas: 1, configs: [motd], networks: [back]}
configs: {motd: {content: hello}}
networks: {back: {}}";
const PROMPT: &str = "Type `apply` to continue: ";

/// Reads a terminal's output up to the next prompt.
fn until_prompt(child: &mut Child) -> String {
    let (mut output, mut byte) = (Vec::new(), [0]);
    while !output.ends_with(PROMPT.as_bytes()) {
        let read = child.stdout.as_mut().unwrap().read_exact(&mut byte);
        assert!(read.is_ok(), "{}", String::from_utf8_lossy(&output));
        output.extend(byte);
    }
    String::from_utf8(output).unwrap()
}

#[test]
#[ignore = "suite pins"]
fn a_concurrent_change_is_shown_and_confirmed_before_it_is_undone() {
    let Some(site) = Site::start() else { return };
    let stage = &site.team.stage;
    site.publish("web:1", 1);
    site.services(SERVICES);
    site.ok("hive apply --yes");
    let all = "docker service inspect edited other -f '{{json .Spec}}' 2>&1 | md5sum; docker config ls -qf name=motd; docker network ls -qf name=back";
    let remove = "docker service rm other; docker config rm $(docker config ls -qf name=motd)";
    for (meanwhile, expected, answer) in [
        ("docker service scale -d other=2", "replicas: 2 → ", "no"),
        (
            "docker service update -d --label-add by=hand edited",
            "labels.by",
            "apply",
        ),
        (remove, "+ create config motd", "no"),
        (remove, "+ create service other", "apply"),
    ] {
        site.ok("sed -i 's/ROUND: /&x/' inventory/services.yml");
        let mut command = site
            .team
            .command("alice", "exec script -qec 'hive apply' /dev/null");
        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        let mut terminal = child.stdin.take().unwrap();
        assert_has(&until_prompt(&mut child), &["1 change"]);
        stage.sh(0, meanwhile);
        let before = stage.sh(0, all);
        writeln!(terminal, "apply").unwrap();
        assert_has(
            &until_prompt(&mut child),
            &["the plan did not show", expected],
        );
        writeln!(terminal, "{answer}").unwrap();
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.success(), answer == "apply", "{output:?}");
        if answer != "apply" {
            assert_eq!(stage.sh(0, all), before);
            site.ok("hive apply --yes");
        }
        site.ok("hive plan");
    }

    // With --yes, during a build.
    site.write(
        "app/Dockerfile",
        "FROM REGISTRY/web:1\nRUN [\"sh\", \"-c\", \"echo started; sleep 10\"]\n",
    );
    site.ok("sed -i 's/^services:/&\\n  built: {image: {build: app}}/' inventory/services.yml");
    let child = site
        .team
        .start_until("alice", "exec hive apply --yes", "| started");
    stage.sh(0, "docker service scale -d other=2");
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert_has(
        &String::from_utf8_lossy(&output.stdout),
        &["~ update service other", "stopped before changes"],
    );
    assert_eq!(
        site.team
            .inspect("other", "{{.Spec.Mode.Replicated.Replicas}}"),
        "2"
    );
    site.exits(100, "hive plan");
    site.ok("hive apply --yes; hive plan");
}

#[test]
#[ignore = "suite pins"]
fn generated_secrets_passwords_and_ports_are_part_of_the_plan() {
    let Some(site) = Site::start() else { return };
    site.publish("web:1", 1);
    for name in ["first", "second"] {
        site.services(&format!(
            "secrets: {{{name}: {{generate: {{length: 20}}}}}}
services:
  web:
    image: REGISTRY/web:1
    secrets: [{name}]
    environment: {{PASSWORD: \"{{{{ lookup('password', hive_context_dir ~ '/{name}') }}}}\"}}
    ports: [{{target_port: 8{}, mode: host}}]
    volumes: [{{source: {name}, target: /{name}, type: volume, driver: local}}]",
            name.len()
        ));
        site.ok("hive apply --yes; hive plan");
    }
}

/// PostgreSQL's package creates a cluster with a random ID, so each build without the cache gives another image.
#[test]
#[ignore = "suite pins"]
fn only_planned_and_missing_images_are_built() {
    let Some(site) = Site::start() else { return };
    site.services(
        "services:
  db: {image: {packages: [postgresql-17], command: [sleep, 1d]}}
  web: {image: {packages: [busybox], command: [sleep, 2d]}}",
    );
    // This fills the cache, since the hosts' namespace has no route to Debian's mirror.
    let directory = site.team.site("alice");
    let mut bundle = Command::new(std::env::var_os("HIVE").unwrap());
    bundle.args(["bundle", "create", "../site.bundle"]);
    bundle.env("XDG_CACHE_HOME", directory.join("../.cache"));
    stdout(bundle.current_dir(&directory).output().unwrap());
    site.ok("hive apply --yes");
    let tasks = site.tasks("db");

    // A pipeline's clone has no record of a build.
    site.ok("rm .hive/private/phase-inputs.json");
    let plan = site.team.run("alice", "hive plan").1;
    assert!(!plan.contains("container image"), "{plan}");

    site.ok("rm -r ~/.cache/hive/steps; sed -i s/2d/3d/ inventory/services.yml");
    assert_has(&site.ok("hive apply --yes"), &["push image_web"]);
    site.ok("hive plan");
    assert_eq!(site.tasks("db"), tasks);

    let remove = "rm -r /var/lib/docker-registry/docker/registry/v2/repositories/image_web";
    site.team.stage.sh(2, remove);
    site.ok("sed -i s/1d/4d/ inventory/services.yml");
    let applied = site.ok("hive apply --yes");
    assert_has(&applied, &["push image_db", "push image_web"]);
    site.ok("hive plan");
}
