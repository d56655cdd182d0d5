//! What a container needs that runs systemd like a small machine.

use super::model::{Mount, MountKind, MountOptions, Service};

/// Places that systemd wants in memory.
pub(crate) const IN_MEMORY: &[&str] = &["/run", "/tmp", "/sys/fs/cgroup"];
/// What it must be allowed.
pub(crate) const CAPABILITIES: &[&str] = &[
    "NET_ADMIN",
    "SYS_ADMIN",
    "SYSLOG",
    "SYS_PTRACE",
    "AUDIT_CONTROL",
];
/// Mounts the control groups of its own, then becomes init.
pub(crate) const COMMAND: &[&str] = &[
    "sh",
    "-c",
    "mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec /sbin/init",
];

/// Adds what the definition does not say itself.
pub(crate) fn complete(service: &mut Service) {
    let mut mounts: Vec<Mount> = IN_MEMORY
        .iter()
        .filter(|target| !service.mounts.iter().any(|mount| mount.target == **target))
        .map(|target| Mount {
            source: String::new(),
            target: (*target).to_owned(),
            kind: MountKind::Tmpfs,
            read_only: false,
            options: MountOptions::default(),
        })
        .collect();
    mounts.append(&mut service.mounts);
    service.mounts = mounts;
    for capability in CAPABILITIES {
        if !service.cap_add.iter().any(|has| has == capability) {
            service.cap_add.push((*capability).to_owned());
        }
    }
    // Docker's AppArmor profile forbids mounting, whatever the capabilities.
    service.privileges.apparmor_unconfined = true;
    if service.command.is_none() {
        service.command = Some(COMMAND.iter().map(|word| (*word).to_owned()).collect());
    }
}
