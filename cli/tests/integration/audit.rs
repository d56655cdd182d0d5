//! `hive audit` with real package files, data in the tracker's format, and a stand-in for ssh.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};

use crate::site::Site;

/// Each line of standard input is a set, an archive, a package, its version and its `Source` field.
const SETUP: &str = r#"
mkdir -p bin mirror p/DEBIAN .hive/private; chmod 755 p/DEBIAN; echo key >archive.gpg
printf '#!/bin/sh\ncase "$*" in *p-hive2*) [ ! -e off ] || exit 255 ;; esac\ncat running\n' >bin/ssh; chmod +x bin/ssh
for n in 0 1 2 3; do echo "Host p-hive$n.hive.example p-hive$n"; done >.hive/private/ssh_config
echo 'version = 1' >hive.lock
printf '[[archive]]\nname = "debian-security"\nsuite = ""\ndate = ""\nrelease_sha256 = ""\nsigned_by = []\n' >>hive.lock
for set in private.host "$0"; do printf '[[set]]\nname = "%s"\nsuite = "trixie"\nrequest = []\n' $set; done >>hive.lock
while read -r set archive name version source; do
    [ $set != web ] || set=$0
    printf 'Package: %s\nSource: %s\nVersion: %s\nArchitecture: all\nMaintainer: m\nDescription: d\n' $name "$source" $version >p/DEBIAN/control
    dpkg-deb -Znone --root-owner-group -b p mirror/$name.deb
    printf '[[package]]\nname = "%s"\nversion = "%s"\narchive = "%s"\npath = "%s.deb"\nsize = %s\nsha256 = "%.64s"\nsets = ["%s"]\n' \
        $name $version $archive $name $(stat -c %s mirror/$name.deb) "$(sha256sum mirror/$name.deb)" $set >>hive.lock
done <packages"#;
const PACKAGES: &str = "private.host debian libdevmapper 2:1.02.205-2 lvm2 (2.03.31-2)
private.host debian-security libssl3 3.5.4-1~deb13u2 openssl
private.kernel debian linux-image-6.12 6.12.57-1 linux-signed-amd64 (6.12.57+1)
private.host docker docker-ce 29.0 docker.io
web debian nginx 1.26.3-3+b1 nginx (1.26.3-3)
web debian caddy 2.11.2-1~bpo13+1 caddy
tools debian qemu-utils 10.0 qemu
";
const RELEASE: &str = "NAME=Debian\nVERSION_CODENAME=trixie\n";

fn sh(site: &Site, script: &str, argument: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script, argument]);
    let output = shell.current_dir(site.path("")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn issue(status: &str, fixed: Option<&str>, current: &str) -> Value {
    let repositories = json!({"trixie": "1", "trixie-security": current});
    let mut release =
        json!({"status": status, "repositories": repositories, "urgency": "not yet assigned"});
    if let Some(fixed) = fixed {
        release["fixed_version"] = fixed.into();
    }
    let sid = json!({"status": "open", "repositories": {"sid": "99"}, "urgency": "low"});
    json!({"description": "A flaw.", "scope": "local", "releases": {"trixie": release, "sid": sid}})
}

fn data() -> Value {
    let fixed = |version| issue("resolved", Some(version), version);
    let open = issue("open", None, "1");
    json!({
        "lvm2": {"CVE-2026-1": fixed("2.03.31-3"), "CVE-2026-2": fixed("0")},
        "openssl": {"CVE-2026-3": fixed("3.5.4-1~deb13u2")},
        "linux": {"CVE-2026-4": open, "CVE-2026-5": fixed("6.12.57-1")},
        "nginx": {"CVE-2026-6": issue("undetermined", None, "1"), "CVE-2026-7": fixed("1.26.3-3+a")},
        "docker.io": {"CVE-2026-8": open},
        "qemu": {"CVE-2026-9": open},
    })
}

fn site() -> Site {
    let site = Site::sample();
    let mirror = format!("file://{}", site.path("mirror").display());
    let image =
        format!("image: {{mirror: '{mirror}', security_mirror: '{mirror}', keyring: archive.gpg}}");
    site.edit("\nstages:\n", &format!("\n{image}\nstages:\n"));
    fs::write(site.path("packages"), PACKAGES).unwrap();
    sh(&site, SETUP, &hive_builder::oci::set_name("private", "web"));
    let status = "Package: libssl3\nSource: openssl\nVersion: 3.5.4-1~deb13u1\n\n\
        Package: docker-ce\nSource: docker.io\nVersion: 29.0\n";
    fs::write(site.path("running"), format!("{RELEASE}{status}")).unwrap();
    fs::write(site.path("data"), data().to_string()).unwrap();
    site
}

/// The exit status, standard output and standard error.
fn audit(site: &Site, data: &str, args: &str) -> (i32, String, String) {
    let path = format!("{}:/usr/bin:/bin", site.path("bin").display());
    let output = Command::new(env!("CARGO_BIN_EXE_hive"))
        .args(["audit", "--data", data])
        .args(args.split_whitespace())
        .current_dir(site.path(""))
        .env_clear()
        .envs([("PATH", path.as_str()), ("no_proxy", "127.0.0.1")])
        .env("HOME", site.path("home"))
        .output()
        .unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    (output.status.code().unwrap(), out, err)
}

fn findings(site: &Site, args: &str) -> (i32, Vec<String>) {
    let (status, out, err) = audit(site, "data", &format!("--json {args}"));
    let report: Value = serde_json::from_str(&out).expect(&err);
    let line = |finding: &Value| {
        let parts = [
            &finding["fix"],
            &finding["id"],
            &finding["package"],
            &finding["images"][0],
        ];
        parts.map(|part| part.as_str().unwrap()).join(" ")
    };
    let all = report["audit"]["findings"].as_array().unwrap();
    (status, all.iter().map(line).collect())
}

#[test]
fn findings_are_separated_by_their_fix_and_can_be_ignored_for_a_time() {
    let site = site();
    let all = [
        "upgrade CVE-2026-3 openssl running:p-hive0",
        "lock-update CVE-2026-1 lvm2 host",
        "lock-update CVE-2026-7 nginx container:web",
        "none CVE-2026-4 linux host",
        "none CVE-2026-6 nginx container:web",
    ]
    .map(str::to_owned);
    assert_eq!(findings(&site, ""), (100, all.to_vec()));
    assert_eq!(findings(&site, "--lock-only --fixable").1, all[1..3]);
    let (_, text, _) = audit(&site, "data", "");
    for part in [
        "Fixed by `hive lock --update` (2):\n  lvm2 2.03.31-2 in host\n    CVE-2026-1, fixed in 2.03.31-3\n",
        "Not covered: container images that are not built from hive.lock",
        "not Debian's (docker-ce)",
        "backports in container:web (caddy)",
        "linked statically into Go programs",
    ] {
        assert!(text.contains(part), "{text}");
    }

    let ignore = |text: &str| fs::write(site.path("audit-ignore.yml"), text).unwrap();
    let first = "- {id: CVE-2026-1, reason: unused, until: 2999-01-01}\n";
    for (second, status) in [
        ("package: nginx, until: 2999-01-01", 0),
        ("package: other, until: 2999-01-01", 100),
        ("until: 2020-01-01", 100),
    ] {
        ignore(&format!(
            "{first}- {{id: CVE-2026-7, reason: unused, {second}}}\n"
        ));
        let (actual, _, err) = audit(&site, "data", "--lock-only --fixable");
        assert_eq!(
            (actual, err.contains("expired")),
            (status, second.contains("2020"))
        );
    }
    for (entry, message) in [
        ("reason: r", "until"),
        ("reason: ' ', until: 2999-01-01", "empty reason"),
        ("reason: r, until: soon", "line 1"),
    ] {
        ignore(&format!("- {{id: CVE-2026-1, {entry}}}\n"));
        let (status, _, err) = audit(&site, "data", "");
        assert!(
            status == 1 && err.contains(message) && err.contains("audit-ignore.yml"),
            "{err}"
        );
    }
    ignore("# none\n");
    sh(&site, "sed -i 0,/debian-security/s//debian/ hive.lock", "");
    assert_eq!(
        findings(&site, "--lock-only").1[0],
        "security-archive CVE-2026-1 lvm2 host"
    );
}

#[test]
fn missing_or_old_data_and_a_host_that_is_off_fail_the_audit() {
    let site = site();
    let clean = json!({"other": {"CVE-2026-1": issue("open", None, "1")}});
    fs::write(site.path("clean"), clean.to_string()).unwrap();
    let early = json!({"openssl": {"CVE-2026-1": issue("resolved", Some("3"), "3.5.4-1~deb13u1")}});
    fs::write(site.path("early"), early.to_string()).unwrap();
    let variants =
        "gzip -k clean; head -c 40 clean >cut; echo {} >none; : >empty; echo '<html>' >page
        cp clean old; touch -d '8 days ago' old; sed s/trixie/bookworm/g clean >other";
    sh(&site, variants, "");
    let fails = |data: &str, message: &str| {
        let (status, out, err) = audit(&site, data, "");
        assert!(status == 1 && err.contains(message), "{data}: {err}");
        assert!(
            !out.contains("Findings: 0") && !err.contains("s3cret"),
            "{out}{err}"
        );
    };
    for (data, message) in [
        ("absent", "No such file"),
        ("cut", "not a complete copy"),
        ("empty", "not a complete copy"),
        ("page", "not a complete copy"),
        ("none", "does not cover Debian trixie"),
        ("other", "does not cover Debian trixie"),
        ("old", "more than 7 days"),
        ("early", "older than the locked openssl"),
    ] {
        fails(data, message);
    }
    assert_eq!(audit(&site, "clean.gz", "").0, 0);
    assert_eq!(audit(&site, "old", "--max-age 9").0, 0);

    let serve = |head: String| {
        let (listener, body) = (TcpListener::bind("127.0.0.1:0").unwrap(), clean.to_string());
        let url = format!("http://u:s3cret@{}/json", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream)
                .lines()
                .find(|line| line.as_ref().unwrap().is_empty());
            write!(stream, "HTTP/1.0 {head}\r\n\r\n{body}").unwrap();
        });
        url
    };
    let dated = |date| {
        let date = sh(
            &site,
            r#"LC_ALL=C date -ud "$0" '+%a, %d %b %Y %T GMT'"#,
            date,
        );
        serve(format!("200 OK\r\nLast-Modified: {}", date.trim()))
    };
    assert_eq!(audit(&site, &dated("now"), "").0, 0);
    fails(&dated("8 days ago"), "more than 7 days");
    fails(
        &serve("200 OK".into()),
        "age of the tracker data is unknown",
    );
    fails(&serve("404 Not Found".into()), "404");

    sh(&site, "touch off", "");
    fails("clean", "reading the packages of p-hive2");
    assert_eq!(audit(&site, "clean", "--lock-only").0, 0);
}

#[test]
#[ignore = "suite repository"]
fn debsecan_finds_the_same_vulnerabilities() {
    if hive_testkit::which("debsecan").is_none() {
        return hive_testkit::skip("debsecan is not installed");
    }
    let site = site();
    let versions = "1.0-1 1.0-1+deb13u1 1.0-1+deb13u10 1.0-1+deb13u2 1.0-1~deb13u1 1.0~rc1-3 1.0+dfsg-1 1:0.9-1 1.10-1 1.9";
    let versions = Vec::from_iter(versions.split(' '));
    let (mut status, mut data) = (String::new(), json!({}));
    let (mut names, mut entries, mut count) = (String::new(), String::new(), 0);
    for (index, version) in versions.iter().enumerate() {
        for (form, fields) in [
            format!("Package: s{index}-0\nVersion: {version}"),
            format!("Package: b{index}-1\nSource: s{index}-1\nVersion: {version}"),
            format!("Package: b{index}-2\nSource: s{index}-2 ({version})\nVersion: 9:9+b1"),
        ]
        .iter()
        .enumerate()
        {
            status += &format!("{fields}\nStatus: install ok installed\n\n");
            for fixed in versions.iter().copied().map(Some).chain([None]) {
                let (source, id) = (format!("s{index}-{form}"), format!("CVE-2026-{count}"));
                let state = if fixed.is_some() { "resolved" } else { "open" };
                data[&source][&id] = issue(state, fixed, "1");
                names += &format!("{id},,flaw\n");
                let flag = if fixed.is_some() { 'F' } else { ' ' };
                entries += &format!(
                    "{source},{count},S ?{flag},{},\n",
                    fixed.unwrap_or_default()
                );
                count += 1;
            }
        }
    }
    fs::write(site.path("running"), format!("{RELEASE}{status}")).unwrap();
    fs::write(site.path("status"), status).unwrap();
    fs::write(site.path("data"), data.to_string()).unwrap();
    fs::write(
        site.path("plain"),
        format!("VERSION 1\n{names}\n{entries}\n\n"),
    )
    .unwrap();
    let debsecan = r#"python3 -c "import zlib; open('trixie', 'wb').write(zlib.compress(open('plain', 'rb').read()))"
        debsecan --config /dev/null --whitelist '' --source "file://$PWD" --suite trixie --status status --format bugs $0"#;
    for (theirs, ours) in [("", ""), ("--only-fixed", "--fixable")] {
        let theirs = sh(&site, debsecan, theirs);
        let (_, ours) = findings(&site, ours);
        let ours = BTreeSet::from_iter(ours.iter().map(|line| line.split(' ').nth(1).unwrap()));
        assert!(ours.len() > 100);
        assert_eq!(ours, theirs.lines().collect());
    }
}
