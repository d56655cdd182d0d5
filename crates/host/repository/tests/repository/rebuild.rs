//! The off-site copy has the current site directory, the locked packages and the released tags.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use hive_repository::backup::notices;
use tempfile::TempDir;

use crate::site::Site;
use crate::stage::{Stage, available, stdout, write};

const SERVICES: &str = "plugin: hive_services
services:
  app:
    image: box:1
    command: [sleep, 1d]
    stop_grace_period: 1s
    networks: [host]
    backup_scripts: [{name: rows, ext: txt, backup_command: echo rows}]
";
const PACKAGE_BYTES: u64 = 3 << 20;

struct Fixture {
    stage: Stage,
    site: Site,
    /// Has the mirror, the restic repository, the caches and the recovered directories.
    elsewhere: TempDir,
}

fn messages(output: Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    stdout(output);
    text
}

impl Fixture {
    fn path(&self, name: &str) -> PathBuf {
        self.elsewhere.path().join(name)
    }

    fn sh(&self, script: &str) -> String {
        let directory = self.path("");
        (self.stage.repository).sh(&format!("cd {}; {script}", directory.display()))
    }

    fn hive(&self, args: &str) -> String {
        let line = format!("--cache {} {args}", self.path("cache").display());
        messages(self.site.command(&line).output().unwrap())
    }

    /// Locks packages of the mirror, each given with its set.
    fn lock(&self, packages: &[(&str, &str)]) {
        let mut lock = "version = 1\n".to_owned();
        for (name, set) in packages {
            lock += &format!(
                "[[set]]\nname = '{set}'\nsuite = 'trixie'\nrequest = ['{name}']\n[[package]]\nname = '{name}'\n\
                 version = '1'\narchive = 'debian'\npath = '{name}'\nsize = {PACKAGE_BYTES}\nsha256 = '{}'\nsets = ['{set}']\n",
                self.digest(name)
            );
        }
        write(&self.site.path("hive.lock"), &lock);
    }

    fn digest(&self, package: &str) -> String {
        self.sh(&format!("sha256sum <all/{package} | cut -c-64"))
    }

    /// Makes the nightly copy, and returns by how many bytes the repository has grown.
    fn night(&self) -> u64 {
        let size = || self.sh("du -sb restic | cut -f1").parse::<u64>().unwrap();
        let before = size();
        self.sh("hive-backup.sh -l app");
        size() - before
    }

    /// Recovers into `NAME` with the empty cache `NAME.cache`.
    fn recover(&self, name: &str) -> String {
        self.recover_from("latest", name)
    }

    fn recover_from(&self, snapshot: &str, name: &str) -> String {
        let (repository, directory) = (self.path("restic"), self.path(name));
        let (repository, directory) = (repository.display(), directory.display());
        let line = format!(
            "--cache {directory}.cache backup recover {repository} {directory} --snapshot {snapshot}"
        );
        let secret = self.site.hive("backup secret");
        let mut hive = self.site.command(&line);
        messages(hive.env("HIVE_RECOVERY_SECRET", secret).output().unwrap())
    }

    #[track_caller]
    fn assert_recovered(&self, name: &str, packages: &[&str]) {
        let mut expected = Vec::from_iter(packages.iter().map(|name| self.digest(name)));
        expected.sort();
        let found = self.sh(&format!("sha256sum {name}.cache/debs/* | cut -c-64"));
        assert_eq!(found, expected.join("\n"));
    }

    fn status(&self) -> String {
        notices(&self.stage.repository.path("/")).join("\n")
    }

    fn image(&self) -> String {
        let format = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
        (self.stage.manager).sh(&format!("docker service inspect -f '{format}' app"))
    }
}

fn append(path: &Path, text: &str) {
    write(path, &(fs::read_to_string(path).unwrap() + text));
}

#[test]
#[ignore = "suite repository"]
fn the_offsite_copy_has_what_a_rebuild_needs() {
    if !available(&["sshd", "docker-registry", "restic"]) {
        return;
    }
    let (site, elsewhere) = (Site::new(), tempfile::tempdir_in("/tmp").unwrap());
    let root = elsewhere.path().display();
    write(&site.path("inventory/services.yml"), SERVICES);
    write(
        &site.path("inventory/group_vars/all.yml"),
        &format!("hive_backup_restic: {{repository: {root}/restic, password: secret}}\n"),
    );
    let stage = site.start();
    append(
        &site.path("inventory/hive.yml"),
        &format!("image: {{mirror: 'file://{root}/mirror'}}\n"),
    );
    for host in [&stage.manager, &stage.worker] {
        host.sh("docker tag box box:1; docker tag box box:2");
    }
    let fixture = Fixture {
        stage,
        site,
        elsewhere,
    };
    fixture.sh(&format!(
        "mkdir all mirror restic; for p in host tool image other newer; do head -c {PACKAGE_BYTES} /dev/urandom >all/$p; done"
    ));
    fixture.hive("set zabbix false");
    packages_are_uploaded_once_and_outlive_the_mirror(&fixture);
    changes_without_a_deployment_are_copied(&fixture);
    a_rebuild_runs_the_released_tag(&fixture);
    a_snapshot_without_packages_and_tags_is_recovered(&fixture);
}

fn packages_are_uploaded_once_and_outlive_the_mirror(f: &Fixture) {
    let mut packages = [
        ("host", "private.host"),
        ("tool", "tools"),
        ("image", "private.image.web"),
        ("other", "staging.host"),
    ];
    f.lock(&packages);
    f.sh("cp all/host all/tool all/other mirror");
    let deployment = f.hive("deploy-services");
    let warning = "1 locked packages (3.0 MiB) are not in the cache";
    assert_eq!(deployment.matches(warning).count(), 1, "{deployment}");
    assert!(f.night() > 2 * PACKAGE_BYTES);
    assert!(f.status().contains("lacks 1 of the 3 locked packages"));
    assert!(
        f.recover("partial")
            .contains("1 locked packages (3.0 MiB) were not recovered")
    );
    f.assert_recovered("partial", &["host", "tool"]);

    f.sh("cp all/image mirror");
    assert!(f.hive("backup run -l app").contains("sending 1 locked"));
    assert!(!f.status().contains("locked packages"));
    f.sh("rm mirror/*");
    assert!(!f.hive("backup run -l app").contains("sending"));
    assert!(f.night() < PACKAGE_BYTES / 10);

    // A damaged file on the repository host stays out of the snapshots, until the CLI replaces it.
    let stored = format!("/home/admin/backup/site.packages/{}", f.digest("tool"));
    f.sh(&format!("echo rot | dd of={stored} conv=notrunc"));
    f.night();
    assert!(f.status().contains("lacks 1 of the 3 locked packages"));
    packages[0].0 = "newer";
    f.lock(&packages);
    f.sh("cp all/newer mirror");
    assert!(f.hive("backup run -l app").contains("sending 2 locked"));
    assert_eq!(f.sh("ls /home/admin/backup/site.packages | wc -l"), "3");
    f.sh("rm -r mirror/* cache");
    assert!(!f.recover("complete").contains("warning"));
    f.assert_recovered("complete", &["newer", "tool", "image"]);
}

fn changes_without_a_deployment_are_copied(f: &Fixture) {
    let file = "inventory/services.yml";
    for (name, command) in [("volumes", "build-volumes"), ("applied", "apply --yes")] {
        append(&f.site.path(file), &format!("# Before {command}.\n"));
        f.hive(command);
        f.night();
        f.recover(name);
        assert_eq!(
            fs::read_to_string(f.path(name).join(file)).unwrap(),
            fs::read_to_string(f.site.path(file)).unwrap()
        );
    }
}

fn a_rebuild_runs_the_released_tag(f: &Fixture) {
    f.hive("deploy app=2");
    f.night();
    f.recover("released");
    f.stage.manager.sh("docker service rm app");
    let in_recovered = |args| {
        let mut hive = f.site.command(args);
        messages(hive.current_dir(f.path("released")).output().unwrap())
    };
    // The second run is that after an interruption.
    for _ in 0..2 {
        assert!(in_recovered("deploy-services").contains("as on the lost site"));
        assert_eq!(f.image(), "box:2");
    }
    let record = f.path("released/.hive/private/recovered_images.json");
    let images = fs::read_to_string(&record).unwrap();
    write(&record, "{}");
    in_recovered("deploy-services");
    assert_eq!(f.image(), "box:1");

    write(&record, &images);
    in_recovered("deploy app=2");
    in_recovered("backup accept --offsite");
    in_recovered("deploy-services");
    assert_eq!(f.image(), "box:1");
}

/// Release 0.4.0 wrote such snapshots.
fn a_snapshot_without_packages_and_tags_is_recovered(f: &Fixture) {
    let id = f.sh(
        "export RESTIC_REPOSITORY=$PWD/restic RESTIC_PASSWORD=secret; cd /home/admin/backup
        restic --no-cache backup --tag hive site.kit | sed -n 's/^snapshot \\(.*\\) saved/\\1/p'",
    );
    let warnings = f.recover_from(&id[..6], "old");
    for part in [
        "does not record the services' image tags",
        "3 locked packages (9.0 MiB) were not",
    ] {
        assert!(warnings.contains(part), "{warnings}");
    }
    assert!(f.path("old/hive.lock").exists());
}
