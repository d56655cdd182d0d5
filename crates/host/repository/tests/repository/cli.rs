//! The CLI against a repository host that is current, has an old image, or is down.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use crate::metrics::report_degraded_volume;
use crate::site::Site;
use crate::stage::{assert_fails, available, write};

const SERVICES: &str = "plugin: hive_services
services:
  app:
    image: box
    command: [sleep, 1d]
    networks: [host]
    backup_scripts: [{name: settings, directory: /etc}]
";

/// Whether `hive ui` sends an event that contains all `parts`.
fn page_receives(site: &Site, parts: &[&str]) -> bool {
    let mut ui = site.command("ui").stdout(Stdio::piped()).spawn().unwrap();
    let url = BufReader::new(ui.stdout.take().unwrap())
        .lines()
        .next()
        .unwrap()
        .unwrap();
    let mut curl = Command::new("curl")
        .args(["-sNm120", "--noproxy", "*", &format!("{url}api/events")])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut events = BufReader::new(curl.stdout.take().unwrap())
        .lines()
        .map_while(Result::ok);
    let found = events.any(|event| parts.iter().all(|part| event.contains(part)));
    ui.kill().unwrap();
    ui.wait().unwrap();
    curl.wait().unwrap();
    found
}

#[test]
#[ignore = "suite repository"]
fn backups_are_delivered_and_deployments_do_not_depend_on_them() {
    if !available(&["sshd", "docker-registry"]) {
        return;
    }
    let site = Site::new();
    write(&site.path("inventory/services.yml"), SERVICES);
    let stage = site.start();
    let run = |args| site.command(args).output().unwrap();
    site.hive("set zabbix false");
    site.hive("deploy-services --plan");
    assert_fails(run("backup run -l app"), "unknown backup target");
    site.hive("deploy-services");
    stage.repository.sh("rm -r /var/lib/hive/repository");
    site.hive("setup-hosts");
    site.hive("backup run -l app");
    assert!(site.path(&site.hive("backup fetch -l app")).is_file());
    assert_fails(run("backup restore"), "--yes");
    report_degraded_volume(&stage.manager);
    assert!(page_receives(
        &site,
        &["1 of 2 replicas", "192.0.2.9", "settings", "p-hive2"]
    ));

    let deploys_with = |warning: &str| {
        let output = run("deploy-services");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() && errors.contains(warning),
            "{errors}"
        );
    };
    site.hive("backup fetch -l app --path passwd -o one");
    assert!(site.path("one/passwd").is_file());
    assert_fails(run("backup fetch -l app --path missing"), "has no missing");
    assert_fails(run("backup restore -l app --as copy"), "needs one dump");

    // Release 0.5.0 would ignore a dump, so it gets a request that it refuses.
    let old = "#!/bin/sh\nsed s/configure_dumps/unknown/ | hived-repository / request\n";
    write(&stage.repository.path("/run/released"), old);
    stage
        .repository
        .sh("mount --bind /run/released /usr/bin/hived");
    write(
        &site.path("inventory/services.yml"),
        &format!("{SERVICES}    dump: postgres\n"),
    );
    assert_fails(run("deploy-services"), "cannot run `dump`");
    stage.repository.sh("umount /usr/bin/hived");
    site.hive("deploy-services");
    assert_fails(
        run("backup run -l app"),
        "psql and pg_dump are not on the PATH",
    );
    write(&site.path("inventory/services.yml"), SERVICES);

    // An old hived exits with status 2 on unknown arguments.
    write(&stage.repository.path("/run/old"), "#!/bin/sh\nexit 2\n");
    stage.repository.sh("mount --bind /run/old /usr/bin/hived");
    deploys_with("backup_scripts of app");
    assert_fails(run("backup list"), "an image without backups");
    drop(stage.repository);
    deploys_with("cannot reach");
}
