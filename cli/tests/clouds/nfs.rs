//! The clouds' file servers.

use std::sync::Arc;
use std::{env, fs};

use hive_builder::progress::Silent;
use hive_context::context_folder::ContextFolder;
use hive_providers::cloud::{Cloud, Environment, Spec};
use hive_site::{InMemory, Injected, SourceFile, StageName};
use hive_testkit::cloud::{Fault, GCP, Vendor};

use crate::common::DESTROY;
use crate::fixture::{Site, assert_contains, with};

/// Makes the test `filestore` call [`change_volume`] instead. That needs a process in the emulator's namespace.
const VOLUME_GIB: &str = "HIVE_TEST_VOLUME_GIB";
const SERVICES: &str = "plugin: hive_services
services:
  web: {image: web, volumes: [{source: web_data, target: /data, type: volume, nfs: {size: 1G}}]}
";

/// Creates the volume with a size in GiB, or deletes it. The result shows how to mount it.
type Volume<'a> = &'a dyn Fn(Option<u64>) -> String;

/// Adds a server to a running stage with `more` keys, adds a subnet, calls `check`, and deletes the stage.
pub fn lifecycle(vendor: &Vendor, more: &str, check: impl FnOnce(&Site<'_>, Volume<'_>)) {
    with(vendor, |site| {
        let volume = |gib: Option<u64>| {
            let mut command = site.cloud.command(env::current_exe().unwrap());
            command
                .args(["--exact", "nfs::filestore", "--nocapture"])
                .current_dir(site.path(""));
            site.run(command.env(VOLUME_GIB, serde_json::to_string(&gib).unwrap()))
                .unwrap()
        };
        let subnets = |hosts, list: &str| {
            site.stage(
                hosts,
                &format!("subnets: [{{cidr: 192.168.0.0/25}}{list}]\n{more}"),
            )
        };
        subnets(1, "");
        site.write("inventory/services.yml", SERVICES);
        site.write(
            "inventory/group_vars/all.yml",
            "hive_nfs_server: nas.example:/export",
        );
        site.ok("build-infra");
        assert_contains(&volume(Some(1)), "create it with `hive build-infra`");

        site.write("inventory/group_vars/all.yml", "{}");
        site.changes_nothing("build-infra -C", "create NFS server");
        site.cloud.inject(Some(Fault::Interrupted));
        let failures = (0..5).position(|_| site.run(&mut site.command("build-infra")).is_ok());
        assert!(failures > Some(0));
        site.cloud.inject(None);
        subnets(3, ", {cidr: 192.168.0.128/25}");
        site.ok("build-infra -l p-hive0");
        site.changes_nothing("build-infra -l p-hive0", "No changes.");
        check(site, &volume);

        fs::remove_file(site.path("inventory/services.yml")).unwrap();
        site.changes_nothing("build-infra -l p-hive0", "No changes.");
        site.ok("build-infra -D --yes -l p-hive0");
        assert_eq!(site.counts()["nfs"], 1);
        assert_contains(&site.ok(DESTROY), "erases all `nfs` volumes");
        assert_eq!(site.counts(), [].into());
    });
}

/// The calls that `build-volumes` makes. The command itself needs running hosts.
fn change_volume(gib: Option<u64>) -> hive_context::error::Result<String> {
    let (root, path, stage) = (
        env::current_dir()?,
        "inventory/hive.yml",
        StageName::Private,
    );
    let site = hive_site::parse(&[SourceFile {
        path: path.into(),
        text: fs::read_to_string(path)?,
    }])
    .unwrap()
    .site;
    let evaluation = site.evaluate(stage, Arc::new(InMemory::new()), Injected::new());
    let spec = Spec::new(&site.stages[&stage], &evaluation, &[])?;
    let local = Environment {
        site: &root,
        context: &ContextFolder::of(&root, stage),
        variable: &|_| None,
        bake: &|| Ok(()),
        progress: &Silent,
    };
    let cloud = Cloud::connect(&spec, local)?;
    let export = cloud.nfs_export("web_data")?;
    match gib {
        Some(gib) => cloud.create_nfs_share("web_data", Some(gib << 30))?,
        None => cloud.delete_nfs_share("web_data")?,
    }
    Ok(format!(
        "{}{} {}",
        export.server,
        export.device(),
        export.options
    ))
}

#[test]
fn filestore() {
    if let Ok(gib) = env::var(VOLUME_GIB) {
        println!(
            "{}",
            change_volume(gib.parse().ok()).unwrap_or_else(|error| error.text())
        );
        return;
    }
    lifecycle(&GCP, "filestore_cidr: 10.9.0.0/26", |site, volume| {
        assert_contains(&volume(Some(1)), "10.9.0.2:/filestore_root/web_data hard,");
        site.write("inventory/group_vars/all.yml", "hive_gcp_capacity_gb: 2048");
        site.changes_nothing("build-infra -l p-hive0", "capacity 1024 instead of 2048");
    });
}

#[cfg(feature = "aws")]
#[test]
fn efs() {
    lifecycle(&hive_testkit::cloud::AWS, "", |site, volume| {
        assert_contains(
            &volume(Some(1)),
            ".efs.us-east-1.amazonaws.com:/web_data nfsvers=4.1,",
        );
        assert_eq!(site.counts()["mount target"], 2);
    });
}
