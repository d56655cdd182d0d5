//! The page "From a Compose file to HTTPS".

use std::fs;

use hive_tests::{Site, is_root, skipped};

use crate::lan::{HOSTS, Lan};
use crate::page::Page;
use crate::{CURLRC, ROOT, flash, wait_for};

const TEXT: &str = include_str!("../../../docs/guide/start/your-application.md");
const FILES: [(&str, &str); 5] = [
    ("compose.yml", include_str!("app/compose.yml")),
    ("Dockerfile", include_str!("app/Dockerfile")),
    ("version", "first"),
    (".env", "API_KEY=hunter1\n"),
    (".gitignore", ".env\n"),
];
const REPOSITORY: &str =
    "git init -q; git config user.name test; git config user.email test@example.com
    git add -A; git commit -qm 'Add the application'";
/// In place of a public registry and of Let's Encrypt.
const EDITS: &str = r#"cd inventory
    echo '    variables: {BASE: "{{ hive_registry }}/image_base:latest"}' >>services.yml
    printf 'plugin: hive_services\nservices:\n  base: {image: {packages: [python3]}, replicas: 0}\n' >base.yml
    echo 'hive_https: {certificates: local}' >>group_vars/all.yml"#;
/// The bundle that fills the cache can have only images from packages.
const WITHOUT_BUILDS: &str = r"cp inventory/services.yml ..
    sed -i 's/^      \(web\|migrate\):$/&\n        image: {packages: [python3]}/' inventory/services.yml";
const APPLY_ON_A_TERMINAL: &str =
    "TERM=xterm script -qec 'hive -s production apply --yes' /dev/null";

#[test]
fn an_application_goes_from_its_repository_to_https_and_through_a_release() {
    if !is_root() {
        return skipped("a network namespace and a loop device require root");
    }
    let scratch = Site::new();
    fs::write(scratch.path(".curlrc"), CURLRC).unwrap();
    fs::create_dir(scratch.path("shop")).unwrap();
    for (name, text) in FILES {
        fs::write(scratch.path("shop").join(name), text).unwrap();
    }
    let page = &mut Page::new(TEXT, &scratch.path(""), &scratch.path(""));
    page.substitute("hive -s production apply", APPLY_ON_A_TERMINAL);
    page.substitute(
        "hive -s production secret edit",
        "VISUAL='sed -i s/hunter1/hunter2/' hive -s production secret edit",
    );

    page.run("cd");
    page.also(REPOSITORY);
    page.run("hive init");
    page.run("hive -s production secret edit");
    page.run("hive check");
    page.also(EDITS);
    flash(page, |page| {
        let output = page.run("hive -s production flash");
        page.also(WITHOUT_BUILDS);
        output
    });
    page.also("mv ../services.yml inventory; hive set stage production");

    let lan = &mut Lan::start(&scratch);
    lan.install(&scratch.path("drive"));
    (0..HOSTS.len()).for_each(|index| lan.power_on(index));
    let applied = page.run("hive -s production apply");
    assert!(applied.trim_end().ends_with("https://shop.example.com"));
    assert!(!applied.contains("log.options"), "settings need -v");
    wait_for(page, "hive volumes");
    page.also(ROOT);
    page.also("hive exec shop_web -- sh -c 'echo uploaded >/uploads/file'");
    assert_serves(page, "first", "hunter2");

    page.also("printf second >version; VISUAL='sed -i s/hunter2/hunter3/' hive secret edit .env");
    page.run("git add");
    page.run("hive -s production apply");
    assert_serves(page, "second", "hunter3");
    let status = page.run("hive -s production status");
    assert!(status.matches("ready").count() >= HOSTS.len(), "{status}");
    page.assert_finished();

    page.also("hive backup run; git add -A; git commit -q --allow-empty -m 'Update hive.lock'");
    assert!(!page.also("git log -p").contains("hunter"));
    page.also(
        "git clone -q . ../clone; cp -a --sparse=always .hive ../clone; cd ../clone; hive plan",
    );
}

/// Every server has the migration's result and the upload, and the application has the password.
fn assert_serves(page: &Page, version: &str, password: &str) {
    for address in ["192.168.10.11", "192.168.10.12", "192.168.10.13"] {
        let curl =
            format!("curl --resolve shop.example.com:443:{address} https://shop.example.com");
        assert_eq!(page.also(&format!("{curl}/file")), "uploaded");
        assert_eq!(page.also(&format!("{curl}/schema")), version);
    }
    assert_eq!(
        page.also("hive exec shop_web -- printenv API_KEY"),
        password
    );
}
