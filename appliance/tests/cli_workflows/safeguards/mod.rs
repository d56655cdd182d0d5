//! Runs each safeguard through each command that changes a service, and both kinds of definition.
//!
//! A new [`Safeguard`] does not compile without its rows, and [`every_command_has_its_rows`] fails for a new command.

mod case;
mod released;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use hive_access::drain::Drain;
use hive_access::sequence::Safeguard;
use hive_testkit::wait;

use case::{Case, Command, DATABASE, Definition, Kind, start};

type Row = (&'static str, fn(&Case<'_>));

/// The rows of the sequence's other steps.
const STEPS: [Row; 3] = [
    ("pull", pull),
    ("snapshot", snapshot),
    ("record", failed_release),
];

fn rows(safeguard: Safeguard) -> &'static [Row] {
    match safeguard {
        Safeguard::LocalData => &[
            ("host", data_host),
            ("directory", directory),
            ("replicas", replicas),
            ("image", image_volume),
            ("empty", empty_volume),
        ],
        Safeguard::Passwords => &[("password", password)],
        Safeguard::Ports => &[("port", port)],
    }
}

fn run(command: Command) {
    let rows = Vec::from_iter(Safeguard::ALL.into_iter().flat_map(rows).chain(&STEPS));
    let Some(team) = start(rows.iter().map(|(name, _)| *name)) else {
        return;
    };
    // Later rows run after a failure, so that one run shows them all.
    let fails = |(prefix, row): &&&Row| {
        let case = Case {
            team: &team,
            command,
            prefix,
        };
        let result = catch_unwind(AssertUnwindSafe(|| row(&case)));
        case.remove();
        result.is_err()
    };
    let failed = Vec::from_iter(rows.iter().filter(fails).map(|(name, _)| *name));
    assert_eq!(failed, [""; 0]);
}

macro_rules! commands {
    ($($test:ident: $command:expr,)+) => {
        const COMMANDS: &[Command] = &[$($command),+];
        $(#[test]
        #[ignore = "suite safeguards"]
        fn $test() {
            run($command);
        })+
    };
}

commands! {
    apply_with_an_inventory: Command::Apply(Kind::Inventory),
    apply_with_a_stack: Command::Apply(Kind::Stack),
    deploy_services_with_an_inventory: Command::DeployServices(Kind::Inventory),
    deploy_services_with_a_stack: Command::DeployServices(Kind::Stack),
    stack_deploy: Command::StackDeploy,
    release_of_an_administrator: Command::Release("alice"),
    release_of_a_deployer: Command::Release("ci"),
}

/// A command cannot enter the sequence without the option that waives its snapshot.
#[test]
fn every_command_has_its_rows() {
    let reference = include_str!("../../../../docs/reference/hive.md");
    let sections = reference
        .split("\n#")
        .filter(|text| text.contains("`--no-snapshot`"));
    let names = sections.filter_map(|text| text.lines().next());
    let mut names = BTreeSet::from_iter(names.map(|title| title.trim_matches(['#', ' ', '`'])));
    // The first runs the phase deploy-services, and the second changes nothing.
    names.retain(|name| !["hive all", "hive plan"].contains(name));
    assert_eq!(names, COMMANDS.iter().map(|it| it.name()).collect());
}

fn tagged(tag: &'static str) -> Definition {
    Definition { tag, ..DATABASE }
}

/// A single task stays with its local volume.
fn data_host(case: &Case<'_>) {
    case.passes(DATABASE);
    let (task, host) = (case.task(), case.host());
    if let Command::Release(_) = case.command {
        assert_eq!(case.starts(), 2);
        return case.survives_a_drain();
    }
    case.unpin();
    assert!(
        case.passes(DATABASE)
            .contains(&format!("data_host: {host}"))
    );
    assert_eq!(case.task(), task);

    case.unpin();
    let engine = case.engine();
    let drain = Drain::plan(&engine, std::slice::from_ref(&host)).unwrap();
    let stops = format!("service {} stops while {host} is away", case.service());
    assert!(drain.effects[0].starts_with(&stops), "{drain:?}");
    drain.prepare(&engine).unwrap();
    assert_eq!(case.task(), task);
    case.survives_a_drain();

    // Without its data, it would go to another host.
    case.remove();
    case.docker(&format!("node update --availability pause {host}"));
    std::thread::scope(|scope| {
        let deployment = scope.spawn(|| case.passes(DATABASE));
        wait("the service", || {
            (case.exists() || deployment.is_finished()).then_some(())
        });
        case.docker(&format!("node update --availability active {host}"));
        deployment.join().unwrap();
    });
    assert_eq!((case.host(), case.starts()), (host, 3));
}

/// The same with a directory of the host.
fn directory(case: &Case<'_>) {
    case.team.stage.sh(0, "mkdir /var/rows");
    case.team
        .stage
        .sh(1, "mkdir /var/rows; echo start >/var/rows/starts");
    let bound = Definition {
        source: "/var/rows",
        ..DATABASE
    };
    case.passes(bound);
    if !matches!(case.command, Command::Release(_)) {
        assert_eq!((case.host().as_str(), case.starts()), ("p-hive1", 2));
    }
    case.survives_a_drain();
}

/// Several tasks cannot stay with one volume.
fn replicas(case: &Case<'_>) {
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

/// An image's `VOLUME` needs a decision.
fn image_volume(case: &Case<'_>) {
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

/// An empty volume does not replace one with data.
fn empty_volume(case: &Case<'_>) {
    let renamed = Definition {
        source: "other",
        ..tagged("2")
    };
    if case.changes_only_the_image(renamed) {
        return;
    }
    let advice = format!("hive docker service rm {}", case.service());
    case.is_refused(renamed, &format!("run `{advice}`"));
    case.team.ok("alice", &advice);
    case.passes(renamed);
    assert_eq!(case.starts(), 1);
}

fn password(case: &Case<'_>) {
    let changed = Definition {
        password: "new",
        ..tagged("2")
    };
    if case.changes_only_the_image(changed) {
        return;
    }
    let refusal = case.is_refused(changed, "would keep the old password");
    // The suite `dumps` runs the other command against real servers.
    let record = refusal.lines().find_map(|line| {
        line.find("hive docker service update")
            .map(|at| &line[at..])
    });
    case.team.ok("alice", record.unwrap());
    case.passes(changed);
}

fn port(case: &Case<'_>) {
    let high = Definition {
        port: 19100,
        ..tagged("2")
    };
    if !case.changes_only_the_image(high) {
        case.is_refused(high, "does not state whether 19100/tcp");
        case.passes(Definition { port: 9100, ..high });
    }
}

/// Every node has the image, not only the one that runs the task.
fn pull(case: &Case<'_>) {
    case.passes(DATABASE);
    case.passes(tagged("4"));
    for host in [0, 1] {
        assert!(
            case.team
                .stage
                .sh(host, "docker images --digests")
                .contains(&case.digest("4"))
        );
    }
    let task = case.task();
    assert_eq!(case.deploy(tagged("absent"), "").0, 1);
    assert_eq!(case.task(), task);
}

/// Namespaces have no DRBD, so the snapshot cannot be taken, which has to stop the update.
fn snapshot(case: &Case<'_>) {
    let member = Definition {
        is_in_stack: true,
        ..DATABASE
    };
    case.passes(member);
    case.docker(&format!(
        "service create -dq --name holder --replicas 0 --endpoint-mode dnsrr --no-resolve-image \
         --label com.docker.stack.namespace=snapshot --mount source=mirrored,target=/m,volume-driver=drbd {}",
        case.image("1")
    ));
    let updated = Definition { tag: "2", ..member };
    case.is_refused(
        updated,
        "no snapshot of snapshot can be taken before its update",
    );
    let (status, output) = case.deploy(updated, "--no-snapshot");
    case.docker("service rm holder");
    assert!(status == 0 && case.task().contains("box:2"), "{output}");
}

/// A failed update is remembered until it is resolved.
fn failed_release(case: &Case<'_>) {
    let has_failed = || {
        let (_, text) = case.team.run("alice", "hive status --json 2>/dev/null");
        let status: serde_json::Value = serde_json::from_str(&text).unwrap();
        status["services"]["failed_releases"][0]["service"] == case.service()
    };
    case.passes(DATABASE);
    assert!(!has_failed());
    assert_eq!(case.deploy(tagged("broken"), "").0, 1);
    assert!(has_failed());
    let (_, status) = case.team.run("alice", "hive status");
    assert!(
        status.contains(&format!("update of service {} failed", case.service())),
        "{status}"
    );
    case.passes(tagged("2"));
    assert!(!has_failed());
}

#[test]
#[ignore = "suite safeguards"]
fn renaming_a_stack_does_not_leave_its_data_behind() {
    let Some(team) = start(["shop"]) else { return };
    let [old, new] = ["shop", "store"].map(|prefix| Case {
        team: &team,
        command: Command::DeployServices(Kind::Stack),
        prefix,
    });
    old.passes(DATABASE);
    new.is_refused(DATABASE, "give the volume `name: shop_rows`");
    team.ok(
        "alice",
        "sed -i 's/rows: {}/rows: {name: shop_rows}/' app.yml; hive deploy-services",
    );
    assert_eq!((new.host(), new.starts()), (old.host(), 2));
}

#[test]
#[ignore = "suite safeguards"]
fn a_database_waits_while_its_engine_restarts_without_a_drain() {
    let Some(team) = start(["shop"]) else { return };
    let case = Case {
        team: &team,
        command: Command::DeployServices(Kind::Inventory),
        prefix: "shop",
    };
    case.docker("node update --availability pause p-hive0");
    case.passes(DATABASE);
    case.docker("node update --availability active p-hive0");
    assert_eq!(case.host(), "p-hive1");

    let stop = "pid=$(cat /run/docker.pid); cat /proc/$pid/cmdline >/run/arguments; kill $pid";
    team.stage.sh(1, stop);
    wait("a pending task", || case.task().find("Pending"));
    team.stage.wait_until(1, "test ! -e /run/docker.pid");
    let start =
        "setsid -f nsenter -t 1 -u xargs -0 -a /run/arguments env >/var/log/dockerd.out 2>&1";
    team.stage.sh(1, start);
    wait("the task to run", || case.task().find("Running"));
    assert_eq!((case.host().as_str(), case.starts()), ("p-hive1", 2));
}

#[test]
#[ignore = "suite safeguards"]
fn git_does_not_add_a_fetched_backup() {
    let Some(team) = start(["kept"]) else { return };
    let service =
        "{image: 'p-hive2.test:5000/box:1', backup_scripts: [{name: etc, directory: /etc}]}";
    let added = team.ok("alice", &format!(
        "{{ echo \"{{plugin: hive_services, services: {{files: {service}}}}}\" >inventory/services.yml
           hive apply --yes; hive backup run; hive backup fetch -l files; hive backup fetch -l files --path hosts --output a/b; }} >~/log 2>&1 || cat ~/log
         test -s backup-*.tar.gz; test -s a/b/hosts; git add -An | grep -v sha256"
    ));
    assert!(
        !added.contains("backup-") && !added.contains("b/hosts"),
        "{added}"
    );
}
