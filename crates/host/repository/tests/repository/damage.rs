//! Damage in the off-site repository.

use std::process::Output;

use serde_json::json;

use crate::restic::{self, DATA};
use crate::stage::{Stage, assert_fails, stdout};
use crate::volumes::{BACKUP, OFFSITE, assert_has, content, fill, policy, restore, start, status};

/// Makes the next run check the part that has the pack `$pack`. It runs in the host's root directory.
const CHECK_PACK: &str = r#"cd var/lib/hive/repository; sed -i 's/"checked"/"was"/' offsite-v1.json
    sed -i "s/\"part\":[0-9]*/\"part\":$((0x$(echo ${pack##*/} | cut -c1-2) % 20))/" checks-v1.json"#;

/// Damages the packs that `find` selects with these tests, and runs the backup whose check reads one of them.
fn corrupt(stage: &Stage, tests: &str) -> Output {
    stage.repository.output(&format!(
        "for pack in $(find /var/offsite/data -type f {tests}); do echo rot | dd of=$pack bs=1k seek=100 conv=notrunc 2>/dev/null; done
        cd /; {CHECK_PACK}; hive-backup.sh"
    ))
}

#[test]
#[ignore = "suite repository"]
fn damage_is_repaired_from_local_backups_or_reported_until_it_is_given_up() {
    let Some(stage) = start(&["a", "large"]) else {
        return;
    };
    let (worker, host) = (&stage.worker, &stage.repository);
    let is_intact = || host.sh(&format!("{OFFSITE} check --read-data"));
    stage.configure(json!({"restic": {"repository": "/var/offsite", "password": "p"}}));
    policy(
        &stage,
        json!({"ignored": ["large"], "max_megabytes": 20, "retention": {"last": 1}}),
    );
    host.sh("mkdir -p /var/lib/docker-registry; head -c 2M /dev/urandom >/var/lib/docker-registry/layer");
    fill(&stage, "a/file", 2);
    host.sh(BACKUP);
    stdout(corrupt(&stage, "-size +400k"));
    assert_has(status(&stage), "was damaged and has been repaired");
    is_intact();
    assert_eq!(
        host.sh(&format!("{OFFSITE} snapshots --json --tag hive-repair")),
        "[]"
    );

    // The repository host has neither this content of `a`, nor any of `large`.
    fill(&stage, "a/file", 2);
    host.sh(BACKUP);
    policy(
        &stage,
        json!({"max_megabytes": 20, "retention": {"last": 1}}),
    );
    fill(&stage, "a/file", 2);
    fill(&stage, "large/file", 25);
    host.sh(BACKUP);
    assert_fails(corrupt(&stage, "-size +400k"), "snapshots lack data");
    assert_fails(host.output("hive-backup.sh"), "snapshots lack data");
    assert_has(status(&stage), "`hive backup accept --offsite` removes");
    stdout(stage.request(json!("accept_offsite")));
    assert_has(host.sh(BACKUP), "has been repaired");
    is_intact();
    let contents = || ["a", "large"].map(|volume| content(&stage, volume));
    let original = contents();
    worker.sh("rm /var/volumes/*/file");
    host.sh("rm -r /home/admin/backup");
    stdout(restore(&stage, json!({"plan_offsite": [[], null]})));
    assert_eq!(contents(), original);
    host.sh(BACKUP);
    assert!(!status(&stage).contains("damaged"));
}

#[test]
#[ignore = "suite repository"]
fn credentials_that_cannot_delete_get_a_command_that_repairs() {
    let Some(host) = restic::start() else { return };
    host.sh(&format!(
        "head -c 2M /dev/urandom >{DATA}/layer; hived backup"
    ));
    host.sh(&format!(
        r#"url={}:8000/data; pack=$(curl -fsS $url/ | grep -oP '[0-9a-f]{{64}}(?=", "size": \d{{7}})')
        curl -fsSo pack $url/$pack; echo rot | dd of=pack bs=1k seek=100 conv=notrunc
        curl -fsSX DELETE $url/$pack; curl -fsS --data-binary @pack $url/$pack; echo /locks/ >/run/deletable; {CHECK_PACK}"#,
        crate::lone_host::ADDRESS
    ));
    assert_fails(host.output("hived backup"), "is damaged");
    let error = host.sh("! hived backup 2>&1");
    let advice = error
        .split('`')
        .find(|part| part.starts_with("restic repair index &&"))
        .unwrap();
    let client = restic::restic("other", "");
    host.sh(&format!(
        "mv /run/deletable .; {}; mv deletable /run",
        advice.replace("restic ", &client)
    ));
    assert_has(host.sh("hived backup 2>&1"), "has been repaired");
    host.sh(&restic::restic("other", "check --read-data"));
}
