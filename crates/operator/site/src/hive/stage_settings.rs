//! What of a stage depends on variables, and so can be told only when all hosts are known.

use hive_inventory::options::HostNetworks;

use super::machine;
use super::stage::Stage;
use crate::variables::evaluation::Evaluation;
use crate::variables::host_settings::StageVariables;
use crate::variables::world::World;
use crate::variables::{host_networks, layers, volume_groups};
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::yaml::tree::Entry;

/// What a stage was given that waits for variables.
#[derive(Debug, Clone, Default)]
pub(crate) struct Waiting {
    /// `mirrored_disk_size` of hives that have such a disk.
    pub mirrored_disk_gb: Option<u64>,
    pub mirrored_disk_encrypted: bool,
    /// Whether the definition names the locale itself.
    pub has_locale: bool,
}

/// Fills in what depends on variables. Without `evaluation` templates have no value and count as not
/// given: nobody works on that stage.
pub(crate) fn settle(
    stage: &mut Stage,
    waiting: &Waiting,
    world: &World,
    evaluation: Option<&Evaluation>,
    report: &mut Report<'_>,
) {
    let Some(first) = stage.hosts.first().map(|host| host.name.clone()) else {
        return;
    };
    let variables = StageVariables {
        world,
        stage: stage.name,
        host: first.clone(),
        evaluation,
    };
    let locale = variables.locale(report);
    if let Some(locale) = locale.filter(|_| !waiting.has_locale) {
        stage.image.locale = locale;
    }
    let mut settings = variables.read(stage.provider, report);
    settings.docker0 = stage.internal.map(|internal| internal.docker0_bip());
    stage.settings = settings;
    for host in &mut stage.hosts {
        // One has to found the swarm.
        host.may_manage &= host.is_first_hive() || variables.may_manage(&host.name, report);
        host.mirrors = variables.has_mirrored_disk(&host.name, report);
        if Some(host.index) == stage.witness {
            (host.may_manage, host.mirrors) = (true, false);
        }
        if host.is_hive() && host.mirrors {
            host.mirrored_disk_gb = waiting.mirrored_disk_gb;
            host.mirrored_disk_encrypted = waiting.mirrored_disk_encrypted;
        }
    }
    read_devices(stage, &variables, report);
    variables.warn_of_single_hosts(&stage.hosts, report);
    if let Some(evaluation) = evaluation {
        evaluate_sizes(stage, evaluation, report);
    }
}

/// Reads the hosts' additional networks and volume groups.
fn read_devices(stage: &mut Stage, variables: &StageVariables<'_>, report: &mut Report<'_>) {
    for host in &stage.hosts {
        let name = host.short_name();
        let networks = host_networks::read(variables, stage, host, report);
        let reserved = &mut stage.options.network.reserved;
        for address in networks.addresses.values().flatten() {
            let network = address.trunc().to_string();
            if !reserved.contains(&network) {
                reserved.push(network);
            }
        }
        if networks != HostNetworks::default() {
            stage
                .options
                .host_networks
                .insert(name.to_owned(), networks);
        }
        if host.is_hive() && host.mirrors {
            let groups = volume_groups::read(variables, stage, host, report);
            if !groups.is_empty() {
                stage.options.volume_groups.insert(name.to_owned(), groups);
            }
        }
    }
}

/// Sizes that the definition does not say plainly: templates and values in variable files, which may differ from host to
/// host.
fn evaluate_sizes(stage: &mut Stage, evaluation: &Evaluation, report: &mut Report<'_>) {
    for host in &mut stage.hosts {
        let sizes = Sizes {
            host: host.name.clone(),
            evaluation,
        };
        let mut whole = |key: &str, most: u64, into: &mut Option<u64>| {
            if let Some(given) = sizes.given(key, report) {
                *into = fields::whole(&given.node, &given.key, 1..=most, report).or(*into);
            }
        };
        whole("memory_size", machine::MOST_MEMORY, &mut host.memory_mb);
        whole("cpus", machine::MOST_CPUS, &mut host.cpus);
        whole("disk_size", machine::MOST_DISK, &mut host.disk_gb);
        if host.is_hive() && host.mirrors {
            let into = &mut host.mirrored_disk_gb;
            whole("mirrored_disk_size", machine::MOST_DISK, into);
        }
        if let Some(given) = sizes.given("instance_type", report) {
            host.instance_type = fields::text(&given.node, &given.key, report);
        }
    }
}

/// The variables of a host that say how big it is.
struct Sizes<'e> {
    host: String,
    evaluation: &'e Evaluation,
}

impl Sizes<'_> {
    /// What `hive_KEY` is for the host, unless that was read with the definition. Errors name the key that the person
    /// wrote.
    fn given(&self, key: &str, report: &mut Report<'_>) -> Option<Entry> {
        let variable = format!("hive_{key}");
        let entry = self.evaluation.entry(&self.host, &variable)?;
        let defined = self.evaluation.world().defined(&self.host, &variable);
        let is_defined = defined.is_some_and(|defined| defined.place == entry.place);
        if is_defined && !layers::is_template(&entry.node) {
            return None;
        }
        let named = Entry {
            key: match is_defined {
                true => key.to_owned(),
                false => variable,
            },
            ..entry.clone()
        };
        self.evaluation.entry_value(&named, &self.host, report)
    }
}

/// Whether the definition or the stage names the image's locale.
pub(crate) fn has_locale(levels: [&Fields<'_>; 2]) -> bool {
    levels.iter().any(|level| {
        let image = level.entry("image");
        image.is_some_and(|image| image.node.get("locale").is_some())
    })
}
