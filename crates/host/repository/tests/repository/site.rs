//! A site directory whose hosts are a [`Stage`], managed with the CLI that `HIVE` names.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use hive_inventory::seed::{Seed, SignedSeed};
use tempfile::TempDir;

use crate::stage::{Stage, stdout, write};

const DEFINITION: &str = "plugin: hive_inventory
name: test.example
stages:
  private: {provider: qemu, cidr: 10.77.0.0/24, number_of_hosts: 3, separate_repository: true, repository_memory_size: 4096}
";

pub struct Site(TempDir);

impl Site {
    pub fn new() -> Self {
        Self(tempfile::tempdir_in("/tmp").unwrap())
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn command(&self, args: &str) -> Command {
        let mut command =
            Command::new(std::env::var_os("HIVE").expect("`cargo xtask e2e repository` sets HIVE"));
        command.current_dir(self.0.path()).args(args.split(' '));
        command
    }

    #[track_caller]
    pub fn hive(&self, args: &str) -> String {
        println!("hive {args}");
        stdout(self.command(args).output().unwrap())
    }

    /// Starts hosts with the site's seeds. Each ssh connection runs its own sshd inside the host's namespaces.
    pub fn start(&self) -> Stage {
        write(&self.path("inventory/hive.yml"), DEFINITION);
        let stage = Stage::with_seeds([0, 1, 2].map(|n| {
            let signed: SignedSeed =
                serde_json::from_str(&self.hive(&format!("seed p-hive{n} --stdout"))).unwrap();
            Seed::from_json(&signed.seed).unwrap()
        }));
        let root = self.0.path().display();
        stage.manager.sh(&format!("cd {root}; ssh-keygen -q -t ed25519 -N '' -f key; echo \"* $(cat key.pub)\" >known_hosts"));
        write(
            &self.path("sshd_config"),
            &format!(
                "HostKey {root}/key\nAuthorizedKeysFile {root}/key.pub\nStrictModes no\nUsePAM no\n"
            ),
        );
        let blocks = [&stage.manager, &stage.worker, &stage.repository].map(|host| {
            format!(
                "Host {} {}\n  User root\n  IdentityFile {root}/key\n  IdentitiesOnly yes\n  UserKnownHostsFile {root}/known_hosts\n  \
                 KexAlgorithms curve25519-sha256\n  ProxyCommand nsenter -t {} -m -n -p -u /usr/sbin/sshd -i -f {root}/sshd_config\n",
                host.seed.host, host.seed.short_name(), host.namespace.pid(),
            )
        });
        fs::write(self.path(".hive/private/ssh_config"), blocks.concat()).unwrap();
        stage
    }
}
