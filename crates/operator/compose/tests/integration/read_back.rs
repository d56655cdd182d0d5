//! Health checks, drivers and loaded images, against a real engine.

#![allow(clippy::unwrap_used, reason = "test code")]

use crate::surroundings;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use hive_compose::SourceFile;
use hive_deploy::actual::Actual;
use hive_deploy::managers::{OnlyThis, Swarm};
use hive_deploy::plan::Request;
use hive_deploy::{apply, images, plan};
use hive_testkit::{Engine, wait};

/// In the engine's own network namespace.
const IMAGE: &str = "127.0.0.1:5000/tiny:1";

/// Deploys stack `s` as the CLI does, and returns whether anything changed.
async fn deploy(engine: &Engine, text: &str) -> bool {
    try_deploy(engine, text).await.unwrap()
}

async fn try_deploy(engine: &Engine, text: &str) -> Result<bool, apply::Stopped> {
    let files = [SourceFile {
        path: "c.yml".into(),
        text: text.into(),
    }];
    let desired = &hive_compose::map(
        "s",
        &files,
        &surroundings::Folder::new(Path::new("/")),
        b"key",
    )
    .unwrap()
    .desired;
    let docker = hive_deploy::engine::connect(engine.socket().to_str().unwrap(), 60).unwrap();
    let mut swarm = Swarm::new(docker.clone(), OnlyThis(docker.clone()));
    let (hosts, credentials, request) = (
        &BTreeMap::from([("h".into(), docker.clone())]),
        &BTreeMap::new(),
        &Request::everything(),
    );
    let pulls = images::pull(hosts, &[IMAGE.into()].into(), credentials, &|_| {}).await;
    let images = &images::survey(&mut swarm, hosts, &desired.services, &pulls)
        .await
        .unwrap();
    let plan = plan::plan(
        desired,
        &Actual::read(&docker).await.unwrap(),
        images,
        request,
    )
    .unwrap();
    let inputs = apply::Inputs {
        desired,
        images,
        request,
        credentials,
        hosts,
    };
    apply::apply(&mut swarm, &plan, &inputs, &mut |_| {}).await?;
    Ok(!plan.is_empty())
}

fn stack(attributes: &str) -> String {
    format!(
        "version: '3.8'\nservices: {{web: {{image: '{IMAGE}', deploy: {{replicas: 0}}, {attributes}}}}}\n"
    )
}

fn container(engine: &Engine, field: &str) -> String {
    let format = format!("{{{{.Spec.TaskTemplate.ContainerSpec.{field}}}}}");
    engine
        .docker(&["service", "inspect", "-f", &format, "s_web"])
        .trim()
        .to_owned()
}

#[tokio::test]
async fn health_checks_and_drivers_survive_a_round_trip() {
    if let Some(reason) = Engine::missing() {
        return hive_testkit::skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let engine = Engine::swarm(directory.path());
    let checked = stack("healthcheck: {test: [CMD, probe], interval: 7s}");
    let file = directory.path().join("c.yml");
    std::fs::write(&file, &checked).unwrap();
    engine.docker(&[
        "stack",
        "deploy",
        "--resolve-image=never",
        "-c",
        file.to_str().unwrap(),
        "s",
    ]);
    assert!(
        !deploy(&engine, &checked).await,
        "Docker's stack is adopted unchanged"
    );
    assert!(deploy(&engine, &stack("")).await);
    assert_eq!(container(&engine, "Healthcheck"), "<nil>");
    assert!(deploy(&engine, &checked).await);
    engine.docker(&["service", "update", "-d", "--health-interval=9s", "s_web"]);
    assert!(
        deploy(&engine, &checked).await,
        "a manual change is reverted"
    );
    assert_eq!(container(&engine, "Healthcheck.Interval"), "7s");

    let text = stack("group_add: [5], configs: [c]")
        + "configs: {c: {name: c1, content: '{{.Task.ID}}', template_driver: golang}}\n";
    assert!(deploy(&engine, &text).await);
    assert!(!deploy(&engine, &text).await);
    assert_eq!(container(&engine, "Groups"), "[5]");
    assert_eq!(
        engine
            .docker(&["config", "inspect", "-f", "{{.Spec.Templating.Name}}", "c1"])
            .trim(),
        "golang"
    );

    // The Compose schema allows dots in service names, but the engine does not.
    let dotted = engine.output(&["service", "create", "-d", "--name=a.b", IMAGE]);
    assert!(
        String::from_utf8_lossy(&dotted.stderr).contains("DNS name"),
        "{dotted:?}"
    );

    // No secret plugin is installed; the engine's response shows that it received the driver.
    let text = stack("secrets: [k]") + "secrets: {k: {driver: store, driver_opts: {a: b}}}";
    let error = try_deploy(&engine, &text).await.unwrap_err().to_string();
    assert!(error.contains("plugin \"store\" not found"), "{error}");
}

struct Registry(Child);

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
async fn a_pinned_service_can_use_a_loaded_image() {
    if let Some(reason) = Engine::missing().or(hive_testkit::missing(&["docker-registry"])) {
        return hive_testkit::skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let engine = Engine::swarm(directory.path());
    std::fs::write(
        path("registry.yml"),
        "{version: 0.1, storage: inmemory, http: {addr: '127.0.0.1:5000'}}",
    )
    .unwrap();
    // Without the PID namespace nsenter does not fork, so the child is the registry itself.
    let mut command = Command::new("nsenter");
    command.args([
        "-t",
        &engine.namespace().pid().to_string(),
        "-n",
        "docker-registry",
    ]);
    let registry = Registry(
        command
            .args(["serve", &path("registry.yml")])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    engine.load(IMAGE, "1");
    wait("the push", || {
        engine
            .output(&["push", IMAGE])
            .status
            .success()
            .then_some(())
    });
    deploy(&engine, &stack("")).await;
    assert!(container(&engine, "Image").contains("@sha256:"));

    drop(registry);
    engine.docker(&["save", "-o", &path("image.tar"), IMAGE]);
    engine.docker(&["rmi", IMAGE]);
    engine.docker(&["load", "-i", &path("image.tar")]);
    let is_available = || {
        engine
            .output(&["image", "inspect", &container(&engine, "Image")])
            .status
            .success()
    };
    assert!(!is_available(), "`docker load` drops the digest");
    assert!(deploy(&engine, &stack("")).await);
    assert!(is_available());
    assert!(!deploy(&engine, &stack("")).await);
}
