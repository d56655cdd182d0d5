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
    for mut service in base.services {
        let key = &service.name[stack.name.len() + 1..];
        if let Some(own) = site
            .services
            .iter_mut()
            .find(|own| own.name == service.name)
        {
            if let (Some(own), Some(file)) =
                (&mut own.spec.task_template, &mut service.spec.task_template)
            {
                yield_defaults(own, file, |attribute| stack.sets(key, attribute));
            }
            spec(&mut own.spec, service.spec);
            names::complete(&mut own.spec, &stack.name, key);
        }
    }
}

/// Exchanges the values of the attributes that the site does not set for this service. Its own value is then only a
/// default, from `group_vars` or from hive, and the file's precedes it in the merge.
fn yield_defaults(own: &mut TaskSpec, file: &mut TaskSpec, sets: impl Fn(&str) -> bool) {
    macro_rules! exchange {
        ($own:expr, $file:expr; $($attribute:literal: $field:ident),+) => {
            $(if !sets($attribute) && $file.$field.is_some() {
                std::mem::swap(&mut $own.$field, &mut $file.$field);
            })+
        };
    }
    exchange!(own, file; "logging": log_driver, "restart_config": restart_policy);
    if let (Some(own), Some(file)) = (&mut own.resources, &mut file.resources) {
        exchange!(own, file; "reservations": reservations);
        if let (Some(own), Some(file)) = (&mut own.limits, &mut file.limits) {
            exchange!(own, file; "cpu_limit": nano_cpus, "mem_limit": memory_bytes);
        }
    }
    if let (Some(own), Some(file)) = (&mut own.container_spec, &mut file.container_spec) {
        exchange!(own, file;
            "command": args, "entrypoint": command, "environment": env, "user": user, "working_dir": dir,
            "init": init, "read_only": read_only, "stop_grace_period": stop_grace_period, "sysctls": sysctls,
            "ulimits": ulimits, "dns": dns_config, "hosts": hosts, "secrets": secrets, "configs": configs
        );
        let is_disabled = |check: &HealthConfig| check.test.iter().flatten().eq(["NONE"]);
        if !sets("healthcheck") && file.health_check.as_ref().is_some_and(is_disabled) {
            own.health_check = None;
        }
    }
}

fn spec(own: &mut ServiceSpec, file: ServiceSpec) {
    merge!(own, file, ServiceSpec {
        name, networks;
        labels: map(),
        task_template: nested(task),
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

fn task(own: &mut TaskSpec, file: TaskSpec) {
    merge!(own, file, TaskSpec {
        plugin_spec, network_attachment_spec, force_update, runtime, log_driver;
        container_spec: nested(container),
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

fn container(own: &mut TaskSpecContainerSpec, file: TaskSpecContainerSpec) {
    // The inventory's default. `names` chooses another.
    own.hostname = None;
    merge!(own, file, TaskSpecContainerSpec {
        image, command, args, hostname, dir, user, groups, tty, open_stdin, stop_signal, oom_score_adj, isolation, init,
        read_only, stop_grace_period;
        labels: map(),
        sysctls: map(),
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
    *own = job.or(own.take());
}

/// The site's value was derived from the file's, and the site may have removed it.
fn from_attributes<T>(_own: &mut Option<T>, _file: Option<T>) {}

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
