//! The operators' clones and keys, on a machine that reaches only the stage's network.

use std::fs;
use std::io::Read as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use hive_testkit::{Namespace, missing, skip};

use crate::stage::{Stage, stdout};

pub const PROGRAMS: [&str; 10] = [
    "dockerd",
    "docker",
    "docker-registry",
    "rsyslogd",
    "sshd",
    "ssh-agent",
    "sftp",
    "git",
    "script",
    "busybox",
];
/// A manager, a worker, and a repository host outside the swarm.
const DEFINITION: &str = "plugin: hive_inventory
name: test
stages:
  private:
    provider: prepared
    cidr: 10.77.0.0/24
    number_of_hosts: 3
    separate_repository: true
    number_of_managers: 1
    keep_running_tag: [web]
";
const SERVICES: &str = "plugin: hive_services
secrets:
  token: {generate: {length: 20}}
services:
  web:
    image: box:1
    command: [/bin/busybox, sh, -c, 'echo serving; exec /bin/busybox sleep 1d # s3cret']
    environment: {PASSWORD: s3cret, ROUND: first}
    labels: {auth: s3cret}
    secrets: [token]
    ports: [{target_port: 80, protocol: tcp, mode: host}]
    healthcheck: {test: [CMD, /bin/busybox, echo, s3cret], interval: 1s}
  db:
    image: box:1
    command: [/bin/busybox, sleep, 1d]
";
const DEFAULTS: &str = "hive_logging: {driver: json-file}
hive_stop_grace_period: 1s
hive_update_config: {monitor: 2s, failure_action: rollback}
";
/// Each name with its arguments for ssh-keygen.
const KEYS: [(&str, &str); 7] = [
    ("alice", "-t ed25519 -N ''"),
    ("bob", "-t ed25519 -a 1 -N 'of bob'"),
    ("ci", "-t ed25519 -N ''"),
    ("vera", "-t ecdsa -N ''"),
    ("rita", "-t rsa -b 2048 -N ''"),
    ("eddie", "-t ecdsa -a 1 -N 'of eddie'"),
    ("stranger", "-t ed25519 -N ''"),
];

pub struct Team {
    pub stage: Stage,
    desk: Namespace,
}

impl Team {
    fn boot(definition: &str) -> Self {
        let stage = Stage::with_sshd(definition);
        let desk = Namespace::start(&["-n", "-p"], &["sleep", "infinity"]);
        stage.connect("desk", &desk);
        let team = Self { stage, desk };
        for (name, options) in KEYS {
            fs::create_dir_all(team.site(name)).unwrap();
            team.ok(name, &format!(
                "mkdir ~/.ssh; ssh-keygen -q {options} -f ~/.ssh/key
                 printf '#!/bin/sh\\necho of {name}\\n' >~/askpass; chmod +x ~/askpass
                 git config --global user.name {name}; git config --global user.email {name}@example.test"
            ));
        }
        team.ok(
            "alice",
            "ip address add 10.77.0.200/24 dev eth0; ip link set eth0 up; ip link set lo up
            mv ../../inventory ../../.hive .; mkdir inventory/group_vars; echo .hive >.gitignore
            hive seed p-hive0",
        );
        team
    }

    /// A running stage with one further setting, or `None` if the test is skipped.
    pub fn without_services(setting: &str) -> Option<Self> {
        if let Some(reason) = missing(&PROGRAMS) {
            skip(reason);
            return None;
        }
        let (common, _) = DEFINITION.split_once("number_of_managers").unwrap();
        let team = Self::boot(&format!("{common}{setting}\n"));
        team.ok("alice", "hive setup-hosts --timeout 300");
        Some(team)
    }

    /// Gives clones of such a stage to ci, a deployer of `web`, and vera, a viewer.
    pub fn share_with_roles(&self) {
        self.add("alice", "admin");
        self.add("ci", "deployer, services: [web]");
        self.add("vera", "viewer");
        self.ok(
            "alice",
            "git init -q -b main; hive operators sync --no-rotate; git add -A; git commit -qm start",
        );
        for who in ["ci", "vera"] {
            self.ok(who, "git clone -q ../../alice/site .");
        }
    }

    /// Runs `work` while a host's `hived` rejects a subcommand, as an older release does.
    pub fn without_subcommand(&self, host: usize, name: &str, work: impl FnOnce()) {
        self.stage.sh(
            host,
            &format!(
                "sed '1a test \"$1\" != {name} || set -- unknown' /usr/bin/hived >/run/older
             chmod +x /run/older; mount --bind /run/older /usr/bin/hived"
            ),
        );
        work();
        self.stage.sh(host, "umount -l /usr/bin/hived");
    }

    /// A running stage without `operators`, which alice created.
    pub fn start() -> Self {
        let team = Self::boot(DEFINITION);
        let site = team.site("alice");
        fs::write(site.join("inventory/services.yml"), SERVICES).unwrap();
        fs::write(site.join("inventory/group_vars/services.yml"), DEFAULTS).unwrap();
        team.ok("alice", "hive setup-hosts --timeout 300");
        team.stage.sh(0, "mkdir -p /run/image/bin; tar -C /run/image -c . | docker import - box:broken
            cp $(command -v busybox) /run/image/bin
            for tag in 1 2 3; do echo $tag >/run/image/tag; tar -C /run/image -c . | docker import - box:$tag; done
            docker save -o images.tar box");
        team.stage.sh(1, "docker load -i images.tar");
        team.ok("alice", "git init -q --bare -b main ../../origin; git init -q -b main; git remote add origin ../../origin
            git add -A; git commit -qm start; hive apply --yes; git add -A; git commit -qm secrets; git push -qu origin main");
        team
    }

    pub fn site(&self, who: &str) -> PathBuf {
        self.stage.path(who).join("site")
    }

    /// A shell script in an operator's clone, without a terminal. `share` commits and pushes.
    pub fn command(&self, who: &str, script: &str) -> Command {
        println!("{who}$ {script}");
        let hive = PathBuf::from(std::env::var_os("HIVE").unwrap());
        let path = format!(
            "{}/bin:{}:{}",
            self.stage.path(who).display(),
            hive.parent().unwrap().display(),
            std::env::var("PATH").unwrap()
        );
        let script = format!(
            "share() {{ git add -A; git commit -qm change; git push -q; }}; exec 2>&1; {script}"
        );
        let mut command = Command::new("nsenter");
        command.args([
            "-t",
            &self.desk.pid().to_string(),
            "-n",
            "setsid",
            "sh",
            "-ec",
            &script,
        ]);
        command
            .env_clear()
            .env("PATH", path)
            .env("HOME", self.stage.path(who));
        command.env("SSH_ASKPASS", self.stage.path(who).join("askpass"));
        command
            .current_dir(self.site(who))
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        command
    }

    /// The exit status and all output.
    pub fn run(&self, who: &str, script: &str) -> (i32, String) {
        let output = self.command(who, script).output().unwrap();
        (
            output.status.code().unwrap_or(-1),
            String::from_utf8(output.stdout).unwrap(),
        )
    }

    #[track_caller]
    pub fn ok(&self, who: &str, script: &str) -> String {
        stdout(self.command(who, script).output().unwrap())
    }

    #[track_caller]
    pub fn fails(&self, who: &str, script: &str, message: &str) -> String {
        let (status, output) = self.run(who, script);
        assert!(
            status == 1 && output.contains(message),
            "{status}: {output}"
        );
        output
    }

    /// Adds an operator to alice's inventory. `role` may be followed by further keys.
    pub fn add(&self, name: &str, role: &str) {
        self.ok("alice", &format!(
            "grep -q operators: inventory/hive.yml || echo '    operators:' >>inventory/hive.yml
             echo \"      {name}: {{keys: [$(cut -d' ' -f1,2 ../../{name}/.ssh/key.pub)], role: {role}}}\" >>inventory/hive.yml"
        ));
    }

    /// Whether a host accepts an operator's current `ssh_config`.
    pub fn logs_in(&self, who: &str, host: usize) -> bool {
        self.run(who, &format!("{SSH} p-hive{host} hived status")).0 == 0
    }

    /// Whether a host gives root to a private key, by its path from alice's clone.
    pub fn gives_root(&self, key: &str, host: usize) -> bool {
        let script = format!(
            "grep -v IdentityFile .hive/private/ssh_config >~/config
             ssh -F ~/config -o BatchMode=yes -i {key} p-hive{host} sudo -n true"
        );
        self.run("alice", &script).0 == 0
    }

    /// Starts a script that ends with `exec`, and returns it once it has printed `text`.
    pub fn start_until(&self, who: &str, script: &str, text: &str) -> Child {
        let mut child = self.command(who, script).spawn().unwrap();
        let (stdout, mut output) = (child.stdout.as_mut().unwrap(), Vec::new());
        while !output.ends_with(text.as_bytes()) {
            let mut byte = [0];
            let is_open = stdout.read_exact(&mut byte).is_ok();
            assert!(is_open, "{}", String::from_utf8_lossy(&output));
            output.extend(byte);
        }
        child
    }

    /// Formats a service's specification.
    pub fn inspect(&self, service: &str, template: &str) -> String {
        self.stage.sh(
            0,
            &format!("docker service inspect -f '{template}' {service}"),
        )
    }

    pub fn image(&self, service: &str) -> String {
        self.inspect(service, "{{.Spec.TaskTemplate.ContainerSpec.Image}}")
    }
}

/// Plain ssh, without the checks of the CLI.
pub const SSH: &str = "ssh -F .hive/private/ssh_config -o BatchMode=yes -o ConnectTimeout=5";

#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}
