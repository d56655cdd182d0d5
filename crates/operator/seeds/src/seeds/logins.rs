//! How real machines are reached: at the addresses that the inventory gives them, by the keys of their seeds.

use std::fs;
use std::net::IpAddr;

use hive_site::{Host, Stage};

use crate::admin_key::AdminKey;
use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::ssh_files::{self, Login};
use crate::{host_key, machines};

/// In a host's directory: the address that its cloud last reported.
const PUBLIC_ADDRESS: &str = "public_address";

/// Writes the stage's `ssh_config`. While machines here stand in for the provider's, the file leads to those.
pub fn save(context: &ContextFolder, stage: &Stage, admin: &AdminKey) -> Result<()> {
    if machines::are_here(context, stage) {
        return Ok(());
    }
    let login = |host: &Host| {
        let public = fs::read_to_string(context.host(host.short_name()).join(PUBLIC_ADDRESS));
        let public = public
            .ok()
            .filter(|_| !stage.provider.may_be_metal())
            .and_then(|text| text.parse::<IpAddr>().ok());
        at(
            context,
            stage,
            host,
            public.map_or_else(|| address(stage, host), |ip| ip.to_string()),
        )
    };
    let logins: Result<Vec<Login>> = stage.hosts().iter().map(login).collect();
    ssh_files::save_for_later(context, &stage.settings.admin, &admin.file, &logins?)
}

/// The login for a host at `address`.
pub fn at(context: &ContextFolder, stage: &Stage, host: &Host, address: String) -> Result<Login> {
    Ok(Login {
        host: host.name.clone(),
        short_name: host.short_name().to_owned(),
        address,
        port: stage.ssh_port(),
        host_key: host_key::of_host(context, host.short_name(), &host.name)?.public,
    })
}

/// Records the hosts' public addresses, so that [`save`] keeps them without querying the cloud.
pub fn remember(context: &ContextFolder, stage: &Stage, logins: &[Login]) -> Result<()> {
    for host in stage.hosts() {
        let path = context.host(host.short_name()).join(PUBLIC_ADDRESS);
        match logins.iter().find(|login| login.host == host.name) {
            Some(login) => write(&path, 0o644, login.address.as_bytes())?,
            None if path.exists() => fs::remove_file(path)?,
            None => {}
        }
    }
    Ok(())
}

/// The address on the network with the way out, if the stage describes its networks.
pub fn address(stage: &Stage, host: &Host) -> String {
    let networks = stage.kickstart.as_ref().map_or(&[][..], |k| &k.networks);
    let own = stage.networks_of(host);
    let outside = networks
        .iter()
        .chain(&own)
        .find(|network| network.gateway.is_some());
    let outside = outside.and_then(|network| network.ips.get(host.index));
    outside.unwrap_or(&host.private_ip).to_string()
}

#[cfg(test)]
mod tests {
    use super::super::document::tests::{METAL, stage};
    use super::*;

    #[test]
    fn hosts_are_reached_where_their_way_out_is() {
        let stage = stage(METAL);
        assert_eq!(address(&stage, &stage.hosts()[2]), "192.168.0.6");
        let dir = tempfile::tempdir().unwrap();
        let context = ContextFolder::make(dir.path(), stage.name).unwrap();
        let admin = AdminKey::find_or_make(&context, "me").unwrap();
        save(&context, &stage, &admin).unwrap();
        let known = ssh_files::hosts(&context).unwrap();
        assert_eq!(known.len(), stage.hosts().len());
        // What leads to machines that run now is not touched.
        let config = ssh_files::config_file(&context);
        fs::write(&config, "Host mine\n").unwrap();
        save(&context, &stage, &admin).unwrap();
        assert_eq!(fs::read_to_string(&config).unwrap(), "Host mine\n");
        assert!(context.path("ssh_config.hive").exists());
    }
}
