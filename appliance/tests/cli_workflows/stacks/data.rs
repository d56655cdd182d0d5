//! Volumes without a name, and keys that Swarm lacks.

use hive_testkit::released::{RELEASE_0_4, cli_of};

use super::{APPLY, Site, Tool};
use crate::team::desk::assert_has;

/// The image declares `/store/data`.
const NOTES: &str = r#"services:
  db:
    BOX
    image: IMAGE:volume
    command: [sh, -c, "echo start >>/store/data/starts; exec sleep 1d"]
    volumes: ["store:/store"]
  files:
    BOX
    command: [sh, -c, "echo start >>/uploads/starts; exec sleep 1d"]
    volumes: [/uploads]
volumes: {store: {}}
"#;

#[test]
#[ignore = "suite stacks"]
fn a_service_is_created_only_once_the_site_has_decided() {
    let Some(site) = Site::start() else { return };
    site.file(
        "notes",
        &NOTES.replace("[/uploads]", "[/uploads]\n    privileged: true"),
    );
    site.inventory("stacks: {notes: {file: notes}}");
    site.fails(APPLY, "add `ignore: [files.privileged]` to stack notes");
    site.inventory("stacks: {notes: {file: notes, ignore: [files.privileged]}}");
    let output = site.fails(APPLY, "volumes without a name");
    assert_has(
        &output,
        &["write `db:/store/data: 10G`", "write `files:/uploads: 10G`"],
    );
    assert_eq!(site.services(), "");

    site.inventory("stacks: {notes: {file: notes, ignore: [files.privileged], volumes: {db:/store/data: local, /uploads: local}}}");
    site.file("notes", NOTES);
    site.compose("notes", "up -d");
    site.ok(APPLY);
    for (service, file) in [("db", "/store/data/starts"), ("files", "/uploads/starts")] {
        site.restart("notes", service);
        assert_eq!(
            site.observe("notes", service, &format!("sleep 1; xargs <{file}")),
            "start start"
        );
    }
    assert!(!site.ok("hive status").contains("without a name"));

    // An update may bring such a volume too.
    site.file(
        "notes",
        &NOTES.replace("[/uploads]", "[/uploads]\n    image: IMAGE:volume"),
    );
    site.fails(APPLY, "write `files:/store/data: 10G`");
    site.inventory("stacks: {notes: {file: notes, volumes: {db:/store/data: local, /uploads: local, files:/store/data: none}}}");
    site.ok(APPLY);

    site.file("old", "services: {db: {BOX, image: 'IMAGE:volume'}}");
    site.fails(
        "hive stack deploy --with-registry-auth old/compose.yml",
        "its data at /store/data",
    );
}

#[test]
#[ignore = "suite stacks"]
fn a_released_stack_keeps_running_and_its_data_can_be_saved() {
    let Some(site) = Site::start() else { return };
    site.file(
        "notes",
        &NOTES.replace(
            "[/uploads]",
            "[/uploads]\n    healthcheck: {test: [CMD, ls], interval: 1s}",
        ),
    );
    site.inventory("stacks: {notes: {file: notes}}");
    site.ok(&format!("{} apply --yes", cli_of(RELEASE_0_4).display()));
    let containers = || ["db", "files"].map(|service| site.container(Tool::Hive, "notes", service));
    let before = containers();
    site.exec(
        Tool::Hive,
        "notes",
        "db",
        "echo record >/store/data/record; chown 70:71 /store/data/record",
    );
    site.fails(
        APPLY,
        "`hive status` prints the commands that copy the data",
    );
    assert_eq!(containers(), before);
    let status = site.ok("hive status");
    assert_has(
        &status,
        &[
            "service notes_db has /store/data in a volume without a name",
            "service notes_files has /uploads",
        ],
    );

    // Namespaces have no DRBD, so a local volume and tar take the places of the mirrored volume and its import.
    let volume = "notes_db_store_data";
    site.inventory(&format!(
        "stacks: {{notes: {{file: notes, volumes: {{files:/uploads: none}}, services: {{db: {{volumes: [{{source: {volume}, target: /store/data, type: volume}}]}}}}}}}}"
    ));
    site.fails(APPLY, &format!("volume {volume} is empty"));
    let commands = status
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with("hive "));
    for command in commands.take(5) {
        match command.strip_prefix(&format!("hive volumes import {volume} --from ")) {
            Some(archive) => site.host(&format!("tar -xpf alice/site/{archive} -C $(docker volume inspect -f '{{{{.Mountpoint}}}}' {volume})")),
            None => site.ok(&command.replace("hive apply", APPLY)),
        };
    }
    let seen = site.exec(
        Tool::Hive,
        "notes",
        "db",
        "cd /store/data; cat record starts | xargs; stat -c %u:%g record; uname -n",
    );
    assert_eq!(seen, "record start start\n70:71\ndb.1.notes.internal");
    assert_eq!(containers()[1], before[1]);
    assert!(!site.ok("hive status").contains("without a name"));
}
