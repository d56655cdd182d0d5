//! Combines a service of a Compose file with the site's attributes for it.
//!
//! What the site sets for this service precedes the file, and the file precedes the defaults of groups and of hive.

use std::collections::BTreeMap;

use super::model::{
    Dns, Healthcheck, Mode, Mount, Placement, Resources, Restart, Rollout, Service,
};
use super::ports::Wanted;
use crate::stacks::{ONE_SHOT_LABEL, START_PERIOD};
use crate::yaml::report::Place;

/// Whether the file's value of an attribute leaves no room for the default of a group.
pub(super) fn decides(file: &Service, attribute: &str) -> bool {
    match attribute {
        "image" | "labels" | "networks" | "endpoint_mode" => true,
        "mode" => file.mode == Mode::Global,
        "replicas" => matches!(file.mode, Mode::Replicated(_)),
        "healthcheck" => file.healthcheck.is_some(),
        "placement" => file.placement != Placement::default(),
        "update_config" => file.update.is_some(),
        "rollback_config" => file.rollback.is_some(),
        _ => false,
    }
}

/// The file's ports. Those without a published number get one from the site.
pub(super) fn ports(file: &Service, place: Place) -> impl Iterator<Item = Wanted> {
    file.ports.iter().map(move |port| Wanted {
        published: Some(port.published).filter(|number| *number != 0),
        target: port.target,
        protocol: port.protocol,
        mode: port.mode,
        place,
    })
}

/// `sets` is true for the attributes that the site sets for this service. A new field fails to compile without a rule.
pub(super) fn merge(file: Service, site: Service, sets: impl Fn(&str) -> bool) -> Service {
    // The value that takes precedence comes first.
    macro_rules! ordered {
        ($attribute:literal, $($field:ident).+) => {
            match sets($attribute) {
                true => (site.$($field).+, file.$($field).+),
                false => (file.$($field).+, site.$($field).+),
            }
        };
    }
    let is_in_site = |network: &String| site.networks.contains(network);
    let (mut network_aliases, mut network_options) = (file.network_aliases, file.network_options);
    network_aliases.retain(|network, _| !is_in_site(network));
    network_options.retain(|network, _| !is_in_site(network));
    let mut unset_environment = file.unset_environment;
    let mut environment = union(ordered!("environment", environment));
    match sets("environment") {
        true => unset_environment.retain(|name| !environment.contains_key(name)),
        false => environment.retain(|name, _| !unset_environment.contains(name)),
    }
    let is_one_shot = site.labels.contains_key(ONE_SHOT_LABEL);
    Service {
        // The site's reading has started from the file's value, or the file has none.
        name: site.name,
        defined: site.defined,
        available_on: site.available_on,
        image: site.image,
        labels: site.labels,
        mode: site.mode,
        endpoint_mode: site.endpoint_mode,
        ports: site.ports,
        standalone: site.standalone,
        backup_scripts: site.backup_scripts,
        initialize_roles: site.initialize_roles,
        monitor_error: site.monitor_error,
        ignore_error: site.ignore_error,

        // The inventory has no attribute for these.
        stack: file.stack,
        hostname: file.hostname,
        container_labels: file.container_labels,
        stop_signal: file.stop_signal,
        groups: file.groups,
        privileges: file.privileges,
        tty: file.tty,
        open_stdin: file.open_stdin,
        oom_score_adj: file.oom_score_adj,
        generic_resources: file.generic_resources,

        command: first(ordered!("command", command)),
        entrypoint: first(ordered!("entrypoint", entrypoint)),
        user: first(ordered!("user", user)),
        working_dir: first(ordered!("working_dir", working_dir)),
        init: first(ordered!("init", init)),
        logging: first(ordered!("logging", logging)),
        stop_grace_period: first(ordered!("stop_grace_period", stop_grace_period)),
        read_only: site.read_only || (file.read_only && !sets("read_only")),
        environment,
        unset_environment,
        sysctls: union(ordered!("sysctls", sysctls)),
        ulimits: union(ordered!("ulimits", ulimits)),
        hosts: list(ordered!("hosts", hosts), |(name, _)| name),
        secrets: list(ordered!("secrets", secrets), |grant| &grant.target),
        configs: list(ordered!("configs", configs), |grant| &grant.target),
        cap_add: list((site.cap_add, file.cap_add), |name| name),
        cap_drop: list((site.cap_drop, file.cap_drop), |name| name),
        mounts: mounts(site.mounts, file.mounts),
        network_aliases: union((site.network_aliases, network_aliases)),
        network_options,
        networks: list((site.networks, file.networks), |name| name),
        dns: Dns {
            servers: first_list(ordered!("dns", dns.servers)),
            search: file.dns.search,
            options: file.dns.options,
        },
        limits: Resources {
            nano_cpus: first(ordered!("cpu_limit", limits.nano_cpus)),
            memory: first(ordered!("mem_limit", limits.memory)),
            pids: file.limits.pids,
        },
        reservations: Resources {
            nano_cpus: first(ordered!("reservations", reservations.nano_cpus)),
            memory: first(ordered!("reservations", reservations.memory)),
            pids: None,
        },
        placement: Placement {
            constraints: list(
                (site.placement.constraints, file.placement.constraints),
                |text| text,
            ),
            spread: first_list((site.placement.spread, file.placement.spread)),
            max_replicas_per_node: (site.placement.max_replicas_per_node)
                .or(file.placement.max_replicas_per_node),
        },
        restart: nested(ordered!("restart_config", restart), |own, other| Restart {
            condition: own.condition.or(other.condition),
            delay: own.delay.or(other.delay),
            max_attempts: own.max_attempts.or(other.max_attempts),
            window: own.window.or(other.window),
        }),
        update: nested((site.update, file.update), rollout),
        rollback: nested((site.rollback, file.rollback), rollout),
        healthcheck: healthcheck(site.healthcheck, file.healthcheck, is_one_shot),
    }
}

/// The file's start period can only lengthen the default. One that the site sets is taken as it is.
fn healthcheck(
    site: Option<Healthcheck>,
    mut file: Option<Healthcheck>,
    is_one_shot: bool,
) -> Option<Healthcheck> {
    let is_disabled = site.as_ref().is_some_and(|check| check.test == ["NONE"]);
    if let Some(file) = file.as_mut().filter(|_| !is_one_shot && !is_disabled) {
        file.start_period = file.start_period.map(|period| period.max(START_PERIOD));
    }
    nested((site, file), |own, other| Healthcheck {
        test: first_list((own.test, other.test)),
        interval: own.interval.or(other.interval),
        timeout: own.timeout.or(other.timeout),
        retries: own.retries.or(other.retries),
        start_period: own.start_period.or(other.start_period),
        start_interval: own.start_interval.or(other.start_interval),
    })
}

/// Gives a stack's service the default start period. Without a test, Docker applies it to the image's check.
pub(super) fn extend_start_period(service: &mut Service) {
    if service.stack.is_some() && !service.labels.contains_key(ONE_SHOT_LABEL) {
        let check = service.healthcheck.get_or_insert_default();
        if check.test != ["NONE"] {
            check.start_period.get_or_insert(START_PERIOD);
        }
    }
}

fn rollout(own: Rollout, other: Rollout) -> Rollout {
    Rollout {
        parallelism: own.parallelism.or(other.parallelism),
        delay: own.delay.or(other.delay),
        failure_action: own.failure_action.or(other.failure_action),
        monitor: own.monitor.or(other.monitor),
        max_failure_ratio: own.max_failure_ratio.or(other.max_failure_ratio),
        order: own.order.or(other.order),
    }
}

/// A mount that the site repeats keeps the file's options, for which the inventory has no place.
fn mounts(mut site: Vec<Mount>, file: Vec<Mount>) -> Vec<Mount> {
    for own in &mut site {
        let is_same = |other: &&Mount| other.source == own.source && other.target == own.target;
        if let Some(same) = file.iter().find(is_same) {
            own.options = same.options.clone();
        }
    }
    list((site, file), |mount| &mount.target)
}

fn first<T>((own, other): (Option<T>, Option<T>)) -> Option<T> {
    own.or(other)
}

fn first_list<T>((own, other): (Vec<T>, Vec<T>)) -> Vec<T> {
    if own.is_empty() { other } else { own }
}

fn nested<T>(values: (Option<T>, Option<T>), merge: impl FnOnce(T, T) -> T) -> Option<T> {
    match values {
        (Some(own), Some(other)) => Some(merge(own, other)),
        values => first(values),
    }
}

fn union<T>((own, mut other): (BTreeMap<String, T>, BTreeMap<String, T>)) -> BTreeMap<String, T> {
    other.extend(own);
    other
}

/// The items of `other` that `own` does not replace, and then `own`.
fn list<T>((own, mut other): (Vec<T>, Vec<T>), key: fn(&T) -> &String) -> Vec<T> {
    other.retain(|item| own.iter().all(|it| key(it) != key(item)));
    other.extend(own);
    other
}
