//! An image changes only when the operator decides so.

use hive_testkit::released::released_cli;

use super::{REGISTRY, Site};
use crate::team::desk::assert_has;

/// A database that refuses the data of another version, and exits while a file in the shared directory has its name.
const COMPOSE: &str = r#"services:
  db:
    image: REGISTRY/db:latest
    command: [sh, -ec, 'test -e /data/version || cp /version /data; cmp /version /data/version; until test -e /shared/$NAME; do sleep 0.2; done; false']
    volumes: [data:/data, 'SHARED:/shared:ro']
    stop_grace_period: 1s
    deploy:
      endpoint_mode: dnsrr
      restart_policy: {delay: 1s}
      update_config: {monitor: 3s}
      placement: {constraints: [node.role == manager]}
volumes: {data: {}}
"#;

/// Writes a site with these stacks, which share one tag.
fn stacks(site: &Site, names: &[&str]) {
    site.write("compose.yml", COMPOSE);
    let stack = |name| {
        format!(
            "  {name}: {{file: compose.yml, variables: {{NAME: {name}}}, volumes: {{data: local, SHARED: local}}}}\n"
        )
    };
    site.services(&format!(
        "stacks:\n{}",
        String::from_iter(names.iter().map(stack))
    ));
}

/// `cli` deploys the first stack.
fn another_stack_and_an_outage_change_no_image(site: &Site, cli: &str) {
    let old = site.publish("db:latest", 17);
    stacks(site, &["feeds"]);
    site.ok(&format!("{cli} apply --yes"));
    let (tasks, new) = (site.tasks("feeds_db"), site.publish("db:latest", 18));
    site.ok("hive plan");

    stacks(site, &["feeds", "notes"]);
    assert_has(
        &site.ok("hive apply --yes"),
        &["the tag is resolved when it is pulled"],
    );
    assert_eq!(
        [site.version("feeds_db"), site.version("notes_db")],
        ["17", "18"]
    );
    assert_eq!(site.tasks("feeds_db"), tasks);
    assert_has(&site.lock(), &[&old, &new]);

    let (lock, requests) = (site.lock(), site.ok("wc -l <../registry.log"));
    assert_has(&site.ok("hive apply"), &["matches the site"]);
    assert_eq!(
        (site.lock(), site.ok("wc -l <../registry.log")),
        (lock, requests)
    );

    site.publish("db:latest", 19);
    site.ok("touch ../../shared/notes");
    site.ok("for _ in $(seq 30); do hive apply --yes --timeout 3 >../log 2>&1 || true; grep 'wait for' ../log && exit; done; false");
    site.ok("rm ../../shared/notes; hive apply --yes");
    assert_eq!(site.version("notes_db"), "18");
}

#[test]
#[ignore = "suite pins"]
fn a_stage_of_the_last_release_keeps_its_images() {
    let Some(site) = Site::start() else { return };
    let released = released_cli().display().to_string();
    let first_lock = include_str!("../../../../builder/fixtures/ee73908/hive.lock");
    site.write("hive.lock", first_lock);
    another_stack_and_an_outage_change_no_image(&site, &released);

    assert!(site.lock().contains(first_lock.split_once("[[").unwrap().1));

    // Another stage was pinned first, to other images.
    let tasks = site.tasks("feeds_db");
    site.ok("hive lock --update feeds; sed -i s/private/staging/ hive.lock");
    assert_has(
        &site.ok("hive plan"),
        &["adds the current images of feeds_db, notes_db"],
    );
    site.ok("hive apply");
    assert!(!site.ok("hive plan").contains("hive.lock"));
    assert_eq!(site.tasks("feeds_db"), tasks);
}

#[test]
#[ignore = "suite pins"]
fn an_update_is_a_decision_and_a_rollback_lasts() {
    let Some(site) = Site::start() else { return };
    another_stack_and_an_outage_change_no_image(&site, "hive");
    let change = "(v17, 2026-01-17) → 10.77.0.200:5001/db:latest@";
    let outdated = site.exits(100, "hive lock --outdated");
    assert_has(
        &outdated,
        &[
            "feeds_db: ",
            change,
            "(v19, 2026-01-19) (private)",
            "notes_db: ",
        ],
    );
    site.exits(
        100,
        "SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt hive lock --outdated",
    );
    site.follow(&outdated, "hive lock --update feeds_db");
    assert_has(
        &site.exits(100, "hive plan"),
        &[change, "! the service has DATA in feeds_data", "1 change"],
    );
    site.exits(
        1,
        "cp hive.lock updated.lock; hive apply --yes --timeout 30",
    );
    site.ok("hive rollback feeds_db");
    let tasks = site.tasks("feeds_db");

    // Another checkout does not know of the rollback.
    let refusal = site.exits(1, "cp updated.lock hive.lock; hive apply --yes");
    assert_has(&refusal, &["REVERTS a rollback", "nothing was changed"]);
    site.follow(&refusal, "hive lock --keep-running");
    stacks(&site, &["feeds", "notes", "third"]);
    site.ok("hive apply --yes");
    assert_eq!(
        (site.tasks("feeds_db"), site.version("feeds_db")),
        (tasks, "17".into())
    );

    // As after a total loss, or on another stage.
    site.publish("db:latest", 20);
    for command in ["apply --yes", "deploy-services"] {
        site.ok(&format!(
            "hive deploy-services -D --yes; sed -i s/private/production/ hive.lock; hive {command}"
        ));
        assert_eq!(
            ["feeds_db", "notes_db", "third_db"].map(|it| site.version(it)),
            ["17", "18", "19"]
        );
    }
}

#[test]
#[ignore = "suite pins"]
fn other_commands_take_newer_images_and_are_not_reverted_unnoticed() {
    let Some(site) = Site::start() else { return };
    site.publish("web:1", 1);
    site.services("services: {web: {image: 'REGISTRY/web:1'}, other: {image: 'REGISTRY/web:1'}}");
    site.ok("hive apply --yes; cp hive.lock old.lock");
    site.publish("web:1", 2);
    site.ok("hive deploy-services --locked; cmp hive.lock old.lock; hive deploy-services -l web; hive plan");
    assert_eq!([site.version("web"), site.version("other")], ["2", "1"]);
    let refusal = site.exits(1, "cp old.lock hive.lock; hive apply --yes");
    assert_has(
        &refusal,
        &["is OLDER", "REVERTS an image", "--allow-revert"],
    );
    site.ok("hive apply --yes --allow-revert");
    assert_eq!(site.version("web"), "1");

    // Only the hosts trust the registry.
    site.publish("web:1", 3);
    let update = site.ok("SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt hive lock --update web");
    assert_has(&update, &["(v3, 2026-01-03)"]);
    site.ok("hive apply --yes");
    // The hosts' own tag is older than that.
    site.team.stage.sh(0, "nft 'add table block; add chain block out { type filter hook output priority 0; }; add rule block out tcp dport 5001 reject with tcp reset'");
    site.team.stage.sh(1, "nft 'add table block; add chain block out { type filter hook output priority 0; }; add rule block out tcp dport 5001 reject with tcp reset'");
    assert_has(&site.ok("hive deploy-services"), &["2 services unchanged"]);
    let error = site.exits(1, "cp hive.lock old.lock; python3 ../publish.py web:1 4; hive lock --update web; hive apply --yes");
    assert_has(&error, &["runs service web, and cannot pull its new image"]);
    for host in 0..2 {
        site.team.stage.sh(host, "nft delete table block");
    }
    site.ok("hive apply --yes");
    assert_eq!(site.version("web"), "4");

    let digest = site.publish("web:2", 5);
    site.ok(&format!("hive deploy web=2 other=2@{digest}"));
    let refusal = site.exits(1, "hive apply --yes");
    assert_has(
        &refusal,
        &[
            "web: this REVERTS a release",
            "other: this REVERTS a release",
        ],
    );
    let tasks = [site.tasks("web"), site.tasks("other")];
    site.ok("sed -i '0,/web:1/s//web:2/' inventory/services.yml; echo '    keep_running_tag: [other]' >>inventory/hive.yml; hive apply --yes");
    assert_eq!([site.tasks("web"), site.tasks("other")], tasks);
    assert!(
        site.lock().contains(&digest)
            && !site
                .lock()
                .contains("\"other\"\nreference = \"10.77.0.200:5001/web:2")
    );

    site.publish("web:3", 6);
    site.ok("cp hive.lock inventory/services.yml ..; sed -i s/web:2/web:3/ inventory/services.yml; hive apply --yes");
    let refusal = site.exits(
        1,
        "cp ../hive.lock .; cp ../services.yml inventory; hive apply --yes",
    );
    assert_has(&refusal, &["REVERTS a tag"]);
    site.ok("sed -i s/web:2/web:3/ inventory/services.yml; hive apply");

    site.ok("sed -i 's/web: {/&environment: {A: b}, /' inventory/services.yml; hive apply --yes; hive rollback web");
    assert_has(
        &site.exits(1, "hive apply --yes"),
        &["undo the edit of environment.A"],
    );
    site.ok("sed -i 's/environment: {A: b}, //' inventory/services.yml; hive plan");
}

#[test]
#[ignore = "suite pins"]
fn a_vanished_image_is_taken_from_a_host_or_the_site_registry() {
    let Some(site) = Site::start() else { return };
    let (stage, digest) = (&site.team.stage, site.publish("web:1", 1));
    site.services("services: {web: {image: 'REGISTRY/web:1', placement: {constraints: [node.hostname == p-hive0]}}}");
    site.ok("hive apply --yes");
    site.publish("web:1", 2);
    site.ok(&format!("curl -fsS -X DELETE --cacert ../registry.pem https://{REGISTRY}/v2/web/manifests/{digest}; hive plan"));
    let empty = |host| {
        stage.wait_until(
            host,
            "docker container prune -f; docker image prune -af; test -z \"$(docker images -q)\"",
        )
    };

    // A replaced host.
    empty(1);
    stage.sh(
        0,
        &format!("docker save -o alice/site/saved.tar {REGISTRY}/web:1"),
    );
    site.ok("sed -i 's/hostname == p-hive0/hostname != none/' inventory/services.yml; hive deploy-services --locked");
    assert!(site.team.image("web").starts_with("p-hive2.test:5000/"));
    site.ok("hive plan");

    // New hosts, and the site registry of a backup.
    let lose_hosts = || {
        site.ok("hive deploy-services -D --yes");
        (0..2).for_each(empty);
    };
    lose_hosts();
    assert_has(
        &site.exits(1, "hive apply --yes"),
        &["the site registry has a copy", "did not show"],
    );
    site.ok("hive apply --yes");
    assert_eq!(site.version("web"), "1");

    let lose_all = || {
        lose_hosts();
        stage.sh(2, "rm -r /var/lib/docker-registry/docker");
        site.exits(1, "hive apply --yes")
    };
    let error = lose_all().replace("FILE", "saved.tar");
    assert_has(&error, &["neither a host nor the site registry has it"]);
    site.follow(&error, "hive images push");
    site.ok("hive deploy-services --locked");
    assert_eq!(site.version("web"), "1");
    site.follow(&lose_all(), "hive lock --update");
    site.ok("hive apply --yes");
    assert_eq!(site.version("web"), "2");
}

#[test]
#[ignore = "suite pins"]
fn an_image_is_taken_from_a_host_while_its_registry_is_down() {
    let Some(mut site) = Site::start() else {
        return;
    };
    site.publish("web:1", 1);
    site.services("services: {web: {image: 'REGISTRY/web:1', placement: {constraints: [node.hostname == p-hive0]}}}");
    site.ok("hive apply --yes");
    site.registry.kill().unwrap();
    site.team.stage.sh(1, "docker image prune -af");
    site.ok("sed -i 's/hostname == p-hive0/hostname == p-hive1/' inventory/services.yml; hive deploy-services --locked");
    assert!(site.team.image("web").starts_with("p-hive2.test:5000/"));
    site.ok("hive plan");
}

#[test]
#[ignore = "suite pins"]
fn each_build_keeps_its_base_image() {
    let Some(site) = Site::start() else { return };
    let versions = || ["a", "b", "user"].map(|name| site.version(name));
    let services = "services:\n  a: {image: {build: app}}\n  user: {image: '{{ hive_registry }}/image_a:latest'}\n";
    let first = site.publish("base:1", 1);
    site.write("app/Dockerfile", "FROM REGISTRY/base:1\nENV ROUND=1\n");
    site.services(services);
    site.ok(&format!("{} apply --yes", released_cli().display()));
    site.publish("base:1", 2);
    site.ok("hive plan; hive apply");
    assert_has(&site.lock(), &[&first, "base = true"]);

    site.services(&format!("{services}  b: {{image: {{build: app}}}}"));
    site.ok("hive apply --yes");
    site.follow(
        &site.exits(100, "hive lock --outdated"),
        "hive lock --update b",
    );
    site.ok("hive apply --yes");
    assert_eq!(versions(), ["1", "2", "1"]);

    // A reinstalled repository host builds both at once.
    site.publish("base:1", 3);
    site.team.stage.sh(
        2,
        "docker image prune -af; rm -r /var/lib/docker-registry/docker",
    );
    assert_has(&site.ok("hive apply --yes; hive plan"), &["used by: user"]);
    assert_eq!(versions(), ["1", "2", "1"]);

    site.ok("hive build-images --force -l a; hive apply --yes; hive plan");
    assert_eq!(versions(), ["3", "2", "3"]);
}
