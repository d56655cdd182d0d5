//! `hive test --chaos` on a site with PostgreSQL, a placement set and a virtual IP. `HIVE_SEED` selects other rounds.

use std::fs;

use crate::site::Tested;

const SECOND_VOLUME: &str =
    "      - {source: db_more, target: /opt, type: volume, drbd: {fstype: ext4, size: 32M}}\n";
/// A request for TLS, to which PostgreSQL responds with one byte.
const PROBE: &str =
    r"exec 3<>/dev/tcp/192.168.77.90/5432; printf '\0\0\0\10\4\322\26\57' >&3; read -rn1 -u3";

#[test]
#[ignore = "suite chaos"]
fn a_database_survives_each_fault() {
    let site = Tested::new();
    fs::write(
        site.0.path("inventory/services.yml"),
        [include_str!("services.yml"), SECOND_VOLUME].concat(),
    )
    .unwrap();
    fs::create_dir_all(site.0.path("tests/probes")).unwrap();
    fs::write(site.0.path("tests/probes/db.sh"), PROBE).unwrap();
    let seed = std::env::var("HIVE_SEED").unwrap_or("1".into());
    let report = site.test(&["--chaos", "--seed", &seed, "--timeout", "300"], 0);
    let rounds = report["cases"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|case| case["group"] == "chaos");
    assert_eq!(
        Vec::from_iter(rounds.map(|case| &case["result"])),
        ["passed"; 14]
    );
}
