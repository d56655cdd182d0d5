//! Hosts as namespaces: each has a Docker Engine with a network of its own, and OpenSSH's own server
//! on a port of this computer's loopback, in the mount namespace where `/run/docker.sock` is that
//! engine's. Nothing of it is left when the processes are gone.

use std::fs;
use std::path::Path;
use std::process::Command;

use bollard::{API_DEFAULT_VERSION, Docker};
use hive_testkit::{Namespace, with_dockerd};
pub use hive_testkit::{Switch, wait, which};

/// Arguments: directory, host name, address, and the script to run in the network namespace.
const MACHINE: &str = r#"
set -e
mount -t tmpfs tmpfs /run
# What the login shell of the person who runs this does at its start is no part of the test.
mount -t tmpfs tmpfs "$HOME"
mkdir /run/sshd
"$(command -v sshd || echo /usr/sbin/sshd)" -D -f "$1/sshd_config" -E "$1/sshd.log" &
exec unshare -n -u sh -c "$4" machine "$1" "$2" "$3"
"#;

const ENGINE: &str = r#"
configure_network "$2" "$3"
exec_dockerd "$1" /run
"#;

/// Why these tests can't run here.
pub fn missing() -> Option<String> {
    hive_testkit::missing(&["dockerd", "ssh", "sshd", "ssh-keygen", "busybox"]).or_else(|| {
        let linked = Command::new("ldd").arg(which("busybox")?).output().ok()?;
        linked
            .status
            .success()
            .then(|| "busybox is not static, and the containers have nothing else".into())
    })
}

/// A host.
pub struct Machine {
    pub name: String,
    pub address: String,
    pub port: u16,
    inner: u32,
    _space: Namespace,
}

impl Machine {
    /// Starts host number `number`; whoever has `key` may log in.
    pub fn start(below: &Path, switch: &Switch, number: u8, key: &Path) -> Self {
        let name = format!("p-hive{number}");
        let address = format!("10.99.0.{}", number + 1);
        let folder = below.join(&name);
        fs::create_dir_all(&folder).unwrap();
        let port = free_port();
        keygen(&folder.join("host_key"));
        let config = format!(
            // The default key exchange of OpenSSH 9 would use most of these tests' CPU time.
            "ListenAddress 127.0.0.1\nPort {port}\nHostKey {folder}/host_key\nPidFile none\nUsePAM no\n\
             KexAlgorithms curve25519-sha256\n\
             StrictModes no\nPasswordAuthentication no\nPermitRootLogin yes\nAuthorizedKeysFile {key}.pub\n",
            folder = folder.display(),
            key = key.display(),
        );
        fs::write(folder.join("sshd_config"), config).unwrap();
        let space = Namespace::start(
            &["-m", "-p", "--mount-proc"],
            &[
                "sh",
                "-c",
                MACHINE,
                "machine",
                &folder.display().to_string(),
                &name,
                &address,
                &with_dockerd(ENGINE),
            ],
        );
        let inner = space.pid();
        switch.connect(&format!("v{number}"), &space);
        Self {
            name,
            address,
            port,
            inner,
            _space: space,
        }
    }

    /// The socket of its engine.
    pub fn socket(&self) -> std::path::PathBuf {
        format!("/proc/{}/root/run/docker.sock", self.inner).into()
    }

    /// Its engine, past ssh.
    pub fn docker(&self) -> Docker {
        let socket = self.socket().display().to_string();
        wait("an engine's socket", || {
            Path::new(&socket).exists().then_some(())
        });
        Docker::connect_with_unix(&socket, 60, API_DEFAULT_VERSION).unwrap()
    }

    /// Its public key.
    pub fn host_key(&self, below: &Path) -> String {
        fs::read_to_string(below.join(&self.name).join("host_key.pub")).unwrap()
    }
}

/// A pair of keys.
pub fn keygen(path: &Path) {
    let made = Command::new("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-N", "", "-f"])
        .arg(path)
        .status();
    assert!(made.unwrap().success());
}

fn free_port() -> u16 {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().port()
}
