//! One service, as one command deploys it.

use std::fs;

use hive_docker::Engine;
use hive_testkit::wait;

use crate::team::desk::Team;

const IMAGE: &str = "p-hive2.test:5000/box";
const PROGRAM: &str = "echo start >>/data/starts; ls /broken && exit 1; exec sleep 1d";

#[derive(Debug, Clone, Copy)]
pub enum Kind {
    Inventory,
    /// A Compose file that the inventory declares.
    Stack,
}

#[derive(Debug, Clone, Copy)]
pub enum Command {
    Apply(Kind),
    DeployServices(Kind),
    StackDeploy,
    /// By this operator, of a service that has had no safeguard.
    Release(&'static str),
}

impl Command {
    pub fn name(self) -> &'static str {
        match self {
            Self::Apply(_) => "hive apply",
            Self::DeployServices(_) => "hive deploy-services",
            Self::StackDeploy => "hive stack deploy",
            Self::Release(_) => "hive deploy",
        }
    }
}

/// A service that counts its starts in its volume.
#[derive(Clone, Copy)]
pub struct Definition {
    pub tag: &'static str,
    /// A volume or a path.
    pub source: &'static str,
    pub replicas: u8,
    pub disposable: &'static str,
    pub password: &'static str,
    /// 0 for none.
    pub port: u16,
    /// Whether even a service of the inventory has the label of a stack.
    pub is_in_stack: bool,
}

pub const DATABASE: Definition = Definition {
    tag: "1",
    source: "rows",
    replicas: 1,
    disposable: "",
    password: "old",
    port: 0,
    is_in_stack: false,
};

/// Two swarm nodes and a registry. ci is a deployer of the service of each prefix.
pub fn start<'p>(prefixes: impl IntoIterator<Item = &'p str>) -> Option<Team> {
    let team = crate::jobs::start("number_of_managers: 1", "")?;
    team.stage.sh(2, &format!(
        "set -e; tar -C /run/image -c . | docker import -c 'VOLUME /store' - {IMAGE}:volume; docker push {IMAGE}:volume
         touch /run/image/broken; tar -C /run/image -c . | docker import - {IMAGE}:broken; docker push {IMAGE}:broken"
    ));
    let services = Vec::from_iter(prefixes.into_iter().map(|prefix| format!("{prefix}_db")));
    team.add("alice", "admin");
    team.add(
        "ci",
        &format!("deployer, services: [{}]", services.join(", ")),
    );
    team.ok(
        "alice",
        "git init -q -b main; hive operators sync --no-rotate; git add -A; git commit -qm start",
    );
    team.ok("ci", "git clone -q ../../alice/site .");
    Some(team)
}

pub struct Case<'a> {
    pub team: &'a Team,
    pub command: Command,
    /// The name of its stack, and the prefix of its service and volumes.
    pub prefix: &'a str,
}

impl Case<'_> {
    pub fn service(&self) -> String {
        format!("{}_db", self.prefix)
    }

    pub fn image(&self, tag: &str) -> String {
        format!("{IMAGE}:{tag}")
    }

    /// The digest of a tag in the registry.
    pub fn digest(&self, tag: &str) -> String {
        let script = format!(
            "docker inspect -f '{{{{index .RepoDigests 0}}}}' {}",
            self.image(tag)
        );
        self.team
            .stage
            .sh(2, &script)
            .trim()
            .split_once('@')
            .unwrap()
            .1
            .to_owned()
    }

    #[track_caller]
    pub fn docker(&self, arguments: &str) -> String {
        self.team
            .stage
            .sh(0, &format!("docker {arguments}"))
            .trim()
            .to_owned()
    }

    pub fn engine(&self) -> Engine {
        Engine::at(
            format!(
                "/proc/{}/root/run/docker.sock",
                self.team.stage.hosts[0].pid()
            )
            .into(),
        )
    }

    pub fn exists(&self) -> bool {
        let names = self.docker("service ls --format '{{.Name}}'");
        names.lines().any(|name| name == self.service())
    }

    pub fn remove(&self) {
        self.docker("node update --availability active p-hive0; docker node update --availability active p-hive1");
        if self.exists() {
            self.docker(&format!("service rm {}", self.service()));
        }
    }

    fn write(&self, kind: Kind, definition: Definition) {
        let Definition {
            source,
            replicas,
            disposable,
            password,
            port,
            ..
        } = definition;
        let (prefix, image) = (self.prefix, self.image(definition.tag));
        let common = format!(
            "image: '{image}', command: [sh, -c, '{PROGRAM}'], stop_grace_period: 1s, \
             environment: {{PGDATA: /data/db, POSTGRES_PASSWORD: {password}}}"
        );
        let stack = match definition.is_in_stack {
            true => {
                format!("com.docker.stack.namespace: {prefix}, hive.snapshot-before-update: 'true'")
            }
            false => String::new(),
        };
        let deploy = format!(
            "replicas: {replicas}, labels: {{hive.local-data: '{disposable}', {stack}}}, endpoint_mode: dnsrr, \
             update_config: {{monitor: 2s}}"
        );
        let ports = |suffix: &str| match port {
            0 => String::new(),
            _ => format!("{{published{suffix}: {port}, target{suffix}: 80, mode: host}}"),
        };
        let (mount, volumes) = match source.starts_with('/') {
            true => (format!("source: {source}"), String::new()),
            false => (
                format!("source: {prefix}_{source}, type: volume"),
                format!("{source}: {{}}"),
            ),
        };
        let compose = format!(
            "services:\n  db: {{{common}, volumes: ['{source}:/data'], ports: [{}], \
             deploy: {{{deploy}, restart_policy: {{delay: 1s}}}}}}\nvolumes: {{{volumes}}}\n",
            ports("")
        );
        let inventory = match kind {
            Kind::Inventory => format!(
                "services:\n  {}: {{{common}, {deploy}, restart_config: {{delay: 1s}}, ports: [{}], \
                 volumes: [{{{mount}, target: /data}}]}}",
                self.service(),
                ports("_port")
            ),
            Kind::Stack => format!("stacks: {{{prefix}: {{file: app.yml}}}}"),
        };
        let site = self.team.site("alice");
        fs::write(site.join("app.yml"), compose).unwrap();
        if !matches!(self.command, Command::StackDeploy) {
            fs::write(
                site.join("inventory/services.yml"),
                format!("plugin: hive_services\n{inventory}\n"),
            )
            .unwrap();
        }
    }

    /// A release finds a service that was deployed while all its data was disposable.
    fn prepare_release(&self, definition: Definition) {
        if !self.exists() {
            self.write(
                Kind::Inventory,
                Definition {
                    tag: "3",
                    disposable: "true",
                    ..definition
                },
            );
            self.team.ok("alice", "hive deploy-services");
        }
        self.docker(&format!(
            "service update -d --label-add hive.local-data={} {}",
            definition.disposable,
            self.service()
        ));
    }

    /// The exit status and the output.
    pub fn deploy(&self, definition: Definition, option: &str) -> (i32, String) {
        let (who, arguments) = match self.command {
            Command::Apply(kind) => {
                self.write(kind, definition);
                ("alice", "--yes".to_owned())
            }
            Command::DeployServices(kind) => {
                self.write(kind, definition);
                ("alice", String::new())
            }
            Command::StackDeploy => {
                self.write(Kind::Stack, definition);
                (
                    "alice",
                    format!("--with-registry-auth app.yml {}", self.prefix),
                )
            }
            Command::Release(who) => {
                self.prepare_release(definition);
                (who, format!("{}={}", self.service(), definition.tag))
            }
        };
        let result = self.team.run(
            who,
            &format!("{} {arguments} {option} --timeout 90", self.command.name()),
        );
        println!("{}", result.1);
        result
    }

    #[track_caller]
    pub fn passes(&self, definition: Definition) -> String {
        let (status, output) = self.deploy(definition, "");
        assert_eq!(status, 0);
        output
    }

    /// Checks that a deployment fails with `message`, and changes no service.
    #[track_caller]
    pub fn is_refused(&self, definition: Definition, message: &str) -> String {
        if let Command::Release(_) = self.command {
            self.prepare_release(definition);
        }
        let tasks = || self.exists().then(|| self.task());
        let before = tasks();
        let (status, output) = self.deploy(definition, "");
        assert!(status == 1 && output.contains(message), "{message}");
        assert_eq!(tasks(), before);
        output
    }

    /// Deploys [`DATABASE`]. For a release, it then checks that nothing of `edited` but its tag reaches the swarm.
    pub fn changes_only_the_image(&self, edited: Definition) -> bool {
        self.passes(DATABASE);
        let is_release = matches!(self.command, Command::Release(_));
        if is_release {
            let template = "{{json .Spec.EndpointSpec}}{{with .Spec.TaskTemplate.ContainerSpec}}{{.Env}}{{json .Mounts}}{{end}}";
            let before = self.team.inspect(&self.service(), template);
            self.write(Kind::Inventory, edited);
            self.passes(edited);
            assert_eq!(self.team.inspect(&self.service(), template), before);
        }
        is_release
    }

    /// The current task's host, ID, image and state.
    pub fn task(&self) -> String {
        let format = r#"{{.Node}} {{.ID}} {{.Image}} {{index (split .CurrentState " ") 0}}"#;
        self.docker(&format!(
            "service ps --filter desired-state=running --format '{format}' {}",
            self.service()
        ))
    }

    pub fn host(&self) -> String {
        self.task().split(' ').next().unwrap().to_owned()
    }

    pub fn starts(&self) -> usize {
        let script = format!("hive exec {} -- sh -c 'cat /data/starts'", self.service());
        self.team.ok("alice", &script).matches("start").count()
    }

    /// Leaves the service as 0.5.0 would have deployed it.
    pub fn unpin(&self) {
        self.docker(&format!(
            "service update -d --label-rm hive.data-host --constraint-rm 'node.hostname == {}' {}",
            self.host(),
            self.service()
        ));
    }

    /// Drains the service's host, and checks that the service waits for it and then has its data.
    pub fn survives_a_drain(&self) {
        let (host, starts) = (self.host(), self.starts());
        self.docker(&format!("node update --availability drain {host}"));
        let task = wait("the next task", || {
            Some(self.task()).filter(|it| !it.starts_with(&host) && !it.is_empty())
        });
        assert!(!task.starts_with("p-hive"), "{task}");
        wait("a pending task", || self.task().find("Pending"));
        self.docker(&format!("node update --availability active {host}"));
        wait("the task to run", || self.task().find("Running"));
        assert_eq!((self.host(), self.starts()), (host, starts + 1));
    }
}
