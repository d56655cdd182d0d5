//! Additional networks and volume groups. All hosts share the layer, so each entry names its host.

use std::collections::BTreeSet;

use hive_inventory::options::{ETC_VOLUME_GROUPS, HostNetworks, HostOptions};
use hive_inventory::syntax::is_mac;

use super::LayerFile;

pub(super) fn render(options: &HostOptions) -> Vec<LayerFile> {
    let mut files = Vec::new();
    for (host, networks) in &options.host_networks {
        files.extend(interfaces(host, networks));
    }
    let rules: String = options.host_networks.values().filter_map(rule).collect();
    if !rules.is_empty() {
        files.push(LayerFile::text("hive/firewall.d/25-internal.nft", rules));
    }
    if !options.volume_groups.is_empty() {
        files.push(LayerFile::text(
            ETC_VOLUME_GROUPS,
            serde_json::json!(options.volume_groups).to_string(),
        ));
        files.extend(lvm_configuration(options));
    }
    files
}

/// The image's configuration, with the inventory's groups among those that are activated at boot.
fn lvm_configuration(options: &HostOptions) -> Option<LayerFile> {
    const PATH: &str = "lvm/lvmlocal.conf";
    const LIST: &str = "auto_activation_volume_list = [";
    let image = crate::recipe::tree()
        .into_iter()
        .find(|file| file.path.ends_with(PATH))?;
    let groups = options.volume_groups.values().flatten();
    let names = BTreeSet::from_iter(groups.map(|group| format!(" {:?},", group.name)));
    let list = format!("{LIST}{}", String::from_iter(names));
    Some(LayerFile::text(
        PATH,
        String::from_utf8_lossy(&image.content).replace(LIST, &list),
    ))
}

/// The files sort after the seed's interfaces and before the DHCP default.
fn interfaces(host: &str, networks: &HostNetworks) -> Vec<LayerFile> {
    let mut files = Vec::new();
    for (index, (interface, addresses)) in networks.addresses.iter().enumerate() {
        let stem = format!("systemd/network/20-site-{host}-{index}");
        let device = match is_mac(interface) {
            true => format!("MACAddress={interface}\nKind=!*"),
            false => format!("Name={interface}"),
        };
        let addresses: String = addresses
            .iter()
            .map(|address| format!("Address={address}\n"))
            .collect();
        files.push(LayerFile::text(
            format!("{stem}.network"),
            format!("[Match]\nHost={host}\n{device}\n\n[Network]\n{addresses}"),
        ));
        if interface.starts_with("eth") {
            // Keeps udev from replacing the kernel's name.
            files.push(LayerFile::text(
                format!("{stem}.link"),
                format!("[Match]\nHost={host}\nOriginalName={interface}\n\n[Link]\nAlternativeNamesPolicy=database onboard slot path\n"),
            ));
        }
    }
    files
}

fn rule(networks: &HostNetworks) -> Option<String> {
    let own = networks.internal?;
    let action = match networks.is_dedicated {
        true => "accept",
        false => "jump peers",
    };
    // The reverse path check limits this to the network's own interface.
    Some(format!(
        "add rule inet hive input ip saddr {} ip daddr {} fib saddr . iif oif exists {action}\n",
        own.trunc(),
        own.addr()
    ))
}
