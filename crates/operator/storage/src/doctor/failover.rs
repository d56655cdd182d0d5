//! Services that have no second usable host.

use hive_volumes::sets::readiness::{self, Obstacle, Readiness, has_image};

use super::findings::{Finding, Situation, Step};
use crate::Observation;

/// A finding for each such service, unless one of the `earlier` findings says that it cannot run at all.
pub(super) fn findings(observation: &Observation, earlier: &[Finding]) -> Vec<Finding> {
    let cluster = observation.cluster();
    let is_unusable = |volume: &String| {
        let mut findings = earlier.iter();
        findings.any(|f| f.situation == Situation::Unusable && f.volume.as_ref() == Some(volume))
    };
    let lacks_image = |host: &str, image: &str| {
        (observation.images.get(host)).is_some_and(|local| !has_image(image, local))
    };
    let finding = |mut service: Readiness| {
        service.check_images(lacks_image);
        let deployed = cluster.services.iter().find(|s| s.name == service.service);
        let deployed = deployed.filter(|s| !s.volumes.iter().any(is_unusable));
        let volume = deployed?.volumes.first()?;
        (!service.can_fail_over()).then(|| explain(observation, earlier, volume, &service))
    };
    let services = readiness::reported(&cluster, &observation.single_host).into_iter();
    services.filter_map(finding).collect()
}

fn explain(
    observation: &Observation,
    earlier: &[Finding],
    volume: &str,
    service: &Readiness,
) -> Finding {
    let has_failed = |volume: &String, host: &String| {
        let mut failed = earlier
            .iter()
            .filter(|f| f.situation == Situation::FailedCopy);
        failed.any(|f| f.volume.as_ref() == Some(volume) && f.hosts.contains(host))
    };
    let (mut steps, mut advice) = (Vec::new(), Vec::new());
    if service.obstacles.is_empty() {
        steps.push(Step::here(&["hive", "apply"]));
        advice.push(
            "add the second replica; another host needs a disk for mirrored volumes".to_owned(),
        );
    }
    for (host, obstacle) in &service.obstacles {
        let apply = || Some(Step::here(&["hive", "apply"]));
        let (step, text) = match obstacle {
            Obstacle::SplitSet { .. } => (apply(), "move its replicas to one pair of hosts".into()),
            Obstacle::MissingImage => (apply(), "pull the image".into()),
            Obstacle::Constraint { .. } => (
                apply(),
                "make sure that the constraints admit two hosts, then move its replicas to them. If the service is \
                 meant to have one host, give it the label `HIVE_FAILOVER: false` instead"
                    .into(),
            ),
            Obstacle::Drain => {
                let words = ["docker", "node", "update", "--availability", "active", host];
                let step = Step::on(observation.manager(), &words);
                (Some(step), format!("activate {host} after its maintenance"))
            }
            Obstacle::Down => (None, format!("start {host}, or move its replicas")),
            Obstacle::StaleReplica { volume } if has_failed(volume, host) => (
                None,
                format!("repair or replace the disk on {host}, and wait until it has resynced"),
            ),
            _ => (None, format!("wait until {host} has resynced")),
        };
        steps.extend(step.filter(|step| !steps.contains(step)));
        if !advice.contains(&text) {
            advice.push(text);
        }
    }
    let hosts = Vec::from_iter(service.obstacles.keys().map(String::as_str));
    let what = format!("service {} {service}", service.service);
    let finding = Finding::of(Situation::NoFailover, volume, &hosts, what);
    finding.steps(steps).advice(advice.join("; "))
}
