//! Differences between two images, or two seeds, for the operator.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use hive_inventory::architecture::Architecture;
use hive_inventory::encryption::{DiskEncryption, ETC_DISK_ENCRYPTION, NO_CREDENTIALS};
use hive_inventory::node::{NodeStatus, SwarmRole};
use hive_inventory::options::{ETC_CONSOLE_PASSWORD, ETC_KERNEL_ARGUMENTS, ETC_SECURE_BOOT};
use hive_inventory::seed::Seed;
use hive_inventory::wireguard::{INTERFACE, KEY_FILE, Step};
use serde::{Deserialize, Serialize};

type Map = BTreeMap<String, String>;

/// What an image consists of.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Contents {
    /// Versions by package name.
    pub packages: Map,
    /// Contents of the site layer's files, by path below `/etc`.
    pub settings: Map,
}

fn differing<'a>(
    old: &'a Map,
    new: &'a Map,
) -> impl Iterator<Item = (&'a String, Option<&'a String>, Option<&'a String>)> {
    let keys: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    keys.into_iter()
        .map(|key| (key, old.get(key), new.get(key)))
        .filter(|(_, old, new)| old != new)
}

/// One line per changed package, file and line in a file.
pub fn of_image(old: &Contents, new: &Contents) -> Vec<String> {
    let mark = |old: Option<&String>, new: Option<&String>| match (old, new) {
        (None, _) => '+',
        (_, None) => '-',
        _ => '~',
    };
    let mut lines = Vec::new();
    for (name, old, new) in differing(&old.packages, &new.packages) {
        let versions: Vec<_> = old.into_iter().chain(new).cloned().collect();
        lines.push(format!(
            "{} {name} {}",
            mark(old, new),
            versions.join(" -> ")
        ));
    }
    for (path, old, new) in differing(&old.settings, &new.settings) {
        lines.push(format!("{} /etc/{path}", mark(old, new)));
        if path == ETC_CONSOLE_PASSWORD {
            continue;
        }
        let [old, new] =
            [old, new].map(|text| text.map_or(Vec::new(), |text| text.lines().collect()));
        for (sign, these, others) in [('-', &old, &new), ('+', &new, &old)] {
            let only = these.iter().filter(|line| !others.contains(line));
            lines.extend(
                only.map(|line| format!("    {sign} {}", line.replace(char::is_control, " "))),
            );
        }
    }
    lines
}

impl Contents {
    /// The architecture of its kernel package.
    pub fn architecture(&self) -> Option<Architecture> {
        self.packages
            .keys()
            .find_map(|name| Architecture::of_kernel(name.strip_prefix("linux-image-")?))
    }
}

/// Refuses to give a host the programs of another architecture.
pub fn check_architecture(host: Option<Architecture>, stage: Architecture) -> Result<()> {
    match host {
        Some(host) if host != stage => anyhow::bail!(
            "the host is {host}, but the stage's image is for {stage}; set `image.architecture` to {host} and run `hive bake`"
        ),
        _ => Ok(()),
    }
}

/// Docker's old and new major version, if they differ.
pub fn docker_major<'a>(old: &'a Contents, new: &'a Contents) -> Option<(&'a str, &'a str)> {
    let major = |contents: &'a Contents| {
        let mut packages = ["docker.io", "docker-ce"].into_iter();
        let version = packages.find_map(|name| contents.packages.get(name))?;
        // After the Debian epoch, if any.
        version.rsplit(':').next()?.split('.').next()
    };
    major(old).zip(major(new)).filter(|(old, new)| old != new)
}

/// How a signed image gives away a disk key that is bound to Secure Boot. All images of one signing key have the same PCRs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Weakness {
    /// It lacks `disks: secure-boot`, so the TPM releases the key after the boot too.
    Unbound,
    /// It is from release 0.2.0, and takes systemd credentials from SMBIOS strings.
    ImportsCredentials,
}

/// Whether the text of [`ETC_DISK_ENCRYPTION`] says `secure-boot`.
pub(crate) fn is_bound(setting: &str) -> bool {
    serde_json::from_str(setting).ok() == Some(DiskEncryption::SecureBoot)
}

/// The weakness of an image with these settings.
pub(crate) fn weakness(settings: &Map) -> Option<Weakness> {
    let text = |path| settings.get(path).map_or("", String::as_str);
    if !settings.contains_key(ETC_SECURE_BOOT) {
        None
    } else if !is_bound(text(ETC_DISK_ENCRYPTION)) {
        Some(Weakness::Unbound)
    } else {
        let mut arguments = text(ETC_KERNEL_ARGUMENTS).split_whitespace();
        (!arguments.any(|word| word == NO_CREDENTIALS)).then_some(Weakness::ImportsCredentials)
    }
}

/// What the operator must know before an upgrade to an image with `disks: secure-boot`.
pub fn secure_boot_warning(old: &Contents, new: &Contents) -> Option<String> {
    let setting = new.settings.get(ETC_DISK_ENCRYPTION)?;
    let is_encrypted = old.settings.contains_key(ETC_DISK_ENCRYPTION);
    let weakness = weakness(&old.settings).filter(|_| is_encrypted && is_bound(setting))?;
    let mut warning = match weakness {
        Weakness::Unbound => "the running image undoes `disks: secure-boot`, so each host removes it once the new one is accepted, and cannot roll back",
        Weakness::ImportsCredentials => "the running image lets SMBIOS strings bypass `disks: secure-boot`, and stays installed for a rollback",
    }
    .to_owned();
    if old.settings.get(ETC_SECURE_BOOT) == new.settings.get(ETC_SECURE_BOOT) {
        warning += ". Its copies and install media unlock the disks until you replace the Secure Boot key; see docs/guide/configure/encryption.md";
    }
    Some(warning)
}

/// The parts of a seed that differ. The swarm's ID does not count: a member has it on disk.
pub fn of_seed(old: &Seed, new: &Seed) -> Vec<&'static str> {
    let mut swarm = new.swarm.clone();
    swarm.known.clone_from(&old.swarm.known);
    let identity = |seed: &Seed| {
        let identity = seed.identity.as_ref()?;
        Some(
            [
                identity.certificate.as_str(),
                identity.private_key(),
                &identity.authority,
            ]
            .map(str::to_owned),
        )
    };
    let keys = |seed: &Seed| {
        let mut policy = seed.key_policy();
        policy.links.clear();
        policy
    };
    let changes_tunnel = Step::of(old) != Step::of(new);
    let parts = [
        ("peers", old.peers != new.peers),
        ("network", !old.has_network_of(new)),
        ("certificate", identity(old) != identity(new)),
        (
            "accepted keys",
            old.peers == new.peers && !changes_tunnel && keys(old) != keys(new),
        ),
        ("WireGuard", changes_tunnel),
        ("admin keys", old.admin_keys != new.admin_keys),
        ("ssh host key", old.ssh_host_key != new.ssh_host_key),
        ("swarm options", old.swarm != swarm),
        ("disks", old.disks != new.disks),
    ];
    parts
        .into_iter()
        .filter_map(|(name, differs)| differs.then_some(name))
        .collect()
}

/// The parts of the `running` seed that `new` would return to their value in one of the host's `earlier` seeds.
pub fn reverted_parts(earlier: &[Seed], running: &Seed, new: &Seed) -> Vec<&'static str> {
    let mut parts = of_seed(running, new);
    // `of_seed` omits this part when the peers differ, and key revisions protect it.
    parts.retain(|part| *part != "accepted keys");
    parts.retain(|part| {
        earlier
            .iter()
            .any(|seed| !of_seed(seed, new).contains(part))
    });
    parts
}

/// The hosts that `new` omits although they responded to this host as swarm nodes.
pub fn dropped_nodes<'a>(status: &'a NodeStatus, new: &Seed) -> Vec<&'a str> {
    let nodes = status.peers.iter().filter(|peer| {
        peer.heard && matches!(peer.role, Some(SwarmRole::Worker | SwarmRole::Manager))
    });
    nodes
        .map(|node| node.host.as_str())
        .filter(|node| new.peers.iter().all(|peer| peer.host != *node))
        .collect()
}

/// Refuses keys that are older than those in the host's seed, since they would undo a rotation.
pub fn check_revision(running: &Seed, revision: u64) -> Result<()> {
    let current = running.key_policy().revision;
    ensure!(
        revision >= current,
        "{} has key revision {current}, but the stage directory has {revision}; on a stage with `operators`, run `git pull`; otherwise copy .hive/{} from the operator who rotated the keys, or, if that copy is lost, write {current} to its file key_revision",
        running.host,
        running.stage
    );
    Ok(())
}

/// Refuses changes that a running host cannot follow.
pub fn check_seed(old: &Seed, new: &Seed) -> Result<()> {
    check_revision(old, new.key_policy().revision)?;
    ensure!(
        (&old.site, &old.stage, &old.host) == (&new.site, &new.stage, &new.host),
        "the seed is for {} in stage {}, but the host is {} in stage {}",
        new.host,
        new.stage,
        old.host,
        old.stage
    );
    if let Some((running, next)) = old.key_policy().wireguard.zip(new.key_policy().wireguard) {
        let (stage, host) = (&old.stage, old.short_name());
        ensure!(
            running.private_key == next.private_key,
            "the stage directory lacks the WireGuard key of {host}; restore it with `hive -s {stage} ssh -t {host} -- \
             sudo wg show {INTERFACE} private-key > .hive/{stage}/hosts/{host}/{KEY_FILE}`"
        );
    }
    if let Some(node) = old.me().filter(|peer| peer.member.is_some()) {
        ensure!(
            new.me()
                .is_some_and(|peer| peer.address == node.address && peer.member.is_some()),
            "{} is a swarm node at {} and cannot change its address or leave the swarm in place; restore the inventory, or power the host off and reinstall it",
            old.host,
            node.address
        );
        ensure!(
            old.swarm.data_path_port == new.swarm.data_path_port,
            "data_path_port is fixed when the swarm is bootstrapped; restore it in the inventory"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_dockers_major_version_is_found() {
        let with = |package: &str, version: &str| Contents {
            packages: Map::from([(package.into(), version.into())]),
            settings: Map::new(),
        };
        let old = with("docker.io", "26.1.5+dfsg1-9");
        assert_eq!(docker_major(&old, &with("docker.io", "26.2.0-1")), None);
        let new = with("docker-ce", "5:29.1.0-1~debian.13");
        assert_eq!(docker_major(&old, &new), Some(("26", "29")));
    }

    #[test]
    fn a_signed_image_that_bypasses_the_binding_causes_a_warning() {
        let image = |signer: Option<&str>, mode: &str, arguments: &str| {
            let mut contents = Contents::default();
            let settings = &mut contents.settings;
            settings.extend(signer.map(|signer| (ETC_SECURE_BOOT.into(), signer.into())));
            settings.insert(ETC_DISK_ENCRYPTION.into(), format!("{mode:?}"));
            settings.insert(ETC_KERNEL_ARGUMENTS.into(), arguments.into());
            contents
        };
        let new = image(Some("a"), "secure-boot", NO_CREDENTIALS);
        for (old, expected) in [
            (new.clone(), [false; 3]),
            (image(None, "tpm", ""), [false; 3]),
            (image(Some("a"), "tpm", ""), [true, false, true]),
            (image(Some("b"), "tpm", ""), [true, false, false]),
            (image(Some("a"), "secure-boot", ""), [false, true, true]),
        ] {
            let warning = secure_boot_warning(&old, &new).unwrap_or_default();
            let parts = ["cannot roll back", "SMBIOS", "replace the Secure Boot key"];
            assert_eq!(parts.map(|part| warning.contains(part)), expected);
            let unbound = image(Some("a"), "tpm", "");
            assert_eq!(secure_boot_warning(&old, &unbound), None);
        }
    }

    #[test]
    fn lists_packages_files_and_lines() {
        let map = |pairs: &[(&str, &str)]| {
            pairs
                .iter()
                .map(|&(key, value)| (key.into(), value.into()))
                .collect()
        };
        let old = Contents {
            packages: map(&[("a", "1"), ("b", "1"), ("c", "1")]),
            settings: map(&[("hosts", "x\ny\n")]),
        };
        let new = Contents {
            packages: map(&[("a", "1"), ("b", "2"), ("d", "3")]),
            settings: map(&[("hosts", "x\nz\n")]),
        };
        assert_eq!(
            of_image(&old, &new),
            [
                "~ b 1 -> 2",
                "- c 1",
                "+ d 3",
                "~ /etc/hosts",
                "    - y",
                "    + z"
            ]
        );
    }
}
