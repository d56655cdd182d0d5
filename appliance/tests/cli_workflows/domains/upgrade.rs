//! A site that the last release deployed.

use std::path::Path;

use hive_testkit::released::released_cli;

use super::{ACME, Site};

#[test]
#[ignore = "suite domains"]
fn replacing_the_released_proxy_fails_no_request_and_keeps_the_certificates() {
    let Some(site) = Site::new(&format!("{ACME}, address: 10.77.0.100")) else {
        return;
    };
    site.follow_services();
    site.add_names(&["shop.internal"]);
    site.run("sed -i s/10.77.0.4/127.0.0.80/g inventory/services.yml; sed -i s/10.77.0.4/10.77.0.100/g inventory/host_vars/*");
    let old = released_cli();
    site.online(&old, "bundle create ../old.bundle");
    site.first_deployment(old.to_str().unwrap());
    let run = |script: &str| site.run(&format!("address=10.77.0.100; {script}"));
    run("eventually 'get www.example.com -fm 5 && get shop.internal -f'");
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
    run("hive deploy-services -l web; under new,slow 'hive apply --yes; sleep 20'");
    site.exec("hive-proxy", "hive-proxy proxy check");
    run("get shop.internal -f; hive plan; eventually '! hive status | grep certificate'");
    assert_eq!(state(), before);

    // The way back works too, with the lock that the old CLI can read.
    run("cp ../old.lock hive.lock");
    run(&format!(
        "under new,slow '{} apply --yes; sleep 20'",
        old.display()
    ));
    site.exec("hive-proxy", "hive-proxy proxy check");
    assert_eq!(state(), before);
}
