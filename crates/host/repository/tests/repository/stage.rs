//! A manager, a worker and a separate repository host in namespaces, each with a real engine and agent.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use hive_inventory::seed::{Identity, Member, Seed};
pub use hive_testkit::host::{stdout, write};
use hive_testkit::{HostSpec, Namespace, Switch, wait};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;

const IMAGE_FILES: &str = "usr/bin usr/lib/hive etc/hive/*.yml etc/systemd/system/hive-*";
const DAEMONS: &str = "hived repository agent &
if [ -e /etc/hive/repository ]; then hived repository logs & fi";

pub struct Host {
    pub namespace: Namespace,
    pub seed: Seed,
}

pub struct Stage {
    pub manager: Host,
    pub worker: Host,
    pub repository: Host,
    pub switch: Switch,
    _directory: TempDir,
}

/// Reports a skip if the stage or one of `programs` cannot run here.
pub fn available(programs: &[&str]) -> bool {
    let programs = [
        &["dockerd", "docker", "rsyslogd", "busybox", "curl"],
        programs,
    ]
    .concat();
    hive_testkit::missing(&programs)
        .map(hive_testkit::skip)
        .is_none()
}

#[track_caller]
pub fn assert_fails(output: Output, message: &str) {
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && errors.contains(message),
        "{}, expected {message:?}: {errors}",
        output.status
    );
}

pub fn generated_seeds() -> [Seed; 3] {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
        .distinguished_name
        .push(DnType::CommonName, "test CA");
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let peers = json!([
        {"host": "h1.test", "address": "10.77.0.1", "member": "manager"},
        {"host": "h2.test", "address": "10.77.0.2", "member": "worker"},
        {"host": "h3.test", "address": "10.77.0.3", "groups": ["repository"]},
    ]);
    [1, 2, 3].map(|n| {
        let (host, key) = (format!("h{n}.test"), KeyPair::generate().unwrap());
        let params = CertificateParams::new([host.clone(), format!("10.77.0.{n}")]).unwrap();
        let identity = Identity { certificate: params.signed_by(&key, &authority).unwrap().pem(), key: key.serialize_pem(), authority: authority.pem() };
        serde_json::from_value(json!({"version": 2, "site": "test", "stage": "private", "host": host, "peers": peers, "identity": identity})).unwrap()
    })
}

impl Stage {
    pub fn start() -> Self {
        Self::with_seeds(generated_seeds())
    }

    pub fn with_seeds(seeds: [Seed; 3]) -> Self {
        // The hosts replace /var and /home, where TMPDIR may be.
        let (directory, switch) = (tempfile::tempdir_in("/tmp").unwrap(), Switch::new());
        let [manager, worker, repository] =
            seeds.map(|seed| Host::start(directory.path(), &switch, seed));
        for host in [&manager, &worker, &repository] {
            host.wait_until("docker version");
        }
        let token = manager
            .sh("docker swarm init --advertise-addr eth0 >&2; docker swarm join-token -q worker");
        worker.sh(&format!(
            "docker swarm join --token {token} {}",
            manager.address()
        ));
        for host in [&manager, &worker] {
            host.sh("mkdir -p /run/image/bin /run/image/etc; cd /run/image; mkdir -m 1777 tmp
                ln -s usr/lib usr/lib64 .; echo nobody:x:65534:65534::/tmp:/bin/sh >etc/passwd
                cp $(command -v busybox) bin; chroot . /bin/busybox --list | grep -vx busybox | sed 's|^|bin/|' | xargs -n1 ln -s busybox
                tar -c . | docker import - box");
        }
        Self {
            manager,
            worker,
            repository,
            switch,
            _directory: directory,
        }
    }

    /// Starts a service on the worker. `arguments` are options, image and command.
    pub fn service(&self, name: &str, arguments: &str) {
        self.manager.sh(&format!(
            "docker service create -d --no-resolve-image --network host --stop-signal KILL --constraint node.role==worker --name {name} {arguments}"
        ));
        self.repository.wait_until(&format!("dexec {name} true"));
    }

    pub fn request(&self, request: Value) -> Output {
        self.repository.request(request)
    }

    pub fn configure(&self, config: Value) {
        stdout(self.request(json!({"configure": config})));
    }
}

impl Host {
    fn start(parent: &Path, switch: &Switch, seed: Seed) -> Self {
        let (root, me, identity) = (
            parent.join(seed.short_name()),
            seed.me().unwrap(),
            seed.identity.as_ref().unwrap(),
        );
        let put = |path: &str, content: &str| write(&root.join(path), content);
        let hosts: String = seed
            .peers
            .iter()
            .map(|peer| format!("{} {}\n", peer.address, peer.host))
            .collect();
        let swarm = me.member.map(|_| {
            let role = if *me == seed.peers[0] {
                Member::Manager
            } else {
                Member::Worker
            };
            json!({"role": role, "quorum": true, "managers": 1, "managers_reachable": 1})
        });
        let status = json!({"version": 2, "host": seed.short_name(), "ready": true, "waiting_for": [], "root_verified": true, "swarm": swarm});
        put("seed.json", &json!(seed).to_string());
        put("status.json", &format!("{status}\n"));
        put("etc/hosts", &format!("127.0.0.1 localhost\n{hosts}"));
        put("etc/hive/tls/authority.pem", &identity.authority);
        put("etc/hive/tls/certificate.pem", &identity.certificate);
        put("etc/hive/tls/key.pem", &identity.key);
        let (certificate, key) = match identity.policy().server {
            Some(server) => (server.certificate, server.key),
            None => (identity.certificate.clone(), identity.key.clone()),
        };
        put("etc/hive/tls/server-certificate.pem", &certificate);
        put("etc/hive/tls/server-key.pem", &key);
        put(
            &format!("etc/docker/certs.d/{}:5000/ca.crt", seed.peers[2].host),
            &identity.authority,
        );
        put(
            "etc/sudoers.d/50-hive-admin",
            "admin ALL=(ALL:ALL) NOPASSWD: ALL\n",
        );
        put("usr/bin/hived", include_str!("hived.sh"));
        put("usr/sbin/smartctl", include_str!("smartctl.sh"));
        put("etc/environment", "");
        put("usr/bin/systemctl", include_str!("systemctl.sh"));
        if me.groups.contains("repository") {
            put("etc/hive/repository", "");
        }
        fs::copy(
            env!("CARGO_BIN_EXE_hived-repository"),
            root.join("usr/bin/hived-repository"),
        )
        .unwrap();
        let (name, address) = (seed.short_name(), &me.address.to_string());
        let namespace = HostSpec {
            directory: &root,
            name,
            address,
            port: name,
        }
        .boot(switch, IMAGE_FILES, DAEMONS);
        Self { namespace, seed }
    }

    pub fn request(&self, request: Value) -> Output {
        write(&self.path("/run/request"), &request.to_string());
        self.output("hived repository request </run/request")
    }

    /// Runs a command, and kills it once it has printed `line`.
    #[track_caller]
    pub fn kill_after(&self, command: &str, line: &str) {
        self.sh(&format!(
            "rm -f /run/lines; mkfifo /run/lines; {command} 2>/run/lines & exec 3</run/lines; grep -q '{line}' <&3; kill -KILL $!; ! wait $!"
        ));
    }

    pub fn address(&self) -> String {
        self.seed.me().unwrap().address.to_string()
    }

    pub fn path(&self, path: &str) -> PathBuf {
        format!("/proc/{}/root{path}", self.namespace.pid()).into()
    }

    pub fn output(&self, script: &str) -> Output {
        self.namespace.shell(script)
    }

    #[track_caller]
    pub fn sh(&self, script: &str) -> String {
        stdout(self.output(script))
    }

    pub fn wait_until(&self, script: &str) {
        wait(script, || {
            let done = self.output(script).status.success();
            if !done {
                std::thread::sleep(std::time::Duration::from_millis(500));
            }
            done.then_some(())
        });
    }
}
