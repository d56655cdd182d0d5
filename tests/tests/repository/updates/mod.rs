//! "Update an application": Trac takes a destructive migration, which is rehearsed, applied and rolled back.
//!
//! With `HIVE_CLUSTER=DIRECTORY` the VMs of that site are used and left running, and `HIVE_BOXES=A3,A4` selects steps.

mod failover;
mod rehearsal;
mod released;
mod switch;

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use hive_tests::cluster::Cluster;
use hive_tests::image::{Image, Images};
use hive_tests::{hive_program, said};

use crate::growth::{FIRST, cli, edit, expect, run_steps};

const GUIDE: &str = include_str!("../../../../docs/guide/deploy/update-an-application.md");
const SERVICES: &str = include_str!("services.yml");
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/compose/apps");
const REQUEST: &str = r#"request() { curl -fsS -b /tmp/cookies -c /tmp/cookies -m 90 "${@:2}" "http://127.0.0.1:8000$1"; }"#;

/// Runs a script in the site, which must succeed. Returns its output.
#[track_caller]
fn shell(cluster: &Cluster, script: &str) -> String {
    println!("$ {script}");
    let programs = hive_program().with_file_name("");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).env("PATH", path);
    let output = shell.current_dir(cluster.path("")).output().unwrap();
    println!("{}", said(&output));
    assert!(output.status.success());
    said(&output)
}

/// The command that a message advises, without `hive`.
#[track_caller]
fn advice<'a>(text: &'a str, start: &str) -> &'a str {
    let mut quoted = text.split('`').filter_map(|it| it.strip_prefix("hive "));
    quoted.find(|command| command.starts_with(start)).unwrap()
}

fn upload(cluster: &Cluster, text: &str) {
    let script = format!(
        r#"{REQUEST}; within 120 request /wiki >/dev/null; echo {text} >/tmp/{text}.txt
        request /login --digest -u "admin:$(inside trac_web cat /run/secrets/admin_password)" >/dev/null
        token=$(request /attachment/wiki/WikiStart/ -G -d action=new | sed -n 's/.*__FORM_TOKEN" value="\([0-9a-f]*\).*/\1/p')
        request /attachment/wiki/WikiStart/ -F __FORM_TOKEN=$token -F action=new -F replace=on -F attachment=@/tmp/{text}.txt"#
    );
    cluster.sh(FIRST, &script);
}

/// Each needs its row and its file.
fn require_uploads(cluster: &Cluster, texts: &str) {
    let script = format!(
        "{REQUEST}; within 120 request /wiki >/dev/null
        for text in {texts}; do same $text $(request /raw-attachment/wiki/WikiStart/$text.txt); done"
    );
    cluster.sh(FIRST, &script);
}

fn web_image(cluster: &Cluster) -> String {
    let format = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
    cluster.sh(
        FIRST,
        &format!("docker service inspect -f '{format}' trac_web"),
    )
}

fn write_working_version(cluster: &Cluster) {
    shell(cluster, &format!("cp -r {EXAMPLE} ."));
    fs::write(cluster.path("inventory/services.yml"), SERVICES).unwrap();
}

fn write_broken_version(cluster: &Cluster) {
    write_working_version(cluster);
    edit(cluster, "services.yml", "psycopg2]", "psycopg2, tree]");
    let scripts = cluster.path("apps/trac/scripts");
    fs::write(scripts.join("setup.sh"), include_str!("migration.sh")).unwrap();
    let serve = fs::read_to_string(scripts.join("serve.sh")).unwrap();
    let check = "trac-admin /data/trac wiki export WikiStart\nexec tracd";
    fs::write(scripts.join("serve.sh"), serve.replace("exec tracd", check)).unwrap();
}

fn create(cluster: &Cluster) {
    edit(
        cluster,
        "hive.yml",
        "number_of_hosts: 3",
        "number_of_hosts: 1",
    );
    write_working_version(cluster);
    let storage = rehearsal::serve_storage(cluster, "10.0.2.2", "rw");
    shell(cluster, "hive bake; hive build-infra; hive setup-hosts");
    let images = [("box:1", "one"), ("box:2", "two")].map(|(tag, version)| Image { tag, version });
    let images = Images::new(&images);
    shell(
        cluster,
        &format!("hive images push {}", images.archive().display()),
    );
    let applied = expect(cluster, "apply --yes", 0, &[]);
    assert!(!applied.contains("took snapshot"));
    upload(cluster, "saved");
    cluster.sh(FIRST, "inside bulk sh -c 'echo large >/data/file'");
    expect(cluster, "backup run", 0, &["off site"]);
    drop(storage);
    upload(cluster, "later");
}

/// Kills the host's side of a command when that prints `text`, and then the script `ready` succeeds there.
fn kill_at(cluster: &Cluster, program: &Path, line: &str, text: &str, ready: &str) {
    let mut command = cli(cluster, program, line);
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let mut lines = lines.map_while(Result::ok).inspect(|it| println!("{it}"));
    assert!(lines.any(|line| line.contains(text)), "no {text:?}");
    let kill = format!("within 120 {ready}; kill -KILL $(pgrep -f '^hived repository request')");
    cluster.sh(FIRST, &kill);
    lines.for_each(drop);
    assert!(!child.wait().unwrap().success());
}

fn fail_and_roll_back(cluster: &Cluster) {
    let old = web_image(cluster);
    write_broken_version(cluster);
    expect(
        cluster,
        "plan",
        100,
        &["trac gets a snapshot before it changes: trac_data on p-hive0, trac_db on p-hive0"],
    );
    let failed = expect(
        cluster,
        "apply --yes --allow-revert --timeout 60",
        1,
        &["took snapshot", "dropping later.txt saved.txt"],
    );
    assert_ne!(web_image(cluster), old);
    let command = advice(&failed, "rollback --data trac");
    expect(
        cluster,
        command,
        2,
        &["min ago", "IS DISCARDED", "pass `--yes`"],
    );
    let command = &format!("{command} --yes");

    let has_undo = "sh -c 'ls -t /var/lib/hive/checkpoints | head -n 1 | grep rollback'";
    for (text, ready) in [
        ("stopping the service", "true"),
        ("will be resumed", has_undo),
        ("volume trac_db: switching", "true"),
    ] {
        kill_at(cluster, &hive_program(), command, text, ready);
    }
    expect(cluster, "apply --yes", 1, &["stopped for a restore"]);
    let status = said(&cli(cluster, &hive_program(), "status").output().unwrap());
    assert!(status.contains("unfinished"), "{status}");
    expect(
        cluster,
        "rollback --data trac --undo --yes",
        1,
        &["is unfinished"],
    );
    kill_at(
        cluster,
        &hive_program(),
        command,
        "starting the service",
        "true",
    );
    expect(cluster, command, 0, &[]);
    require_uploads(cluster, "saved later");
    assert_eq!(web_image(cluster), old);
    expect(cluster, command, 0, &["nothing was changed"]);
    expect(
        cluster,
        "apply --yes",
        1,
        &["REPEATS an update", "nothing was changed"],
    );
}

fn stay_on_the_old_version(cluster: &Cluster) {
    write_working_version(cluster);
    let applied = expect(cluster, "apply --yes", 0, &[]);
    assert!(!applied.contains("REPEATS"));
    expect(cluster, "plan", 0, &[]);
    require_uploads(cluster, "saved later");
}

fn upgrade_postgresql(cluster: &Cluster) {
    let (_, section) = GUIDE.split_once("## Upgrade PostgreSQL").unwrap();
    let blocks = section
        .split("```")
        .filter_map(|it| it.strip_prefix("sh\n"));
    let edits: [&[_]; 3] = [
        &[("replicas: 1", "replicas: 0")],
        &[
            ("15], suite: bookworm", "17]"),
            ("15/bin", "17/bin"),
            ("/data/15", "/data/17"),
            ("{db: 256M", "{db: 256M, db17: 256M"),
        ],
        &[("replicas: 0", "replicas: 1")],
    ];
    assert_eq!(blocks.clone().count(), edits.len());
    for (block, edits) in blocks.zip(edits) {
        edits
            .iter()
            .for_each(|(from, to)| edit(cluster, "services.yml", from, to));
        if block.contains("hive lock") {
            let rename = r"sed -i 's|- db:/data|- db17:/data|; s|^volumes:|&\n  db17:|' apps/trac/compose.yml";
            shell(cluster, rename);
        }
        let block = block.replace("restore -l", "restore --yes -l");
        shell(cluster, &block.replace("hive apply", "hive apply --yes"));
    }
    expect(
        cluster,
        "exec trac_db -- cat /data/17/PG_VERSION",
        0,
        &["17"],
    );
    require_uploads(cluster, "saved later");
}

/// Runs the CLI in a clone of the site, with only a deployer's key.
fn as_deployer(cluster: &Cluster, line: &str) -> String {
    let clone = "mkdir -p .hive/clone; cp -r inventory operators apps .hive/clone; cd .hive/clone";
    shell(
        cluster,
        &format!("{clone}; HIVE_IDENTITY=../deployer hive {line}"),
    )
}

fn release_as_deployer(cluster: &Cluster) {
    let key = |name| {
        shell(
            cluster,
            &format!("ssh-keygen -qt ed25519 -N '' -f .hive/{name}; cat .hive/{name}.pub"),
        )
    };
    let operators = format!(
        "number_of_hosts: 1\n    operators:\n      admin: {{role: admin, keys: '{}'}}\n      ci: {{role: deployer, services: bulk, keys: '{}'}}",
        key("admin").trim(),
        key("deployer").trim()
    );
    edit(cluster, "hive.yml", "number_of_hosts: 1", &operators);
    expect(cluster, "operators sync --no-rotate", 0, &[]);
    let refused = as_deployer(cluster, "test --restore || true");
    assert!(refused.contains("needs the role admin"));
    cluster.sh(FIRST, "inside bulk sh -c 'echo before >/data/file'");
    assert!(as_deployer(cluster, "deploy bulk=2").contains("took snapshot"));
    let content = "inside bulk cat /www/version /data/file | xargs";
    cluster.sh(FIRST, "inside bulk sh -c 'echo after >/data/file'");
    let done = expect(cluster, "rollback --data bulk --yes", 0, &[]);
    assert_eq!(cluster.sh(FIRST, content), "one before");
    expect(
        cluster,
        &format!("{} --yes", advice(&done, "rollback")),
        0,
        &[],
    );
    assert_eq!(cluster.sh(FIRST, content), "two after");
}

fn fill_the_pool(cluster: &Cluster) {
    let fill = |percent| {
        let script = format!(
            "lvcreate -qV 4G -n filler{percent} --thinpool drbdvg/drbdpool
            mib=$(lvs --noheadings --nosuffix --units m -o size,data_percent drbdvg/drbdpool | awk '{{print int($1 * ({percent} - $2) / 100)}}')
            dd if=/dev/zero of=/dev/drbdvg/filler{percent} bs=1M count=$mib oflag=direct"
        );
        cluster.sh(FIRST, &script);
    };
    fill(91);
    // The last rollback has restored tag 2, and the inventory has tag 1.
    cluster.eventually("the pool's report", 120, || {
        let plan = said(&cli(cluster, &hive_program(), "plan").output().unwrap());
        plan.contains("more than 90% full")
            .then(String::new)
            .ok_or(plan)
    });
    expect(
        cluster,
        "apply --yes --allow-revert",
        1,
        &["add --no-snapshot", "nothing was changed"],
    );
    expect(
        cluster,
        "deploy bulk=1",
        1,
        &["more than 90% full", "add --no-snapshot"],
    );
    assert!(as_deployer(cluster, "deploy bulk=1 || true").contains("more than 90% full"));
    assert_eq!(cluster.sh(FIRST, "inside bulk cat /www/version"), "two");
    expect(cluster, "apply --yes --allow-revert --no-snapshot", 0, &[]);
    assert_eq!(cluster.sh(FIRST, "inside bulk cat /www/version"), "one");

    let has_none = "none() { ! lvs -o name | grep -q \"$1.*+snap.hive-\"; }";
    cluster.sh(FIRST, &format!("{has_none}; has trac_db+snap \"$(lvs)\"; touch -d '8 days ago' /var/lib/hive/checkpoints/trac*; within 120 none trac; has bulk+snap \"$(lvs)\""));
    fill(96);
    cluster.sh(FIRST, &format!("{has_none}; within 120 none bulk"));
    expect(
        cluster,
        "rollback --data bulk --undo --yes",
        1,
        &["nothing was changed", "nearly full"],
    );
}

#[test]
#[ignore = "suite updates"]
fn a_destructive_migration_is_rehearsed_applied_and_rolled_back() {
    run_steps(
        &hive_program(),
        &[
            ("A1", &create),
            ("A2", &rehearsal::finds_the_failure),
            ("A3", &fail_and_roll_back),
            ("A4", &stay_on_the_old_version),
            ("A5", &upgrade_postgresql),
            ("A6", &release_as_deployer),
            ("A7", &fill_the_pool),
        ],
    );
}
