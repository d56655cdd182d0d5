//! Sites that releases 0.3.0 and 0.4.0 deployed.

use std::path::Path;

use hive_testkit::released::released_cli;

use super::{ACME, Site};
use crate::team::desk::assert_has;

const DIRECTIVES: &str = r#"    caddy: |
      import tagged old
      basicauth /private {
        user $2a$04$C6UzMDM.H6dfI/f/IKcEeO5cMOJ2f5n1yQZ0m3d1kG8n1yQZ0m3dO
      }
"#;
const SITES: &str = r#"sites: "(tagged) {\nheader X-Tag {args.0}\n}\napi.example.com {\nimport hive_upstream web:8000\n}""#;

#[test]
#[ignore = "suite domains"]
fn a_released_site_keeps_its_lock_certificates_account_and_directives() {
    let Some(site) = Site::new(&format!("{ACME}, {SITES}")) else {
        return;
    };
    site.add(DIRECTIVES);
    let old = released_cli("7ab83a65");
    site.online(&old, "bundle create ../old.bundle");
    site.first_deployment(old.to_str().unwrap());
    site.run("eventually 'get www.example.com -f && get api.example.com -f'");
    let state = || {
        let served = site.run("serial www.example.com; serial api.example.com
            get www.example.com/private -w '%{http_code} %header{x-tag}'; get api.example.com/a | cut -d' ' -f1,2");
        (served, site.exec("acme", "cat /accounts"))
    };
    let before = state();
    assert_has(&before.0, &["401 old", "v0 /a"]);
    let version = || site.exec("hive-proxy", "caddy version");

    // The lock stays, and so does its Caddy.
    let new = std::env::var_os("HIVE").unwrap();
    site.online(Path::new(&new), "bundle create ../same.bundle");
    let advice = "hive lock --update caddy";
    assert_has(&site.run("hive check"), &[advice]);
    assert_has(
        &site.run("hive apply --yes; hive plan"),
        &["recreate service hive-proxy"],
    );
    assert!(version().starts_with("2.6."));
    assert_eq!(state(), before);
    site.run("address=10.77.0.5; get www.example.com -f");
    site.run("sed -i 's/domain: www.example.com/domain: [www.example.com, www.example.com\\/more]/' inventory/services.yml; hive apply --yes");

    site.online(Path::new(&new), advice.trim_start_matches("hive "));
    site.online(Path::new(&new), "bundle create ../new.bundle");
    assert!(
        !site
            .run("hive check; hive apply --yes; hive plan")
            .contains(advice)
    );
    assert!(!version().starts_with("2.6."));
    assert!(
        !site
            .exec("hive-issuer", "caddy version")
            .starts_with("2.6.")
    );
    assert_eq!(state(), before);

    // The account of the old Caddy gets the next certificate.
    site.exec("acme", "echo 10.77.0.4 new.example.com >>/etc/hosts");
    site.run("sed -i 's/domain: ./&new.example.com, /' inventory/services.yml; hive apply --yes; get new.example.com -f");
    assert_eq!(state(), before);
}

#[test]
#[ignore = "suite domains"]
fn replacing_the_scripts_of_release_0_4_fails_no_request_and_keeps_the_certificates() {
    let Some(site) = Site::new(&format!("{ACME}, address: 10.77.0.100")) else {
        return;
    };
    site.follow_services();
    site.add_names(&["shop.internal"]);
    site.run("sed -i s/10.77.0.4/127.0.0.80/g inventory/services.yml; sed -i s/10.77.0.4/10.77.0.100/g inventory/host_vars/*");
    let old = released_cli("7dc2adb2");
    site.online(&old, "bundle create ../old.bundle");
    site.first_deployment(old.to_str().unwrap());
    let run = |script: &str| site.run(&format!("address=10.77.0.100; {script}"));
    // That release gave the second name a certificate of Caddy's own CA.
    run("eventually 'get www.example.com -fm 5 && get shop.internal -kf'; ! get shop.internal");
    let state = || {
        (
            run("serial www.example.com"),
            site.exec("acme", "cat /accounts"),
        )
    };
    let before = state();
    run("cp hive.lock ../old.lock");

    let new = std::env::var_os("HIVE").unwrap();
    site.online(Path::new(&new), "bundle create ../new.bundle");
    site.0
        .fails("alice", "hive deploy-services", "run `hive apply`");
    run("hive deploy-services -l web; under new,slow 'hive apply --yes; sleep 20'");
    site.exec("hive-proxy", "test ! -e /proxy.sh; hive-proxy proxy check");
    run("get shop.internal -f; hive plan; eventually '! hive status | grep certificate'");
    assert_eq!(state(), before);

    // The way back works too, with the lock that the old CLI can read.
    run("cp ../old.lock hive.lock");
    run(&format!(
        "under new,slow '{} apply --yes; sleep 20'",
        old.display()
    ));
    site.exec("hive-proxy", "bash /proxy.sh check");
    assert_eq!(state(), before);
}
