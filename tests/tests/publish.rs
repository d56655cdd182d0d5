//! The measurements of `cargo xtask bench publish`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::time::Duration;

use hive_testkit::cloud::{AWS, Emulator, GCP};
use hive_tests::{Site, hive_program, said};

#[test]
#[ignore = "suite bench"]
fn parallel_beside_sequential() {
    let site = Site::new();
    fs::remove_file(site.path("inventory/services.yml")).unwrap();
    fs::write(site.path("inventory/hive.yml"), GCP.inventory(1)).unwrap();
    println!("{}", site.ok(&["bake", "--format", "gce"]));
    println!("cloud\tdelay\tupload\t\twall s\tuser s\tsys s\tpeak KiB");
    for vendor in [AWS, GCP] {
        fs::write(site.path("inventory/hive.yml"), vendor.inventory(1)).unwrap();
        let cloud = Emulator::start(&vendor).unwrap();
        for delay in [0, 30].map(Duration::from_millis) {
            for (name, args) in [("parallel", &[][..]), ("sequential", &["--jobs", "1"])] {
                cloud.reset();
                cloud.set_latency(delay);
                let mut time = cloud.command("time");
                time.args(["-o", "usage", "-f", "%e\t%U\t%S\t%M"])
                    .current_dir(site.path(""));
                let output = time
                    .arg(hive_program())
                    .arg("publish")
                    .args(args)
                    .output()
                    .unwrap();
                cloud.assert_valid_requests();
                assert!(output.status.success(), "{}", said(&output));
                let usage = fs::read_to_string(site.path("usage")).unwrap();
                print!(
                    "{}\t{} ms\t{name}\t{usage}",
                    vendor.provider,
                    delay.as_millis()
                );
            }
        }
    }
}
