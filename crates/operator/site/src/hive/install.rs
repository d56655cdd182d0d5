//! `target` and `overwrite`, in `kickstart_config` and per host in `machines`.

use hive_inventory::install::{HostInstall, Target};

use super::host::Host;
use super::stage::Stage;
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;

/// Applies the install keys of one mapping.
pub(crate) fn overlay(settings: &mut HostInstall, fields: &Fields<'_>, report: &mut Report<'_>) {
    if let (Some(entry), Some(target)) = (fields.entry("target"), fields.text("target", report)) {
        if target.trim().is_empty() {
            report.error(
                entry.node.place,
                "`target` is empty",
                "name a disk, such as `sda`, a path under /dev/disk/by-id or a serial number",
            );
        }
        settings.target = Target::Named(target.trim().to_owned());
    }
    if let Some(overwrite) = fields.flag("overwrite", report) {
        settings.overwrite = overwrite;
    }
}

impl Stage {
    /// How the installer treats the disks of a host of this stage.
    pub fn install(&self, host: &Host) -> HostInstall {
        let mut settings = self.installs.get(host.index).cloned().unwrap_or_default();
        settings.system_gib = host.disk_gb.unwrap_or(settings.system_gib);
        settings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SourceFile, StageName};

    fn installs(config: &str, machines: &str) -> Result<Vec<(Target, bool, u64)>, String> {
        let text = format!(
            "plugin: hive_inventory
name: example
stages:
  production:
    provider: kickstart
    cidr: 192.168.0.0/24
    number_of_hosts: 2
    disk_size: 40
    machines: {{{machines}}}
    kickstart_config: {{iso_dest: a.iso, networks: [{{interface: eno1}}], {config}}}
"
        );
        let path = "inventory/hive.yml".into();
        let parsed = crate::parse(&[SourceFile { path, text }]).map_err(|e| e.to_string())?;
        let stage = parsed.site.stage(&StageName::Production).unwrap();
        Ok(stage
            .hosts()
            .iter()
            .map(|host| stage.install(host))
            .map(|i| (i.target, i.overwrite, i.system_gib))
            .collect())
    }

    #[test]
    fn hosts_override_the_stage() {
        let named = |name: &str| Target::Named(name.into());
        assert_eq!(installs("", "").unwrap()[0], (Target::PreferSda, false, 40));
        assert_eq!(
            installs(
                "target: sdb, overwrite: yes",
                "hive1: {target: S123, overwrite: false}"
            )
            .unwrap(),
            [(named("sdb"), true, 40), (named("S123"), false, 100)]
        );
    }

    #[test]
    fn invalid_values_are_reported_with_their_line() {
        for config in ["target: ' '", "target: [sda]", "overwrite: always"] {
            let error = installs(config, "").unwrap_err();
            assert_eq!(error.matches("hive.yml:10").count(), 1, "{error}");
        }
    }
}
