//! `hive test` and `hive fault` on one VM.
#![allow(clippy::unwrap_used)]

mod site;

use std::fs;
use std::os::unix::process::CommandExt;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use site::{COPY, Tested};

/// The number of processes that work in the copy's machine directories, even deleted ones.
fn machines(site: &Tested) -> usize {
    let run = site.0.path(COPY).join(".hive/private/run");
    let processes = fs::read_dir("/proc").unwrap().flatten();
    processes
        .flat_map(|process| fs::read_link(process.path().join("cwd")))
        .filter(|cwd| cwd.starts_with(&run))
        .count()
}

fn results(report: &Value) -> Vec<String> {
    let cases = report["cases"].as_array().unwrap().iter();
    let scripts = cases.filter(|case| case["group"] == "tests");
    scripts
        .map(|case| format!("{} {}", case["name"], case["result"]).replace('"', ""))
        .collect()
}

#[test]
fn the_sample_passes_and_a_broken_site_fails() {
    let site = Tested::new();
    site.script(
        "isolated",
        "routes=$(hive ssh -- ip -4 route show default); test -z \"$routes\"",
    );
    // Leaves the fault for the runner to undo.
    site.script(
        "partition",
        "hive fault partition p-hive0; hive ssh -- true",
    );
    site.script(
        "skip",
        "test ! -e .hive/private/run/p-hive0/partitioned; exit 77",
    );
    let report = site.test(&["--hosts", "1", "--keep"], 0);
    assert_eq!(
        results(&report),
        [
            "isolated passed",
            "partition passed",
            "skip skipped",
            "web.sh passed"
        ]
    );
    assert_eq!(machines(&site), 2);
    assert!(!site.0.path(".hive/private").exists() && !site.0.path("hive.lock").exists());

    println!("breaking the site: the server gets the wrong directory");
    let services = site.0.path("inventory/services.yml");
    fs::write(
        &services,
        fs::read_to_string(&services)
            .unwrap()
            .replace("-h /srv", "-h /mnt"),
    )
    .unwrap();
    site.script(
        "without-power",
        "hive fault power-cut p-hive0
         hive fault partition p-hive0 2>&1 | grep 'is off'
         hive fault restore --no-wait p-hive0
         hive fault partition p-hive0",
    );
    let report = site.test(
        &["--reuse", "--junit", "out.xml", "web", "without-power"],
        1,
    );
    assert_eq!(results(&report), ["web.sh failed", "without-power passed"]);
    for (file, text) in [
        ("output.log", "404"),
        ("p-hive0.console.log", "hive"),
        ("p-hive0.journal.log", "dockerd"),
    ] {
        let log = fs::read(
            site.0
                .path(".hive/test/private/results/tests/web.sh")
                .join(file),
        )
        .unwrap();
        assert!(String::from_utf8_lossy(&log).contains(text), "{file}");
    }
    assert!(
        fs::read_to_string(site.0.path("out.xml"))
            .unwrap()
            .contains("failures=\"1\"")
    );
    assert_eq!(machines(&site), 0);
    assert!(!site.0.path(COPY).exists());
}

#[test]
fn ctrl_c_leaves_no_vm() {
    let site = Tested::new();
    let mut hive = site
        .0
        .command(&["test", "--hosts", "1", "--keep"])
        .process_group(0)
        .spawn()
        .unwrap();
    while machines(&site) < 2 {
        assert_eq!(hive.try_wait().unwrap(), None);
        std::thread::sleep(Duration::from_millis(200));
    }
    kill_process_group(Pid::from_child(&hive), Signal::INT).unwrap();
    assert_eq!(hive.wait().unwrap().code(), Some(130));
    assert_eq!(machines(&site), 0);
    assert!(!site.0.path(COPY).exists());
}
