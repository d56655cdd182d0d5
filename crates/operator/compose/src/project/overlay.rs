//! Completes the site's specification of a stack's services with that of the Compose files.

use std::collections::HashMap;

use bollard::models::{
    EndpointSpec, HealthConfig, Limit, Mount, ResourceObject, ServiceSpec, ServiceSpecMode,
    ServiceSpecRollbackConfig, ServiceSpecUpdateConfig, TaskSpec, TaskSpecContainerSpec,
    TaskSpecContainerSpecDnsConfig, TaskSpecContainerSpecPrivileges, TaskSpecPlacement,
    TaskSpecResources, TaskSpecRestartPolicy,
};
use hive_deploy::desired::{Content, Desired, DesiredMaterial};
use hive_site::stacks::{START_PERIOD, Stack};

use super::names;
use crate::stack::scoped;

/// Whether the site sets an attribute of the service.
type Sets<'a> = &'a dyn Fn(&str) -> bool;

/// Merges `$file` into `$own`. The fields before the semicolon take the file's value unless the site has one, and each
/// of the others names its rule. A field that is not listed fails to compile.
macro_rules! merge {
    ($own:ident, $file:ident, $type:ident { $($plain:ident),+; $($field:ident: $rule:ident($($argument:expr)?),)* }) => {{
        let $type { $($plain,)+ $($field,)* } = $file;
        $($own.$plain = $own.$plain.take().or($plain);)+
        $($rule(&mut $own.$field, $field $(, $argument)?);)*
    }};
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
        let key = &service.name[stack.name.len() + 1..];
        if let Some(own) = site
            .services
            .iter_mut()
            .find(|own| own.name == service.name)
        {
            spec(&mut own.spec, service.spec, &|attribute| {
                stack.sets(key, attribute)
            });
            names::complete(&mut own.spec, &stack.name, key);
        }
    }
}

fn spec(own: &mut ServiceSpec, file: ServiceSpec, sets: Sets<'_>) {
    merge!(own, file, ServiceSpec {
        name, networks;
        labels: map(),
        task_template: nested(|own, file| task(own, file, sets)),
        mode: job_mode(),
        update_config: nested(|own, file| merge!(own, file, ServiceSpecUpdateConfig {
            parallelism, delay, failure_action, monitor, max_failure_ratio, order;
        })),
        rollback_config: nested(|own, file| merge!(own, file, ServiceSpecRollbackConfig {
            parallelism, delay, failure_action, monitor, max_failure_ratio, order;
        })),
        endpoint_spec: nested(|own, file| merge!(own, file, EndpointSpec {
            mode;
            ports: from_attributes(),
        })),
    });
}

fn task(own: &mut TaskSpec, file: TaskSpec, sets: Sets<'_>) {
    merge!(own, file, TaskSpec {
        plugin_spec, network_attachment_spec, force_update, runtime;
        container_spec: nested(|own, file| container(own, file, sets)),
        log_driver: over_default(sets("logging")),
        networks: list(|network| network.target.clone()),
        restart_policy: nested(|own, file| merge!(own, file, TaskSpecRestartPolicy {
            condition, delay, max_attempts, window;
        })),
        placement: nested(|own, file| merge!(own, file, TaskSpecPlacement {
            preferences, max_replicas, platforms;
            constraints: list(Clone::clone),
        })),
        resources: nested(|own, file| merge!(own, file, TaskSpecResources {
            swap_bytes, memory_swappiness;
            limits: nested(|own, file| merge!(own, file, Limit { nano_cpus, memory_bytes, pids; })),
            reservations: nested(|own, file| merge!(own, file, ResourceObject {
                nano_cpus, memory_bytes, generic_resources;
            })),
        })),
    });
}

fn container(own: &mut TaskSpecContainerSpec, file: TaskSpecContainerSpec, sets: Sets<'_>) {
    // The inventory's default. `names` chooses another.
    own.hostname = None;
    merge!(own, file, TaskSpecContainerSpec {
        image, command, args, hostname, dir, user, groups, tty, open_stdin, stop_signal, oom_score_adj, isolation, init;
        labels: map(),
        sysctls: map(),
        read_only: over_default(sets("read_only")),
        stop_grace_period: over_default(sets("stop_grace_period")),
        mounts: merge_mounts(),
        env: list(|line| line.split('=').next().map(str::to_owned)),
        hosts: list(|line| line.split(' ').nth(1).map(str::to_owned)),
        secrets: list(|grant| grant.file.as_ref()?.name.clone()),
        configs: list(|grant| grant.file.as_ref()?.name.clone()),
        capability_add: list(Clone::clone),
        capability_drop: list(Clone::clone),
        ulimits: list(|limit| limit.name.clone()),
        health_check: nested(merge_checks),
        dns_config: nested(|own, file| merge!(own, file, TaskSpecContainerSpecDnsConfig {
            nameservers, search, options;
        })),
        privileges: nested(|own, file| merge!(own, file, TaskSpecContainerSpecPrivileges {
            credential_spec, se_linux_context, seccomp, app_armor, no_new_privileges;
        })),
    });
}

fn merge_checks(own: &mut HealthConfig, file: HealthConfig) {
    if own.start_period.and_then(|nanos| nanos.try_into().ok()) == Some(START_PERIOD.as_nanos()) {
        let is_disabled = own.test.is_none() && file.test.iter().flatten().eq(["NONE"]);
        own.start_period = own
            .start_period
            .max(file.start_period)
            .filter(|_| !is_disabled);
    }
    merge!(own, file, HealthConfig { test, interval, timeout, retries, start_period, start_interval; });
}

/// The inventory has no place for the options of a mount.
fn merge_mounts(own: &mut Option<Vec<Mount>>, file: Option<Vec<Mount>>) {
    for own in own.iter_mut().flatten() {
        let is_same = |other: &&Mount| (&other.source, &other.target) == (&own.source, &own.target);
        if let Some(file) = file.iter().flatten().find(is_same).cloned() {
            merge!(own, file, Mount {
                target, source, typ, consistency, bind_options, volume_options, image_options, tmpfs_options;
                read_only: from_attributes(),
            });
        }
    }
    list(own, file, |mount| mount.target.clone());
}

/// The inventory knows no job modes.
fn job_mode(own: &mut Option<ServiceSpecMode>, file: Option<ServiceSpecMode>) {
    let job = file.filter(|mode| mode.replicated.is_none() && mode.global.is_none());
    over_default(own, job, false);
}

/// The site's value was derived from the file's, and the site may have removed it.
fn from_attributes<T>(_own: &mut Option<T>, _file: Option<T>) {}

/// The site's value is only a default unless `is_set`.
fn over_default<T>(own: &mut Option<T>, file: Option<T>, is_set: bool) {
    if file.is_some() && !is_set {
        *own = file;
    }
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
