//! Updates that migrate data.

use super::{APPLY, Site, Tool};
use crate::team::desk::assert_has;

/// Migrates its data to `VERSION`, and refuses data of a later one. Version 3 fails after its migration.
const SERVE: &str = r#"have=$(cat /data/version 2>/dev/null || echo $VERSION)
echo "start $VERSION" >>/data/log
[ $have -le $VERSION ] || { echo "the data has version $have"; exit 1; }
echo $VERSION >/data/version
[ $have = $VERSION ] || { echo migrating; sleep 8; }
[ $VERSION != 3 ] || { sleep 2; echo "cannot log in with $DB_PASSWORD"; exit 1; }
touch /tmp/up; exec sleep 1d
"#;
const SHOP: &str = r#"x-app: &app
  BOX
  command: [sh, /serve.sh]
  environment: [VERSION, DB_PASSWORD=s3cret]
services:
  in-file:
    <<: *app
    volumes: [./serve.sh:/serve.sh, "one:/data"]
    healthcheck: {test: [CMD, ls, /tmp/up], interval: 1s, retries: 1}
  in-site:
    <<: *app
    volumes: [./serve.sh:/serve.sh, "two:/data"]
  in-image:
    <<: *app
    image: IMAGE:checked
    volumes: [./serve.sh:/serve.sh, "three:/data"]
volumes: {one: {}, two: {}, three: {}}
"#;

#[test]
#[ignore = "suite stacks"]
fn a_migration_is_neither_stopped_nor_followed_by_older_code() {
    let Some(site) = Site::start() else { return };
    site.file("shop", SHOP);
    site.write("shop/serve.sh", SERVE);
    site.inventory("stacks: {shop: {file: shop, services: {in-site: {healthcheck: {test: [CMD, ls, /tmp/up], interval: 1s, retries: 1}}}}}");
    let release = |version: u8| site.write("shop/.env", &format!("VERSION={version}"));
    release(1);
    site.compose("shop", "up -d");
    site.ok(APPLY);

    release(2);
    site.compose("shop", "up -d");
    let output = site.fails("hive apply --yes --timeout 6", "may be migrating its data");
    assert!(!output.contains("hive rollback"), "{output}");
    site.ok(APPLY);
    for service in ["in-file", "in-site", "in-image"] {
        assert_eq!(
            site.observe("shop", service, "cat /data/log"),
            "start 1\nstart 2"
        );
    }

    release(3);
    let output = site.fails(APPLY, "3 of 3 services failed to start");
    assert_has(
        &output,
        &[
            "the health check `ls` of the task last failed with status 1",
            "| ls: /tmp/up: No such file",
            "| cannot log in with (hidden)",
            "running now: no task",
            "the new version may have changed its data",
        ],
    );
    assert!(!output.contains("s3cret"), "{output}");
    release(4);
    site.ok(APPLY);
    assert_eq!(
        site.exec(Tool::Hive, "shop", "in-image", "uniq /data/log | xargs"),
        "start 1 start 2 start 3 start 4"
    );
}

#[test]
#[ignore = "suite stacks"]
fn the_error_names_the_check_and_the_rollback_of_a_service_of_the_inventory() {
    let Some(site) = Site::start() else { return };
    let release = |version: u8, start_period: &str| {
        site.inventory(&format!(
            "configs: {{serve: {{file: serve.sh}}}}
services:
  web:
    image: IMAGE:plain
    init: true
    command: [sh, /serve.sh]
    configs: [{{source: serve, target: /serve.sh}}]
    environment: {{VERSION: {version}}}
    volumes: [{{source: data, target: /data, type: volume}}]
    healthcheck: {{test: [CMD, ls, /tmp/up], interval: 1s, retries: 3, start_period: {start_period}}}
    update_config: {{failure_action: rollback}}
"
        ));
    };
    site.write("serve.sh", SERVE);
    release(1, "1s");
    site.ok(APPLY);
    release(2, "1s");
    let output = site.fails(APPLY, "1 of 1 services failed to start");
    assert_has(
        &output,
        &[
            "Swarm stopped the task of the new definition after",
            "of its health check `ls`",
            "| migrating",
            "| the data has version 2",
            "Swarm rolled the service back; running now: no task",
            "raise `start_period`",
        ],
    );
    assert!(!output.contains("hive rollback"), "{output}");
    release(2, "1m");
    site.ok(APPLY);
}
