//! A service of the files as docker is told of it: every attribute.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bollard::models::{
    EndpointPortConfig, EndpointPortConfigProtocolEnum, EndpointPortConfigPublishModeEnum,
    EndpointSpec, EndpointSpecModeEnum, GenericResourcesInner,
    GenericResourcesInnerDiscreteResourceSpec, HealthConfig, Limit, Mount as MountSpec,
    MountBindOptions, MountTmpfsOptions, MountType, MountVolumeOptions,
    MountVolumeOptionsDriverConfig, NetworkAttachmentConfig, ResourceObject, ResourcesUlimits,
    ServiceSpec, ServiceSpecMode, ServiceSpecModeReplicated, ServiceSpecModeReplicatedJob,
    ServiceSpecRollbackConfig, ServiceSpecRollbackConfigFailureActionEnum,
    ServiceSpecRollbackConfigOrderEnum, ServiceSpecUpdateConfig,
    ServiceSpecUpdateConfigFailureActionEnum, ServiceSpecUpdateConfigOrderEnum, TaskSpec,
    TaskSpecContainerSpec, TaskSpecContainerSpecDnsConfig, TaskSpecContainerSpecPrivileges,
    TaskSpecContainerSpecPrivilegesAppArmor as AppArmor,
    TaskSpecContainerSpecPrivilegesAppArmorModeEnum as AppArmorMode,
    TaskSpecContainerSpecPrivilegesSeccomp as Seccomp,
    TaskSpecContainerSpecPrivilegesSeccompModeEnum as SeccompMode, TaskSpecLogDriver,
    TaskSpecPlacement, TaskSpecPlacementPreferences, TaskSpecPlacementSpread, TaskSpecResources,
    TaskSpecRestartPolicy, TaskSpecRestartPolicyConditionEnum,
};
use hive_site::service::model::{
    EndpointMode, FailureAction, Healthcheck, Mode, Mount, MountKind, Placement, Port, Privileges,
    Protocol, PublishMode, Restart, RestartCondition, Rollout, Service, UpdateOrder, Volume,
    VolumeKind,
};

use super::Error;
use super::material::Names;
use crate::desired::{DesiredService, Owner};
use crate::failover;

/// Maps one service.
pub fn map(
    service: &Service,
    volumes: &BTreeMap<String, Volume>,
    names: &Names,
    owner: &Owner,
) -> Result<DesiredService, Error> {
    let mut labels = strings(&service.labels);
    labels.insert(owner.label.clone(), owner.value.clone());
    let spec = ServiceSpec {
        name: Some(service.name.clone()),
        labels: Some(labels),
        task_template: Some(TaskSpec {
            container_spec: Some(container(service, volumes, names)?),
            resources: resources(service),
            restart_policy: service.restart.as_ref().map(restart),
            placement: placement(&service.placement),
            networks: list(service.networks.iter().map(|name| NetworkAttachmentConfig {
                target: Some(name.clone()),
                aliases: service.network_aliases.get(name).cloned(),
                driver_opts: service.network_options.get(name).and_then(some_strings),
            })),
            log_driver: service.logging.as_ref().map(|logging| TaskSpecLogDriver {
                name: Some(logging.driver.clone()).filter(|name| !name.is_empty()),
                options: some_strings(&logging.options),
            }),
            ..Default::default()
        }),
        mode: Some(mode(service.mode)),
        update_config: service.update.as_ref().map(update),
        rollback_config: service.rollback.as_ref().map(rollback),
        networks: None,
        endpoint_spec: Some(EndpointSpec {
            mode: Some(match service.endpoint_mode {
                EndpointMode::Vip => EndpointSpecModeEnum::VIP,
                EndpointMode::Dnsrr => EndpointSpecModeEnum::DNSRR,
            }),
            ports: list(service.ports.iter().map(port)),
        }),
    };
    Ok(DesiredService {
        name: service.name.clone(),
        spec,
        keep_replicas: service.mode == Mode::Replicated(None),
    })
}

fn mode(mode: Mode) -> ServiceSpecMode {
    let mut spec = ServiceSpecMode::default();
    match mode {
        Mode::Replicated(count) => {
            let replicas = Some(number(count.unwrap_or(1)));
            spec.replicated = Some(ServiceSpecModeReplicated { replicas });
        }
        Mode::Global => spec.global = Some(HashMap::new()),
        Mode::ReplicatedJob(count) => {
            spec.replicated_job = Some(ServiceSpecModeReplicatedJob {
                max_concurrent: Some(number(count)),
                total_completions: Some(number(count)),
            });
        }
        Mode::GlobalJob => spec.global_job = Some(HashMap::new()),
    }
    spec
}

fn container(
    service: &Service,
    volumes: &BTreeMap<String, Volume>,
    names: &Names,
) -> Result<TaskSpecContainerSpec, Error> {
    let dns = &service.dns;
    let set = service.environment.iter();
    let mut env = BTreeMap::from_iter(set.map(|(name, value)| (name, format!("{name}={value}"))));
    env.extend(
        service
            .unset_environment
            .iter()
            .map(|name| (name, name.clone())),
    );
    let hosts = service.hosts.iter();
    Ok(TaskSpecContainerSpec {
        image: Some(service.image.reference().to_owned()),
        command: service.entrypoint.clone(),
        args: service.command.clone(),
        labels: some_strings(&service.container_labels),
        hostname: service.hostname.clone(),
        env: list(env.into_values()),
        groups: list(service.groups.iter().cloned()),
        oom_score_adj: service.oom_score_adj,
        tty: service.tty.then_some(true),
        open_stdin: service.open_stdin.then_some(true),
        stop_signal: service.stop_signal.clone(),
        dir: service.working_dir.clone(),
        user: service.user.clone(),
        read_only: service.read_only.then_some(true),
        mounts: list(service.mounts.iter().map(|one| mount(one, volumes))),
        stop_grace_period: service.stop_grace_period.map(nanoseconds),
        health_check: (service.healthcheck.as_ref()).map(|check| health(check, service)),
        hosts: list(hosts.map(|(name, address)| format!("{address} {name}"))),
        dns_config: (*dns != Default::default()).then(|| TaskSpecContainerSpecDnsConfig {
            nameservers: list(dns.servers.iter().cloned()),
            search: list(dns.search.iter().cloned()),
            options: list(dns.options.iter().cloned()),
        }),
        secrets: list(names.secrets(&service.name, &service.secrets)?.into_iter()),
        configs: list(names.configs(&service.name, &service.configs)?.into_iter()),
        init: service.init,
        sysctls: some_strings(&service.sysctls),
        capability_add: list(service.cap_add.iter().map(|name| capability(name))),
        capability_drop: list(service.cap_drop.iter().map(|name| capability(name))),
        ulimits: list(
            service
                .ulimits
                .iter()
                .map(|(name, &(soft, hard))| ResourcesUlimits {
                    name: Some(name.clone()),
                    soft: Some(soft),
                    hard: Some(hard),
                }),
        ),
        privileges: privileges(service.privileges),
        ..Default::default()
    })
}

fn privileges(wanted: Privileges) -> Option<TaskSpecContainerSpecPrivileges> {
    (wanted != Privileges::default()).then(|| TaskSpecContainerSpecPrivileges {
        no_new_privileges: wanted.no_new_privileges.then_some(true),
        seccomp: wanted.seccomp_unconfined.then_some(Seccomp {
            mode: Some(SeccompMode::UNCONFINED),
            profile: None,
        }),
        app_armor: wanted.apparmor_unconfined.then_some(AppArmor {
            mode: Some(AppArmorMode::DISABLED),
        }),
        ..Default::default()
    })
}

fn mount(mount: &Mount, volumes: &BTreeMap<String, Volume>) -> MountSpec {
    let options = &mount.options;
    let mut spec = MountSpec {
        target: Some(mount.target.clone()),
        source: (!mount.source.is_empty()).then(|| mount.source.clone()),
        read_only: mount.read_only.then_some(true),
        ..Default::default()
    };
    match mount.kind {
        MountKind::Bind => {
            spec.typ = Some(MountType::BIND);
            spec.bind_options = unless_default(MountBindOptions {
                propagation: options.propagation.as_ref().and_then(|it| it.parse().ok()),
                ..Default::default()
            });
        }
        MountKind::Tmpfs => {
            spec.typ = Some(MountType::TMPFS);
            spec.tmpfs_options = unless_default(MountTmpfsOptions {
                size_bytes: options.size,
                mode: options.mode,
                ..Default::default()
            });
        }
        MountKind::Volume => {
            let declared = volumes.get(&mount.source).and_then(made_by);
            spec.typ = Some(MountType::VOLUME);
            spec.volume_options = unless_default(MountVolumeOptions {
                no_copy: options.no_copy.then_some(true),
                subpath: options.subpath.clone(),
                labels: some_strings(&options.labels).filter(|_| declared.is_none()),
                driver_config: declared.or_else(|| {
                    unless_default(MountVolumeOptionsDriverConfig {
                        name: options.driver.clone(),
                        options: some_strings(&options.driver_options),
                    })
                }),
            });
        }
    }
    spec
}

/// What makes a volume on a host that does not have it: the swarm may start a task on a new host before
/// anybody made the volume there, and docker would put an empty one of its own in its place.
fn made_by(volume: &Volume) -> Option<MountVolumeOptionsDriverConfig> {
    match &volume.kind {
        VolumeKind::Driver { driver, options } if driver != "local" || !options.is_empty() => {
            Some(MountVolumeOptionsDriverConfig {
                name: Some(driver.clone()),
                options: some_strings(options),
            })
        }
        _ => None,
    }
}

fn port(port: &Port) -> EndpointPortConfig {
    EndpointPortConfig {
        name: None,
        protocol: Some(match port.protocol {
            Protocol::Tcp => EndpointPortConfigProtocolEnum::TCP,
            Protocol::Udp => EndpointPortConfigProtocolEnum::UDP,
            Protocol::Sctp => EndpointPortConfigProtocolEnum::SCTP,
        }),
        target_port: Some(port.target.into()),
        published_port: unless_default(port.published.into()),
        publish_mode: Some(match port.mode {
            PublishMode::Ingress => EndpointPortConfigPublishModeEnum::INGRESS,
            PublishMode::Host => EndpointPortConfigPublishModeEnum::HOST,
        }),
    }
}

fn health(check: &Healthcheck, service: &Service) -> HealthConfig {
    HealthConfig {
        test: list(check.test.iter().cloned()),
        interval: check.interval.map(nanoseconds),
        timeout: check.timeout.map(nanoseconds),
        retries: check.retries.map(number),
        // Docker ignores the start interval outside a start period. A Compose file means what it means to Docker.
        start_period: (check.start_period.map(nanoseconds)).or_else(|| {
            let interval = check.interval.map(nanoseconds);
            check
                .start_interval
                .filter(|_| service.stack.is_none())
                .map(|_| failover::start_period(interval))
        }),
        start_interval: check.start_interval.map(nanoseconds),
    }
}

fn restart(restart: &Restart) -> TaskSpecRestartPolicy {
    TaskSpecRestartPolicy {
        condition: restart.condition.map(|condition| match condition {
            RestartCondition::None => TaskSpecRestartPolicyConditionEnum::NONE,
            RestartCondition::OnFailure => TaskSpecRestartPolicyConditionEnum::ON_FAILURE,
            RestartCondition::Any => TaskSpecRestartPolicyConditionEnum::ANY,
        }),
        delay: restart.delay.map(nanoseconds),
        max_attempts: restart.max_attempts.map(number),
        window: restart.window.map(nanoseconds),
    }
}

fn placement(placement: &Placement) -> Option<TaskSpecPlacement> {
    let spread = placement.spread.iter();
    (*placement != Placement::default()).then(|| TaskSpecPlacement {
        constraints: list(placement.constraints.iter().cloned()),
        preferences: list(spread.map(|label| TaskSpecPlacementPreferences {
            spread: Some(TaskSpecPlacementSpread {
                spread_descriptor: Some(label.clone()),
            }),
        })),
        max_replicas: placement.max_replicas_per_node.map(number),
        platforms: None,
    })
}

fn resources(service: &Service) -> Option<TaskSpecResources> {
    let (limits, reservations) = (service.limits, service.reservations);
    let generic = service
        .generic_resources
        .iter()
        .map(|(kind, value)| GenericResourcesInner {
            named_resource_spec: None,
            discrete_resource_spec: Some(GenericResourcesInnerDiscreteResourceSpec {
                kind: Some(kind.clone()),
                value: Some(*value),
            }),
        });
    unless_default(TaskSpecResources {
        limits: unless_default(Limit {
            nano_cpus: limits.nano_cpus,
            memory_bytes: limits.memory,
            pids: limits.pids,
        }),
        reservations: unless_default(ResourceObject {
            nano_cpus: reservations.nano_cpus,
            memory_bytes: reservations.memory,
            generic_resources: list(generic),
        }),
        ..Default::default()
    })
}

fn update(rollout: &Rollout) -> ServiceSpecUpdateConfig {
    ServiceSpecUpdateConfig {
        // Docker reads a missing number as 0, which is all at once; its own command says 1.
        parallelism: Some(number(rollout.parallelism.unwrap_or(1))),
        delay: rollout.delay.map(nanoseconds),
        failure_action: rollout.failure_action.map(|action| match action {
            FailureAction::Pause => ServiceSpecUpdateConfigFailureActionEnum::PAUSE,
            FailureAction::Continue => ServiceSpecUpdateConfigFailureActionEnum::CONTINUE,
            FailureAction::Rollback => ServiceSpecUpdateConfigFailureActionEnum::ROLLBACK,
        }),
        monitor: rollout.monitor.map(nanoseconds),
        max_failure_ratio: rollout.max_failure_ratio,
        order: rollout.order.map(|order| match order {
            UpdateOrder::StopFirst => ServiceSpecUpdateConfigOrderEnum::STOP_FIRST,
            UpdateOrder::StartFirst => ServiceSpecUpdateConfigOrderEnum::START_FIRST,
        }),
    }
}

fn rollback(rollout: &Rollout) -> ServiceSpecRollbackConfig {
    ServiceSpecRollbackConfig {
        parallelism: Some(number(rollout.parallelism.unwrap_or(1))),
        delay: rollout.delay.map(nanoseconds),
        failure_action: rollout.failure_action.map(|action| match action {
            // A rollback that fails is not rolled back again.
            FailureAction::Pause | FailureAction::Rollback => {
                ServiceSpecRollbackConfigFailureActionEnum::PAUSE
            }
            FailureAction::Continue => ServiceSpecRollbackConfigFailureActionEnum::CONTINUE,
        }),
        monitor: rollout.monitor.map(nanoseconds),
        max_failure_ratio: rollout.max_failure_ratio,
        order: rollout.order.map(|order| match order {
            UpdateOrder::StopFirst => ServiceSpecRollbackConfigOrderEnum::STOP_FIRST,
            UpdateOrder::StartFirst => ServiceSpecRollbackConfigOrderEnum::START_FIRST,
        }),
    }
}

/// As docker writes it: `CAP_NET_ADMIN`.
pub fn capability(name: &str) -> String {
    let name = name.to_uppercase();
    match name.as_str() {
        "ALL" => name,
        _ if name.starts_with("CAP_") => name,
        _ => format!("CAP_{name}"),
    }
}

fn strings(map: &BTreeMap<String, String>) -> HashMap<String, String> {
    map.clone().into_iter().collect()
}

fn some_strings(map: &BTreeMap<String, String>) -> Option<HashMap<String, String>> {
    unless_default(strings(map))
}

fn unless_default<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

/// An empty list is left out.
fn list<T>(items: impl Iterator<Item = T>) -> Option<Vec<T>> {
    let items: Vec<T> = items.collect();
    (!items.is_empty()).then_some(items)
}

fn nanoseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

fn number(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
