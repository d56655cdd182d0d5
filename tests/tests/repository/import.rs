//! Moving a volume from a real Docker engine into a mirrored volume on one VM, and out again.

use std::fs::{self, File};

use hive_testkit::Engine;
use hive_tests::image::{Image, Images};
use hive_tests::{Site, said};

use crate::{SERVICES, eventually};

const TREE: &str = "head -c 3000000 /dev/urandom >file; ln file link; ln -s gone symlink; mkfifo fifo
    truncate -s 20M sparse; echo end >>sparse; mkdir sub; touch sub/doomed; chown -R 999:7 .
    setfacl -m u:1234:rw file; setfattr -n user.a -v 1 file .; chmod 2750 .; setfacl -d -m g:4321:rx . sub";
const FINGERPRINT: &str =
    "find . -printf '%p %y %m %U:%G %n %T@ %l\\n' -type f -exec cksum {} + | sort
    find . | sort | xargs getfattr -h -d -m- -e hex; test $(stat -c %b sparse) -lt 1000";

/// Runs a script in a Docker volume, which it creates if necessary.
fn in_volume(engine: &Engine, volume: &str, script: &str) -> String {
    engine.docker(&["volume", "create", volume]);
    let directory = engine.docker(&["volume", "inspect", "-f{{.Mountpoint}}", volume]);
    let script = format!("cd {directory}; {script}");
    let output = engine.namespace().within(&["sh", "-ec", &script]);
    assert!(output.status.success(), "{}", said(&output));
    said(&output)
}

/// An ssh configuration for the host `old`. Each connection runs its own sshd in the engine's namespaces.
fn ssh_config(engine: &Engine, directory: &str) -> String {
    let script = format!(
        "mkdir /run/sshd; ln -s {} /run/docker.sock; cd {directory}
        ssh-keygen -q -t ed25519 -N '' -f key; echo \"old $(cat key.pub)\" >known_hosts",
        engine.socket().display()
    );
    let output = engine.namespace().within(&["sh", "-ec", &script]);
    assert!(output.status.success(), "{}", said(&output));
    format!(
        "User root\nIdentityFile {directory}/key\nUserKnownHostsFile {directory}/known_hosts\n\
         ProxyCommand nsenter -t {} -m -n -p /usr/sbin/sshd -i -f /dev/null -h {directory}/key \
         -o StrictModes=no -o AuthorizedKeysFile={directory}/key.pub\n",
        engine.namespace().pid()
    )
}

#[test]
fn a_docker_volume_is_imported_exported_and_undone() {
    let programs = ["dockerd", "docker", "sshd", "rsync", "setfacl", "getfattr"];
    if let Some(reason) = hive_testkit::missing(&programs) {
        return hive_testkit::skip(reason);
    }
    let directory = tempfile::tempdir_in("/tmp").unwrap();
    let old = Engine::start(directory.path());
    let images = Images::new(&[Image {
        tag: "box:1",
        version: "1",
    }]);
    old.docker(&["load", "-i", images.archive().to_str().unwrap()]);
    in_volume(&old, "shop_data", TREE);
    let run = "run -d --name shop --network none -v shop_data:/data box:1 sleep 1d";
    old.docker(&Vec::from_iter(run.split(' ')));
    let config = ssh_config(&old, directory.path().to_str().unwrap());

    let site = Site::alone();
    let host = site.host("p-hive0");
    fs::write(site.path("old"), config).unwrap();
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    host.run();
    let mut load = site.command(&["ssh", "--", "docker", "load"]);
    load.stdin(File::open(images.archive()).unwrap());
    assert!(load.status().unwrap().success());
    site.ok(&["build-volumes"]);
    site.ok(&["deploy-services"]);
    eventually(&host, "dexec app touch /data/previous");
    let ok = |line: &str| site.ok(&Vec::from_iter(line.split(' ')));
    let refused = |line: &str, message: &str| {
        let error = site.refused(&Vec::from_iter(line.split(' ')));
        assert!(error.contains(message), "{error}");
    };
    let first = "volumes import data --from old:shop_data --ssh-config old";
    let (last, undo) = (
        format!("{first} --final"),
        "backup restore --undo -l volume:data",
    );
    let confirm = |line: &str| ok(&format!("{line} --yes"));
    let files = || host.sh("dexec app ls -A /data");

    confirm(first);
    refused(&last, "stop container shop");
    host.power_cut();
    host.run();
    eventually(
        &host,
        r#"docker run --rm --network none -v data:/data box:1 true 2>&1 | grep "is being restored""#,
    );
    let status = said(&site.hive(&["status"]));
    assert!(status.contains(&last) && status.contains(undo), "{status}");
    old.docker(&["rm", "--force", "shop"]);
    in_volume(&old, "shop_data", "rm sub/doomed; echo more >>file");
    confirm(&last);
    let imported = files();
    assert_eq!(imported, "fifo\nfile\nlink\nsparse\nsub\nsymlink");
    assert!(ok("history").contains("volumes import"));

    ok("volumes export data --to data.tar.gz");
    refused("volumes export data --to data.tar.gz", "already exists");
    refused(
        "volumes export data --to old:shop_data --ssh-config old",
        "is not empty",
    );
    for (file, cause) in [
        ("-", "standard output"),
        ("new/", "name a file"),
        ("data.zip", "writes only"),
    ] {
        let output = site.hive(&["volumes", "export", "data", "--to", file]);
        assert!(said(&output).contains(cause), "{}", said(&output));
    }
    ok("volumes export data --to {}.tar");
    assert_eq!(
        &fs::read(site.path("data.tar")).unwrap()[257..262],
        b"ustar"
    );
    confirm(undo);
    assert_eq!(files(), "previous");
    let pack = format!("tar -czf {} .", site.path("empty.tar.gz").display());
    in_volume(&old, "mistyped", &pack);
    refused(
        "volumes import data --from empty.tar.gz --yes",
        "it is empty",
    );
    assert_eq!(files(), "previous");
    confirm("volumes import data --from data.tar.gz");

    // An unfinished import can be undone too.
    in_volume(&old, "wrong", "touch wrong");
    confirm(&first.replace("shop_data", "wrong"));
    confirm(undo);
    assert_eq!(files(), imported);
    old.docker(&["volume", "create", "back"]);
    ok("volumes export data --to old:back --ssh-config old");
    assert_eq!(
        in_volume(&old, "back", FINGERPRINT),
        in_volume(&old, "shop_data", FINGERPRINT)
    );
}
