//! Scalars, tags, anchors and invalid values in compose files.

#![allow(clippy::unwrap_used, reason = "test code")]

use crate::surroundings;

use std::path::Path;
use std::process::Command;

use bollard::models::TaskSpecContainerSpec;
use hive_compose::{Diagnostics, SourceFile, Stack};

/// Three lines; an attribute appended to it is on line 4.
const WEB: &str = "services:\n  web:\n    image: nginx\n    ";

fn map(texts: &[&str]) -> Result<Stack, Diagnostics> {
    let files: Vec<_> = texts
        .iter()
        .map(|text| SourceFile {
            path: "c.yml".into(),
            text: (*text).into(),
        })
        .collect();
    hive_compose::map(
        "s",
        &files,
        &surroundings::Folder::new(Path::new("/")),
        b"key",
    )
}

fn container(stack: &Stack) -> TaskSpecContainerSpec {
    stack.desired.services[0]
        .spec
        .task_template
        .clone()
        .unwrap()
        .container_spec
        .unwrap()
}

#[test]
fn scalars_and_commands_match_docker_stack_config() {
    let help = Command::new("docker")
        .args(["stack", "config", "--help"])
        .output();
    if !help
        .is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains("--skip-interpolation"))
    {
        return hive_testkit::skip("`docker stack config` needs Docker CLI 23 or later");
    }
    let words = "tRue nUll yEs NULL ~ 0o17 0X1f 0x_1f -0b11 1_000 1.10 1.0e3 1e21 123456.0 1234567.0 0.0001 0.00001 -0.0 \
        22:22 18446744073709551615 18446744073709551616 1e999 +inf 1.2.3";
    let mut scalars: Vec<String> = words.split(' ').map(str::to_owned).collect();
    let mut level = vec![String::new()];
    for _ in 0..3 {
        level = level
            .iter()
            .flat_map(|start| "018._+-e".chars().map(move |c| format!("{start}{c}")))
            .collect();
        scalars.extend(level.iter().filter(|text| *text != "-").cloned());
    }
    let variables: String = scalars
        .iter()
        .map(|text| format!("      k{text}: {text}\n"))
        .collect();
    let text = format!(
        "x-a: &a {{image: other, user: \"a\nb\"}}\n{WEB}<<: *a\n    command: |\n      a#b '#c' # it's off\n      #d\n      e\n    environment:\n{variables}"
    );
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, &text).unwrap();
    let output = Command::new("docker")
        .args(["stack", "config", "-c"])
        .arg(file.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    // Docker prints the command as a list and quotes every string that resembles a number.
    let docker = map(&[&String::from_utf8(output.stdout).unwrap()]).unwrap();
    assert_eq!(docker.warnings, []);
    let (ours, theirs) = (container(&map(&[&text]).unwrap()), container(&docker));
    let pairs = ours.env.iter().flatten().zip(theirs.env.iter().flatten());
    assert_eq!(
        Vec::from_iter(pairs.filter(|(ours, theirs)| ours != theirs)),
        []
    );
    // Docker 26 lets a merge key override the keys before it. Docker 28 and the YAML specification do not.
    let image = Some("nginx".into());
    assert_eq!(ours, TaskSpecContainerSpec { image, ..theirs });
    assert_eq!(ours.args.unwrap(), ["a#b", "#c", "e"]);
}

#[test]
fn a_number_that_changes_its_spelling_is_reported() {
    let stack = map(&[&format!("{WEB}environment: {{A: 1.10, B: Y, C: 7}}")]).unwrap();
    assert_eq!(container(&stack).env.unwrap(), ["A=1.1", "B=Y", "C=7"]);
    assert_eq!(stack.warnings.len(), 1);
}

#[test]
fn reset_and_override_replace_earlier_values() {
    let base = format!("{WEB}ports: ['80:80']\n    environment: [A=1, B=2]\n  db: {{image: db}}");
    let with = |later: &str| map(&[&base, &format!("services:\n  {later}\n")]).unwrap();
    let ports = |later: &str| -> Vec<i64> {
        let endpoint = with(later)
            .desired
            .services
            .remove(0)
            .spec
            .endpoint_spec
            .unwrap();
        endpoint
            .ports
            .iter()
            .flatten()
            .filter_map(|port| port.published_port)
            .collect()
    };
    assert!(ports("web: {ports: !reset []}").is_empty());
    assert!(ports("web:\n    ports: !reset").is_empty());
    assert_eq!(ports("web:\n    ports: !override\n      - 81:80"), [81]);
    assert_eq!(ports("web: {ports: ['81:80']}"), [80, 81]);
    assert_eq!(
        container(&with("web: {environment: {A: !reset null}}"))
            .env
            .unwrap(),
        ["B=2"]
    );
    assert_eq!(with("db: !reset null").desired.services.len(), 1);
}

#[test]
fn an_extension_name_is_an_object_only_when_used() {
    let stack = map(&[&format!(
        "{WEB}volumes: ['x-data:/d']\nvolumes: {{x-data: {{}}, x-note: text}}"
    )])
    .unwrap();
    assert_eq!(
        container(&stack).mounts.unwrap()[0].source.as_deref(),
        Some("s_x-data")
    );
}

#[test]
fn groups_and_oom_score_reach_the_spec() {
    let spec = container(
        &map(&[&format!(
            "{WEB}group_add: [video, 5]\n    oom_score_adj: -7"
        )])
        .unwrap(),
    );
    assert_eq!(spec.groups.unwrap(), ["video", "5"]);
    assert_eq!(spec.oom_score_adj, Some(-7));
}

#[test]
fn values_that_the_engine_rejects_are_errors_with_a_line() {
    let attributes = [
        "dns: dns.test",
        "cap_add: [NET_ADMINS]",
        "working_dir: app",
        "stop_signal: SIGEND",
        "extra_hosts: ['a:b']",
        "extra_hosts: {\"a\\nb\": 192.0.2.1}",
        "ulimits: {files: 1}",
        "ulimits: {nofile: {soft: 2, hard: 1}}",
        "sysctls: [vm.swappiness=1]",
        "environment: ['=a']",
        "oom_score_adj: 1001",
        "healthcheck: {interval: 5us}",
        "deploy: {resources: {limits: {memory: 512}}}",
        "deploy: {labels: [HIVE_VIP=192.0.2]}",
    ];
    let others = [
        "  b: {image: 'b:${UNSET}'}",
        "  b: {image: Redis}",
        "  a.b: {image: b}",
        "networks: {n: {ipam: {config: [{subnet: 10.1.0.0}]}}}",
        "configs: {c: {name: a/b, content: c}}",
    ];
    let texts = attributes
        .map(|line| format!("{WEB}{line}"))
        .into_iter()
        .chain(others.map(|line| format!("{}\n{line}", WEB.trim_end())));
    for text in texts {
        let error = map(&[&text]).expect_err(&text).to_string();
        assert!(
            error.contains("c.yml:4:") && !error.contains("valid YAML"),
            "{error}"
        );
    }
}

#[test]
fn differences_from_docker_compose_get_a_warning_until_they_are_resolved() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/valid/common.env");
    let waits = "\n  b: {image: b, depends_on: {web: {condition: service_completed_successfully}}}";
    for (text, warning, expected) in [
        (format!("env_file: {file}"), "QUOTED (line 4)", true),
        (
            format!("env_file: [{{path: {file}, format: raw}}]"),
            "env_file",
            false,
        ),
        (
            format!("env_file: {file}\n    environment: [QUOTED=x]"),
            "env_file",
            false,
        ),
        (waits.to_owned(), "run once", true),
        (format!("restart: on-failure{waits}"), "run once", false),
        (
            format!("deploy: {{mode: replicated-job}}{waits}"),
            "run once",
            false,
        ),
        (
            "user: ${COMPOSE_PROJECT_NAME:-a}".to_owned(),
            "does not set",
            true,
        ),
    ] {
        let warnings = map(&[&format!("{WEB}{text}")]).unwrap().warnings;
        let found = warnings.iter().any(|found| found.message.contains(warning));
        assert_eq!(found, expected, "{text}");
    }
}
