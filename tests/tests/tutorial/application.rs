//! The page "From a Compose file to HTTPS".

use std::fs;

use hive_tests::{Site, is_root, skipped};

use crate::lan::{HOSTS, Lan};
use crate::page::Page;
use crate::{CURLRC, ROOT, flash, wait_for};

const TEXT: &str = include_str!("../../../docs/guide/start/your-application.md");
/// In place of a public registry and of Let's Encrypt.
const EDITS: &str = r#"cd inventory
    sed -i 's/^      web:$/&\n        image: {packages: [python3]}/' services.yml
    echo 'hive_https: {certificates: local}' >>group_vars/all.yml"#;
const APPLY_ON_A_TERMINAL: &str =
    "TERM=xterm script -qec 'hive -s production apply --yes' /dev/null";

#[test]
fn five_commands_serve_a_compose_file_with_https() {
    if !is_root() {
        return skipped("a network namespace and a loop device require root");
    }
    let scratch = Site::new();
    fs::write(scratch.path(".curlrc"), CURLRC).unwrap();
    fs::create_dir(scratch.path("app")).unwrap();
    let compose = include_str!("app/compose.yml");
    fs::write(scratch.path("app/compose.yml"), compose).unwrap();
    let page = &mut Page::new(TEXT, &scratch.path(""), &scratch.path(""));
    page.substitute("hive -s production apply", APPLY_ON_A_TERMINAL);

    page.run("hive init");
    page.run("cd");
    page.run("hive check");
    page.also(EDITS);
    flash(page, |page| page.run("hive -s production flash"));
    page.also("hive set stage production");

    let lan = &mut Lan::start(&scratch);
    lan.install(&scratch.path("drive"));
    (0..HOSTS.len()).for_each(|index| lan.power_on(index));
    let applied = page.run("hive -s production apply");
    assert!(applied.trim_end().ends_with("https://shop.example.com"));
    assert!(!applied.contains("log.options"), "settings need -v");
    wait_for(page, "hive volumes");
    let status = page.run("hive -s production status");
    assert!(status.matches("ready").count() >= HOSTS.len(), "{status}");
    page.assert_finished();

    page.also(ROOT);
    page.also("hive exec shop_web -- sh -c 'echo uploaded >/uploads/file'");
    for address in ["192.168.10.11", "192.168.10.12", "192.168.10.13"] {
        let curl =
            format!("curl --resolve shop.example.com:443:{address} https://shop.example.com/file");
        assert_eq!(page.also(&curl), "uploaded");
    }
    page.also("hive backup run; hive plan");
}
