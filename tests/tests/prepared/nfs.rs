//! An `nfs` volume on NFS-Ganesha, which the VM reaches through ssh.

use std::fs;
use std::process::{Child, Command};

use hive_tests::Site;

/// Runs in private namespaces, so the server is reachable only through the socket.
const SERVER: &str = "mount -t tmpfs none /run
ip link set lo up
socat UNIX-LISTEN:nfs.sock,fork TCP:127.0.0.1:2049,retry=30 &
exec ganesha.nfsd -F -f $PWD/ganesha.conf -L $PWD/ganesha.log -p /run/pid";

struct Background(Child);

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

pub fn check(site: &Site) {
    let config =
        include_str!("ganesha.conf").replace("@SITE@/", &site.path("").display().to_string());
    fs::write(site.path("ganesha.conf"), config).unwrap();
    fs::create_dir_all(site.path("export/other")).unwrap();
    let start =
        |command: &mut Command| Background(command.current_dir(site.path("")).spawn().unwrap());
    let _server = start(
        Command::new("unshare")
            .args(["-mnp", "--mount-proc", "--kill-child", "sh", "-ec", SERVER])
            .env_remove("LD_PRELOAD"),
    );
    let forward = format!("2049:{}", site.path("nfs.sock").display());
    let _tunnel = start(Command::new("ssh").args([
        "-F",
        ".hive/private/ssh_config",
        "-NR",
        &forward,
        "p-hive0",
    ]));
    let host = site.host("p-hive0");
    host.sh("timeout 60 sh -c \"until ss -ltn | grep :2049; do sleep 1; done\"");

    let data = site.path("export/hive.example-private-shared");
    assert!(site.ok(&["build-volumes", "-C"]).contains("shared"));
    assert!(!data.exists());
    site.ok(&["build-volumes"]);
    host.sh("tar -cC /etc hostname | docker import - empty && docker run --rm --network none -v /usr:/usr:ro -v /lib:/lib:ro -v /lib64:/lib64:ro -v shared:/data empty cp /hostname /data/");
    site.ok(&["build-volumes"]);
    assert_eq!(
        site.hive(&["build-volumes", "-D", "-l", "shared"])
            .status
            .code(),
        Some(2)
    );
    assert_eq!(
        fs::read_to_string(data.join("hostname")).unwrap(),
        "p-hive0\n"
    );
    site.ok(&["build-volumes", "-D", "-l", "shared", "--yes"]);
    assert!(!data.exists() && site.path("export/other").exists());
}
