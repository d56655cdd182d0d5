//! An operator, a swarm node and a repository host on a network with no route out.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use hive_testkit::{HostSpec, Namespace, Switch, wait};
use tempfile::TempDir;

pub const PROGRAMS: &[&str] = &[
    "dockerd",
    "docker",
    "docker-registry",
    "sshd",
    "busybox",
    "tinyproxy",
    "openssl",
    "/usr/bin/python3",
];

/// Every generated file must escape this.
const SITE: &str = "my 19\" site";

/// Arguments: directory, host name.
const MACHINE: &str = r#"
set -e
cd "$1"
mkdir "$2"
exec > "$2/log" 2>&1
mount -t tmpfs tmpfs /run
mkdir /run/sshd /run/etc /run/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work overlay /etc
printf '127.0.0.1 localhost origin.test %s\n192.0.2.11 p-hive1.roles.test\n' "$2" > /etc/hosts
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
if [ "$2" = operator ]; then
    ip route add 198.51.100.0/24 via 192.0.2.11
    busybox httpd -p 127.0.0.1:8080 -h www
    exec tinyproxy -d -c tinyproxy.conf
fi
mount -t tmpfs tmpfs ~root
install -D registry.crt /etc/docker/certs.d/p-hive1.roles.test:5000/ca.crt
/usr/sbin/sshd -f "$1/sshd_config"
if [ "$2" = p-hive1 ]; then docker-registry serve registry.yml & fi
exec_dockerd "$1/$2" /run --default-cgroupns-mode=private --bridge= --bip 198.51.100.1/24
"#;

pub struct Stage {
    operator: Namespace,
    pub node: Namespace,
    pub repository: Namespace,
    _switch: Switch,
    directory: TempDir,
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat())
        .trim()
        .to_owned()
}

#[track_caller]
fn succeed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", text(&output));
    text(&output)
}

#[track_caller]
pub fn sh(host: &Namespace, script: &str) -> String {
    succeed(
        host.command("sh")
            .env("DOCKER_HOST", "unix:///run/docker.sock")
            .args(["-ec", script]),
    )
}

impl Stage {
    pub fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_str().unwrap();
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/roles");
        succeed(
            Command::new("cp")
                .arg("-r")
                .arg(fixtures.join("site"))
                .arg(SITE)
                .current_dir(path),
        );
        succeed(
            Command::new("sh")
                .arg(fixtures.join("prepare.sh"))
                .arg(format!("{SITE}/.hive/private"))
                .current_dir(path),
        );
        let switch = Switch::new();
        let [operator, node, repository] =
            [("operator", "2"), ("p-hive0", "10"), ("p-hive1", "11")].map(|(name, byte)| {
                let address = &format!("192.0.2.{byte}");
                HostSpec {
                    directory: directory.path(),
                    name,
                    address,
                    port: name,
                }
                .start(&switch, MACHINE, &[])
            });
        for name in ["p-hive0", "p-hive1"] {
            let log = directory.path().join(name).join("dockerd.log");
            wait("dockerd", || {
                fs::read_to_string(&log)
                    .ok()
                    .filter(|log| log.contains("API listen"))
            });
        }
        sh(&node, "docker swarm init --advertise-addr 192.0.2.10");
        sh(&repository, &format!("docker import {path}/base.tar base"));
        Self {
            operator,
            node,
            repository,
            _switch: switch,
            directory,
        }
    }

    /// The directory of `base.tar`.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(SITE).join(name)
    }

    pub fn write(&self, name: &str, content: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    /// The digest that the registry stores for an image's `latest` tag.
    pub fn pushed(&self, image: &str) -> String {
        let link = format!(
            "registry/docker/registry/v2/repositories/{image}/_manifests/tags/latest/current/link"
        );
        fs::read_to_string(self.directory.path().join(link)).unwrap()
    }

    /// Runs a program as the operator, checks its exit status and returns both streams.
    #[track_caller]
    pub fn run(&self, status: i32, argv: &[&str]) -> String {
        let output = Command::new("nsenter")
            .args([
                "-t",
                &self.operator.pid().to_string(),
                "-m",
                "-n",
                "-u",
                "-p",
                "env",
                "-C",
            ])
            .arg(self.path(""))
            .args(argv)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("HOME", self.directory.path().join("home"))
            .env("LANG", "C.UTF-8")
            .output()
            .unwrap();
        println!("$ {}\n{}", argv.join(" "), text(&output));
        assert_eq!(output.status.code(), Some(status));
        text(&output)
    }

    #[track_caller]
    pub fn hive(&self, status: i32, args: &[&str]) -> String {
        self.run(status, &[&[env!("CARGO_BIN_EXE_hive")], args].concat())
    }
}
