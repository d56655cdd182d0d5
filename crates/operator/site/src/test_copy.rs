//! How the stages of a copy made by `hive test` differ from their definition.

use crate::yaml::tree::{Node, Value, child, set};
use crate::{Hardware, Injected, Outside, Provider, Stage};

/// Memory of hosts that are not local VMs in the definition.
const MEMORY_MB: u64 = 2048;
/// Physical hosts use whatever disk they have. The file that replaces it is sparse.
const MIRRORED_DISK_GB: u64 = 256;
/// For a copy that has more hosts than its definition has addresses.
const DEFAULT_CIDR: &str = "192.168.77.0/24";
/// The operator's machine, as seen from a VM.
const OPERATOR: &str = "10.0.2.2";

/// Sizes that replace those of the definition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Overrides {
    /// The number of hosts, all of which are swarm nodes.
    pub hosts: Option<usize>,
    /// The memory of each host.
    pub memory_mb: Option<u64>,
}

impl Injected {
    /// Reads the site as a test copy, whose hosts are QEMU VMs whatever the provider.
    #[must_use]
    pub fn with_test_copy(mut self, overrides: Overrides) -> Self {
        self.test_copy = Some(overrides);
        // Test data must not reach the off-site repository or expire its snapshots.
        // Nor may its failures reach the operator as alerts.
        self.with("hive_test", true)
            .with("hive_backup_restic", ())
            .with("hive_alerts", ())
    }
}

/// Applies [`Overrides::hosts`] before the definition is read, so that templates see the new groups.
pub(crate) fn resize(mut definition: Node, outside: &Outside) -> Node {
    let hosts = outside.injected.test_copy.and_then(|copy| copy.hosts);
    if let (Some(hosts), Some(name)) = (hosts, outside.stage)
        && let Some(stage) =
            child(&mut definition, "stages").and_then(|all| child(all, name.name()))
    {
        resize_stage(stage, hosts);
    }
    definition
}

fn resize_stage(stage: &mut Node, hosts: usize) {
    set(
        stage,
        "number_of_hosts",
        Some(Value::Number {
            written: hosts.to_string(),
        }),
    );
    set(
        stage,
        "separate_repository",
        Some(Value::Bool {
            value: false,
            written: "false".into(),
        }),
    );
    for key in ["machines", "repository_host", "retired_hosts", "witness"] {
        set(stage, key, None);
    }
    match child(stage, "ip_address_list").map(|list| &mut list.value) {
        Some(Value::List(addresses)) if addresses.len() >= hosts => addresses.truncate(hosts),
        _ => set(stage, "ip_address_list", None),
    }
    if ["cidr", "ip_address_list"]
        .iter()
        .all(|key| stage.get(key).is_none())
    {
        set(stage, "cidr", Some(Value::Text(DEFAULT_CIDR.into())));
    }
    if let Some(kickstart) = child(stage, "kickstart_config") {
        set(kickstart, "networks", Some(Value::List(Vec::new())));
    }
}

/// Moves a stage to QEMU after it is read, so that it keeps its provider's kernel, user and variables.
pub(crate) fn localize(mut stage: Stage, outside: &Outside) -> Stage {
    let Some(overrides) = outside.injected.test_copy else {
        return stage;
    };
    let cidr = stage.has_cidr().then_some(stage.cidr);
    for host in &mut stage.hosts {
        if !stage.provider.is_local() {
            host.memory_mb = Some(MEMORY_MB);
            host.cpus = None;
        }
        host.memory_mb = overrides.memory_mb.or(host.memory_mb);
        if stage.provider.may_be_metal() && host.is_hive() && host.mirrors {
            host.mirrored_disk_gb.get_or_insert(MIRRORED_DISK_GB);
        }
        // No router connects the subnets.
        host.network = cidr.unwrap_or(host.network);
        host.hardware = Hardware::default();
    }
    if !stage.settings.ssh_source_ips.is_empty() {
        stage.settings.ssh_source_ips.push(OPERATOR.into());
    }
    stage.provider = Provider::Qemu;
    stage.options.console = None;
    stage.options.may_be_physical = false;
    stage.shared_repository = None;
    stage.kickstart = None;
    stage.bridge = None;
    stage.dev = None;
    stage
}
