//! The files of `cargo xtask dist`, outside the checkout.

use std::path::PathBuf;
use std::process::Command;

use hive_testkit::{missing, skip};

use crate::stage::stdout;
use crate::team::desk::assert_has;

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn dist() -> PathBuf {
    PathBuf::from(std::env::var_os("HIVE").unwrap())
        .parent()
        .unwrap()
        .with_file_name("dist")
}

/// Runs `install` in a mount namespace and an empty directory, and bakes a new site. `$0` is [`dist`].
fn bake_after(install: &str) {
    if let Some(reason) = missing(&["dpkg"]) {
        return skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let script = format!(
        r#"(cd "$0"; sha256sum --check SHA256SUMS); PATH=/usr/sbin:/usr/bin; {install}
        hive init site; cd site; hive check; hive bake"#
    );
    stdout(
        Command::new("unshare")
            .args(["-m", "sh", "-ec", &script])
            .arg(dist())
            .current_dir(&directory)
            .output()
            .unwrap(),
    );
    assert!(
        directory
            .path()
            .join("site/.hive/private/images/hive.raw")
            .exists()
    );
}

#[test]
#[ignore = "suite packages"]
fn the_static_binary_needs_no_library_and_bakes() {
    bake_after(
        r#"tar --strip-components=1 -xf "$0"/*-linux.tar.gz; chroot . /bin/hive --version; PATH=$PWD/bin:$PATH"#,
    );
}

#[test]
#[ignore = "suite packages"]
fn the_debian_package_installs_and_bakes() {
    bake_after(
        r#"for path in /usr /var/lib/dpkg; do
            mkdir -p upper$path work$path
            mount -t overlay -o lowerdir=$path,upperdir=upper$path,workdir=work$path overlay $path
        done
        dpkg --log=/dev/null --no-triggers --install "$0"/*.deb"#,
    );
}

#[test]
#[ignore = "suite packages"]
fn the_container_image_plans_and_deploys() {
    let Some(team) = crate::jobs::start(
        "number_of_managers: 1",
        "services:\n  web: {image: 'IMAGE:1'}\n",
    ) else {
        return;
    };
    let archive = dist().join(format!("hive-{VERSION}-oci.tar.gz"));
    std::fs::copy(archive, team.stage.path("image.tar.gz")).unwrap();
    let script = format!(
        r#"docker load -i image.tar.gz; cd alice/site
        docker run --rm --network host -v "$PWD:$PWD" -w "$PWD" hive:{VERSION} sh -ec '
            hive doctor --for deploy; hive check; hive plan || echo status $?; hive apply --yes; hive plan'"#
    );
    assert_has(
        &team.stage.sh(2, &script),
        &["ok       Ansible", "ok       Docker CLI", "status 100"],
    );
}
