//! `hive init` as a person sees it.

use crate::site;

use site::Site;

#[test]
fn it_writes_a_site_and_says_what_comes_next() {
    let site = Site::empty();
    assert_eq!(
        site.hive(&["init", "my"]),
        "exit 0\n--- out\n--- err\nWrote\n  my/inventory/hive.yml\n  my/inventory/services.yml\n  my/tests/web.sh\n\
         Next:\n  cd my\n  hive apply            bake, boot and deploy stage `private` in QEMU\n  \
         hive ssh -t p-hive0   log in\nAfter an edit, run `hive check`, `hive plan` and `hive apply`.\n"
    );
    assert_eq!(
        std::fs::read_to_string(site.path("my/.gitignore")).unwrap(),
        ".hive/\n"
    );
}

#[test]
fn it_never_overwrites() {
    let site = Site::sample();
    site.edit("name: hive.example", "name: mine.example");
    assert_eq!(
        site.hive(&["init", "."]),
        "exit 1\n--- out\n--- err\nerror: ./inventory/hive.yml already exists; nothing was \
         written\n  hint: choose an empty directory (`hive init DIR`), or continue with this \
         site: `hive apply`\n"
    );
    assert!(
        std::fs::read_to_string(site.path("inventory/hive.yml"))
            .unwrap()
            .contains("mine.example")
    );
}
