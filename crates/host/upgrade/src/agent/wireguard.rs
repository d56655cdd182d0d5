//! Applies a seed's changes to the running tunnel.

use anyhow::Result;
use hive_firstboot::etc_layer::EtcFile;
use hive_firstboot::etc_layer::wireguard::{CONFIG, GROUP, NETDEV, NETWORK};
use hive_inventory::wireguard::INTERFACE;

use super::Agent;

impl Agent {
    /// `/etc` already has the files of `after`.
    pub(super) fn update_tunnel(&self, before: &[EtcFile], after: &[EtcFile]) -> Result<()> {
        let versions =
            |path: &str| [before, after].map(|files| files.iter().find(|file| file.path == path));
        let ([old_keys, new_keys], [old_routes, new_routes]) =
            (versions(CONFIG), versions(NETWORK));
        let etc = |path: &str| self.path("/etc").join(path);
        let exists = || self.path("/sys/class/net").join(INTERFACE).exists();
        if new_keys.is_some() {
            self.program("chgrp").arg(GROUP).arg(etc(NETDEV)).output()?;
            if old_keys != new_keys && exists() {
                let sync = self.program("wg").args(["syncconf", INTERFACE]);
                sync.arg(etc(CONFIG)).output()?;
            }
        }
        if old_routes != new_routes {
            self.program("networkctl").arg("reload").output()?;
        }
        if old_keys.is_some() && new_keys.is_none() && exists() {
            self.program("networkctl")
                .args(["delete", INTERFACE])
                .output()?;
        }
        Ok(())
    }
}
