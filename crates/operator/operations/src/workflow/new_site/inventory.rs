//! The text of a new site's inventory. No I/O.

use std::net::Ipv4Addr;

use hive_compose::project::proposal::Service;
use hive_inventory::architecture::Architecture;
use hive_site::stacks::Storage;
use ipnet::Ipv4Net;

use super::application::Placed;
use super::draft::{Attributes, Draft};
use super::dumps::dump;

/// In GB. The pool is thin, so a volume takes only the space that it uses.
pub(super) const VOLUME_SIZE: usize = 10;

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

/// The same for a value, which must not become a template.
fn value(text: &str) -> String {
    let is_template = ["{{", "{%", "{#"].iter().any(|start| text.contains(start));
    format!(
        "{}{}",
        if is_template { "!unsafe " } else { "" },
        scalar(text)
    )
}

pub(super) fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let items = Vec::from_iter(items.into_iter().map(|item| value(item.as_ref())));
    format!("[{}]", items.join(", "))
}

/// The private /24 that has all the addresses.
pub(super) fn common_network(addresses: &[Ipv4Addr]) -> Option<Ipv4Net> {
    let network = Ipv4Net::new(*addresses.first()?, 24).ok()?.trunc();
    let is_inside = |address: &Ipv4Addr| address.is_private() && network.contains(address);
    addresses.iter().all(is_inside).then_some(network)
}

/// `inventory/hive.yml`. Without `addresses` it has only the local stage.
pub(super) fn stages(name: &str, addresses: &[Ipv4Addr], draft: &Draft<'_>) -> String {
    let hosts = if addresses.len() == 1 { 1 } else { 3 };
    let is_mirrored = |storage: &&Storage| matches!(storage, Storage::Mirrored(_));
    let volumes = VOLUME_SIZE * draft.volumes.values().filter(is_mirrored).count();
    // Backups may use half of `/var`. The VMs' disks are sparse files.
    let (pool, disk) = (4 + volumes, 24 + 2 * volumes);
    let image = match Architecture::NATIVE {
        Architecture::Amd64 => String::new(),
        other => format!("    image: {{architecture: {other}}}\n"),
    };
    let allow = match draft.allowed_ports.is_empty() {
        true => String::new(),
        false => format!(", allow: [{{ports: {}}}]", list(&draft.allowed_ports)),
    };
    let mut text = format!(
        "plugin: hive_inventory
# The domain part of the hosts' own names. It need not be in DNS.
name: {name}.example
# Published ports from 10000 up are reachable only from the stage's own network.
firewall: {{published_ports: below-10000{allow}}}
stages:
  # VMs on this machine, to try the site: hive apply
  private:
    provider: qemu
{image}    cidr: 192.168.77.0/24
    number_of_hosts: {hosts}
    separate_repository: false
    repository_host: p-hive0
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

/// `inventory/services.yml`.
pub(super) fn stack(name: &str, placed: &Placed, profiles: &[String], draft: &Draft<'_>) -> String {
    let mut text = format!("plugin: hive_services\nstacks:\n  {name}:\n");
    for (key, items) in [
        ("file", &placed.compose_files[..]),
        ("env_file", &placed.env_files),
        ("profiles", profiles),
        ("one_shot", &draft.one_shot),
        ("ignore", &draft.ignore),
    ] {
        text.extend((!items.is_empty()).then(|| format!("    {key}: {}\n", list(items))));
    }
    if !draft.undecided.is_empty() {
        text += "    # Each line is an error. Delete it once you have decided.\n    undecided:\n";
        text.extend(
            draft
                .undecided
                .iter()
                .map(|line| format!("      - {}\n", value(line))),
        );
    }
    if !draft.volumes.is_empty() {
        text += "    # A size makes a mirrored volume, which is backed up and can grow. Write `local` for a cache.\n    volumes:\n";
    }
    for (key, storage) in &draft.volumes {
        let value = match storage {
            Storage::Mirrored(None) => &format!("{VOLUME_SIZE}G"),
            Storage::Mirrored(Some(name)) => {
                &format!("{{size: {VOLUME_SIZE}G, name: {}}}", value(name))
            }
            Storage::Local => "local",
            Storage::Files => "files",
            Storage::None => "none",
        };
        text += &format!("      {}: {value}\n", scalar(key));
    }
    let none = Attributes::default();
    let services = String::from_iter(draft.services().filter_map(|(own, service)| {
        let set = draft.attributes.get(own).unwrap_or(&none);
        let lines = attributes(&format!("{name}_{own}"), service, set);
        let lines = String::from_iter(lines.lines().map(|line| format!("        {line}\n")));
        (!lines.is_empty()).then(|| format!("      {}:\n{lines}", scalar(own)))
    }));
    if !services.is_empty() {
        text += &format!("    services:\n{services}");
    }
    text
}

fn attributes(full_name: &str, service: &Service, set: &Attributes) -> String {
    let mut text = String::new();
    if let Some(domain) = &set.domain {
        text += &format!("domain: {}\n", scalar(domain));
        text.extend(set.http_port.map(|port| format!("http_port: {port}\n")));
        if !service.has_health_check {
            text += "# The image's own check, if it has one. Add a `test`, so that a task gets requests only once it is ready.\nhealthcheck: {}\n";
        }
    }
    text.extend(set.closed_port.map(|port| {
        format!("# To reach a port that is not published: hive forward {full_name} {port}\n")
    }));
    text.extend(
        set.ports
            .as_ref()
            .map(|ports| format!("ports: {}\n", list(ports))),
    );
    if !set.environment.is_empty() {
        text += "environment:\n";
        text.extend(
            (set.environment.iter())
                .map(|(name, text)| format!("  {}: {}\n", scalar(name), value(text))),
        );
    }
    if set.always_restarts {
        text += "restart_config: {condition: any}\n";
    }
    match service
        .database
        .map(|database| dump(database, &service.environment.keys().cloned().collect()))
    {
        Some(Some(dump)) => text += &format!("{dump}\n"),
        Some(None) => {
            text += "# Its variables have no login, so only its volume is backed up.\nbackup_scripts: []\n"
        }
        None => {}
    }
    text
}
