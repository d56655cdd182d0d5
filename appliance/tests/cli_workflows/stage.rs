//! A site whose three hosts are namespaces with real daemons, managed with the CLI that `HIVE` names.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use hive_firstboot::etc_layer::{SiteLayer, render};
use hive_firstboot::state::{random_guid, write_lasting};
use hive_gpt::blockdev::{FileDisk, Window};
use hive_gpt::{Partition, Table};
use hive_inventory::seed::{Seed, SignedSeed};
use hive_testkit::host::write;
pub use hive_testkit::host::{TREE, stdout};
use hive_testkit::{HostSpec, Namespace, Switch, wait};
use serde_json::json;
use tempfile::TempDir;

const DEFINITION: &str = "plugin: hive_inventory
name: test
stages:
  private: {provider: qemu, cidr: 10.77.0.0/24, number_of_hosts: 3, number_of_managers: 1, separate_repository: false}
";
const IMAGE_FILES: &str = "usr/lib/hive etc/hive/*.yml etc/systemd/system/hive*";
const DAEMONS: &str = "install -d -o docker-registry /var/lib/docker-registry
for unit in hived hive-agent hive-logs; do systemctl start $unit; done";

pub struct Stage {
    /// A manager, a worker, and a worker that is the repository host.
    pub hosts: Vec<Namespace>,
    switch: Switch,
    directory: TempDir,
}

/// A disk with an ESP and an empty seed partition.
fn create_disk(path: &Path) {
    File::create(path).unwrap().set_len(20 << 20).unwrap();
    let disk = FileDisk::read_write(path).unwrap();
    let partitions = [(1, "esp", 1), (2, "HIVE-SEED", 9)].map(|(number, name, mib)| Partition {
        number,
        kind: random_guid(),
        guid: random_guid(),
        first: mib * 2048,
        last: (mib + 8) * 2048 - 1,
        attributes: 0,
        name: name.into(),
    });
    for part in &partitions {
        let mut window = Window::new(&disk, part.offset(), part.bytes());
        hive_fat::format(&mut window, part.bytes(), 1, &part.name).unwrap();
        let mut volume = hive_fat::Volume::open(window).unwrap();
        volume
            .write_atomically("loader/loader.conf", &b"\n"[..])
            .unwrap();
    }
    let last = 20 * 2048 - 1;
    let table = Table {
        disk: random_guid(),
        first_usable: 34,
        last_usable: last - 33,
        backup_at: last,
        partitions: partitions.into(),
    };
    hive_gpt::write(&disk, &table).unwrap();
}

impl Stage {
    /// A site with this definition, and no hosts yet.
    fn new(definition: &str) -> Self {
        // The hosts replace /var and /home, where TMPDIR may be.
        let directory = tempfile::tempdir_in("/tmp").unwrap();
        let stage = Self {
            hosts: Vec::new(),
            switch: Switch::new(),
            directory,
        };
        write(&stage.path("inventory/hive.yml"), definition);
        stage.hive("set zabbix false");
        stage
    }

    /// Hosts that are booted and not set up. Their sshd listens on the switch, as the generated `ssh_config` expects.
    pub fn with_sshd(definition: &str) -> Self {
        let mut stage = Self::new(definition);
        for index in 0..3 {
            let host = stage.boot(&format!("p-hive{index}"));
            stage.hosts.push(host);
            // The stand-in for sudo raises no privileges, and LVM must not see the machine's disks.
            stage.sh(index, &format!(
                "echo 'admin:*:0:0::/home/admin:/bin/sh' >>/etc/passwd; mkdir -p /home/admin /etc/lvm /etc/sudoers.d
                 echo 'admin ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/50-hive-admin
                 echo 'devices {{ global_filter = [\"r|.*|\"] }}' >/etc/lvm/lvm.conf
                 /usr/sbin/sshd -f {TREE}/etc/ssh/sshd_config.d/10-hive.conf -E /var/log/sshd.out -o PermitRootLogin=yes \
                 -o StrictModes=no -o KexAlgorithms=curve25519-sha256 -o 'Subsystem=sftp internal-sftp' </dev/null >/dev/null 2>&1"
            ));
        }
        stage
    }

    pub fn start() -> Self {
        let mut stage = Self::new(DEFINITION);
        let (mut config, mut known) = (String::new(), String::new());
        let root = stage.path("").display().to_string();
        write(
            &stage.path("sshd_config"),
            "HostKey /etc/ssh/ssh_host_ed25519_key\nAuthorizedKeysFile /etc/ssh/authorized_keys.d/admin\nStrictModes no\nUsePAM no\n",
        );
        for index in 0..3 {
            let name = format!("p-hive{index}");
            let host = stage.boot(&name);
            config += &format!(
                "Host {name}.test {name}\n  User root\n  IdentityFile {root}.hive/private/id_ed25519\n  IdentitiesOnly yes\n  \
                 UserKnownHostsFile {root}.hive/private/known_hosts\n  HostKeyAlias {name}.test\n  StrictHostKeyChecking yes\n  \
                 KexAlgorithms curve25519-sha256\n  ProxyCommand sh -c 'test ! -e {root}{name}/off && exec nsenter -t {} -m -n -p -u /usr/sbin/sshd -i -f {root}sshd_config'\n",
                host.pid(),
            );
            known += &format!(
                "{name}.test {}",
                stage.read(&format!("hosts/{name}/ssh_host_ed25519_key.pub"))
            );
            stage.hosts.push(host);
        }
        write(&stage.path(".hive/private/ssh_config"), &config);
        write(&stage.path(".hive/private/known_hosts"), &known);
        stage.hive("setup-hosts --timeout 300");
        stage
    }

    fn boot(&self, name: &str) -> Namespace {
        let signed: SignedSeed =
            serde_json::from_str(&self.hive(&format!("seed {name} --stdout"))).unwrap();
        let (seed, root) = (Seed::from_json(&signed.seed).unwrap(), self.path(name));
        let site = SiteLayer {
            admin: "admin".into(),
            ..SiteLayer::default()
        };
        for file in render(Some(&seed), &site).unwrap() {
            write_lasting(&root.join("etc").join(file.path), file.mode, &file.content).unwrap();
        }
        let image = json!({"version": 1, "site": "test", "stage": "private", "image_version": "a", "kernel": "6", "root_hash": "", "drbd": ""});
        let boot = json!({"version": 2, "image": image, "disk": root.join("disk"), "slot": "", "seed_source": "disk", "first_boot": false, "notices": []});
        for (path, content) in [
            ("seed.json", signed.seed.as_str()),
            ("media.json", signed.seed.as_str()),
            ("boot.json", &boot.to_string()),
            ("etc/hive/admin", "admin\n"),
            ("etc/hive/seed-key.pub", &self.read("seed-key.pub")),
            (
                "etc/hive/place",
                if seed.me().unwrap().member.is_some() {
                    "swarm"
                } else {
                    "outside"
                },
            ),
            ("etc/machine-id", name),
            ("usr/bin/hived", include_str!("hived.sh")),
            ("usr/bin/systemctl", include_str!("systemctl.sh")),
            ("usr/bin/systemd-run", "#!/bin/sh\n"),
        ] {
            write(&root.join(path), content);
        }
        create_disk(&root.join("disk"));
        let (hived, target) = (env!("CARGO_BIN_EXE_hived"), root.join("usr/bin/hived.real"));
        fs::hard_link(hived, &target)
            .or_else(|_| fs::copy(hived, &target).map(drop))
            .unwrap();
        let address = &seed.me().unwrap().address.to_string();
        HostSpec {
            directory: &root,
            name,
            address,
            port: name,
        }
        .boot(&self.switch, IMAGE_FILES, DAEMONS)
    }

    /// Makes a host unreachable for the operator and its peers, or undoes that.
    pub fn set_reachable(&self, name: &str, is_reachable: bool) {
        let marker = self.path(name).join("off");
        match is_reachable {
            true => fs::remove_file(marker).unwrap(),
            false => write(&marker, ""),
        }
        self.switch.ip(&[
            "link",
            "set",
            name,
            if is_reachable { "up" } else { "down" },
        ]);
    }

    /// Connects another machine to the hosts' network.
    pub fn connect(&self, name: &str, machine: &Namespace) {
        self.switch.connect(name, machine);
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A file of the stage directory.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(".hive/private").join(name)).unwrap()
    }

    pub fn command(&self, arguments: &str) -> Command {
        println!("hive {arguments}");
        let mut command =
            Command::new(std::env::var_os("HIVE").expect("`cargo xtask e2e keys` sets HIVE"));
        command
            .current_dir(self.path(""))
            .args(arguments.split(' '));
        command
    }

    #[track_caller]
    pub fn hive(&self, arguments: &str) -> String {
        stdout(self.command(arguments).output().unwrap())
    }

    /// The error output of a command that has to fail.
    #[track_caller]
    pub fn refused(&self, arguments: &str) -> String {
        let output = self.command(arguments).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success(), "{errors}");
        errors
    }

    /// Runs a script on a host, in the site directory.
    pub fn output(&self, host: usize, script: &str) -> Output {
        self.hosts[host].shell(&format!("cd {}; {script}", self.path("").display()))
    }

    #[track_caller]
    pub fn sh(&self, host: usize, script: &str) -> String {
        stdout(self.output(host, script))
    }

    pub fn wait_until(&self, host: usize, script: &str) {
        wait(script, || {
            self.output(host, script).status.success().then_some(())
        });
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        for host in (0..self.hosts.len()).filter(|_| std::thread::panicking()) {
            let logs = self
                .output(host, "tail -n 8 /var/log/*.out; hived status")
                .stdout;
            println!("p-hive{host}:\n{}", String::from_utf8_lossy(&logs));
        }
    }
}
