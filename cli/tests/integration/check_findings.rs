//! What `hive check` finds before it would lose data, be ignored, or fail in a later phase.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;

use crate::check::places;
use crate::site::{Site, assert_has};

const ALL: &str = "inventory/group_vars/all.yml";
const SERVICES: &str = "inventory/services.yml";

/// Three nodes, of which the last is also the repository host.
pub fn site() -> Site {
    let site = Site::empty();
    site.write(
        "inventory/hive.yml",
        "plugin: hive_inventory\nname: example\nstages:\n  private:\n    provider: qemu\n    cidr: 192.0.2.0/24\n    \
         internal_cidr: 172.31.0.0/22\n    number_of_hosts: 3\n    separate_repository: false\n    \
         memory_size: 2048\n    mirrored_disk_size: 20\n",
    );
    site
}

/// Asserts that the only finding is `SEVERITY:LINE:TEXT` in `file`, or that there is none.
#[track_caller]
fn assert_finding(site: &Site, file: &str, expected: &str) {
    let output = site.hive(&["check"]);
    match Vec::from_iter(expected.splitn(3, ':'))[..] {
        [severity, line, text] => {
            let total = if severity == "error" {
                "\n1 error, 0 warnings"
            } else {
                "\n0 errors, 1 warning\n"
            };
            assert_has(&output, &[&format!("--> {file}:{line}:"), text, total]);
        }
        _ => assert_has(&output, &["\n0 errors, 0 warnings"]),
    }
}

#[test]
fn volumes_that_can_outgrow_the_backup_space_are_reported() {
    let site = site();
    site.write(
        "inventory/services.yml",
        "plugin: hive_services\nservices:\n  db:\n    image: db:1\n    \
         volumes: [{source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 10G}}]\n",
    );
    for (variables, expected) in [
        (
            "{}",
            "up to 10240 MiB once these are full, but may use 7680 MiB",
        ),
        ("hive_backup_max_megabytes: 11000", " 0 warnings"),
        (
            "hive_backup_max_megabytes: 11000\nhive_backup_volume_archives: true",
            "up to 20480 MiB",
        ),
        ("hive_backup_ignore: [data]", " 0 warnings"),
        (
            "hive_backup_restic: {repository: 'b2:a:b', password: x}",
            " 0 warnings",
        ),
    ] {
        site.write("inventory/group_vars/all.yml", variables);
        assert_has(&site.hive(&["check"]), &[expected]);
    }
}

#[test]
fn backup_settings_are_taken_as_meant_or_reported() {
    let site = site();
    let restic = |more: &str| {
        format!(
            "hive_backup_restic:\n  repository: b2:a\n  password: x\n  environment:\n    {more}"
        )
    };
    let exclude = |path: &str| format!("hive_backup_site_exclude: ['{path}']");
    for (text, expected) in [
        (
            "hive_backup_schedule: '* */6 * * *'".into(),
            "warning:1:\"0 */6 * * *\"",
        ),
        (
            "hive_backup_schedule: '* * * * SUN'".into(),
            "warning:1:\"0 1 * * SUN\"",
        ),
        ("hive_backup_schedule: '* * * * *'".into(), ""),
        (
            "hive_backup_keep: [7, 4, 6]".into(),
            "error:1:must be a mapping",
        ),
        (
            "hive_backup_restic: ['b2:a', x]".into(),
            "error:1:must be a mapping",
        ),
        (
            "hive_backup_keep_daily: 30".into(),
            "warning:1:no such setting",
        ),
        (
            "hive_backup: {keep: {daily: 30}}".into(),
            "warning:1:no such setting",
        ),
        (
            "hive_backup_retention: 30".into(),
            "warning:1:no such setting",
        ),
        (
            "hive_backup_cleanup_days_before: 30".into(),
            "warning:1:no such setting",
        ),
        (
            "hive_backup_restic_repository: a".into(),
            "warning:1:no such setting",
        ),
        (
            "hive_restic_password: a".into(),
            "warning:1:no such setting",
        ),
        (
            "hive_backup_own: 1\nother: '{{ hive_backup_own }}'".into(),
            "",
        ),
        (
            restic("ID: a").replace("b2:a", "sftp:a/b"),
            "error:2:sftp:USER@HOST:PATH",
        ),
        (
            restic("RESTIC_PASSWORD_FILE: /a"),
            "error:5:override `password`",
        ),
        (
            restic("RESTIC_REPOSITORY: /a"),
            "error:5:override `repository`",
        ),
        (restic("b2_account_id: a"), "error:5:upper case"),
        (restic("--limit-upload: 5"), "error:5:not the name"),
        (restic("B2_ACCOUNT_ID: ''"), "warning:5:empty value"),
        (restic("B2_ACCOUNT_ID: \"a\\n\""), "warning:5:line break"),
        (restic("https_proxy: a"), ""),
        (exclude("./files/large/"), ""),
        (exclude("*.iso"), "error:1:is a pattern"),
        (exclude("/files"), "error:1:not below the site"),
        (exclude("./inventory/"), "error:1:needed for a rebuild"),
    ] {
        println!("{text}");
        site.write(ALL, &text);
        assert_finding(&site, ALL, expected);
    }
}

#[test]
fn fetch_refuses_a_file_name_as_its_directory() {
    for name in ["-", "db.tar.gz"] {
        let output = site().hive(&["backup", "fetch", "-o", name]);
        assert_has(&output, &["exit 2", "name a directory"]);
    }
    assert_has(
        &site().hive(&["backup", "fetch", "-o", "db.tar.gz/"]),
        &["has not been created"],
    );
}

#[test]
fn recover_refuses_malformed_arguments_before_it_runs_restic() {
    let secret = format!("hive-recovery-{}", "a".repeat(40));
    for (arguments, cause) in [
        (["", "--snapshot=latest"], "is empty"),
        (["gs://bucket/a", "--snapshot=latest"], "gs:BUCKET:/PATH"),
        (["/absent", "--snapshot=2027-01-04"], "or `latest`"),
    ] {
        let args = [&["backup", "recover"], &arguments[..], &["new"]].concat();
        let output = Site::empty().hive_reading(&args, secret.as_bytes());
        assert_has(&output, &["exit 2", cause]);
    }
}

#[test]
fn settings_are_checked_where_they_are_written() {
    let restic = |address: &str, more: &str| {
        format!("hive_backup_restic:\n  repository: '{address}'\n  password: x\n  {more}")
    };
    let alerts = |more: &str| format!("hive_alerts:\n  webhook: https://example.com/a\n  {more}");
    let key = format!(
        "ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAAAgH81{}",
        "NTU1".repeat(42)
    );
    for (text, expected) in [
        (
            restic("b2:a:b", "environment: {ID: 0012}\n  keep_daily: '30'"),
            "",
        ),
        (restic("s3://storage.example.com/a", ""), ""),
        (
            "hive_backup_schedule: 0 */6 * * *\nhive_backup_keep: {last: '4', daily: 7}".into(),
            "",
        ),
        (
            "hive_backup_schedule: 0 25 * * *".into(),
            "error:1:invalid schedule",
        ),
        (
            "hive_backup_keep:\n  dayly: 7".into(),
            "error:2:unknown key `dayly`",
        ),
        (
            "hive_backup_keep: {last: 0}".into(),
            "error:1:keeps nothing",
        ),
        (
            "hive_backup_keep: {last: 1}\nhive_volume_backup_cleanup_days_before: 1".into(),
            "error:1:remove one",
        ),
        (restic("", ""), "error:2:`repository` is empty"),
        (restic("example.com/a", ""), "error:2:relative path"),
        (
            restic("https://example.com/a", ""),
            "error:2:unknown back end",
        ),
        (
            restic("b2:a", "").replace("d: x", "d: ''"),
            "error:3:`password` is empty",
        ),
        (
            restic("b2:a", "").replace("d: x", "d: 0123"),
            "error:3:`password` must be a string",
        ),
        (
            restic("b2:a", "keep_weekly: 4"),
            "error:4:unknown key `keep_weekly`",
        ),
        (restic("s3://bucket/a", ""), "warning:2:host name"),
        (restic("/mnt/a", ""), "warning:2:lost with that host"),
        (restic("rclone:a:b", ""), "warning:2:image.packages"),
        (alerts("headers: {Priority: 5}\n  delay_seconds: '60'"), ""),
        (alerts("max_image_age_days: '30'"), ""),
        (
            alerts("max_image_age_days: 3w"),
            "error:3:`max_image_age_days` must be a whole number",
        ),
        (
            alerts("mail: {server: 'smtps://a', from: a@b, to: a@b, tls: false}"),
            "error:3:`mail.tls` cannot be false",
        ),
        (
            alerts("delay_seconds: 5m"),
            "error:3:`delay_seconds` must be a whole number of seconds",
        ),
        (
            alerts("mail:\n    server: smtp://a\n    from: a@b\n    to: 7"),
            "error:6:`mail.to` must be a list",
        ),
        (
            alerts("heartbeat: nowhere"),
            "error:3:`heartbeat` must be a URL",
        ),
        (
            alerts("mail: {server: 'smtp://a:465', from: a@b, to: a@b}"),
            "",
        ),
        ("hive_alerts: https://hooks.slack.com/services/A".into(), ""),
        (
            "hive_alerts: {webhook: 'https://discord.com/api/webhooks/1/a', format: slack}".into(),
            "",
        ),
        (
            "hive_backup_volumes:\n- db_data".into(),
            "warning:2:not a mirrored volume",
        ),
        ("hive_ca_certificates: []".into(), ""),
        (
            "hive_ca_certificates: [absent.pem]".into(),
            "error:1:absent.pem",
        ),
        (
            "hive_ca_certificates: inventory/hive.yml".into(),
            "error:1:expected PEM",
        ),
        (
            "hive_ca_certificates: {a: b}".into(),
            "error:1:must list the paths",
        ),
        (
            "hive_ca_certificate: ca.pem".into(),
            "warning:1:did you mean `hive_ca_certificates`",
        ),
        ("hive_timezone: Asia/Tokyo".into(), ""),
        (
            "hive_timezone: Asia/Tokio".into(),
            "error:1:did you mean `Asia/Tokyo`",
        ),
        (
            "hive_timezone: europe/berlin".into(),
            "error:1:did you mean `Europe/Berlin`",
        ),
        (
            format!(
                "hive_user_groups: {{a: {{gid: 2000}}}}\nhive_users:\n  a: {{uid: 2001, group: a, id_rsa_pub: {key}}}"
            ),
            "error:3:1023 bits",
        ),
        (
            "hive_domain: a.example.com".into(),
            "warning:1:only a service's definition can set `domain`",
        ),
        (
            "hive_http_port: 8000".into(),
            "warning:1:can set `http_port`",
        ),
        (
            "hive_pre_deploy: a".into(),
            "warning:1:can set `pre_deploy`",
        ),
        ("hive_ports: []".into(), "warning:1:can set `ports`"),
        ("hive_domain: a\nown: '{{ hive_domain }}'".into(), ""),
        (
            "hive_alert: x".into(),
            "warning:1:did you mean `hive_alerts`",
        ),
        (
            "hive_backups_restic: x".into(),
            "warning:1:did you mean `hive_backup_restic`",
        ),
        (
            "hive_enviroment: {}\nhive_user: a".into(),
            "warning:1:did you mean `hive_environment`",
        ),
        (
            "hive_restic: x".into(),
            "warning:1:did you mean `hive_backup_restic`",
        ),
        (
            "hive_alert: x\nown: '{{ hive_alert }}'\nhive_shop_url: x".into(),
            "",
        ),
    ] {
        let site = site();
        site.write(ALL, &text);
        assert_finding(&site, ALL, expected);
    }
}

#[test]
fn a_setting_in_a_file_where_it_has_no_effect_gets_the_right_place() {
    for (file, expected) in [
        ("inventory/group_vars/private.yml", ""),
        ("inventory/group_vars/production.yml", ""),
        (
            "inventory/group_vars/repository.yml",
            "warning:1:inventory/group_vars/all.yml",
        ),
        (
            "inventory/group_vars/services.yml",
            "warning:1:inventory/group_vars/all.yml",
        ),
        (
            "inventory/group_vars/backup.yml",
            "warning:1:there is no group",
        ),
        (
            "inventory/host_vars/p-hive2.example.yml",
            "warning:1:inventory/group_vars/all.yml",
        ),
        (
            "inventory/host_vars/p-hive0.yml",
            "warning:1:p-hive0.example.yml",
        ),
        (
            "inventory/more/group_vars/all.yml",
            "warning:1:move it to inventory/group_vars",
        ),
        (
            "group_vars/all.yml",
            "warning:1:move it to inventory/group_vars",
        ),
    ] {
        let site = site();
        site.write(file, "hive_alerts: https://example.com/a");
        assert_finding(&site, file, expected);
    }
}

#[test]
fn services_are_checked_for_local_data_and_later_errors() {
    let volume = |more: &str| {
        format!("volumes:\n    - {{source: data, target: /data, type: volume, {more}}}")
    };
    let local = |more: &str| format!("{}\n    {more}", volume(""));
    let several = |more: &str| local(&format!("replicas: 2\n    {more}"));
    for (text, expected) in [
        (volume(""), ""),
        (
            local("replicas: 2"),
            "error:6:it has 2 replicas, but the local volume data at /data stays on its node",
        ),
        (
            local("labels: {HIVE_VIP: 192.0.2.99}"),
            "error:6:`hive.local-data: /data`",
        ),
        (
            "volumes: [{source: /srv, target: /data}]\n    replicas: 2".into(),
            "error:5:it has 2 replicas, but the local directory /srv at /data stays on its node",
        ),
        (
            "volumes: [{target: /data, type: volume}]".into(),
            "error:5:volumes without a name",
        ),
        (
            several("placement: {constraints: [node.hostname != p-hive0]}"),
            "error:6:stays on its node",
        ),
        (
            several("labels: {hive.local-data: /other}"),
            "error:6:`hive.local-data: /other,/data`",
        ),
        (several("labels: {hive.local-data: '/other, /data/'}"), ""),
        (several("labels: {hive.local-data: true}"), ""),
        (
            several("placement: {constraints: [node.hostname == p-hive0]}"),
            "",
        ),
        (local("mode: global"), ""),
        (local("replicas: 0"), ""),
        (volume("readonly: true"), ""),
        (
            volume("driver: local, driver_opts: {type: nfs, device: ':/a'}"),
            "",
        ),
        (volume("drbd: {fstype: xfs, size: 1G}"), ""),
        (
            "volumes: [{source: /var/run/docker.sock, target: /socket}]".into(),
            "",
        ),
        (volume("nfs: {size: 1G}"), "warning:6:hive_nfs_server"),
        (
            volume("drbd: {fstype: xfs, size: 500G}"),
            "error:6:has only 20 GiB",
        ),
        (
            volume("").replace("data,", "d,"),
            "error:6:at least two characters",
        ),
        (
            "monitor_error:\n    - (a|b)+\n    - (unclosed".into(),
            "error:7:not a POSIX extended regular expression",
        ),
        (
            "environment: {A: !unsafe '{{ .Extension }}'}".into(),
            "error:5:unknown placeholder",
        ),
        ("environment: {A: !unsafe '{{.Task.Slot}}'}".into(), ""),
        (
            "labels: {HIVE_VIP: 192.0.2.4}".into(),
            "error:5:the address of p-hive0",
        ),
        (
            "reservations: {memory: 3G}".into(),
            "error:5:more `memory` than any node",
        ),
        (
            "\nnetworks:\n  lan: {ipam: {config: [{subnet: 192.0.2.0/25}]}}".into(),
            "warning:7:the hosts' network",
        ),
        (
            "\nnetworks:\n  lan: {ipam: {config: [{subnet: 172.31.1.0/24}]}}".into(),
            "error:7:the ingress network",
        ),
    ] {
        let site = site();
        site.write(
            "inventory/group_vars/all.yml",
            "hive_backup_max_megabytes: 600000",
        );
        site.services(&format!("services:\n  app:\n    image: app\n    {text}\n"));
        assert_finding(&site, SERVICES, expected);
    }
}

#[test]
fn plan_refuses_local_data_and_a_single_node_has_none() {
    let site = site();
    site.services(
        "services:\n  app: {image: app, replicas: 2, volumes: [{source: /srv, target: /data}]}\n",
    );
    assert_has(
        &site.hive(&["plan"]),
        &["blocked", "the local directory /srv"],
    );
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    assert_finding(&site, SERVICES, "");
}

#[test]
fn placement_sets_and_overlapping_tasks_are_checked() {
    let volume = |name: &str, more: &str| {
        format!(
            "{{source: {name}, target: /{name}, type: volume, drbd: {{fstype: xfs, size: 1G, {more}}}}}"
        )
    };
    let one = |keys: &str| format!("a: {{image: a, {keys}, volumes: [{}]}}", volume("db", ""));
    let pin = |host: &str| {
        format!(
            "placement: {{constraints: [node.hostname == {host}]}}, labels: {{HIVE_FAILOVER: 'false'}}"
        )
    };
    let two = |first: &str, second: &str| {
        let (db, log) = (volume("db", first), volume("log", second));
        format!("a: {{image: a, volumes: [{db}, {log}]}}")
    };
    let sharing = |host: &str| {
        let second = one(&pin(host)).replacen("a:", "b:", 1);
        format!("{}\n  {second}", one(&pin("p-hive0")))
    };
    let overlapping = "warning:3:can run several tasks at once";
    for (services, expected) in [
        (one("replicas: 3"), overlapping),
        (one("mode: global"), overlapping),
        (one("update_config: {order: start-first}"), overlapping),
        (one(&format!("replicas: 3, {}", pin("p-hive1"))), ""),
        (two("diskless: [p-hive0]", ""), ""),
        (
            two("diskless: [p-hive0]", "diskless: [p-hive1]"),
            "error:3:their volume groups leave only p-hive2",
        ),
        (sharing("p-hive0"), ""),
        (
            sharing("p-hive1"),
            "error:3:no host that can use these volumes",
        ),
    ] {
        let site = site();
        site.services(&format!("services:\n  {services}\n"));
        assert_finding(&site, SERVICES, expected);
    }
}

#[test]
fn a_mirrored_volume_needs_a_disk() {
    let site = site();
    site.edit("    mirrored_disk_size: 20\n", "");
    site.services("services:\n  a: {image: a, volumes: [{source: db, target: /d, type: volume, drbd: {fstype: xfs, size: 1G}}]}");
    assert_finding(&site, SERVICES, "error:3:set `mirrored_disk_size`");
}

#[test]
fn files_of_secrets_and_images_are_examined() {
    let large = "x".repeat(500 * 1024);
    for (file, text, place, expected) in [
        ("key", "", SERVICES, "error:2:has 0 bytes"),
        ("key", &large, SERVICES, "error:2:has 512000 bytes"),
        (
            "key",
            "-----BEGIN OPENSSH PRIVATE KEY-----\r\n",
            SERVICES,
            "warning:2:OpenSSH rejects",
        ),
        ("app/Dockerfile", "", "", "error:1:no `FROM`"),
        ("app/bin/start", "#!/bin/sh\r\n", "", "warning:1:CRLF"),
        (
            "roles/a/files/start",
            "\u{feff}#!/bin/sh\n",
            "",
            "warning:1:byte order mark",
        ),
    ] {
        let site = site();
        site.services("secrets: {key: {file: key}}\nservices:\n  app: {image: {build: app}}\n");
        site.write("key", "x");
        site.write("app/Dockerfile", "FROM a\r\n");
        site.write(file, text);
        assert_finding(&site, if place.is_empty() { file } else { place }, expected);
    }
}

#[test]
fn a_file_that_cannot_be_read_is_an_error() {
    for name in ["services.yml", "group_vars", "more/services.yml"] {
        let site = site();
        fs::create_dir(site.path("inventory/more")).unwrap();
        std::os::unix::fs::symlink("absent", site.path("inventory").join(name)).unwrap();
        assert_has(
            &site.hive(&["check"]),
            &["exit 1", &format!("reading [SITE]/inventory/{name}")],
        );
    }
    let site = site();
    fs::File::create(site.path("inventory/dump.sql"))
        .unwrap()
        .set_len(3 << 30)
        .unwrap();
    assert_has(
        &site.hive(&["check"]),
        &["exit 1", "exceeds the limit of 128 MiB"],
    );
}

#[test]
fn pruning_is_refused_while_a_definition_is_not_read() {
    let definition = "plugin: hive_services\nservices: {a: {image: a}}\n";
    for (file, text, is_refused) in [
        ("more.yml", definition, false),
        ("more.yml.bak", definition, false),
        ("stacks/compose.yml", "services: {a: {image: a}}\n", false),
        ("more.ylm", definition, true),
        ("more.yml", "services: {a: {image: a}}\n", true),
        ("more.yml", "", true),
        (
            "team/more.yml",
            &definition.replace("hive_services", "services"),
            true,
        ),
    ] {
        let site = site();
        site.write(&format!("inventory/{file}"), text);
        let output = site.hive(&["plan", "--prune"]);
        assert_has(
            &output,
            if is_refused {
                &["exit 1\n", "--prune is refused"]
            } else {
                &["exit 100", "change"]
            },
        );
    }
    let site = site();
    site.services("services: {a: {image: a}}\n");
    assert_has(
        &site.hive(&["-i", "inventory/hive.yml", "plan", "--prune"]),
        &["--prune is refused", SERVICES],
    );
}

#[test]
fn thousands_of_errors_are_cut_off() {
    let site = site();
    let services = String::from_iter((0..3000).map(|n| format!("  s{n}: {{imge: a}}\n")));
    site.services(&format!("services:\n{services}"));
    assert_eq!(places(&site).len(), 201);
    assert_has(
        &site.hive(&["check"]),
        &["exit 1", "only the first 200 are shown"],
    );
}

#[test]
fn the_dump_commands_of_release_0_5_0_are_errors_with_their_replacement() {
    let site = site();
    let write = |lines: &str| {
        let text =
            format!("plugin: hive_services\nservices:\n  db:\n    image: db:1\n    {lines}\n");
        site.write(SERVICES, &text);
    };
    let options =
        "--single-transaction --no-tablespaces --routines --add-drop-database --databases a";
    for (backup, restore, engine) in [
        (
            "pg_dump -U postgres -Fc a".to_owned(),
            "dropdb --if-exists restored && createdb restored && pg_restore -1 -d restored",
            "postgres",
        ),
        (format!("mysqldump {options}"), "mysql", "mysql"),
        (format!("mariadb-dump {options}"), "mariadb", "mariadb"),
    ] {
        write(&format!(
            "backup_scripts: [{{name: a, backup_command: '{backup}', restore_command: '{restore}'}}]"
        ));
        assert_finding(&site, SERVICES, &format!("error:5:`dump: {engine}`"));
        write(&format!("dump: {engine}"));
        assert_finding(&site, SERVICES, "");
    }
    write("dump: oracle");
    assert_finding(
        &site,
        SERVICES,
        "error:5:write `postgres`, `mysql` or `mariadb`",
    );
}
