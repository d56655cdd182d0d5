//! The same Compose files under Docker Compose and as stacks of the site, on one engine.
//!
//! It needs version 5 of the standalone `docker-compose`, such as conda-forge's package. Namespaces have no IPVS, so
//! the services find each other by DNS.

mod containers;
mod data;
mod order;
mod updates;

use std::fs;

use hive_testkit::{missing, skip, wait};

use crate::stage::stdout;
use crate::team::desk::Team;

const IMAGE: &str = "p-hive2.test:5000/box";
/// Each tag, and its Dockerfile instructions as options of `docker import`.
const TAGS: [(&str, &str); 4] = [
    ("plain", ""),
    ("entry", r#"-c 'ENTRYPOINT ["false"]'"#),
    (
        "checked",
        "-c 'HEALTHCHECK --interval=1s --retries=1 CMD test -e /tmp/up'",
    ),
    ("volume", "-c 'VOLUME /store/data'"),
];
/// The start of each file. `BOX` in a service stands for these keys.
const COMMON: &str = "x-box: &box
  image: IMAGE:plain
  init: true
  command: [sleep, 1d]
  stop_grace_period: 1s
  deploy: {endpoint_mode: dnsrr, update_config: {monitor: 1s}, restart_policy: {delay: 1s}}
";
const APPLY: &str = "hive apply --yes --timeout 120";

#[derive(Debug, Clone, Copy)]
enum Tool {
    Compose,
    Hive,
}

struct Site(Team);

impl Site {
    /// `None` if the test is skipped.
    fn start() -> Option<Self> {
        if let Some(reason) = missing(&["docker-compose"]) {
            skip(reason);
            return None;
        }
        let site = Self(Team::without_services("number_of_managers: 1")?);
        let import = TAGS.map(|(tag, options)| format!("tar -C /run/image -c . | docker import {options} - {IMAGE}:{tag}; docker push {IMAGE}:{tag}"));
        let login = "docker login -u hive --password-stdin p-hive2.test:5000 <alice/site/.hive/private/registry_password";
        site.0.stage.sh(0, &format!(
            "set -e; mkdir -p /run/image/bin; mkdir -m 1777 /run/image/tmp; cp $(command -v busybox) /run/image/bin
             chroot /run/image /bin/busybox --install -s /bin; {login}; {}",
            import.join("\n")
        ));
        let defaults = "hive_placement: {constraints: [node.hostname == p-hive0]}\nhive_endpoint_mode: dnsrr\n";
        site.write("inventory/group_vars/services.yml", defaults);
        Some(site)
    }

    fn write(&self, name: &str, content: &str) {
        let path = self.0.site("alice").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(
            path,
            content.replace("BOX", "<<: *box").replace("IMAGE", IMAGE),
        )
        .unwrap();
    }

    fn file(&self, stack: &str, content: &str) {
        self.write(
            &format!("{stack}/compose.yml"),
            &format!("{COMMON}{content}"),
        );
    }

    fn inventory(&self, content: &str) {
        self.write(
            "inventory/services.yml",
            &format!("plugin: hive_services\n{content}"),
        );
    }

    #[track_caller]
    fn ok(&self, script: &str) -> String {
        let output = self.0.ok("alice", script);
        println!("{output}");
        output
    }

    #[track_caller]
    fn fails(&self, script: &str, message: &str) -> String {
        let output = self.0.fails("alice", script, message);
        println!("{output}");
        output
    }

    /// Runs a script on the engine's host.
    #[track_caller]
    fn host(&self, script: &str) -> String {
        self.0.stage.sh(0, &format!("set -e; {script}"))
    }

    /// Runs Docker Compose for a stack's directory.
    #[track_caller]
    fn compose(&self, stack: &str, arguments: &str) {
        self.host(&format!(
            "cd alice/site/{stack}; docker-compose -p compose-{stack} {arguments}"
        ));
    }

    /// The ID of the service's running container, once there is one.
    fn container(&self, tool: Tool, stack: &str, service: &str) -> String {
        let filter = match tool {
            Tool::Compose => format!(
                "com.docker.compose.project=compose-{stack} -f label=com.docker.compose.service={service}"
            ),
            Tool::Hive => format!("com.docker.swarm.service.name={stack}_{service}"),
        };
        wait(&format!("a container of {service} under {tool:?}"), || {
            let ids = self.host(&format!("docker ps -qf label={filter}"));
            ids.lines().next().map(str::to_owned)
        })
    }

    #[track_caller]
    fn exec(&self, tool: Tool, stack: &str, service: &str, script: &str) -> String {
        let (container, script) = (
            self.container(tool, stack, service),
            script.replace('\'', r"'\''"),
        );
        stdout(
            self.0
                .stage
                .output(0, &format!("docker exec {container} sh -c '{script}'")),
        )
    }

    /// What a script prints in a service's container, which must be the same under both tools.
    #[track_caller]
    fn observe(&self, stack: &str, service: &str, script: &str) -> String {
        let [compose, hive] =
            [Tool::Compose, Tool::Hive].map(|tool| self.exec(tool, stack, service, script));
        assert_eq!(
            compose, hive,
            "Docker Compose and hive differ in {service}: {script}"
        );
        hive
    }

    /// Restarts a service under both tools, as a reboot would.
    fn restart(&self, stack: &str, service: &str) {
        self.compose(stack, &format!("restart {service}"));
        self.host(&format!(
            "docker service update -q --force {stack}_{service}"
        ));
    }

    fn services(&self) -> String {
        self.host("docker service ls --format '{{.Name}}' | sort | xargs")
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.0.run("alice", "hive ps").1);
        }
    }
}
