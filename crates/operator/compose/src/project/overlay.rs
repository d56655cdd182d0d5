//! Completes the site's specification of a stack's services with that of the Compose files.

use std::collections::HashMap;

use bollard::models::{ServiceSpec, TaskSpec, TaskSpecContainerSpec};
use hive_deploy::desired::{Content, Desired, DesiredMaterial};
use hive_site::stacks::Stack;

use crate::stack::scoped;

/// Takes from `$base` the fields that `$own` does not set.
macro_rules! inherit {
    ($own:ident, $base:ident: $($field:ident)+) => {{ $($own.$field = $own.$field.take().or($base.$field);)+ }};
}

/// Adds `base`, the result of [`super::desired`], to the site's objects.
pub fn overlay(site: &mut Desired, stack: &Stack, mut base: Desired) {
    // An external secret may be one that the site defines.
    for secret in &site.secrets {
        let refers =
            |own: &DesiredMaterial| own.content == Content::External && own.name == secret.source;
        if base.secrets.iter().any(refers) {
            base.replace_external_secret(&secret.source, secret.clone());
        }
    }
    for (all, materials) in [
        (&mut site.secrets, base.secrets),
        (&mut site.configs, base.configs),
    ] {
        for mut material in materials {
            if material.content == Content::External {
                material.source = scoped(&stack.name, &material.source);
            }
            material
                .labels
                .insert(base.owner.label.clone(), base.owner.value.clone());
            if all.iter().all(|other| other.name != material.name) {
                all.push(material);
            }
        }
    }
    for mut network in base.networks {
        let labels = network.request.labels.get_or_insert_default();
        labels.insert(site.owner.label.clone(), site.owner.value.clone());
        if site
            .networks
            .iter()
            .all(|other| other.request.name != network.request.name)
        {
            site.networks.push(network);
        }
    }
    for service in base.services {
        let sets = |attribute: &str| stack.sets(&service.name[stack.name.len() + 1..], attribute);
        if let Some(own) = site
            .services
            .iter_mut()
            .find(|own| own.name == service.name)
        {
            spec(&mut own.spec, service.spec, &sets);
        }
    }
}

fn spec(own: &mut ServiceSpec, base: ServiceSpec, sets: &dyn Fn(&str) -> bool) {
    map(&mut own.labels, base.labels);
    if let Some(job) = base
        .mode
        .filter(|mode| mode.replicated.is_none() && mode.global.is_none())
    {
        own.mode = Some(job);
    }
    nested(
        &mut own.update_config,
        base.update_config,
        |own, base| inherit!(own, base: delay monitor max_failure_ratio),
    );
    nested(
        &mut own.rollback_config,
        base.rollback_config,
        |own, base| inherit!(own, base: delay failure_action monitor max_failure_ratio),
    );
    nested(&mut own.task_template, base.task_template, |own, base| {
        task(own, base, sets)
    });
}

fn task(own: &mut TaskSpec, base: TaskSpec, sets: &dyn Fn(&str) -> bool) {
    if base.log_driver.is_some() && !sets("logging") {
        own.log_driver = base.log_driver;
    }
    list(&mut own.networks, base.networks, |network| {
        network.target.clone()
    });
    nested(
        &mut own.restart_policy,
        base.restart_policy,
        |own, base| inherit!(own, base: condition delay max_attempts window),
    );
    nested(&mut own.placement, base.placement, |own, base| {
        list(&mut own.constraints, base.constraints, Clone::clone);
        inherit!(own, base: preferences max_replicas platforms);
    });
    nested(&mut own.resources, base.resources, |own, base| {
        nested(
            &mut own.limits,
            base.limits,
            |own, base| inherit!(own, base: nano_cpus memory_bytes pids),
        );
        nested(
            &mut own.reservations,
            base.reservations,
            |own, base| inherit!(own, base: nano_cpus memory_bytes generic_resources),
        );
    });
    nested(&mut own.container_spec, base.container_spec, |own, base| {
        container(own, base, sets)
    });
}

fn container(
    own: &mut TaskSpecContainerSpec,
    base: TaskSpecContainerSpec,
    sets: &dyn Fn(&str) -> bool,
) {
    own.hostname = base.hostname;
    if base.stop_grace_period.is_some() && !sets("stop_grace_period") {
        own.stop_grace_period = base.stop_grace_period;
    }
    if !sets("read_only") {
        inherit!(own, base: read_only);
    }
    inherit!(own, base: labels command args dir user groups privileges tty open_stdin stop_signal init oom_score_adj);
    // The inventory has no place for the options of a mount.
    for mount in own.mounts.iter_mut().flatten() {
        let mut originals = base.mounts.iter().flatten();
        if let Some(original) = originals
            .find(|other| (&other.source, &other.target) == (&mount.source, &mount.target))
            .cloned()
        {
            inherit!(mount, original: volume_options bind_options tmpfs_options);
        }
    }
    list(&mut own.mounts, base.mounts, |mount| mount.target.clone());
    list(&mut own.env, base.env, |line| {
        line.split('=').next().map(str::to_owned)
    });
    list(&mut own.hosts, base.hosts, |line| {
        line.split(' ').nth(1).map(str::to_owned)
    });
    list(&mut own.secrets, base.secrets, |grant| {
        grant.file.as_ref()?.name.clone()
    });
    list(&mut own.configs, base.configs, |grant| {
        grant.file.as_ref()?.name.clone()
    });
    list(&mut own.capability_add, base.capability_add, Clone::clone);
    list(&mut own.capability_drop, base.capability_drop, Clone::clone);
    list(&mut own.ulimits, base.ulimits, |limit| limit.name.clone());
    map(&mut own.sysctls, base.sysctls);
    nested(
        &mut own.dns_config,
        base.dns_config,
        |own, base| inherit!(own, base: nameservers search options),
    );
    nested(
        &mut own.health_check,
        base.health_check,
        |own, base| inherit!(own, base: test interval timeout retries start_period start_interval),
    );
}

fn nested<T>(own: &mut Option<T>, base: Option<T>, merge: impl FnOnce(&mut T, T)) {
    match (own.as_mut(), base) {
        (Some(own), Some(base)) => merge(own, base),
        (None, base) => *own = base,
        (Some(_), None) => {}
    }
}

/// Prepends the items of `base` that `own` does not replace.
fn list<T, K: PartialEq>(own: &mut Option<Vec<T>>, base: Option<Vec<T>>, key: fn(&T) -> K) {
    nested(own, base, |own, mut base| {
        base.retain(|item| own.iter().all(|other| key(other) != key(item)));
        own.splice(..0, base);
    });
}

fn map(own: &mut Option<HashMap<String, String>>, base: Option<HashMap<String, String>>) {
    nested(own, base, |own, base| {
        *own = base.into_iter().chain(own.drain()).collect()
    });
}
