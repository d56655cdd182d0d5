//! A host in namespaces, on a [`Switch`]. Each test program adds the daemons that it needs.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use crate::{Namespace, Switch, wait};

/// The files that the host image adds to Debian's.
pub const TREE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../images/node/tree");

/// Prefixes a shell script with the functions of `host.sh`, such as `exec_dockerd`.
pub fn with_dockerd(script: &str) -> String {
    format!("{}{script}", include_str!("host.sh"))
}

/// A host that is not yet started.
#[derive(Debug, Clone, Copy)]
pub struct HostSpec<'a> {
    /// Holds its files.
    pub directory: &'a Path,
    /// The host name.
    pub name: &'a str,
    /// Its IPv4 address, in a /24.
    pub address: &'a str,
    /// The name of its port on the switch.
    pub port: &'a str,
}

impl HostSpec<'_> {
    /// Runs `script` as PID 1 once the network is up. It gets the directory, the name, the address and then `arguments`.
    pub fn start(self, switch: &Switch, script: &str, arguments: &[&str]) -> Namespace {
        let script = with_dockerd(&format!("configure_network \"$2\" \"$3\"\n{script}"));
        let shell = [
            "sh",
            "-c",
            &script,
            "host",
            self.directory.to_str().unwrap(),
            self.name,
            self.address,
        ];
        let host = Namespace::start(
            &["-m", "-n", "-u", "-p", "--mount-proc"],
            &[&shell, arguments].concat(),
        );
        switch.connect(self.port, &host);
        host
    }

    /// Starts a host that sees the directory's files and those `patterns` of [`TREE`]. It runs `script`, then dockerd.
    pub fn boot(self, switch: &Switch, patterns: &str, script: &str) -> Namespace {
        write(
            &self.directory.join("usr/bin/sudo"),
            "#!/bin/sh\n[ \"$1\" != -n ] || shift\nexec \"$@\"\n",
        );
        write(&self.directory.join("etc/resolv.conf"), "");
        let copy = format!("cp -r --parents {patterns} \"$0\" && chmod -R +x \"$0/usr\"");
        stdout(
            Command::new("sh")
                .current_dir(TREE)
                .args(["-c", &copy])
                .arg(self.directory)
                .output()
                .unwrap(),
        );
        // PID 1 stays to reap orphans.
        let script = format!(
            "set -e; mount_files \"$1\"\n{script}\nexec_dockerd \"$1\" /run &\nwhile :; do sleep 1d; done"
        );
        let host = self.start(switch, &script, &[]);
        // Nothing may run in the namespace while it still sees the machine's /run and /etc.
        wait("the host's mounts", || {
            self.directory.join("dockerd.log").exists().then_some(())
        });
        host
    }
}

/// Writes a file and its directories. A script becomes executable.
pub fn write(path: &Path, content: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
    let mode = if content.starts_with("#!") {
        0o755
    } else {
        0o644
    };
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

/// The trimmed standard output of a program that must have succeeded.
#[track_caller]
pub fn stdout(output: Output) -> String {
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    text.trim().to_owned()
}
