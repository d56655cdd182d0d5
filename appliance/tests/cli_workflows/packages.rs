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

/// Runs `install` in new mount and PID namespaces and an empty directory, and bakes a new site. `$0` is [`dist`].
fn bake_after(install: &str) {
    if let Some(reason) = missing(&["dpkg", "dockerd"]) {
        return skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let script = format!(
        r#"(cd "$0"; sha256sum --check SHA256SUMS); with_docker=$PATH; PATH=/usr/sbin:/usr/bin; {install}
        hive init site; cd site; hive check; hive bake"#
    );
    stdout(
        Command::new("unshare")
            .args(["-mp", "--mount-proc", "--kill-child", "sh", "-ec", &script])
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

/// It needs Debian's default mirror. The engine has its own network namespace, so that it leaves the machine's bridges
/// alone, and `run` returns to the machine's.
#[test]
#[ignore = "suite packages"]
fn the_container_image_loads_into_containerd_is_current_and_bakes() {
    bake_after(&format!(
        r#"PATH=$with_docker; mount -t tmpfs tmpfs /run
        echo '{{"features": {{"containerd-snapshotter": true}}, "bridge": "none", "iptables": false}}' >daemon.json
        unshare -n dockerd --config-file daemon.json --data-root "$PWD/data" >dockerd.log 2>&1 &
        until docker info 2>/dev/null | grep io.containerd.snapshotter; do
            kill -0 $! || {{ cat dockerd.log >&2; exit 1; }}
            sleep 1
        done
        docker load -i "$0/hive-{VERSION}-oci.tar.gz"
        run() {{
            docker run --rm --pull never --privileged --pid host --network host -v hive-cache:/root/.cache/hive \
                -v "$PWD:$PWD" -w "$PWD" hive:{VERSION} nsenter -t 1 -n "$@"
        }}
        run sh -exc 'cat /etc/apt/sources.list* /etc/apt/sources.list.d/* | cmp - /usr/share/doc/apt/examples/debian.sources
            apt-get -q update --error-on=any
            apt-get -s upgrade >/tmp/pending
            ! grep "^Inst .*Debian-Security" /tmp/pending >&2'
        hive() {{ run hive "$@"; }}"#
    ));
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
