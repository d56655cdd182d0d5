//! The text of a new site's inventory. No I/O.

use std::net::Ipv4Addr;

use hive_compose::project::proposal::{Proposal, ProposedService};
use hive_inventory::architecture::Architecture;
use hive_site::stacks::Storage;
use ipnet::Ipv4Net;

use super::dumps::dump;

/// In GB. The pool is thin, so a volume takes only the space that it uses.
const VOLUME_SIZE: usize = 10;

/// A YAML scalar with this text.
fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_lowercase() || "./".contains(c))
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "./_-".contains(c))
        && ![
            "y", "n", "yes", "no", "on", "off", "true", "false", "null", ".inf", ".nan",
        ]
        .contains(&&*text.to_lowercase());
    match is_plain {
        true => text.to_owned(),
        false => serde_json::Value::from(text).to_string(),
    }
}

fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let items = Vec::from_iter(items.into_iter().map(|item| scalar(item.as_ref())));
    format!("[{}]", items.join(", "))
}

/// The private /24 that has all the addresses.
pub(super) fn common_network(addresses: &[Ipv4Addr]) -> Option<Ipv4Net> {
    let network = Ipv4Net::new(*addresses.first()?, 24).ok()?.trunc();
    let is_inside = |address: &Ipv4Addr| address.is_private() && network.contains(address);
    addresses.iter().all(is_inside).then_some(network)
}

/// `inventory/hive.yml`. Without `addresses` it has only the local stage.
pub(super) fn stages(name: &str, addresses: &[Ipv4Addr], proposal: &Proposal) -> String {
    let hosts = if addresses.len() == 1 { 1 } else { 3 };
    let is_mirrored = |storage: &&Storage| matches!(storage, Storage::Mirrored(_));
    let volumes = VOLUME_SIZE * proposal.volumes.values().filter(is_mirrored).count();
    // Backups may use half of `/var`. The VMs' disks are sparse files.
    let (pool, disk) = (4 + volumes, 24 + 2 * volumes);
    let image = match Architecture::NATIVE {
        Architecture::Amd64 => String::new(),
        other => format!("    image: {{architecture: {other}}}\n"),
    };
    let mut text = format!(
        "plugin: hive_inventory
# The domain part of the hosts' own names. It need not be in DNS.
name: {name}.example
# Published ports from 10000 up are reachable only from the stage's own network.
firewall: {{published_ports: below-10000}}
stages:
  # VMs on this machine, to try the site: hive apply
  private:
    provider: qemu
{image}    cidr: 192.168.77.0/24
    number_of_hosts: {hosts}
    separate_repository: false
    memory_size: 2048
    disk_size: {disk}
    mirrored_disk_size: {pool}
    drbd: {{module: kernel}}
"
    );
    if addresses.is_empty() {
        return text;
    }
    let cidr = common_network(addresses)
        .map_or_else(String::new, |network| format!("    cidr: {network}\n"));
    let listed = Vec::from_iter(addresses.iter().map(Ipv4Addr::to_string)).join(", ");
    text += &format!(
        "  # Your servers: hive -s production apply
  production:
    provider: prepared
{cidr}    ip_address_list: [{listed}]
    # Every server runs services, and the first also has the registry, backups and logs.
    separate_repository: false
    repository_host: hive0
    # On a server with one disk, the system gets this many GiB and the mirrored volumes the rest,
    # so that disk needs {total} GiB. If it is larger, raise this before you install the server.
    disk_size: {disk}
    drbd: {{module: kernel}}
",
        total = disk + pool
    );
    text
}

/// `inventory/services.yml`. `web` is the service that gets a domain, and that domain.
pub(super) fn stack(
    name: &str,
    file: &str,
    proposal: &Proposal,
    web: Option<(&str, &str)>,
) -> String {
    let mut text = format!(
        "plugin: hive_services\nstacks:\n  {name}:\n    file: {}\n",
        scalar(file)
    );
    if !proposal.volumes.is_empty() {
        text += "    # A size makes a mirrored volume, which is backed up and can grow. Write `local` for a cache.\n    volumes:\n";
    }
    for (key, storage) in &proposal.volumes {
        let value = match storage {
            Storage::Mirrored(_) => &format!("{VOLUME_SIZE}G"),
            Storage::Local => "local",
            Storage::Files => "files",
            Storage::None => "none",
        };
        text += &format!("      {}: {value}\n", scalar(key));
    }
    if !proposal.ignore.is_empty() {
        let ignored = list(&proposal.ignore);
        text += &format!(
            "    # Swarm lacks these, or would not fail over with them. List a service that runs once in `one_shot`.\n    ignore: {ignored}\n"
        );
    }
    let services = String::from_iter(proposal.services.iter().filter_map(|(own, service)| {
        let domain = web.filter(|(web, _)| web == own).map(|(_, domain)| domain);
        let lines = attributes(&format!("{name}_{own}"), service, domain, web.is_some());
        let lines = String::from_iter(lines.lines().map(|line| format!("        {line}\n")));
        (!lines.is_empty()).then(|| format!("      {}:\n{lines}", scalar(own)))
    }));
    if !services.is_empty() {
        text += &format!("    services:\n{services}");
    }
    text
}

fn attributes(
    full_name: &str,
    service: &ProposedService,
    domain: Option<&str>,
    has_proxy: bool,
) -> String {
    let mut text = String::new();
    if let Some(domain) = domain {
        text += &format!(
            "domain: {}\nhttp_port: {}\n",
            scalar(domain),
            service.http_port
        );
        if !service.has_health_check {
            text += "# The image's own check, if it has one. Add a `test`, so that a task gets requests only once it is ready.\nhealthcheck: {}\n";
        }
    }
    let ports = service.ports.iter();
    let (dropped, kept): (Vec<_>, Vec<_>) = ports
        .filter(|port| domain.is_none() || port.target != Some(service.http_port))
        .partition(|port| {
            port.is_private
                || service.database.is_some()
                || (has_proxy && port.conflicts_with_proxy)
        });
    if !dropped.is_empty() {
        let target = dropped.iter().find_map(|port| port.target);
        text.extend(target.map(|port| {
            format!("# To reach a port that is not published: hive forward {full_name} {port}\n")
        }));
        text += &format!("ports: {}\n", list(kept.iter().map(|port| &port.text)));
    }
    match service
        .database
        .map(|database| dump(database, &service.variables))
    {
        Some(Some(dump)) => text += &format!("{dump}\n"),
        Some(None) => {
            text += "# Its variables have no login, so only its volume is backed up.\nbackup_scripts: []\n"
        }
        None => {}
    }
    text
}
