//! W13: what can't be is refused before anything is changed.

use hive_tests::checklist::{How, Item};
use hive_tests::said;

use super::site::{self, one_more};
use super::stage::Stage;

pub const BOXES: &[Item<Stage>] = &[Item {
    id: "W13",
    name: "the name of another host's local volume is refused, and nothing changes",
    how: How::Run(refused),
}];

/// Of the volumes that are not to be.
const NAME: &str = "t-wrong";
/// A host that has a volume of docker's own under that name.
const HOLDER: &str = "p-hive1";

fn refused(stage: &Stage) {
    let good = "fstype: ext4, size: 50M";
    let one = |attributes: &str| one_more(NAME, NAME, attributes);
    let docker = |command: &str| {
        stage.cluster.sh(
            HOLDER,
            &format!("docker volume {command} {NAME} >/dev/null"),
        )
    };
    docker("create");
    let clash = format!("docker on {HOLDER} has a volume of driver local");
    fails(
        stage,
        "a name that docker has",
        &one(good),
        &["build-volumes"],
        &clash,
    );
    docker("rm");
    stage.intact();
    stage.verified();
}

fn fails(stage: &Stage, what: &str, services: &str, args: &[&str], words: &str) {
    let before = stage.versions();
    site::add(&stage.cluster, services);
    let output = stage.cluster.hive(args);
    site::add(&stage.cluster, "");
    let text = said(&output);
    println!("{what}: {text}");
    let code = output.status.code();
    assert!(
        matches!(code, Some(1 | 2)),
        "{what}: it ended with {code:?}: {text}"
    );
    assert!(text.contains(words), "{what}: no {words:?} in: {text}");
    assert_eq!(stage.versions(), before, "{what}: something was changed");
}
