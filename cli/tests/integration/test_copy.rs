//! `hive test` and `hive fault` without VMs. A script takes the place of the bake and inspects the copy.
#![allow(clippy::unwrap_used)]

use crate::site;

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;

use site::{Site, assert_has};

const COPY: &str = ".hive/test/private/site";

fn write(site: &Site, name: &str, text: &str) {
    let path = site.path(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Runs `script` as the first phase, which then fails with status 9.
fn run(site: &Site, script: &str, options: &[&str]) -> String {
    write(site, "probe", &format!("#!/bin/sh -eu\n{script}\nexit 9\n"));
    site.hive(&[&["test", "--bake-with", "probe"], options].concat())
}

#[test]
fn executables_are_listed_and_selected() {
    let site = Site::sample();
    for name in ["a b.py", ".hidden", "web.sh~", "lib/shared.sh"] {
        write(&site, &format!("tests/{name}"), "");
    }
    fs::write(site.path("tests/plain.sh"), "").unwrap();
    assert_has(
        &site.hive(&["test", "--list"]),
        &["out\na b.py\nweb.sh\n---", "plain.sh is not executable"],
    );
    assert_has(
        &site.hive(&["test", "--list", "web", "tests/web.sh"]),
        &["out\nweb.sh\n---"],
    );
}

#[test]
fn bad_requests_are_refused_before_a_bake() {
    let site = Site::sample();
    for (arguments, status, message) in [
        ("test ../web", "exit 2", "no executable `../web`"),
        ("test --hosts 0", "exit 2", "--hosts"),
        ("test --failover --hosts 2", "exit 2", "needs 3 managers"),
        ("test --chaos --hosts 2", "exit 2", "--chaos needs 3"),
        ("test --chaos --fault flood", "exit 2", "hang-disk"),
        ("test --chaos --scenario idle", "exit 2", "pause-docker"),
        ("test --chaos --rounds 0", "exit 2", "--rounds"),
        ("test --seed 1", "exit 2", "--chaos"),
        ("fault fail-disk p-hive0", "exit 1", "not a local VM"),
        ("test -s staging", "exit 2", "no stage `staging`"),
        ("test --reuse", "exit 1", "has no test copy"),
        ("test --junit inventory", "exit 1", "writing inventory"),
        ("fault power-cut nobody", "exit 2", "no host `nobody`"),
        ("fault restore p-hive0", "exit 1", "not a local VM"),
    ] {
        assert_has(
            &site.hive(&Vec::from_iter(arguments.split(' '))),
            &[status, message],
        );
        assert!(!site.path(COPY).exists());
    }
    site.edit("cpus: 1", "cpus: many");
    assert_has(
        &site.hive(&["test", "--junit", "out.xml"]),
        &["exit 1", "inventory/hive.yml:"],
    );
    assert_has(
        &fs::read_to_string(site.path("out.xml")).unwrap(),
        &["failures=\"1\""],
    );
}

#[test]
fn the_copy_has_the_inputs_but_no_keys_or_state() {
    let (site, outside) = (Site::sample(), Site::empty());
    for name in [
        "keys/id_rsa",
        "keys/roles/a/main.yml",
        "gcp_credential.json",
    ] {
        write(&site, name, "real");
    }
    write(&outside, "lock", "real");
    write(&outside, "secrets/private/own.pem", "real");
    write(
        &outside,
        "secrets/private/generated",
        "hive secret 1\nAAAA\n",
    );
    symlink(outside.path("lock"), site.path("hive.lock")).unwrap();
    symlink(outside.path("secrets"), site.path("secrets")).unwrap();
    symlink(site.path("tests"), site.path("absolute")).unwrap();
    for (name, value) in [
        ("context_dir", "keys"),
        ("azure_secret", "real"),
        ("forks", "7"),
    ] {
        assert_has(&site.hive(&["set", name, value]), &["exit 0"]);
    }
    let script = r#"set -x
        test "$(grep -Rlx real . | sort | xargs)" = "./.hive/private/roles/a/main.yml ./hive.lock ./secrets/private/own.pem"
        test ! -e secrets/private/generated
        grep real .hive/persistents.yml && exit 1
        echo changed | tee hive.lock secrets/private/own.pem absolute/new
        cd /
        test "$(hive get forks) $HIVE_TEST_HOSTS" = "7 p-hive0 p-hive1"
        hive set forks 8
        hive -s production list 2>&1 | grep 'test copy of stage private'
        hive test 2>&1 | grep 'in the original'
        hive -r "$HIVE_ROOT_DIR/../../../.." test --clean 2>&1 | grep 'is running'"#;
    assert_has(
        &run(&site, script, &["--hosts", "2"]),
        &["exit status: 9", "0 passed, 1 failed, 8 skipped"],
    );
    assert_has(&site.hive(&["get", "forks"]), &["out\n7\n"]);
    for name in ["lock", "secrets/private/own.pem"] {
        assert_eq!(fs::read(outside.path(name)).unwrap(), b"real");
    }
    assert!(!site.path("tests/new").exists() && !site.path(COPY).exists());
}

#[test]
fn a_kept_copy_is_refreshed_and_cleaned() {
    let site = Site::sample();
    assert_has(
        &run(&site, "touch .hive/state stale", &["--keep", "--online"]),
        &["status: 9", "Kept"],
    );
    let script = "test -e .hive/state; test ! -e stale; test ! -e .hive/private/isolated";
    assert_has(&run(&site, script, &["--keep", "--reuse"]), &["status: 9"]);
    assert_has(
        &run(
            &site,
            "test ! -e .hive/state; test -e .hive/private/isolated",
            &["--keep"],
        ),
        &["status: 9"],
    );
    assert_has(&site.hive(&["test", "--clean"]), &["exit 0"]);
    assert!(!site.path(COPY).exists());
}

#[test]
fn timeouts_and_signals_kill_background_processes() {
    let site = Site::sample();
    let hang = "exec 9>../held; flock 9; (trap '' TERM; exec sleep 600) &";
    assert_has(
        &run(&site, &format!("{hang} wait"), &["--phase-timeout", "1"]),
        &["exit 1\n", "timed out after 1 s"],
    );
    let interrupt = format!("{hang} kill -INT $PPID; wait");
    assert_has(
        &run(&site, &interrupt, &["--keep", "--phase-timeout", "60"]),
        &["exit 130"],
    );
    let held = fs::File::open(site.path(".hive/test/private/held")).unwrap();
    hive_testkit::wait("the background process to exit", || held.try_lock().ok());
    assert!(!site.path(COPY).exists());
}

#[test]
fn any_output_gives_valid_junit_xml() {
    let site = Site::sample();
    write(&site, "tests/<\"&>", "");
    run(
        &site,
        r"printf '<a>]]>&\033\000\377'",
        &["--junit", "reports/out.xml"],
    );
    let parse = "import sys, xml.etree.ElementTree as x; s = x.parse(sys.argv[1]).getroot()[0]
print(s.get('tests'), s[0][0].get('message'), ascii(s[0][1].text), s[8].get('name'), s[8][0].tag)";
    let parsed = Command::new("python3")
        .args(["-c", parse])
        .arg(site.path("reports/out.xml"))
        .output()
        .unwrap();
    assert_eq!(
        String::from_utf8_lossy(&parsed.stdout).trim(),
        r#"10 exit status: 9 '<a>]]>&\ufffd\ufffd\ufffd' <"&> skipped"#
    );
}

#[test]
fn stages_of_other_providers_become_local() {
    if let Some(reason) = hive_testkit::missing(&[]) {
        hive_testkit::skip(&reason);
        return;
    }
    for provider in [
        "aws, region: us-east-1, instance_type: t3.large, repository_instance_type: t3.large, \
         subnets: [{cidr: 192.168.0.0/25}, {cidr: 192.168.0.128/25}]",
        "kickstart, ip_address_list: [192.168.0.7, 192.168.0.8, 192.168.0.9], machines: {hive2: {serial: S}}, \
         kickstart_config: {iso_dest: a.iso, networks: [{interface: eno1, ips: [192.168.0.7, 192.168.0.8, 192.168.0.9]}]}",
    ] {
        let site = Site::empty();
        let stage = format!("{{cidr: 192.168.0.0/24, provider: {provider}}}");
        write(
            &site,
            "inventory/hive.yml",
            &format!("plugin: hive_inventory\nname: a.example\nstages:\n  production: {stage}\n"),
        );
        write(
            &site,
            "probe",
            "#!/bin/sh\necho key=$AWS_ACCESS_KEY_ID.\nhive build-infra -C\nexit 9\n",
        );
        // With no route out, a regression cannot reach a provider.
        let output = Command::new("unshare")
            .args(["--net", env!("CARGO_BIN_EXE_hive")])
            .args("-s production test --hosts 2 --bake-with probe".split(' '))
            .current_dir(site.path(""))
            .envs([("AWS_ACCESS_KEY_ID", "real"), ("HIVE_ACCEL", "tcg")])
            .output()
            .unwrap();
        assert_has(
            &String::from_utf8_lossy(&output.stderr),
            &["key=.", "start hive0, hive1\n"],
        );
        assert!(!site.path(".hive/production").exists());
    }
}

#[test]
fn a_misspelled_service_key_is_reported_before_the_bake() {
    let site = Site::sample();
    site.services("services:\n  web: {image: nginx, replicass: 2}\n");
    let output = run(&site, "echo baking", &[]);
    assert_has(&output, &["exit 1", "inventory/services.yml:3"]);
    assert!(!output.contains("baking"), "{output}");
}

#[test]
fn the_copy_gets_placeholders_for_supplied_secrets() {
    let site = Site::sample();
    site.services(
        "secrets: {token: {external: true}}\nservices:\n  web: {image: nginx, secrets: [token]}\n",
    );
    assert_has(
        &site.hive_reading(&["secret", "set", "token"], b"real"),
        &["exit 0"],
    );
    let output = run(&site, "hive plan || true", &["-v"]);
    assert_has(&output, &["+ create secret token-"]);
}

#[test]
fn the_copy_reads_encrypted_files_with_its_own_key() {
    let site = Site::sample();
    site.services("stacks: {s: {file: apps}}");
    site.write(
        "apps/compose.yml",
        "services: {web: {image: web, env_file: .env}}",
    );
    site.write("apps/.env", "API_KEY=real");
    assert_has(&site.hive(&["secret", "encrypt"]), &["exit 0", "apps/.env"]);
    let output = run(&site, "hive plan --reveal || true", &["-v"]);
    assert_has(&output, &["API_KEY: real"]);
}

#[test]
fn one_host_stands_for_a_larger_stage() {
    let site = Site::sample();
    site.edit(
        "number_of_hosts: 3",
        "number_of_hosts: 5\n    witness: p-hive4\n    repository_host: p-hive1",
    );
    site.services(
        "services:
  db:
    image: db
    placement: {constraints: [node.hostname != p-hive0, node.hostname != p-hive3]}
    volumes: [{source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 1G, diskless: [p-hive0, p-hive3]}}]
",
    );
    let script = "hive check >checked 2>&1 && ! grep -E 'not mirrored|no host' checked || { cat checked; exit 1; }";
    assert_has(&run(&site, script, &["--hosts", "1"]), &["exit status: 9"]);
}
