//! Bundles have the pinned images.

use std::process::Command;

use super::Site;
use crate::stage::stdout;

#[test]
#[ignore = "suite pins"]
fn a_bundle_has_the_image_of_each_service() {
    let Some(site) = Site::start() else { return };
    // Only this command reaches Debian's mirror. It fills the cache.
    let cache = concat!(env!("CARGO_TARGET_TMPDIR"), "/domains");
    site.ok(&format!(
        "mkdir -p '{cache}'; rm -rf ~/.cache; ln -s '{cache}' ~/.cache"
    ));
    let mut command = Command::new(std::env::var_os("HIVE").unwrap());
    command
        .args(["bundle", "create", "../site.bundle"])
        .env("XDG_CACHE_HOME", cache);
    stdout(
        command
            .current_dir(site.team.site("alice"))
            .output()
            .unwrap(),
    );

    let deploy = "hive bundle forget; hive bundle create ../site.bundle; hive bundle import ../site.bundle; hive apply --yes; hive plan";
    site.publish("db:1", 1);
    site.services("services: {a: {image: 'REGISTRY/db:1'}, b: {image: 'REGISTRY/db:1'}}");
    site.ok(deploy);
    let tasks = site.tasks("b");
    for version in 2..5 {
        site.publish("db:1", version);
        site.ok("hive lock --update a");
        site.publish("db:1", 9);
        site.ok(deploy);
        assert_eq!(
            [site.version("a"), site.version("b")],
            [version.to_string(), "1".into()]
        );
        assert_eq!(site.tasks("b"), tasks);
    }
    assert!(site.team.image("a").starts_with("p-hive2.test:5000/"));
}
