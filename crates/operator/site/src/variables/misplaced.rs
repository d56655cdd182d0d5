//! Warns of `hive_` settings that are misspelled, or defined where nothing reads them.

use std::collections::BTreeSet;

use super::layers::{GROUPS, Scope};
use super::world::World;
use super::{host_settings, without_effect};
use crate::service::{ATTRIBUTE_VARIABLES, DEFINITION_ATTRIBUTES, https};
use crate::yaml::report::Report;
use crate::yaml::spelling;
use crate::{Host, Stage};

/// Settings of a whole stage, which are read from its first swarm node.
const OF_FIRST_NODE: &str = "alerts backup_ignore backup_keep backup_max_megabytes backup_restic backup_schedule \
    backup_site_exclude backup_volume_archives \
    backup_volumes docker_login_user ext_repositories http_proxy http_proxy_port log_max_megabytes network_attachable \
    nfs_options nfs_server pip_index_url pip_trusted_host proxy registry_backup_cleanup_days_before registry_port \
    registry_gc registry_keep_tags \
    syslog_port tls_logging volume_backup_cleanup_days_before zabbix zabbix_backup_cleanup_days_before";
/// Settings of a cloud, which are read from the group `mother`, or else from the first host.
const OF_CLOUD: &str = "aws_efs_backup aws_key_name azure_resource_group ec2_group_rules firewall_name gcp_capacity_gb \
    gcp_nfs_options gcp_ssh_source_range openstack_cloud openstack_external_network openstack_nameservers \
    openstack_virtual_ips openstack_volume_type osdisk_device vpc_name";
/// Settings that each host has for itself.
const OF_HOST: &str = "auxiliary_networks ca_certificates cpus disk_size docker_api instance_type internal_net_addr internal_net_cidr \
    internal_net_if memory_size mirrored_disk_devices mirrored_disk_size no_mirrored_device published_ip swarm_mode";
/// Other variables that hive sets or that roles read.
const OTHERS: &str = "context_dir default_network destroy email halt home_dir limit name no_format phase playbooks_dir \
    provider registry registry_fqdn root_dir stage temp_dir test vagrant_proxy verbose";

/// Whose variables a setting is read from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    FirstNode,
    Cloud,
    /// The service `hive-proxy`.
    Proxy,
    /// Any host. Different values of those that must be the same everywhere have a warning of their own.
    Host,
}

fn settings() -> impl Iterator<Item = (&'static str, Reader)> {
    let lists = [
        (OF_FIRST_NODE, Reader::FirstNode),
        (OF_CLOUD, Reader::Cloud),
        (OF_HOST, Reader::Host),
        ("https", Reader::Proxy),
    ];
    let own = lists
        .into_iter()
        .flat_map(|(names, reader)| names.split(' ').map(move |name| (name, reader)));
    let shared = host_settings::VARIABLES
        .iter()
        .filter_map(|name| name.strip_prefix("hive_"));
    own.chain(shared.map(|name| (name, Reader::Host)))
}

pub(crate) fn warn<'s>(
    world: &World,
    stages: impl Iterator<Item = &'s Stage>,
    report: &mut Report<'_>,
) {
    let stages = Vec::from_iter(stages);
    let used = used_in_templates(world);
    let given = world
        .inventory
        .members
        .values()
        .flat_map(|member| &member.given);
    let given = given.chain(world.inventory.of_groups.values().flatten());
    let mut others = BTreeSet::from_iter(given.map(|entry| entry.key.as_str()));
    others.extend(without_effect::VARIABLES.iter().map(|(name, _)| *name));
    for (scope, entries) in world.files.by_scope() {
        for entry in entries {
            let (key, is_used) = (entry.key.as_str(), used.contains(entry.key.as_str()));
            let known = settings().find(|(name, _)| key.strip_prefix("hive_") == Some(name));
            let finding = match known {
                // Existing sites may have a variable of this name.
                Some((_, Reader::Proxy)) if is_used => None,
                Some((_, Reader::Proxy)) => unread_by_proxy(world, scope),
                Some((_, reader)) => unread(world, &stages, scope, reader, is_used),
                None if is_used => None,
                None if only_in_definition(key).is_some() => only_in_definition(key),
                None if others.contains(key) => None,
                None => meant(key)
                    .map(|name| {
                        (
                            "there is no such setting".into(),
                            format!("did you mean `hive_{name}`?"),
                        )
                    })
                    .or_else(|| unknown_backup_setting(key)),
            };
            if let Some((cause, help)) = finding {
                report.warn(entry.place, format!("`{key}` is ignored: {cause}"), help);
            }
        }
    }
}

/// An ignored backup setting shows only when a backup is needed, so any name with this prefix is reported.
fn unknown_backup_setting(key: &str) -> Option<(String, String)> {
    let word = key.strip_prefix("hive_")?;
    let is_about_backups = word
        .split('_')
        .any(|part| matches!(part, "backup" | "backups" | "restic"));
    (is_about_backups && !word.starts_with("safe_") && !ATTRIBUTE_VARIABLES.contains(&word)).then(
        || {
            let names = settings()
                .filter(|(name, reader)| name.contains("backup") && *reader == Reader::FirstNode);
            let names = Vec::from_iter(names.map(|(name, _)| format!("`hive_{name}`")));
            (
                "there is no such setting".into(),
                format!("the backup settings are {}", names.join(", ")),
            )
        },
    )
}

/// If `key` is named after an attribute that no variable can set, why it has no effect and what to do.
fn only_in_definition(key: &str) -> Option<(String, String)> {
    let name = key.strip_prefix("hive_")?;
    DEFINITION_ATTRIBUTES.contains(&name).then(|| {
        (
            format!("only a service's definition can set `{name}`"),
            format!("move it there, or write `{name}: \"{{{{ {key} }}}}\"` there"),
        )
    })
}

/// Why the HTTPS proxy does not see a variable of this scope, and what to do.
fn unread_by_proxy(world: &World, scope: Scope<'_>) -> Option<(String, String)> {
    let is_read = match scope {
        Scope::Group(group) => group == "all" || world.groups_of(https::SERVICE).contains(group),
        Scope::Host(host) => host == https::SERVICE,
    };
    (!is_read || !world.inventory.members.contains_key(https::SERVICE)).then(|| {
        (
            "no HTTPS proxy reads this file".into(),
            "give a service a `domain`, and put the setting in `group_vars/STAGE.yml`".into(),
        )
    })
}

/// The names that occur in templates. Such a variable may be the operator's own.
fn used_in_templates(world: &World) -> BTreeSet<&str> {
    let lines = world.sources.iter().flat_map(|source| source.text.lines());
    lines
        .filter_map(|line| Some(line.split_once("{{").or_else(|| line.split_once("{%"))?.1))
        .flat_map(|template| template.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'))
        .filter(|word| word.starts_with("hive_"))
        .collect()
}

/// The setting, without its prefix, that `key` is probably meant to be.
fn meant(key: &str) -> Option<&'static str> {
    let folded = key.to_lowercase().replace('-', "_");
    let word = folded.strip_prefix("hive_")?;
    if word.len() > 64 || word.starts_with("safe_") || OTHERS.split(' ').any(|other| other == word)
    {
        return None;
    }
    let names = settings()
        .map(|(name, _)| name)
        .chain(ATTRIBUTE_VARIABLES.iter().copied());
    let distances = names.map(|name| (strsim::osa_distance(word, name), name));
    let slip = distances
        .min()
        .filter(|(distance, _)| *distance <= (word.len() / 5).clamp(1, 3));
    // `hive_restic` or `hive_restic_backup`, for example.
    let has_words = |name: &&str| {
        word.split('_')
            .all(|part| name.split('_').any(|own| own == part))
    };
    let partial = || {
        let mut names = settings().map(|(name, _)| name).filter(has_words);
        names
            .next()
            .filter(|_| names.next().is_none() && word.len() > 5)
    };
    let name = slip.map(|(_, name)| name).or_else(partial);
    name.filter(|name| key.strip_prefix("hive_") != Some(name))
}

/// Why a setting in the file of `scope` has no effect, and where it belongs.
fn unread(
    world: &World,
    stages: &[&Stage],
    scope: Scope<'_>,
    reader: Reader,
    is_used: bool,
) -> Option<(String, String)> {
    let covers = |host: &str| match scope {
        Scope::Group(group) => group == "all" || world.groups_of(host).contains(group),
        Scope::Host(name) => name == host,
    };
    let everywhere = "set it in inventory/group_vars/all.yml".to_owned();
    let mut has_hosts = false;
    for stage in stages {
        let hosts = stage.hosts();
        let is_for_mother = reader == Reader::Cloud && covers(&stage.mother());
        if !is_for_mother && !hosts.iter().any(|host| covers(&host.name)) {
            continue;
        }
        has_hosts = true;
        let first = match reader {
            Reader::FirstNode => hosts.iter().find(|host| host.is_first_hive()),
            Reader::Cloud if !is_for_mother => hosts.first(),
            _ => None,
        };
        if first.is_some_and(|first| !covers(&first.name)) {
            let cause = format!(
                "it applies to all of stage {}, and cannot be set for single hosts",
                stage.name
            );
            return Some((
                cause,
                format!("{everywhere} or inventory/group_vars/{}.yml", stage.name),
            ));
        }
    }
    let hosts = || {
        stages
            .iter()
            .flat_map(|stage| stage.hosts())
            .map(|host: &Host| host.name.as_str())
    };
    match scope {
        _ if has_hosts => None,
        // The file of a stage or host that is yet to come, or that was retired.
        Scope::Group(group)
            if crate::StageName::from_name(group).is_some() || group == "repository" =>
        {
            None
        }
        Scope::Host(name) if !world.inventory.members.contains_key(name) => {
            let short = name.split('.').next();
            let same = hosts().find(|host| host.split('.').next() == short);
            let is_numbered =
                name.contains('.') && short.is_some_and(|short| short.contains("hive"));
            let host = same.or_else(|| spelling::nearest(name, hosts()).filter(|_| !is_numbered));
            let help = host.map(|host| format!("name the file inventory/host_vars/{host}.yml"));
            let help = help.or((!is_numbered).then_some(everywhere))?;
            Some((format!("there is no host `{name}`"), help))
        }
        // A misspelled group has a warning of its own.
        Scope::Group(group) if !GROUPS.contains(&group) => {
            spelling::nearest(group, GROUPS.iter().copied())
                .is_none()
                .then(|| (format!("there is no group `{group}`"), everywhere))
        }
        _ if is_used => None,
        Scope::Group(name) | Scope::Host(name) => Some((
            format!("it is a setting of hosts, and `{name}` has none"),
            everywhere,
        )),
    }
}
