//! Locked images and confirmed plans, with a registry outside the site.

mod bundles;
mod confirmation;
mod model;
mod probes;
mod public;
mod updates;

use std::fs;
use std::process::Child;

use crate::team::desk::Team;

const REGISTRY: &str = "10.77.0.200:5001";
const REGISTRY_CONFIG: &str = "version: 0.1
storage: {filesystem: {rootdirectory: ../registry}, delete: {enabled: true}}
http: {addr: '10.77.0.200:5001', tls: {certificate: ../registry.pem, key: ../registry.key}}
";
/// Namespaces lack IPVS.
const DEFAULTS: &str =
    "hive_stop_grace_period: 1s\nhive_update_config: {monitor: 1s}\nhive_endpoint_mode: dnsrr
hive_logging: {driver: json-file}\n";

/// Two swarm nodes and a repository host. Without `SSL_CERT_FILE`, only they can use the registry.
struct Site {
    team: Team,
    registry: Child,
}

impl Site {
    fn start() -> Option<Self> {
        let team = Team::without_services("number_of_managers: 1")?;
        fs::write(team.site("alice").join("../registry.yml"), REGISTRY_CONFIG).unwrap();
        team.ok("alice", "mkdir ../../shared; openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=registry -addext basicConstraints=CA:false \
            -addext subjectAltName=IP:10.77.0.200 -keyout ../registry.key -out ../registry.pem");
        let serve = "exec docker-registry serve ../registry.yml >../registry.log 2>&1";
        let registry = team.command("alice", serve).spawn().unwrap();
        let site = Self { team, registry };
        for host in 0..3 {
            let directory = format!("/etc/docker/certs.d/{REGISTRY}");
            let trust = format!("mkdir -p {directory}; cp alice/registry.pem {directory}/ca.crt");
            site.team.stage.sh(host, &trust);
        }
        let ready = format!("curl -fs --cacert alice/registry.pem https://{REGISTRY}/v2/");
        site.team.stage.wait_until(0, &ready);
        site.write("../publish.py", include_str!("publish.py"));
        site.write("inventory/group_vars/services.yml", DEFAULTS);
        Some(site)
    }

    /// In `content`, `REGISTRY` is the registry's address, and `SHARED` a directory of all hosts.
    fn write(&self, name: &str, content: &str) {
        let shared = self.team.stage.path("shared").display().to_string();
        let path = self.team.site("alice").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(
            path,
            content
                .replace("REGISTRY", REGISTRY)
                .replace("SHARED", &shared),
        )
        .unwrap();
    }

    fn services(&self, content: &str) {
        self.write(
            "inventory/services.yml",
            &format!("plugin: hive_services\n{content}\n"),
        );
    }

    /// Moves a tag, and returns the digest of the new index.
    fn publish(&self, tag: &str, version: u32) -> String {
        self.ok(&format!("python3 ../publish.py {tag} {version}"))
    }

    fn run(&self, script: &str) -> (i32, String) {
        let script = format!("export SSL_CERT_FILE=$HOME/registry.pem; {script}");
        let (status, output) = self.team.run("alice", &script);
        println!("{output}");
        (status, output.trim().to_owned())
    }

    #[track_caller]
    fn exits(&self, expected: i32, script: &str) -> String {
        let (status, output) = self.run(script);
        assert_eq!(status, expected, "{script}");
        output
    }

    #[track_caller]
    fn ok(&self, script: &str) -> String {
        self.exits(0, script)
    }

    /// Runs the first command in backticks that starts with `start`.
    #[track_caller]
    fn follow(&self, advice: &str, start: &str) -> String {
        self.ok(advice.split('`').find(|it| it.starts_with(start)).unwrap())
    }

    /// The version of the image that a service's container runs.
    fn version(&self, service: &str) -> String {
        self.ok(&format!("hive exec {service} -- sh -c 'cat /version'"))
    }

    /// The IDs of all tasks that a service has had.
    fn tasks(&self, service: &str) -> String {
        (self.team.stage).sh(0, &format!("docker service ps -q {service}"))
    }

    fn lock(&self) -> String {
        self.ok("cat hive.lock")
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        drop(self.registry.kill());
        drop(self.registry.wait());
    }
}
