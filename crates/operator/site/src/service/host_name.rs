//! The host name of a stack's service, by which it also finds itself.
//!
//! Swarm publishes a service's names only once a task is healthy, and gives each task a random host name. Docker writes
//! a host name's first label into the container's `/etc/hosts`, but publishes only the whole name, on all its networks.
//! `SERVICE.SLOT.STACK.internal` therefore resolves `SERVICE` from the start, and hides no name of another stack.

use super::model::{Mode, Service, StackMember};
use crate::stacks::ONE_SHOT_LABEL;

/// Linux's limit.
const MAX_LENGTH: usize = 64;
/// The slot of a global service's task is the ID of its node.
const NODE_ID_LENGTH: usize = 25;
const SLOT_LENGTH: usize = 3;

/// Completes a service once it has all its networks.
pub(super) fn complete(service: &mut Service) {
    let Some(StackMember { stack, key, .. }) = &service.stack else {
        return;
    };
    if service.labels.contains_key(ONE_SHOT_LABEL) || service.networks.iter().any(|it| it == "host")
    {
        return;
    }
    let is_global = matches!(service.mode, Mode::Global | Mode::GlobalJob);
    // Only the file's networks have the service's key as an alias.
    let aliases = service.network_aliases.values_mut();
    let mut own_aliases = Vec::from_iter(aliases.filter(|aliases| aliases.contains(key)));
    let has_site_network = own_aliases.len() < service.networks.len();
    let hostname = match service.hostname.take().filter(|name| !name.is_empty()) {
        None => qualified(key, stack, is_global),
        Some(name) if has_site_network && !name.contains('.') => {
            for aliases in own_aliases.iter_mut().filter(|it| !it.contains(&name)) {
                aliases.push(name.clone());
            }
            qualified(&name, stack, is_global)
        }
        Some(name) => name,
    };

    // Its other names cannot lead to its address, but a health check is content with the loopback interface.
    let check = service.healthcheck.as_ref();
    let command = check.map(|check| check.test.join(" ")).unwrap_or_default();
    let names = own_aliases.iter().flat_map(|aliases| aliases.iter());
    for name in names
        .chain([&service.name])
        .filter(|name| connects_to(&command, name))
    {
        if hostname != *name
            && hostname.split('.').next() != Some(name)
            && service.hosts.iter().all(|(known, _)| known != name)
        {
            service.hosts.push((name.clone(), "127.0.0.1".into()));
        }
    }
    service.hostname = Some(hostname);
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
