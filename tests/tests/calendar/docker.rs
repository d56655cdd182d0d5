//! `hive upgrade` to the Docker of Debian testing and back, under a writer on a mirrored volume.

use std::fs::{self, File};
use std::process::Command;

use hive_testkit::host::stdout;
use hive_tests::image::{Image, Images};
use hive_tests::{Site, said};

use super::{HOST, contains, eventually};

/// The writer acknowledges each record in its log, once it is on the volume.
const SERVICES: &str = "plugin: hive_services
services:
  writer:
    image: box:1
    command: [sh, -c, 'serve & while :; do n=$(date +%s); echo $n >>/data/records && sync /data/records && echo written $n; sleep 1; done']
    stop_grace_period: 1s
    ports: [{published_port: 8080, target_port: 80}]
    volumes: [{source: data, target: /data, type: volume, drbd: {fstype: ext4, size: 128M}}]
";

/// runc stays the image's, since that of testing may need a newer C library.
const DOWNLOAD: &str = r#"mkdir -p apt/lists/partial; cd apt
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror testing main" >sources.list
    apt() {
        apt-get -q -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- -o Dir::Cache="$PWD" \
            -o Dir::State::Lists="$PWD/lists" -o Dir::State::status=/dev/null -o APT::Sandbox::User=root "$@"
    }
    apt update --error-on=any
    for name in docker.io docker-cli containerd tini tini-static; do apt download $name; mv ${name}_*.deb ../$name.deb; done"#;

#[test]
#[ignore = "suite docker"]
fn another_major_version_needs_a_flag_and_can_be_rolled_back() {
    let site = Site::alone();
    let host = site.host(HOST);
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    for command in [
        &["set", "zabbix", "false"][..],
        &["build-infra"],
        &["setup-hosts"],
    ] {
        site.ok(command);
    }
    let images = Images::new(&[Image {
        tag: "box:1",
        version: "1",
    }]);
    let mut load = site.command(&["ssh", "--", "docker", "load"]);
    assert!(
        load.stdin(File::open(images.archive()).unwrap())
            .status()
            .unwrap()
            .success()
    );
    site.ok(&["apply", "--yes"]);

    // Returns Docker's major version, once the service works and has all that it has acknowledged.
    let check = || {
        eventually("the routing mesh", || {
            host.try_sh("curl -fsS -m 10 127.0.0.1:8080/version")
        });
        let newest = || host.sh("dexec writer tail -n 1 /data/records");
        let before = newest();
        eventually("a write", || {
            (newest() != before).then_some(()).ok_or(before.clone())
        });
        let log = site.ok(&["logs", "--history", "writer"]);
        let records = host.sh("dexec writer cat /data/records");
        let acknowledged = Vec::from_iter(
            log.lines()
                .filter_map(|line| Some(line.split_once("written ")?.1.trim())),
        );
        assert!(
            !acknowledged.is_empty() && acknowledged.iter().all(|it| records.contains(it)),
            "{log}"
        );
        site.ok(&["backup", "run", "-l", "volume:data"]);
        let status = site.ok(&["status"]);
        assert!(!status.contains("\nalert"), "{status}");
        let version = host.status().docker.unwrap();
        println!(
            "Docker {version}: {} acknowledged writes",
            acknowledged.len()
        );
        version.split('.').next().unwrap().to_owned()
    };
    let old = check();

    let mut download = Command::new("sh");
    stdout(
        download
            .args(["-ec", DOWNLOAD])
            .current_dir(site.path(""))
            .output()
            .unwrap(),
    );
    site.image("debs: [docker.io.deb, docker-cli.deb, containerd.deb, tini.deb, tini-static.deb]");
    site.ok(&["bake"]);
    let advice = "`hive -s private upgrade --allow-docker-upgrade`";
    let plan = site.hive(&["upgrade", "--plan"]);
    assert!(plan.status.success());
    contains(&said(&plan), advice);
    contains(&site.refused(&["upgrade", "--yes"]), advice);
    contains(&site.refused(&["apply", "--upgrade", "--yes"]), advice);

    site.ok(&[
        "-s",
        "private",
        "upgrade",
        "--allow-docker-upgrade",
        "--yes",
    ]);
    assert_ne!(check(), old);
    site.ok(&["upgrade", "--rollback", "--yes"]);
    assert_eq!(check(), old);
}
