//! A stock Debian VM with no route out.

use std::convert::Infallible;
use std::io::Read;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use hive_qemu::{Disk, Interface, Mac, Vm, VmConfig};
use hive_tests::install::{empty_disk, isolated_nic, timeout};
use hive_tests::{Site, said};

const RECIPE: &str = include_str!("debian.sh");

/// Runs a command that must succeed, and returns its output.
pub fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", said(&output));
    String::from_utf8(output.stdout).unwrap()
}

fn cached_disk() -> PathBuf {
    let cache = env::var_os("XDG_CACHE_HOME")
        .map_or_else(|| env::home_dir().unwrap().join(".cache"), PathBuf::from)
        .join("hive-tests");
    let disk = cache.join(format!(
        "debian-{:08x}.raw",
        crc32fast::hash(RECIPE.as_bytes())
    ));
    if !disk.exists() {
        fs::create_dir_all(&cache).unwrap();
        let work = tempfile::tempdir_in(cache).unwrap();
        run(Command::new("unshare")
            .args(["-m", "sh", "-euc", RECIPE, "sh"])
            .arg(&disk)
            .env_remove("LD_PRELOAD")
            .current_dir(&work));
    }
    disk
}

pub fn unused_address() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
}

/// The first four bytes that a server sends.
pub fn greeting(address: SocketAddr) -> Option<[u8; 4]> {
    let (mut stream, mut bytes) = (TcpStream::connect(address).ok()?, [0; 4]);
    stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    stream.read_exact(&mut bytes).ok().map(|()| bytes)
}

/// Boots it. Port 9000 is forwarded to eth0, and from `internal` to eth1.
pub fn start(site: &Site, internal: SocketAddr) -> Vm {
    run(Command::new("cp")
        .arg(cached_disk())
        .arg(site.path("system.raw")));
    let config = VmConfig::new("stock", site.path("vm"))
        .memory(1536)
        .disk(
            Disk::raw(site.path("system.raw"))
                .serial("system")
                .unsafe_cache(),
        )
        .disk(empty_disk(site, "b.raw", 1, Interface::Virtio))
        .disk(empty_disk(site, "c.raw", 1, Interface::Virtio))
        .nic(isolated_nic(Mac::local(1), &[9000]));
    let arguments = format!(
        "-netdev user,id=a,restrict=on,net=192.168.77.0/24,hostfwd=tcp:{internal}-192.168.77.4:9000 \
         -device virtio-net-pci,netdev=a,romfile=,addr=0x10 \
         -netdev user,id=b,restrict=on -device virtio-net-pci,netdev=b,romfile=,addr=0x11"
    );
    let vm = Vm::start_with_arguments(
        config,
        &Vec::from_iter(arguments.split(' ').map(str::to_owned)),
    )
    .unwrap();
    let ssh = vm.forwarded(22).unwrap();
    let config = format!(
        "Host p-hive0.hive.example p-hive0\n  HostName 127.0.0.1\n  Port {}\n  User admin\n  IdentityFile none\n  IdentityAgent none\n  StrictHostKeyChecking accept-new\n  UserKnownHostsFile {}\n",
        ssh.port(),
        site.path("known_hosts").display()
    );
    fs::create_dir_all(site.path(".hive/private")).unwrap();
    fs::write(site.path(".hive/private/ssh_config"), config).unwrap();
    vm.wait_until("sshd", timeout(), || Ok::<_, Infallible>(greeting(ssh)))
        .unwrap();
    vm
}

/// Runs a script as root on the stock system.
pub fn sh(site: &Site, script: &str) -> String {
    let askpass = site.path("askpass");
    fs::write(&askpass, "#!/bin/sh\necho 'two \"words\"'\n").unwrap();
    run(Command::new("chmod").arg("+x").arg(&askpass));
    run(Command::new("ssh")
        .arg("-F")
        .arg(site.path(".hive/private/ssh_config"))
        .args(["root@p-hive0", script])
        .env("SSH_ASKPASS", askpass)
        .env("SSH_ASKPASS_REQUIRE", "force"))
}
