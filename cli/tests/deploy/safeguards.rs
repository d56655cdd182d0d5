//! Runs each safeguard through each command that deploys, and both kinds of definition.
//!
//! [`Safeguard::run`] matches on both enums, so a new variant of either does not compile without its row.

use std::fs;
use std::process::Output;

use hive_access::drain::Drain;
use hive_access::failed_releases;

use crate::machine::{missing, wait};
use crate::operator::{Operator, err, out};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Command {
    /// `hive deploy-services`, whose sequence `hive apply` runs too, with a service of the inventory.
    Inventory,
    /// The same with a Compose file that the inventory declares.
    DeclaredStack,
    /// `hive stack deploy`.
    Stack,
    /// `hive deploy`, of a service that was created without any safeguard.
    Release,
}

#[derive(Debug, Clone, Copy)]
enum Safeguard {
    /// A single task stays with its local volume.
    DataHost,
    /// Several tasks cannot.
    Replicas,
    /// An image's `VOLUME` needs a decision.
    ImageVolume,
    /// An empty volume does not replace one with data.
    EmptyVolume,
    /// A failed update is remembered until it is resolved.
    FailedRelease,
}

/// A service that counts its starts in its volume.
#[derive(Clone, Copy)]
struct Definition {
    tag: &'static str,
    volume: &'static str,
    replicas: u8,
    disposable: &'static str,
}

const DATABASE: Definition = Definition {
    tag: "1",
    volume: "rows",
    replicas: 1,
    disposable: "",
};
const PROGRAM: &str = "echo start >>/data/starts; ls /broken && exit 1; exec sleep 1000";

struct Case<'a> {
    operator: &'a Operator,
    command: Command,
    /// The name of its stack, and the prefix of its service and volumes.
    prefix: String,
}

impl Case<'_> {
    fn service(&self) -> String {
        format!("{}_db", self.prefix)
    }

    fn docker(&self, arguments: &str) -> String {
        let arguments = shlex::split(arguments).unwrap();
        let arguments = ["docker"]
            .into_iter()
            .chain(arguments.iter().map(String::as_str));
        out(&self.operator.passes(&Vec::from_iter(arguments)))
            .trim()
            .to_owned()
    }

    fn deploy(&self, definition: Definition) -> Output {
        let Definition {
            tag,
            volume,
            replicas,
            disposable,
        } = definition;
        let (prefix, service) = (&self.prefix, self.service());
        let common =
            format!("image: 'tiny:{tag}', command: [sh, -c, '{PROGRAM}'], stop_grace_period: 1s");
        let labels = format!("labels: {{hive.local-data: '{disposable}'}}");
        let compose = format!(
            "services:\n  db: {{{common}, volumes: ['{volume}:/data'], deploy: {{replicas: {replicas}, {labels}, \
             update_config: {{monitor: 2s}}, restart_policy: {{delay: 1s}}}}}}\nvolumes: {{{volume}: {{}}}}\n"
        );
        fs::write(self.operator.path("app.yml"), compose).unwrap();
        let site = |text: String| {
            (self.operator).write_services(&format!("plugin: hive_services\n{text}\n"));
            self.operator.hive(&["deploy-services"])
        };
        match self.command {
            Command::Inventory => site(format!(
                "services:\n  {service}: {{{common}, replicas: {replicas}, {labels}, restart_config: {{delay: 1s}}, \
                 update_config: {{monitor: 2s}}, volumes: [{{source: {prefix}_{volume}, target: /data, type: volume}}]}}"
            )),
            Command::DeclaredStack => site(format!("stacks: {{{prefix}: {{file: app.yml}}}}")),
            Command::Stack => self.operator.hive(&["stack", "deploy", "app.yml", prefix]),
            Command::Release => {
                if !self.operator.versions().contains_key(&service) {
                    self.docker(&format!(
                        "service create -q --name {service} --replicas {replicas} --stop-grace-period 1s --update-monitor 2s \
                         --restart-delay 1s --no-resolve-image --mount source={prefix}_{volume},target=/data tiny sh -c '{PROGRAM}'"
                    ));
                }
                if !disposable.is_empty() {
                    self.docker(&format!(
                        "service update -d --label-add hive.local-data={disposable} {service}"
                    ));
                }
                self.operator.hive(&["deploy", &format!("{service}={tag}")])
            }
        }
    }

    fn passes(&self, definition: Definition) -> String {
        let output = self.deploy(definition);
        assert!(output.status.success(), "{}{}", out(&output), err(&output));
        out(&output)
    }

    /// Checks that a deployment fails with `message`, and changes no service.
    fn is_refused(&self, definition: Definition, message: &str) {
        let tasks = |case: &Self| {
            case.operator
                .versions()
                .contains_key(&case.service())
                .then(|| case.task())
        };
        let before = tasks(self);
        let output = self.deploy(definition);
        assert_eq!(output.status.code(), Some(1), "{}", err(&output));
        assert!(err(&output).contains(message), "{}", err(&output));
        match before {
            None if self.command == Command::Release => assert!(!self.task().contains("tiny:1")),
            before => assert_eq!(tasks(self), before),
        }
    }

    /// The current task's host, ID, image and state.
    fn task(&self) -> String {
        let format = "{{.Node}} {{.ID}} {{.Image}} {{index (split .CurrentState \" \") 0}}";
        let filter = "--filter desired-state=running";
        self.docker(&format!(
            "service ps {filter} --format '{format}' {}",
            self.service()
        ))
    }

    fn host(&self) -> String {
        self.task().split(' ').next().unwrap().to_owned()
    }

    fn starts(&self) -> usize {
        let output = self
            .operator
            .passes(&["exec", &self.service(), "--", "cat", "/data/starts"]);
        out(&output).lines().count()
    }

    /// Leaves the service as 0.5.0 would have deployed it.
    fn unpin(&self) {
        self.docker(&format!(
            "service update -d --label-rm hive.data-host --constraint-rm 'node.hostname == {}' {}",
            self.host(),
            self.service()
        ));
    }

    /// Drains the service's host, and checks that it waits for it and then has its data.
    fn survives_a_drain(&self) {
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

    fn has_failed(&self) -> bool {
        let failed = failed_releases::list(&self.operator.engine()).unwrap();
        failed.contains(&self.service())
    }
}

impl Safeguard {
    fn run(self, case: &Case<'_>) {
        use Command::{DeclaredStack, Inventory, Release, Stack};
        let tagged = |tag| Definition { tag, ..DATABASE };
        match (self, case.command) {
            (Self::DataHost, Inventory | DeclaredStack | Stack) => {
                assert!(case.passes(DATABASE).contains("data_host: p-hive"));
                let (task, host) = (case.task(), case.host());
                case.unpin();
                assert!(
                    case.passes(DATABASE)
                        .contains(&format!("data_host: {host}"))
                );
                assert_eq!(case.task(), task);

                case.unpin();
                let engine = case.operator.engine();
                let drain = Drain::plan(&engine, std::slice::from_ref(&host)).unwrap();
                let stops = format!("service {} stops while {host} is away", case.service());
                assert!(drain.effects[0].starts_with(&stops), "{drain:?}");
                drain.prepare(&engine).unwrap();
                assert_eq!(case.task(), task);
                case.survives_a_drain();

                // Without its data, it would go to another host.
                case.docker(&format!("service rm {}", case.service()));
                case.docker(&format!("node update --availability pause {host}"));
                std::thread::scope(|scope| {
                    let deployment = scope.spawn(|| case.passes(DATABASE));
                    wait("the service", || {
                        case.operator.versions().remove(&case.service())
                    });
                    case.docker(&format!("node update --availability active {host}"));
                    deployment.join().unwrap();
                });
                assert_eq!((case.host(), case.starts()), (host, 3));
            }
            (Self::DataHost, Release) => {
                case.passes(DATABASE);
                assert_eq!(case.starts(), 2);
                case.survives_a_drain();
            }
            (Self::Replicas, Inventory | DeclaredStack | Stack | Release) => {
                let several = Definition {
                    replicas: 2,
                    ..DATABASE
                };
                case.is_refused(several, "it has 2 replicas, but the local volume");
                case.passes(Definition {
                    disposable: "/data",
                    ..several
                });
            }
            (Self::ImageVolume, Inventory | DeclaredStack | Stack | Release) => {
                case.passes(DATABASE);
                case.is_refused(
                    tagged("volume"),
                    "its data at /store is in volumes without a name",
                );
                case.passes(Definition {
                    disposable: "/store",
                    ..tagged("volume")
                });
            }
            (Self::EmptyVolume, Inventory | DeclaredStack | Stack) => {
                case.passes(DATABASE);
                let renamed = Definition {
                    volume: "other",
                    ..DATABASE
                };
                let advice = format!("run `hive docker service rm {}`", case.service());
                case.is_refused(renamed, &advice);
                case.docker(&format!("service rm {}", case.service()));
                case.passes(renamed);
                assert_eq!(case.starts(), 1);
            }
            // It changes only the image.
            (Self::EmptyVolume, Release) => {}
            (Self::FailedRelease, Inventory | DeclaredStack | Stack | Release) => {
                case.passes(DATABASE);
                assert!(!case.has_failed());
                assert_eq!(case.deploy(tagged("broken")).status.code(), Some(1));
                assert!(case.has_failed());
                case.passes(tagged("2"));
                assert!(!case.has_failed());
            }
        }
    }
}

#[test]
fn each_safeguard_holds_for_each_command() {
    use Safeguard::{DataHost, EmptyVolume, FailedRelease, ImageVolume, Replicas};
    if let Some(why) = missing() {
        return hive_testkit::skip(why);
    }
    let operator = Operator::start();
    for host in ["p-hive0", "p-hive1", "p-hive2"] {
        let script = "docker tag tiny tiny:1; docker tag tiny tiny:2; docker run --name box --network none tiny touch /broken; \
            docker commit box tiny:broken; docker create --name clean tiny sh; docker commit -c 'VOLUME /store' clean tiny:volume";
        operator.passes(&["ssh", "-t", host, "--", script]);
    }
    for command in [
        Command::Inventory,
        Command::DeclaredStack,
        Command::Stack,
        Command::Release,
    ] {
        for safeguard in [DataHost, Replicas, ImageVolume, EmptyVolume, FailedRelease] {
            eprintln!("{safeguard:?} with {command:?}");
            let prefix = format!("case{}{}", command as u8, safeguard as u8);
            let case = Case {
                operator: &operator,
                command,
                prefix,
            };
            safeguard.run(&case);
            if operator.versions().contains_key(&case.service()) {
                case.docker(&format!("service rm {}", case.service()));
            }
        }
    }
}

#[test]
fn renaming_a_stack_does_not_leave_its_data_behind() {
    if let Some(why) = missing() {
        return hive_testkit::skip(why);
    }
    let operator = Operator::start();
    let latest = Definition {
        tag: "latest",
        ..DATABASE
    };
    let [old, new] = ["shop", "store"].map(|prefix| Case {
        operator: &operator,
        command: Command::DeclaredStack,
        prefix: prefix.into(),
    });
    old.passes(latest);
    new.is_refused(latest, "give the volume `name: shop_rows`");
    let file = fs::read_to_string(operator.path("app.yml")).unwrap();
    fs::write(
        operator.path("app.yml"),
        file.replace("rows: {}", "rows: {name: shop_rows}"),
    )
    .unwrap();
    operator.passes(&["deploy-services"]);
    assert_eq!((new.host(), new.starts()), (old.host(), 2));
}
