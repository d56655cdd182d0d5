//! The site layer files for [`HostOptions`].

use hive_inventory::architecture::Architecture;
use hive_inventory::encryption::{DiskEncryption, ETC_DISK_ENCRYPTION, NO_CREDENTIALS};
use hive_inventory::options::SecureBoot;
use hive_inventory::options::{
    ETC_CONSOLE_PASSWORD, ETC_FAILOVER, ETC_KERNEL_ARGUMENTS, ETC_NETWORK, ETC_PEERS_ONLY,
    ETC_PHYSICAL, HostOptions,
};

use super::{LayerFile, firewall};

/// `/etc/shadow` is rebuilt at every boot. sshd accepts no passwords.
const SET_PASSWORD: &str = r#"[Service]
ExecStartPost=/bin/sh -c 'echo "$$(cat /etc/hive/admin):$$(cat /etc/hive/console-password)" | /usr/sbin/chpasswd --encrypted'
"#;
/// Makes systemd use softdog although the machine has another watchdog.
const SOFTWARE_WATCHDOG: [(&str, &str); 3] = [
    (
        "systemd/system/hive-softdog.service.d/20-always.conf",
        "[Unit]\nConditionPathExists=\n",
    ),
    (
        "udev/rules.d/70-hive-softdog.rules",
        "SUBSYSTEM==\"watchdog\", DEVPATH==\"/devices/virtual/*\", ATTR{identity}==\"Software Watchdog\", SYMLINK+=\"softdog\"\n",
    ),
    (
        "systemd/system.conf.d/20-softdog.conf",
        "[Manager]\nWatchdogDevice=/dev/softdog\n",
    ),
];

/// Has the Secure Boot mode, unless that is `off`.
pub(crate) const ETC_SECURE_BOOT_MODE: &str = "hive/secure-boot.json";

/// Renders the files, for [`crate::bake::bake`].
pub fn render(options: &HostOptions, architecture: Architecture) -> Vec<LayerFile> {
    let mut files = vec![LayerFile::text(
        ETC_NETWORK,
        serde_json::json!(options.network).to_string(),
    )];
    let has_console = options
        .kernel_arguments
        .iter()
        .any(|argument| argument.starts_with("console="));
    let console = match &options.console {
        Some(console) => Some(format!("console={console}")),
        // systemd reports errors only on the last console.
        None => (options.may_be_physical && !has_console)
            .then(|| format!("{} console=tty0", architecture.serial_consoles())),
    };
    files.extend(
        options
            .may_be_physical
            .then(|| LayerFile::text(ETC_PHYSICAL, "")),
    );
    files.extend(
        options
            .firewall
            .peers_only
            .then(|| LayerFile::text(ETC_PEERS_ONLY, "")),
    );
    if options.software_watchdog {
        files.extend(SOFTWARE_WATCHDOG.map(|(path, text)| LayerFile::text(path, text)));
    }
    let is_bound = options.disk_encryption == Some(DiskEncryption::SecureBoot);
    let arguments: Vec<String> = console
        .into_iter()
        .chain(options.kernel_arguments.iter().cloned())
        .chain(is_bound.then(|| NO_CREDENTIALS.to_owned()))
        .collect();
    if !arguments.is_empty() {
        files.push(LayerFile::text(ETC_KERNEL_ARGUMENTS, arguments.join(" ")));
    }
    if let Some(hash) = &options.console_password {
        let drop_in = "systemd/system/systemd-sysusers.service.d/20-console-password.conf";
        files.push(LayerFile::text(ETC_CONSOLE_PASSWORD, hash.as_str()).mode(0o600));
        files.push(LayerFile::text(drop_in, SET_PASSWORD));
    }
    if let Some(failover) = options.failover {
        let text = serde_json::json!(failover).to_string();
        files.push(LayerFile::text(ETC_FAILOVER, text));
    }
    files.extend(super::host_devices::render(options));
    files.extend(
        firewall::rules(&options.firewall)
            .map(|rules| LayerFile::text("hive/firewall.d/30-site.nft", rules)),
    );
    files.extend((options.secure_boot != SecureBoot::Off).then(|| {
        LayerFile::text(
            ETC_SECURE_BOOT_MODE,
            serde_json::json!(options.secure_boot).to_string(),
        )
    }));
    if let Some(mode) = options.disk_encryption {
        let text = serde_json::json!(mode).to_string();
        files.push(LayerFile::text(ETC_DISK_ENCRYPTION, text));
    }
    files
}

/// Appends the site's kernel arguments. Its console replaces the default, since the kernel uses only one serial port.
pub(crate) fn command_line(base: &str, layer: &[LayerFile]) -> String {
    let file = layer.iter().find(|file| file.path == ETC_KERNEL_ARGUMENTS);
    let site = String::from_utf8_lossy(file.map_or(&[], |file| &file.content));
    let has_console = site
        .split(' ')
        .any(|argument| argument.starts_with("console="));
    let base = base.split(' ').filter(|argument| {
        !has_console || !argument.starts_with("console=") || *argument == "console=tty0"
    });
    base.chain(site.split_whitespace())
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_console_replaces_the_default_and_arguments_come_last() {
        let base = "console=tty0 console=ttyS0,115200 panic=30";
        let mut options = HostOptions::default();
        assert_eq!(
            command_line(base, &render(&options, Architecture::Amd64)),
            base
        );
        options.kernel_arguments = vec!["iommu=pt".into()];
        assert_eq!(
            command_line(base, &render(&options, Architecture::Amd64)),
            format!("{base} iommu=pt")
        );
        options.console = Some("ttyS1,57600".into());
        assert_eq!(
            command_line(base, &render(&options, Architecture::Amd64)),
            "console=tty0 panic=30 console=ttyS1,57600 iommu=pt"
        );
    }

    #[test]
    fn the_resync_rate_needs_no_new_image() {
        let mut options = HostOptions::default();
        options.resync_min_rate = Some(75);
        assert_eq!(
            render(&options, Architecture::Amd64),
            render(&HostOptions::default(), Architecture::Amd64)
        );
    }
}
