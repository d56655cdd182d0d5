//! A repository host without Docker, in a namespace with no route out. Its peers are down.

use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};

use hive_testkit::{Namespace, wait};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::stage::{generated_seeds, stdout, write};

/// The address of the host and of the tests' servers.
pub const ADDRESS: &str = "10.77.0.3";

pub struct LoneHost {
    pub namespace: Namespace,
    root: TempDir,
}

impl LoneHost {
    /// `None`, after reporting a skip, if `programs` cannot run here.
    pub fn start(programs: &[&str]) -> Option<Self> {
        if let Some(reason) = hive_testkit::missing(programs) {
            hive_testkit::skip(reason);
            return None;
        }
        let script = format!(
            "mount -t tmpfs tmpfs /run; ip link set lo up; ip address add {ADDRESS}/32 dev lo; sleep 1d & wait"
        );
        let host = Self {
            namespace: Namespace::start(
                &["-m", "-n", "-p", "--mount-proc"],
                &["sh", "-ec", &script],
            ),
            root: tempfile::tempdir_in("/tmp").unwrap(),
        };
        host.wait_until(&format!("ip address | grep {ADDRESS}"));
        let [.., seed] = generated_seeds();
        let identity = seed.identity.as_ref().unwrap();
        for (path, content) in [
            ("run/hive/seed.json", json!(seed).to_string().as_str()),
            ("etc/hive/tls/authority.pem", &identity.authority),
            ("etc/hive/tls/certificate.pem", &identity.certificate),
            ("etc/hive/tls/key.pem", &identity.key),
            ("etc/sudoers.d/50-hive-admin", "admin ALL=(ALL:ALL) ALL\n"),
        ] {
            write(&host.path(path), content);
        }
        Some(host)
    }

    /// A path below the host's root directory.
    pub fn path(&self, path: &str) -> PathBuf {
        self.root.path().join(path)
    }

    /// A path in the namespace's own `/run`, where the servers keep their files.
    pub fn run_path(&self, name: &str) -> PathBuf {
        format!("/proc/{}/root/run/{name}", self.namespace.pid()).into()
    }

    /// A script that runs in the root directory, and can call `hived`.
    fn command(&self, script: &str) -> Command {
        let mut shell = self.namespace.command("sh");
        shell
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("ROOT", self.root.path())
            .env("HIVED", env!("CARGO_BIN_EXE_hived-repository"));
        let prelude = r#"cd "$ROOT"; hived() { "$HIVED" "$ROOT" "$@"; }"#;
        shell.args(["-ec", &format!("{prelude}; {script}")]);
        shell
    }

    pub fn output(&self, script: &str) -> Output {
        self.command(script).output().unwrap()
    }

    #[track_caller]
    pub fn sh(&self, script: &str) -> String {
        stdout(self.output(script))
    }

    pub fn spawn(&self, script: &str) -> Child {
        self.command(script).stdin(Stdio::piped()).spawn().unwrap()
    }

    pub fn wait_until(&self, script: &str) {
        wait(script, || {
            self.output(script).status.success().then_some(())
        });
    }

    /// Starts a Python server, and waits until it listens on `port`.
    pub fn serve(&self, program: &str, port: u16) {
        write(&self.path("server.py"), program);
        self.sh("setsid python3 server.py </dev/null >server.log 2>&1 &");
        self.wait_until(&format!("ss -Hltn sport = :{port} | grep ."));
    }

    pub fn request(&self, request: Value) -> Output {
        write(&self.path("request"), &request.to_string());
        self.output("hived request <request")
    }
}
