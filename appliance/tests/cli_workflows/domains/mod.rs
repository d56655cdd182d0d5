//! `domain`, with the proxy's image from the lock and certificates from Pebble.
//!
//! Namespaces have neither DRBD nor IPVS, so the issuer stays on one host and the proxy finds tasks by DNS. The suite
//! `https` covers the mirrored volume, power failures and Swarm's load balancer.

mod certificates;
mod nodes;
mod requests;
mod routes;
mod upgrade;

use std::fs;
use std::path::Path;

use crate::stage::stdout;
use crate::team::desk::Team;

const ACME: &str = r#"acme_directory: "https://acme:14000/dir", acme_root: "{{ lookup('file', hive_root_dir ~ '/acme.pem') }}""#;
pub const LOCAL: &str = "certificates: local";
const FUNCTIONS: &str = r#"address=10.77.0.4
    get() { url=https://$1; shift; curl -sS --cacert root.pem --connect-to ::$address: "$@" $url; }
    under() { python3 load.py $address "$@"; }
    eventually() { for _ in $(seq 240); do if eval "$1"; then return; fi; sleep 1; done; false; }
    serial() { get $1 -o /dev/null -w '%{certs}' | grep -m1 '^Serial Number'; }
    certificate() {
        openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=$1 -addext "subjectAltName=DNS:$2" -keyout $1.key -out $1.pem 2>/dev/null
    }"#;

/// Two swarm nodes, 10.77.0.4 and 10.77.0.5, with the services of `services.yml`.
pub struct Site(pub Team);

impl Site {
    /// Running hosts, and an inventory with `settings` in `hive_https`. `None` if the test is skipped.
    pub fn new(settings: &str) -> Option<Self> {
        Self::on_stage("number_of_managers: 1", settings)
    }

    fn on_stage(stage: &str, settings: &str) -> Option<Self> {
        let site = Self(Team::without_services(stage)?);
        site.run("mkdir inventory/host_vars; certificate acme acme");
        site.configure(settings);
        for (name, content) in [
            ("inventory/services.yml", include_str!("services.yml")),
            (
                "inventory/group_vars/services.yml",
                "hive_endpoint_mode: dnsrr\nhive_update_config: {monitor: 1s}\n",
            ),
            (
                "inventory/host_vars/hive-proxy.yml",
                "hive_hosts: {www.example.com: 10.77.0.4, api.example.com: 10.77.0.4}\n",
            ),
            ("app.py", include_str!("app.py")),
            ("ca.py", include_str!("ca.py")),
            ("load.py", include_str!("load.py")),
        ] {
            site.write(name, content);
        }
        Some(site)
    }

    fn configure(&self, settings: &str) {
        let variables = format!("hive_no_mirrored_device: true\nhive_https: {{{settings}}}\n");
        self.write("inventory/group_vars/all.yml", &variables);
    }

    pub fn write(&self, name: &str, content: &str) {
        fs::write(self.0.site("alice").join(name), content).unwrap();
    }

    /// Routes more names to `web`. The CA and the issuer resolve them like `www.example.com`.
    fn add_names(&self, names: &[&str]) {
        let hosts = String::from_iter(names.iter().map(|name| format!("{name}: 10.77.0.4, ")));
        self.run(&format!(
            "sed -i 's/hosts: {{/&{hosts}/; s/domain: www.example.com/domain: [www.example.com, {}]/' \
            inventory/services.yml inventory/host_vars/hive-proxy.yml",
            names.join(", ")
        ));
    }

    /// Starts what moves virtual IPs.
    fn follow_services(&self) {
        for host in 0..2 {
            self.0.stage.sh(host, &format!(
                "ip address add fd77::{}/64 dev eth0 nodad; iptables -N DOCKER-USER; ip6tables -N DOCKER-USER
                sysctl -w net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
                setsid -f {} >/var/log/follow.out 2>&1 </dev/null",
                host + 4,
                env!("CARGO_BIN_EXE_follow-swarm-service")
            ));
        }
    }

    /// Appends to `inventory/services.yml`.
    pub fn add(&self, services: &str) {
        self.write("more.yml", services);
        self.run("cat more.yml >>inventory/services.yml");
    }

    /// Runs a CLI where it reaches Debian's mirror. It fills the cache, so that the rest needs no route out.
    fn online(&self, cli: &Path, arguments: &str) {
        let cache = concat!(env!("CARGO_TARGET_TMPDIR"), "/domains");
        // A bundle would otherwise fetch the images that the other services take from the site registry.
        self.run(&format!(
            "mkdir -p '{cache}'; rm -rf ~/.cache; ln -s '{cache}' ~/.cache
            cp inventory/services.yml services.saved; sed -i 's,\"{{{{ hive_registry }}}}.*\",{{packages: [pebble]}},' inventory/services.yml"
        ));
        let mut command = std::process::Command::new(cli);
        command
            .args(arguments.split(' '))
            .current_dir(self.0.site("alice"));
        stdout(command.env("XDG_CACHE_HOME", cache).output().unwrap());
        self.run("mv services.saved inventory/services.yml");
    }

    /// Deploys the inventory, and saves the CA's certificate as `root.pem`.
    pub fn deploy(&self) {
        self.online(
            Path::new(&std::env::var_os("HIVE").unwrap()),
            "bundle create ../site.bundle",
        );
        self.first_deployment("hive");
    }

    fn first_deployment(&self, cli: &str) {
        self.run(&format!(
            "{cli} check; {cli} build-images; {cli} deploy-services -l acme; {cli} apply --yes
            if grep -q acme_root inventory/group_vars/all.yml; then get acme:15000/roots/0 --cacert acme.pem -o root.pem
            else {cli} exec hive-proxy -- cat /data/caddy/pki/authorities/local/root.crt >root.pem; fi"
        ));
    }

    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        let output = self.0.ok("alice", &format!("{FUNCTIONS}\n{script}"));
        println!("{output}");
        output
    }

    /// The ID of a service's container on the manager.
    pub fn container(&self, service: &str) -> String {
        self.0.stage.sh(
            0,
            &format!("docker ps -qf label=com.docker.swarm.service.name={service}"),
        )
    }

    /// Runs a script in a service's container on the manager.
    fn exec(&self, service: &str, script: &str) -> String {
        self.0.stage.sh(
            0,
            &format!("docker exec {} sh -ec '{script}'", self.container(service)),
        )
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let script = "hive ps; for name in hive-proxy hive-issuer; do hive logs $name | tail -n 25; done";
            println!("{}", self.0.run("alice", script).1);
        }
    }
}
