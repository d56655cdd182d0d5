//! `hive apply` on a real host: what needs a machine or a host image.

use hive_tests::{Site, said};

use super::{HOST, contains};

/// Checks that the plan has `change`, applies it, and checks that nothing is left.
fn converge(site: &Site, change: &str, options: &[&str]) {
    let plan = site.hive(&["plan"]);
    assert_eq!(plan.status.code(), Some(100), "{}", said(&plan));
    contains(&said(&plan), change);
    site.ok(&[&["apply", "--yes"], options].concat());
    contains(&said(&site.hive(&["plan"])), "matches the site");
}

#[test]
#[ignore = "suite apply"]
fn apply_creates_the_stage_and_reboots_only_with_upgrade() {
    let site = Site::new();
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    site.ok(&["set", "zabbix", "false"]);
    converge(&site, "+ create machines of private", &[]);
    let page = "curl -fsS --retry 20 --retry-all-errors --max-time 10 http://127.0.0.1/";
    contains(&site.host(HOST).sh(page), "Hello from hive");

    let boot_id = || site.host(HOST).sh("cat /proc/sys/kernel/random/boot_id");
    let before = boot_id();
    site.edit(
        "\nstages:",
        "\nimage: {kernel_arguments: [consoleblank=77]}\nstages:",
    );
    contains(&said(&site.hive(&["apply", "--yes"])), "apply --upgrade");
    assert_eq!(boot_id(), before);
    converge(&site, "~ upgrade host image of p-hive0", &["--upgrade"]);
    contains(&site.host(HOST).sh("cat /proc/cmdline"), "consoleblank=77");

    site.ok(&["run", "--stop"]);
    converge(&site, "start p-hive0", &[]);
    contains(&site.host(HOST).sh(page), "Hello from hive");
}
