//! A stack that was deployed by hand becomes part of the site.

use std::fs;

use crate::operator::{Operator, err, out};

const BY_HAND: &str = "services:
  db: {image: tiny, command: sleep 1000, stop_grace_period: 1s, deploy: {update_config: {monitor: 1s}}}
";
const ADDED: &str = "  setup:
    image: tiny
    entrypoint: [sh, /scripts/setup.sh]
    volumes: ['./scripts:/scripts:ro']
    depends_on: [db]
  web:
    image: tiny
    command: sleep 1000
    depends_on: {setup: {condition: service_completed_successfully}}
";

pub fn adoption(operator: &Operator) {
    let write = |name: &str, text: &str| fs::write(operator.path(name), text).unwrap();
    fs::create_dir_all(operator.path("app/scripts")).unwrap();
    write("app/compose.yml", BY_HAND);
    for name in ["app", "other"] {
        operator.passes(&["stack", "deploy", "--detach", "app/compose.yml", name]);
    }
    operator.write_services("plugin: hive_services\nstacks: {app: {file: app}}\n");
    write("app/compose.yml", &format!("{BY_HAND}{ADDED}"));
    write("app/scripts/empty", "");
    write("app/scripts/setup.sh", "echo migration failed; exit 3");

    let failed = operator.hive(&["deploy-services"]);
    let text = out(&failed) + &err(&failed);
    let (running, job) = (
        text.find("app_db 1/1 running"),
        text.find("migration failed"),
    );
    assert!(
        !failed.status.success() && running.is_some() && running < job,
        "{text}"
    );
    assert!(text.contains("service app_db updated"), "{text}");
    assert!(!operator.versions().contains_key("app_web"));

    write(
        "app/scripts/setup.sh",
        "[ -f /scripts/empty ] && [ ! -s /scripts/empty ]",
    );
    operator.passes(&["deploy-services"]);
    let again = operator.passes(&["deploy-services"]);
    assert_eq!(out(&again), "3 services unchanged\n");
    let history = out(&operator.passes(&["history", "--json"]));
    assert!(history.contains("service app_web created"), "{history}");
    let refused = err(&operator.hive(&["stack", "deploy", "app/compose.yml"]));
    assert!(
        refused.contains("is declared in the inventory"),
        "{refused}"
    );

    operator.passes(&["deploy-services", "-D", "--yes"]);
    assert_eq!(Vec::from_iter(operator.versions().keys()), ["other_db"]);
    assert_eq!(
        operator.swarm.forwarders(),
        [0; 0],
        "a shared connection is left"
    );
}
