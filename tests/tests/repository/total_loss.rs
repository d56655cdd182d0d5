//! A site is lost with its directory and its cache, the mirror has dropped its packages, and the guide rebuilds it.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use hive_tests::image::{Image, Images};
use hive_tests::{Site, has, hive_program, said, skipped};

use crate::eventually;

const GUIDE: &str = include_str!("../../../docs/guide/recover/total-loss.md");
const SERVICES: &str = "plugin: hive_services
secrets:
  password: {generate: {length: 24}}
services:
  db:
    image: {build: postgres}
    secrets: [password]
    volumes: [{source: db_data, target: /data, type: volume, drbd: {fstype: ext4, size: 300M}}]
    backup_scripts: [{name: db, directory: /data}]
stacks:
  shop:
    file: shop
    variables: {REGISTRY: '{{ hive_registry }}'}
    services:
      web:
        backup_scripts: [{name: orders, ext: txt, backup_command: cat /orders, restore_command: 'cat >/orders'}]
";
const COMPOSE: &str = "services:
  web: {image: '${REGISTRY}/web:1', command: [sleep, 1d], stop_grace_period: 1s}
";
/// Writes a small image of this machine's PostgreSQL, since a test can pull none.
pub const IMAGE: &str = r#"mkdir -p postgres/root/bin postgres/root/etc; cd postgres
lib=$(ls -d /usr/lib/postgresql/* | tail -1)
files="$lib/bin/postgres $lib/bin/initdb $lib/bin/psql $lib/lib/plpgsql.so $lib/lib/dict_snowball.so"
cp -rL --parents $files $(LD_PRELOAD= ldd $files | grep -o '[[:space:]]/[^ ]*' | sort -u) /usr/share/postgresql/${lib##*/} root
rm -rf root/usr/share/postgresql/*/man
cp /bin/busybox root/bin; for name in sh cat; do ln -s busybox root/bin/$name; done
echo postgres:x:70:70::/tmp:/bin/sh >root/etc/passwd
mkdir -m 1777 root/tmp root/data; tar -C root -c . | gzip -1 >root.tar.gz; rm -r root
cat >Dockerfile <<END
FROM scratch
ADD root.tar.gz /
ENV PATH=$lib/bin:/bin PGDATA=/data/db PGHOST=/tmp
USER postgres
# Swarm may replace the task during initdb, so the directory gets its name only when it is complete.
CMD ["sh", "-ec", "ls /data/db || { rm -rf /data/new; initdb -N -A scram-sha-256 --pwfile /run/secrets/password /data/new; mv /data/new /data/db; }; exec postgres -k/tmp -h ''"]
END"#;

pub struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Serves a restic repository on a loopback port.
pub fn serve_restic(directory: &Path) -> (Server, u16) {
    let port = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let rclone = Command::new("rclone")
        .args([
            "--config=",
            "serve",
            "restic",
            &format!("--addr=127.0.0.1:{port}"),
        ])
        .arg(directory)
        .stdin(Stdio::null())
        .spawn();
    (Server(rclone.unwrap()), port)
}

/// Runs a command line on a terminal, and confirms one prompt.
fn type_in(directory: &Path, script: &str, environment: &[(&str, &str)]) {
    println!("{script}");
    let programs = hive_program().with_file_name("");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let status = Command::new("sh")
        .args([
            "-c",
            r#"echo private | script -qec "set -e; $0" /dev/null"#,
            script,
        ])
        .current_dir(directory)
        .env("PATH", path)
        .env("SHELL", "/bin/sh")
        .envs(environment.iter().copied())
        .status();
    assert!(status.unwrap().success(), "{script}");
}

#[test]
fn the_guide_rebuilds_a_lost_site() {
    if let Some(program) = ["restic", "rclone", "pg_ctlcluster"]
        .iter()
        .find(|p| !has(p))
    {
        return skipped(&format!("{program} is not installed"));
    }
    let elsewhere = tempfile::tempdir().unwrap();
    let (_storage, port) = serve_restic(&elsewhere.path().join("storage"));

    let site = Site::new();
    let host = site.host("p-hive0");
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    fs::create_dir_all(site.path("inventory/group_vars")).unwrap();
    // A VM reaches this machine's loopback address as 10.0.2.2.
    let settings = format!(
        "hive_backup_restic: {{repository: 'rest:http://10.0.2.2:{port}/', password: first, keep_daily: 1}}\n"
    );
    fs::write(site.path("inventory/group_vars/all.yml"), settings).unwrap();
    let image = Command::new("sh")
        .args(["-ec", IMAGE])
        .current_dir(site.path(""))
        .output()
        .unwrap();
    assert!(image.status.success(), "{}", said(&image));
    fs::create_dir(site.path("shop")).unwrap();
    fs::write(site.path("shop/compose.yml"), COMPOSE).unwrap();
    let images = ["1", "2"].map(|version| Image {
        tag: if version == "1" { "web:1" } else { "web:2" },
        version,
    });
    let images = Images::new(&images);
    let root = site.path("");
    type_in(
        &root,
        "hive check; hive bake; hive build-infra; hive setup-hosts",
        &[],
    );
    site.ok(&["images", "push", images.archive().to_str().unwrap()]);
    type_in(
        &root,
        "hive all -S build-images; hive deploy shop_web=2",
        &[],
    );
    host.sh(r#"dexec shop_web sh -c "echo 17 >/orders""#);
    let password = host.sh("dexec db cat /run/secrets/password");
    let psql = |query: &str| {
        format!(
            "docker exec -e PGPASSWORD={password} $(docker ps -qf name=^db) psql -Atc \"{query}\""
        )
    };
    eventually(
        &host,
        &psql("CREATE TABLE t AS SELECT n, random() FROM generate_series(1, 1000) n; CHECKPOINT"),
    );
    let query = psql("SELECT count(*), md5(array_agg(t ORDER BY n)::text) FROM t");
    let rows = host.sh(&query);
    // As at night: only the deployment has sent the site directory and the packages.
    host.sh("hive-backup.sh");
    let secret = site.ok(&["backup", "secret"]);

    host.power_cut();
    site.ok(&["run", "--stop"]);
    fs::remove_dir_all(site.path("")).unwrap();
    let (_, steps) = GUIDE.split_once("## Rebuild a lost site").unwrap();
    let steps = steps.split("```").nth(1).unwrap().trim_start_matches("sh");
    let (recover, steps) = steps.split_once("cd mysite\n").unwrap();
    let new = elsewhere.path().join("mysite");
    // So that the new VM is stopped if this fails.
    fs::create_dir_all(site.path(".hive/private")).unwrap();
    symlink(
        new.join(".hive/private/run"),
        site.path(".hive/private/run"),
    )
    .unwrap();
    let repository = format!("rest:http://127.0.0.1:{port}/");
    let cache = elsewhere.path().join("cache");
    let environment = [
        ("REPOSITORY", repository.as_str()),
        ("HIVE_RECOVERY_SECRET", &secret),
        ("XDG_CACHE_HOME", cache.to_str().unwrap()),
    ];
    type_in(elsewhere.path(), recover, &environment);
    fs::remove_dir_all(site.path("")).unwrap();
    symlink(&new, site.path("").components().as_path()).unwrap();
    let mirror = elsewhere.path().join("mirror");
    fs::create_dir(&mirror).unwrap();
    site.image(&format!("mirror: file://{}", mirror.display()));
    let mut steps = steps.lines();
    let mut follow_guide_to = |last: &str| {
        for step in steps.by_ref() {
            type_in(&new, step, &environment);
            if step == last {
                return;
            }
        }
        panic!("the guide lacks `{last}`");
    };
    follow_guide_to("hive all");

    host.sh("mountpoint /var/lib/hive/volumes/db_data");
    eventually(&host, &psql("SELECT 1"));
    // Skip the unit's wait for services after a boot.
    host.sh(r#"printf "[Service]\nExecStartPre=\n" | systemctl edit --stdin hive-backup; ! systemctl start hive-backup"#);
    eventually(&host, r#"hived status | grep "earlier installation""#);
    assert!(host.try_sh(&query).unwrap_err().contains("does not exist"));
    follow_guide_to("hive backup run");
    assert_eq!(steps.next(), None);
    eventually(&host, &psql("SELECT 1"));
    assert_eq!(host.sh(&query), rows);
    assert_eq!(host.sh("dexec shop_web cat /www/version /orders"), "2\n17");
    println!("the rows are back: {rows}");
    host.power_cut();
    site.ok(&["run", "--stop"]);
}
