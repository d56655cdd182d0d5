//! A worker's report with volumes and sizes that the swarm's records do not have.

use serde_json::json;

use crate::mock_volumes;
use crate::stage::{assert_fails, write};
use crate::volumes::{BACKUP, files, fill, policy, start};

#[test]
#[ignore = "suite repository"]
fn names_and_sizes_come_from_the_records() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    stage.configure(json!({"restic": {"repository": "/var/offsite", "password": "p"}}));
    policy(&stage, json!({"max_megabytes": 600}));
    fill(&stage, "a/file", 1);
    let path = worker.path("/run/hive/status.json");
    let mut status: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    let volumes = &mut status["volumes"]["volumes"];
    volumes["a"]["size"] = json!(1_u64 << 50);
    volumes["a"]["mounted"] = json!({"bytes": 1_u64 << 50, "used": 1_u64 << 49});
    for name in [".", "..", "unrecorded"] {
        volumes[name] = volumes["a"].clone();
    }
    write(&path, &format!("{status}\n"));
    // As an earlier release would have stored them.
    write(
        &host.path("/var/lib/hive/repository/survey-v1.json"),
        r#"{"mirrored": [".", ".."]}"#,
    );
    assert_fails(
        host.output("hive-backup.sh -l volume:."),
        "not a volume name",
    );
    let is_saved_here = || {
        let run = host.sh(BACKUP);
        assert!(!run.contains("MiB off site"), "{run}");
        assert_eq!(run.matches(": saved ").count(), 1, "{run}");
    };
    // A manager's report has the records, so this needs no `docker config`.
    write(
        &host.path("/var/shim/docker"),
        "#!/bin/sh\ncase $* in *' config '*) exit 1; esac; PATH=${PATH#*:} exec docker \"$@\"\n",
    );
    host.sh("chmod +x /var/shim/docker; PATH=/var/shim:$PATH hived repository backup -l volume:a");
    is_saved_here();
    assert_fails(
        host.output("hive-backup.sh -l volume:unrecorded"),
        "no host has a current replica",
    );

    // More data than the recorded size is no reason to send the credentials.
    mock_volumes::declare(&stage, "a", 16 << 20);
    policy(&stage, json!({"max_megabytes": 25}));
    fill(&stage, "a/more", 40);
    assert_fails(
        host.output("hive-backup.sh"),
        "more data than volume a can hold",
    );
    worker.sh("rm /var/volumes/a/more");

    // Without a manager, the last records apply.
    stage.manager.sh("docker swarm leave --force");
    is_saved_here();
    assert_eq!(files(&stage, "a").len(), 3);
}
