//! The host name of a service, by which it also finds itself.
//!
//! Swarm publishes a service's names only once a task is healthy, and gives each task a random host name. Docker writes
//! a host name's first label into the container's `/etc/hosts`, but publishes only the whole name, on all its networks.
//! `SERVICE.SLOT.STACK.internal` therefore resolves `SERVICE` from the start, and hides no name of another stack.

use bollard::models::ServiceSpec;
use hive_site::stacks::ONE_SHOT_LABEL;

/// Linux's limit.
const MAX_LENGTH: usize = 64;
/// The slot of a global service's task is the ID of its node.
const NODE_ID_LENGTH: usize = 25;
const SLOT_LENGTH: usize = 3;

/// Completes the merged specification of the service that the file calls `key`.
pub(super) fn complete(spec: &mut ServiceSpec, stack: &str, key: &str) {
    let is_global = spec
        .mode
        .as_ref()
        .is_some_and(|mode| mode.global.is_some() || mode.global_job.is_some());
    let is_one_shot = spec
        .labels
        .iter()
        .any(|labels| labels.contains_key(ONE_SHOT_LABEL));
    let task = spec.task_template.get_or_insert_default();
    let networks = task.networks.as_deref_mut().unwrap_or_default();
    let is_on_host = networks
        .iter()
        .any(|network| network.target.as_deref() == Some("host"));
    let Some(container) = task
        .container_spec
        .as_mut()
        .filter(|_| !is_one_shot && !is_on_host)
    else {
        return;
    };
    // Only the file's networks have the service's key as an alias.
    let is_own = |aliases: &Vec<String>| aliases.iter().any(|alias| alias == key);
    let has_site_network = networks
        .iter()
        .any(|network| !network.aliases.as_ref().is_some_and(is_own));
    let mut own_aliases = Vec::from_iter(
        networks
            .iter_mut()
            .flat_map(|network| &mut network.aliases)
            .filter(|aliases| is_own(aliases)),
    );
    let hostname = match container.hostname.take().filter(|name| !name.is_empty()) {
        None => qualified(key, stack, is_global),
        Some(name) if has_site_network && !name.contains('.') => {
            for aliases in own_aliases
                .iter_mut()
                .filter(|aliases| !aliases.contains(&name))
            {
                aliases.push(name.clone());
            }
            qualified(&name, stack, is_global)
        }
        Some(name) => name,
    };

    // Its other names cannot lead to its address, but a health check is content with the loopback interface.
    let arguments = container
        .health_check
        .iter()
        .flat_map(|check| check.test.iter().flatten());
    let command = Vec::from_iter(arguments.map(String::as_str)).join(" ");
    let names = own_aliases
        .iter()
        .flat_map(|aliases| aliases.iter())
        .chain(&spec.name);
    for name in names.filter(|name| connects_to(&command, name)) {
        let mut known = container
            .hosts
            .iter()
            .flatten()
            .filter_map(|line| line.split(' ').nth(1));
        if hostname != *name
            && hostname.split('.').next() != Some(name)
            && !known.any(|other| other == name)
        {
            container
                .hosts
                .get_or_insert_default()
                .push(format!("127.0.0.1 {name}"));
        }
    }
    container.hostname = Some(hostname);
}

/// Whether a command uses `name` as a host, rather than as that of a user or a database.
fn connects_to(command: &str, name: &str) -> bool {
    const BEFORE: [&str; 7] = ["//", "@", "-h ", "-z ", "host ", "host=", "/dev/tcp/"];
    let is_part = |c: char| c.is_alphanumeric() || "._-".contains(c);
    command.match_indices(name).any(|(at, _)| {
        let (before, after) = (&command[..at], &command[at + name.len()..]);
        let has_port = after
            .strip_prefix(':')
            .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
        !before.ends_with(is_part)
            && !after.starts_with(is_part)
            && (has_port || BEFORE.iter().any(|prefix| before.ends_with(prefix)))
    })
}

fn qualified(name: &str, stack: &str, is_global: bool) -> String {
    let slot = if is_global {
        NODE_ID_LENGTH
    } else {
        SLOT_LENGTH
    };
    match format!("{name}..{stack}.internal").len() + slot <= MAX_LENGTH {
        true => format!("{name}.{{{{.Task.Slot}}}}.{stack}.internal"),
        false => format!("{name}.{stack}").chars().take(MAX_LENGTH).collect(),
    }
}
