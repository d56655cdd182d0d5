//! Installing what a bare Debian lacks, and nothing else.

use std::env::consts::ARCH;
use std::path::Path;
use std::process::Command;

use crate::architecture::Architecture;
use crate::step::{Result, program, read, run, shown, which};
use crate::{emulator, node_build};

/// A thing that has to be there, and the package that has it.
#[derive(Debug, Clone, Copy)]
pub struct Need {
    there: There,
    package: &'static str,
    purpose: &'static str,
}

#[derive(Debug, Clone, Copy)]
enum There {
    Program(&'static str),
    File(&'static str),
}

const fn program_of(name: &'static str, package: &'static str, purpose: &'static str) -> Need {
    Need {
        there: There::Program(name),
        package,
        purpose,
    }
}

const fn file_of(path: &'static str, package: &'static str, purpose: &'static str) -> Need {
    Need {
        there: There::File(path),
        package,
        purpose,
    }
}

const AAVMF: &str = "/usr/share/AAVMF/AAVMF_CODE.fd";

/// For building, baking and running.
pub const TO_RUN: &[Need] = &[
    program_of(
        "cc",
        "gcc",
        "builds the C parts of compression and cryptography crates",
    ),
    file_of("/usr/include/stdio.h", "libc6-dev", "the same"),
    file_of(
        "/usr/share/keyrings/debian-archive-keyring.gpg",
        "debian-archive-keyring",
        "checks Debian's archive",
    ),
    program_of("newuidmap", "uidmap", "bakes as an ordinary user"),
    program_of(
        Architecture::NATIVE.qemu(),
        Architecture::NATIVE.qemu_package(),
        "runs hosts",
    ),
    program_of("qemu-img", "qemu-utils", "disk images"),
    file_of(
        Architecture::NATIVE.select("/usr/share/OVMF/OVMF_CODE_4M.fd", AAVMF),
        Architecture::NATIVE.firmware_package(),
        "UEFI firmware of virtual machines",
    ),
    file_of(
        "/usr/share/doc/libfaketime",
        "libfaketime",
        "slows the clocks of emulated hosts",
    ),
    program_of("ssh", "openssh-client", "logs in to hosts"),
];

/// For `cargo xtask dist`.
pub const TO_PACKAGE: &[Need] = &[
    program_of("mmdebstrap", "mmdebstrap", "builds the container image"),
    program_of("newuidmap", "uidmap", "does so as an ordinary user"),
];

/// For `bench bundle`.
pub const TO_MEASURE_MEMORY: &[Need] = &[program_of("time", "time", "reports peak memory")];

/// For fetching the demo's page.
pub const TO_DEMO: &[Need] = &[program_of("curl", "curl", "fetches the sample page")];

const ARM64_LINKER: &[Need] = &[
    program_of(
        "aarch64-linux-gnu-gcc",
        "gcc-aarch64-linux-gnu",
        "links for arm64",
    ),
    file_of(
        "/usr/aarch64-linux-gnu/lib/libc.a",
        "libc6-dev-arm64-cross",
        "its C library",
    ),
];

/// For the suite `arm64`.
pub const FOR_ARM64: &[Need] = &[
    program_of("qemu-system-aarch64", "qemu-system-arm", "runs arm64 hosts"),
    program_of("qemu-aarch64", "qemu-user", "runs arm64 package scripts"),
    file_of(AAVMF, "qemu-efi-aarch64", "UEFI firmware for arm64"),
];

/// For the suite `cloud`.
pub const FOR_CLOUD: &[Need] = &[program_of("xorriso", "xorriso", "writes a config drive")];

/// For the suite `encryption`.
pub const FOR_ENCRYPTION: &[Need] = &[program_of("swtpm", "swtpm", "emulates a TPM")];

/// For the suite `used`.
pub const FOR_USED: &[Need] = &[
    program_of("zfs-fuse", "zfs-fuse", "creates a ZFS pool"),
    program_of("mkntfs", "ntfs-3g", "creates a Windows disk"),
];

/// For the suite `cloud-api`.
pub const FOR_CLOUD_API: &[Need] = &[
    program_of("npm", "npm", "installs Azurite"),
    file_of(
        "/usr/lib/python3/dist-packages/keystone",
        "python3-keystone",
        "OpenStack's identity service",
    ),
    file_of(
        "/usr/lib/python3/dist-packages/glance",
        "python3-glance",
        "OpenStack's image service",
    ),
    file_of(
        "/usr/lib/python3/dist-packages/nova",
        "python3-nova",
        "the schemas of OpenStack's compute API",
    ),
];

/// For the suite `prepared`.
pub const FOR_PREPARED: &[Need] = &[
    program_of("mmdebstrap", "mmdebstrap", "builds a stock Debian system"),
    program_of("mcopy", "mtools", "fills its ESP"),
    program_of("sfdisk", "fdisk", "partitions its disk"),
    program_of("ganesha.nfsd", "nfs-ganesha-vfs", "serves NFS"),
    program_of("socat", "socat", "connects to it in its namespace"),
];

/// For `cargo xtask bench proxy`.
pub const FOR_PROXY_BENCHMARK: &[Need] = &[program_of("wrk", "wrk", "sends the requests")];

/// For `cargo xtask bench failover native`.
pub const FOR_FAILOVER_BENCHMARK: &[Need] = &[program_of(
    "pg_ctlcluster",
    "postgresql",
    "the database that fails over",
)];

/// For the suite `dumps`.
pub const FOR_DUMPS: &[Need] = &[
    program_of("pg_ctlcluster", "postgresql", "a database to dump"),
    program_of("mariadbd", "mariadb-server", "a database to dump"),
    program_of("restic", "restic", "saves the volumes beside the dumps"),
];

/// For `cargo xtask bench import`.
pub const FOR_IMPORT_BENCHMARK: &[Need] = &[RSYNC];
const RSYNC: Need = program_of("rsync", "rsync", "imports volumes");

/// For the suites `repository` and `tutorial`.
pub const FOR_REPOSITORY: &[Need] = &[
    program_of("pg_ctlcluster", "postgresql", "a database to back up"),
    program_of("restic", "restic", "copies backups off site"),
    program_of("debsecan", "debsecan", "cross-checks `hive audit`"),
    program_of("rclone", "rclone", "serves a restic repository to a VM"),
    RSYNC,
    program_of("setfacl", "acl", "sets ACLs to back up"),
    program_of("getfattr", "attr", "compares extended attributes"),
    program_of("promtool", "prometheus", "checks metrics"),
    program_of("zabbix_agentd", "zabbix-agent", "reports to Zabbix"),
    program_of("dig", "bind9-dnsutils", "queries examples/gslb"),
];

/// For tests that look at our formats with other people's eyes.
pub const TO_TEST: &[Need] = &[
    program_of("fsck.fat", "dosfstools", "checks FAT volumes"),
    program_of("veritysetup", "cryptsetup-bin", "checks dm-verity trees"),
    program_of("debugfs", "e2fsprogs", "reads installed disks"),
    program_of("sgdisk", "gdisk", "checks partition tables"),
    program_of("mkfs.erofs", "erofs-utils", "makes file systems to look at"),
    program_of("tinyproxy", "tinyproxy-bin", "the proxy in tests of roles"),
    program_of("zstd", "zstd", "unpacks image layers"),
    program_of("xz", "xz-utils", "compresses archives to import"),
    program_of("cpio", "cpio", "reads initrds"),
    program_of("dpkg-deb", "dpkg", "makes packages"),
    program_of("gpg", "gnupg", "signs archives of the tests"),
    program_of("unshare", "util-linux", "takes the network away"),
    program_of("mount", "mount", "makes a disk that is soon full"),
    program_of("faketime", "faketime", "bakes in another year"),
    program_of("openssl", "openssl", "checks certificates"),
    program_of("lvm", "lvm2", "volume groups on loop devices"),
    program_of("docker-registry", "docker-registry", "the site registry"),
    program_of("sshd", "openssh-server", "hosts in namespaces"),
    program_of("curl", "curl", "queries hive-agent"),
    file_of(
        "/usr/share/doc/rsyslog-openssl",
        "rsyslog-openssl",
        "receives the logs of services",
    ),
    program_of("sfdisk", "fdisk", "partitions that are not ours"),
    program_of("mkfs.xfs", "xfsprogs", "a disk that is somebody's"),
    program_of("drbdadm", "drbd-utils", "validates DRBD configuration"),
    program_of("dnsmasq", "dnsmasq-base", "DHCP for cloud guests"),
    program_of("ping", "iputils-ping", "fills neighbor tables"),
    program_of("iptables", "iptables", "emulates Docker's packet filter"),
    program_of("mdadm", "mdadm", "a member of somebody's RAID"),
    file_of(
        "/usr/lib/systemd/systemd-networkd",
        "systemd",
        "applies the hosts' network files",
    ),
    program_of("script", "bsdutils", "a terminal for `hive init`"),
    program_of("ip", "iproute2", "networks of their own"),
    program_of("nft", "nftables", "packet filters of virtual IPs"),
    program_of("conntrack", "conntrack", "flows that are older than they"),
    program_of("chromium", "chromium", "looks at the page of `hive ui`"),
    file_of(
        "/usr/share/doc/python3-venv",
        "python3-venv",
        "installs the predecessor, to compare with",
    ),
];

/// For tests with engines, which are root's. On somebody's own machine its service would stay for nothing.
pub const FOR_ENGINES: &[Need] = &[program_of(
    "dockerd",
    "docker.io",
    "engines that become one swarm",
)];

/// For stories with containers.
pub const FOR_STORIES: &[Need] = &[file_of(
    // The other package has the same program, which needs a C library.
    "/usr/share/doc/busybox-static",
    "busybox-static",
    "container images of the stories",
)];

/// For `bench publish`.
pub const FOR_PUBLISH: &[Need] = &[
    program_of("time", "time", "measuring peak memory"),
    file_of(
        "/usr/share/doc/python3-venv",
        "python3-venv",
        "the cloud emulators",
    ),
];

/// For the benchmarks' other side.
pub const TO_COMPARE: &[Need] = &[
    program_of(
        "mmdebstrap",
        "mmdebstrap",
        "the pipeline that bakes are compared with",
    ),
    program_of("mkfs.erofs", "erofs-utils", "its file system"),
    program_of("zstd", "zstd", "compressed sizes"),
    program_of(
        "mkfs.ext4",
        "e2fsprogs",
        "the file system of the stock image",
    ),
];

impl Need {
    fn is_met(&self) -> bool {
        match self.there {
            There::Program(name) => which(name).is_some(),
            There::File(path) => Path::new(path).exists(),
        }
    }
}

/// Installs what is missing, and says what and why.
pub fn install(needs: &[&[Need]]) -> Result {
    if Architecture::parse(ARCH).is_none() {
        return Err(format!(
            "hive builds on amd64 and arm64; this machine is {ARCH}"
        ));
    }
    let missing: Vec<&Need> = needs
        .iter()
        .flat_map(|list| list.iter())
        .filter(|need| !need.is_met())
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    let mut packages: Vec<&str> = missing.iter().map(|need| need.package).collect();
    packages.sort_unstable();
    packages.dedup();
    println!("Missing here:");
    for need in &missing {
        println!("  {:<24} {}", need.package, need.purpose);
    }
    if which("apt-get").is_none() {
        return Err(format!(
            "this is no Debian, so please install yourself what has the names {}",
            packages.join(", ")
        ));
    }
    // A machine that was never updated knows no packages, or gone ones.
    run(&mut as_root("apt-get", &["update"])?)?;
    let mut command = as_root("apt-get", &["install", "--yes", "--no-install-recommends"])?;
    command.env("DEBIAN_FRONTEND", "noninteractive");
    let mut emulators = packages.clone();
    emulators.retain(|name| name.starts_with("qemu-system-") || *name == "qemu-user");
    if !emulators.is_empty() && emulator::install_from_backports(&emulators)? {
        packages.retain(|name| !emulators.contains(name) && *name != "qemu-utils");
    }
    run(command.args(&packages))
}

/// Installs the linker and, with rustup, the standard library for another architecture.
pub fn cross_toolchain(architecture: Architecture) -> Result {
    if architecture == Architecture::NATIVE {
        return Ok(());
    }
    install(&[architecture.select(&[], ARM64_LINKER)])?;
    node_build::compiler(architecture)
        .map(drop)
        .or_else(|advice| {
            run(&mut program(
                "rustup",
                &["target", "add", architecture.rust_target()],
            ))
            .map_err(|_| advice)
        })
}

/// The default suite of the host image.
pub const IMAGE_SUITE: &str = "trixie";

/// An apt source for [`IMAGE_SUITE`] on this machine's Debian mirror.
pub fn image_source() -> Result<String> {
    source("Debian", IMAGE_SUITE)
}

/// An apt source for the security updates of [`IMAGE_SUITE`], on this machine's mirror of them.
pub fn security_source() -> Result<String> {
    source("Debian-Security", &format!("{IMAGE_SUITE}-security"))
}

/// An apt source for `suite`. `label` is that of the archive's Release file.
pub fn source(label: &str, suite: &str) -> Result<String> {
    let mirrors = || {
        let mut targets = program("apt-get", &["indextargets", "--format", "$(REPO_URI)"]);
        read(targets.arg(format!("Label: {label}")))
    };
    if mirrors()?.is_empty() {
        run(&mut as_root("apt-get", &["update"])?)?;
    }
    let mirrors = mirrors()?;
    let mirror = mirrors.lines().next().ok_or_else(|| {
        format!("apt has no source for the archive {label}; add one in /etc/apt/sources.list.d")
    })?;
    Ok(format!(
        "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirror} {suite} main\n"
    ))
}

/// A command as root: as it is, or through sudo.
pub fn as_root(name: &str, args: &[&str]) -> Result<Command> {
    if is_root()? {
        return Ok(program(name, args));
    }
    if which("sudo").is_none() {
        return Err(format!(
            "this needs root and there is no sudo; please run as root: {}",
            shown(&program(name, args))
        ));
    }
    let mut command = program("sudo", &[name]);
    command.args(args);
    Ok(command)
}

/// Whether we are root.
pub fn is_root() -> Result<bool> {
    Ok(read(&mut program("id", &["-u"]))?.trim() == "0")
}

/// Gives an ordinary user the subordinate ids that a bake maps, if there are none.
pub fn subordinate_ids() -> Result {
    if is_root()? {
        return Ok(());
    }
    let name = read(&mut program("id", &["-un"]))?.trim().to_owned();
    let has = |file: &str| {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        text.lines()
            .any(|line| line.split(':').next() == Some(&name))
    };
    if has("/etc/subuid") && has("/etc/subgid") {
        return Ok(());
    }
    println!("{name} has no subordinate ids, with which an ordinary user bakes; see subuid(5)");
    let range = "600100000-600165535";
    run(&mut as_root(
        "usermod",
        &["--add-subuids", range, "--add-subgids", range, &name],
    )?)
}
