//! `hive test --restore`.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use hive_tests::cluster::Cluster;

use super::{shell, write_broken_version};
use crate::growth::{FIRST, expect};

const COPY: &str = "hive -r .hive/test/private/site";

/// A program that listens on a loopback port until it is dropped.
pub struct Server(Child, u16);

impl Server {
    /// `script` gets the port as `$0`, in a mount namespace of its own.
    fn start(cluster: &Cluster, script: &str) -> Self {
        let address = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap();
        let mut command = Command::new("unshare");
        command.args(["-rm", "sh", "-ec", script, &address.port().to_string()]);
        let child = command
            .current_dir(cluster.path(""))
            .stdin(Stdio::null())
            .spawn();
        let server = Self(child.unwrap(), address.port());
        let is_up = |_| {
            std::thread::sleep(Duration::from_millis(200));
            TcpStream::connect(address).is_ok()
        };
        assert!((0..300).any(is_up), "{script}");
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Serves the off-site repository from a mount with these options. A VM reaches this machine as 10.0.2.2.
pub fn serve_storage(cluster: &Cluster, address: &str, options: &str) -> Server {
    let script = format!(
        "mkdir -p .hive/storage; mount --bind -o {options} .hive/storage .hive/storage
        exec rclone --config= serve restic --addr 127.0.0.1:$0 .hive/storage"
    );
    let server = Server::start(cluster, &script);
    let settings = format!(
        "hive_zabbix: false\nhive_backup_restic:\n  repository: rest:http://{address}:{}/\n  password: \"{{{{ lookup('password', hive_context_dir ~ '/restic_password') }}}}\"\n",
        server.1
    );
    fs::create_dir_all(cluster.path("inventory/group_vars")).unwrap();
    fs::write(cluster.path("inventory/group_vars/all.yml"), settings).unwrap();
    server
}

/// Adds services whose images only this machine can pull: a tag, and a pinned one.
fn add_external_images(cluster: &Cluster) -> Server {
    let registry = Server::start(
        cluster,
        r#"echo "{version: 0.1, log: {accesslog: {disabled: true}, level: error}, storage: {inmemory: {}}, http: {addr: '127.0.0.1:$0'}}" >.hive/registry.yml
        exec docker-registry serve .hive/registry.yml"#,
    );
    let address = format!("127.0.0.1:{}", registry.1);
    let digest = shell(
        cluster,
        &format!("set -- {address}\n{}", include_str!("publish.sh")),
    );
    shell(
        cluster,
        &format!(
            r#"printf '  %s: {{image: "{address}/sleeper:%s", stop_grace_period: 1s}}\n' tagged 1 pinned 2 >>inventory/services.yml
            printf '[[image]]\nservice = "pinned"\nreference = "{address}/sleeper:2"\nstages = ["private"]\ndigest = "{}"\n' >>hive.lock"#,
            digest.trim()
        ),
    );
    registry
}

pub fn finds_the_failure(cluster: &Cluster) {
    let saved = ["hive.lock", "inventory/group_vars/all.yml"];
    let saved = saved.map(|name| (cluster.path(name), fs::read(cluster.path(name)).unwrap()));
    let storage = serve_storage(cluster, "127.0.0.1", "ro");
    let require_no_data = || {
        assert_eq!(
            shell(cluster, "find .hive/test ! -type d ! -name .gitignore").trim(),
            ""
        )
    };
    expect(
        cluster,
        "test --restore --without nothing",
        2,
        &["it has: bulk, trac_data, trac_db"],
    );
    require_no_data();

    write_broken_version(cluster);
    let _registry = add_external_images(cluster);
    expect(
        cluster,
        "test --restore --keep --without bulk",
        1,
        &[
            "PASS restore/data",
            "Recovered the backup of",
            "FAIL restore/apply",
        ],
    );
    // The backup has only the first upload.
    let log = shell(
        cluster,
        "cat .hive/test/private/results/restore/apply/output.log",
    );
    assert!(log.contains("dropping saved.txt\n") && log.contains("removing saved\n"));
    let running = format!("{COPY} ssh -- sudo docker ps --format {{{{.Names}}}}");
    shell(
        cluster,
        &format!("{running} | grep -c '^tagged\\|^pinned' | grep -x 2"),
    );
    shell(
        cluster,
        &format!("{COPY} exec bulk -- test ! -e /data/file"),
    );
    shell(
        cluster,
        &format!(
            "{COPY} job ls >.hive/jobs || true; grep mail .hive/jobs; ! grep '0 3' .hive/jobs"
        ),
    );
    shell(
        cluster,
        &format!(
            "{COPY} ssh -- '! systemctl is-active hive-backup.timer && ! sudo grep -r rest:http /var/lib/hive/repository /etc/hive'"
        ),
    );

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    let probe = format!("timeout 20 bash -c 'echo mail >/dev/tcp/10.0.2.2/{port}'");
    shell(
        cluster,
        &format!("{COPY} ssh -- \"! {probe}\"; {COPY} exec trac_db -- sh -c \"! {probe}\""),
    );
    assert!(listener.accept().is_err());
    cluster.sh(FIRST, &format!("inside trac_db {probe}"));
    assert!(listener.accept().is_ok());

    expect(cluster, "test --clean", 0, &[]);
    require_no_data();
    drop(storage);
    saved
        .into_iter()
        .for_each(|(path, content)| fs::write(path, content).unwrap());
}
