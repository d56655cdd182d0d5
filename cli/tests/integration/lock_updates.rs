//! What updates of `hive.lock` must not do, with the real apt and a signed archive that moves.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::process::Command;

use hive_builder::lock::Lock;
use hive_builder::recipe;
use hive_inventory::image::KernelFlavour;

use crate::lock_outdated::PUBLISH;
use crate::site::Site;

struct Archive(Site);

impl Archive {
    /// A locked site with these services. Its archive is 100 days old, and has `packages` in each suite besides the recipe's.
    fn new(services: &str, packages: &[(&str, &str)]) -> Option<Self> {
        if let Some(reason) = hive_testkit::missing(&["apt-get", "gpg"]) {
            hive_testkit::skip(reason);
            return None;
        }
        let site = Site::sample();
        let services = format!("plugin: hive_services\nservices:\n{services}");
        fs::write(site.path("inventory/services.yml"), services).unwrap();
        let url = format!("file://{}", site.path("debian").display());
        site.edit("\nstages:\n", &format!(
            "\nimage:\n  mirror: {{url: '{url}', updates: false}}\n  security_mirror: {url}/security\n  keyring: archive.gpg\n  suite: trixie\nstages:\n"
        ));
        let archive = Self(site);
        let mut recipe = [
            recipe::kernel_packages(KernelFlavour::Cloud, Default::default()),
            recipe::boot_packages(),
            recipe::tool_packages(),
        ]
        .concat();
        for suite in ["bookworm", "trixie"] {
            let mut image = hive_inventory::image::ImageSettings::default();
            suite.clone_into(&mut image.suite);
            recipe.extend(recipe::packages(&image));
            archive.publish(suite, &(recipe.join("=1 ") + "=1 mawk=1"), 100);
            archive.publish(&format!("{suite}-security"), "unused=1", 100);
        }
        for (suite, packages) in packages {
            archive.publish(suite, packages, 100);
        }
        Some(archive)
    }

    fn publish(&self, suite: &str, packages: &str, days_ago: u32) {
        let directory = if suite.ends_with("-security") {
            "debian/security"
        } else {
            "debian"
        };
        let mut script = Command::new("sh");
        script
            .args(["-c", PUBLISH, suite])
            .args(packages.split(' '));
        script
            .env("ARCHIVE", directory)
            .env("DAYS", days_ago.to_string());
        let output = script.current_dir(self.0.path("")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    #[track_caller]
    fn expect(&self, command: &str, status: u8, part: &str) {
        let text = self.0.hive(&Vec::from_iter(command.split(' ')));
        assert!(
            text.starts_with(&format!("exit {status}\n")) && text.contains(part),
            "{text}"
        );
    }

    fn lock(&self) -> Lock {
        Lock::load(&self.0.path("")).unwrap().unwrap()
    }

    fn versions(&self, image: &str) -> String {
        let lock = self.lock();
        let packages = lock.set(&format!("private.image.{image}")).into_iter();
        Vec::from_iter(packages.map(|it| format!("{}={}", it.name, it.version))).join(" ")
    }

    fn edit_services(&self, from: &str, to: &str) {
        let path = self.0.path("inventory/services.yml");
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(from, to)).unwrap();
    }
}

#[test]
fn only_a_full_update_makes_an_image_younger() {
    let services = "  web: {image: {packages: [server]}}\n";
    let Some(archive) = Archive::new(services, &[("trixie", "server=1")]) else {
        return;
    };
    let dates = || {
        ["private.host", "private.image.web"].map(|set| archive.lock().last_update(set).unwrap())
    };
    archive.expect("lock", 0, "");
    let first = dates();
    archive.publish("trixie-security", "curl=2 server=2", 10);
    archive.expect("lock --update curl server", 0, "curl: 1 → 2");
    assert_eq!(dates(), first);
    archive.expect("lock --update", 0, "up to date");
    let second = dates();
    assert!(second[0] > first[0] && second[1] > first[1]);

    // An image that gets no new package stays as it is, and so restarts nothing.
    archive.publish("trixie-security", "server=3", 0);
    archive.expect("lock --update", 0, "server: 2 → 3");
    assert!(dates()[0] == second[0] && dates()[1] > second[1]);
}

#[test]
fn a_backport_counts_as_a_security_update_and_caddy_never_moves_back() {
    let services = "  web: {image: {packages: [server]}, domain: web.example.com, http_port: 80}\n";
    let packages = [
        ("trixie", "server=1 caddy=2.6.2"),
        ("trixie-backports", "caddy=2.11.2~bpo13"),
    ];
    let Some(archive) = Archive::new(services, &packages) else {
        return;
    };
    archive.expect("lock", 0, "");
    archive.expect("lock --outdated --security", 0, "");
    archive.publish("trixie-backports", "caddy=2.11.4~bpo13", 0);
    archive.expect(
        "lock --outdated --security",
        100,
        "caddy: 2.11.2~bpo13 → 2.11.4~bpo13 [security]",
    );

    let before = archive.versions("hive-proxy");
    let (open, closed) = (
        archive.0.path("debian/dists/trixie-backports"),
        archive.0.path("closed"),
    );
    fs::rename(&open, &closed).unwrap();
    archive.publish("trixie-security", "server=2", 0);
    for command in ["lock --update", "lock --update caddy", "lock --outdated"] {
        archive.expect(command, 0, "so the proxy gets no updates");
    }
    assert_eq!(archive.versions("hive-proxy"), before);
    assert_eq!(archive.versions("web"), "mawk=1 server=2");
    archive.0.edit("\n  suite: trixie", "\n  suite: bookworm");
    archive.publish("bookworm", "server=1 caddy=2.6.2", 0);
    archive.expect(
        "lock",
        1,
        "use `suite: trixie` and a mirror that has trixie-backports",
    );

    archive.0.edit("\n  suite: bookworm", "\n  suite: trixie");
    fs::rename(closed, open).unwrap();
    archive.expect("lock --update", 0, "2.11.4~bpo13");
}

#[test]
fn a_database_keeps_its_major_version_until_the_operator_allows_another() {
    let services =
        "  db: {image: {packages: [mariadb-server]}}\n  pg: {image: {packages: [postgresql-15]}}\n";
    let packages = [
        ("bookworm", "mariadb-server=10.11.6 postgresql-15=15.9"),
        ("trixie", "mariadb-server=11.8.3 postgresql-17=17.6"),
    ];
    let Some(archive) = Archive::new(services, &packages) else {
        return;
    };
    archive.0.edit("\n  suite: trixie", "\n  suite: bookworm");
    archive.expect("lock", 0, "");
    let versions = || ["db", "pg"].map(|image| archive.versions(image));
    let before = versions();

    archive.0.edit("\n  suite: bookworm", "\n  suite: trixie");
    for command in ["lock", "lock --update", "lock --allow-database-upgrade pg"] {
        archive.expect(command, 1, "from MariaDB 10.11 to 11.8");
    }
    archive.expect(
        "lock",
        1,
        "To keep 10.11, add `suite: bookworm` to its `image`",
    );
    archive.edit_services("[mariadb-server]", "[mariadb-server], suite: bookworm");
    archive.expect("lock", 1, "to keep its suite, add `suite: bookworm`");
    archive.edit_services("[postgresql-15]", "[postgresql-15], suite: bookworm");
    archive.expect("lock", 0, "");
    assert_eq!(versions(), before);
    assert_eq!(
        archive.lock().request("private.host").unwrap().suite,
        "trixie"
    );

    // Its own suite's fixes still arrive.
    archive.publish("bookworm-security", "postgresql-15=15.10", 0);
    archive.expect(
        "lock --outdated --security",
        100,
        "15.9 → 15.10 [security] (private.image.pg)\n--- err",
    );
    archive.expect("lock --update", 0, "15.9 → 15.10");

    archive.edit_services("[postgresql-15], suite: bookworm", "[postgresql-17]");
    archive.expect(
        "lock",
        1,
        "`hive lock -s private --allow-database-upgrade pg`",
    );
    archive.expect("lock --allow-database-upgrade pq", 1, "no image pq");
    archive.expect(
        "lock -s private --allow-database-upgrade pg",
        0,
        "postgresql-17: added",
    );
    archive.expect("lock", 0, "up to date");

    archive.edit_services("suite: bookworm", "suite: buster");
    archive.expect("check", 1, "`suite` must be one of trixie, bookworm");
    archive.edit_services(
        "packages: [mariadb-server], suite: buster",
        "from: db, roles: [], suite: trixie",
    );
    archive.expect("check", 1, "`suite` has no meaning without `packages`");
}
