//! Real apt against a mock mirror and proxy.

use crate::inputs::{isolated, write};

const INVENTORY: &str = "plugin: hive_inventory
name: example
stages: {private: {provider: prepared, cidr: 192.0.2.0/24, owns_cidr: true}}
image:
  mirror: {url: 'http://127.0.0.1:8000/debian', updates: false}
  security_mirror: http://127.0.0.1:8000/security
  keyring: key.gpg
";

const ARCHIVES: &str = "  packages: [flat, detached, login, near, far]
  archives:
    - {name: flat, url: 'http://localhost:8000/flat', suite: ./, key: armored.gpg}
    - {name: detached, url: 'http://localhost:8000/detached', suite: /, components: [], key: binary.asc}
    - {name: login, url: 'http://localhost:8000/login', suite: stable, components: [main], key: crlf.asc}
    - {name: near, url: 'http://localhost:8000/near', suite: stable, components: [main], key: key.gpg}
    - {name: far, url: 'http://127.0.0.1:8000/far', suite: stable, components: [main], key: key.gpg}
";

const SCRIPT: &str = r#"
cat archives >> inventory/hive.yml
echo 'Acquire::http::Proxy::localhost "DIRECT";' > etc/apt.conf.d/50proxy
sed 's,//localhost:8000/login,//user:hunter2@localhost:8000/login,' -i.good inventory/hive.yml
mv inventory/hive.yml.good good
"$HIVE" lock > refused 2>&1 || grep '^error.*refused the login' refused
test $(grep -c hunter2 refused) = 0
mv good inventory/hive.yml
echo 'machine http://localhost:8000 login user password secret' > etc/auth.conf
"$HIVE" lock 2>&1 | grep '^error.*HTTP 403'
export HTTP_PROXY=http://127.0.0.1:3142
"$HIVE" lock
test $(grep -c 'signed_by = \[\]' hive.lock) = 0
"$HIVE" set zabbix false
"$HIVE" bundle create site.bundle
"#;

#[test]
fn what_apt_can_reach_is_locked_and_downloaded() {
    if let Some(reason) = hive_testkit::missing(&["apt-get", "gpg", "python3"]) {
        return hive_testkit::skip(reason);
    }
    let site = crate::inputs::site::Site::empty();
    write(&site, "inventory/hive.yml", INVENTORY);
    write(&site, "archives", ARCHIVES);
    let (success, output) = isolated(
        &site,
        &[
            "python3",
            "-c",
            include_str!("../../inputs/mirror.py"),
            SCRIPT,
        ],
    );
    assert!(success && site.path("site.bundle").exists(), "{output}");
}
