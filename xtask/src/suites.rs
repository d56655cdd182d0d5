//! The named suites: their tests and packages, and the code that they cover.

use std::path::Path;

use crate::debian::{self, Need};
use crate::results::Results;
use crate::slow_motion::CLUSTER_CORES;
use crate::step::Result;

/// The cores that three emulated VMs need while they are busy.
pub const LOADED_CLUSTER_CORES: f64 = 10.0;

/// Tests of one program, ignored ones included.
#[derive(Debug, Clone, Copy)]
pub struct Selection {
    /// The directory of the package and the test target, separated by a space.
    pub program: &'static str,
    /// A substring of the test names; empty selects all.
    pub filter: &'static str,
    /// Prefixes of the test names that other suites run.
    pub excluded: &'static [&'static str],
    /// The cores that several emulated VMs need to keep up with real time. With fewer, the clock is scaled.
    pub cores: Option<f64>,
    /// Whether the suite's next selection runs at the same time.
    pub overlaps_next: bool,
    /// Defaults for environment variables.
    pub environment: &'static [(&'static str, &'static str)],
}

const fn all(program: &'static str) -> Selection {
    Selection {
        program,
        filter: "",
        excluded: &[],
        cores: None,
        overlaps_next: false,
        environment: &[],
    }
}

impl Selection {
    const fn only(self, filter: &'static str) -> Self {
        Self { filter, ..self }
    }

    const fn without(self, excluded: &'static [&'static str]) -> Self {
        Self { excluded, ..self }
    }

    const fn cluster(self) -> Self {
        Self {
            cores: Some(CLUSTER_CORES),
            ..self
        }
    }

    /// For probes of examples/https. At a third of real time, that site saturates two 2 GHz cores while it is idle.
    const fn loaded_cluster(self) -> Self {
        Self {
            cores: Some(LOADED_CLUSTER_CORES),
            ..self
        }
    }

    const fn beside_next(self) -> Self {
        Self {
            overlaps_next: true,
            ..self
        }
    }

    const fn with(self, environment: &'static [(&'static str, &'static str)]) -> Self {
        Self {
            environment,
            ..self
        }
    }
}

/// The program with the three-host checklists and benchmarks.
pub const SERVICES: Selection = all("tests services").cluster();
/// The measurement of `cargo xtask bench proxy`.
pub const PROXY_BENCHMARK: &[Selection] = &[
    all("appliance cli_workflows").only("proxy_benchmark::"),
    all("tests failover").only("connections::").cluster(),
];
/// The measurement of `cargo xtask bench failover native`.
pub const NATIVE_FAILOVER: Selection = all("appliance service_failover").only("benchmark::");
/// The measurements of `cargo xtask bench deploy native`.
pub const NATIVE_DEPLOYMENT: Selection = all("appliance cli_workflows").only("timing::");
/// The program that needs a CLI with the node binaries of both architectures.
pub const ARM64: Selection = all("tests arm64");
const SMOKE: Selection = SERVICES.only("smoke_test");
const MANY_SEEDS: &[(&str, &str)] = &[("HIVE_SEEDS", "100000")];

/// The bake and VM boot of `cargo xtask test`.
pub const FIRST_BOOT: Selection = all("tests boot").only("a_host_boots_and_runs_a_container");

/// `cargo xtask bench scale`.
pub const SCALE: &[Selection] = &[
    all("appliance service_failover").only("scale::"),
    all("tests failover").only("scale::").cluster(),
];

/// A named group of slow tests.
#[derive(Debug, Clone, Copy)]
pub struct Suite {
    pub name: &'static str,
    pub about: &'static str,
    pub tests: &'static [Selection],
    /// The packages that only this suite needs.
    pub packages: &'static [Need],
    /// The directories and files after whose change it should run.
    paths: &'static [&'static str],
}

const fn suite(name: &'static str, about: &'static str, tests: &'static [Selection]) -> Suite {
    Suite {
        name,
        about,
        tests,
        packages: &[],
        paths: &[],
    }
}

impl Suite {
    const fn needs(self, packages: &'static [Need]) -> Self {
        Self { packages, ..self }
    }

    const fn covers(self, paths: &'static [&'static str]) -> Self {
        Self { paths, ..self }
    }

    /// Whether a change of `file`, relative to the workspace, can affect it.
    pub fn covers_file(&self, file: &str) -> bool {
        !file.ends_with(".md")
            && self
                .paths
                .iter()
                .any(|path| Path::new(file).starts_with(path))
    }

    /// Its duration for a list.
    pub fn duration(&self) -> String {
        (Results::load().ok())
            .and_then(|results| results.minutes(self))
            .map_or_else(|| "-".into(), |minutes| format!("{minutes} min"))
    }
}

/// All suites.
#[rustfmt::skip]
pub const SUITES: &[Suite] = &[
    suite("ci", "reproducibility, one tamper test and the smoke test", &[
        all("tests bake").only("another_user_elsewhere_without_network").beside_next(),
        all("tests boot").only("altered::in_the_root_file_system"),
        SMOKE,
    ]),
    suite("bake", "reproducibility, caching, interrupted bakes, invalid input", &[all("tests bake")])
        .covers(&["builder", "images", "crates/shared/fat", "crates/shared/gpt", "tests/tests/bake"]),
    suite("boot", "one VM: first boot, tampering, power cuts, seeds, USB", &[all("tests boot")])
        .covers(&["firstboot", "images/node", "appliance/src/boot", "appliance/src/status",
            "crates/operator/seeds/src/seeds", "tests/tests/boot", "qemu"]),
    suite("install", "one VM: install media, CD, USB and network boot, reinstalling", &[all("tests install")])
        .covers(&["firstboot/src/install", "builder/src/media",
            "crates/operator/operations/src/provisioning/install_media.rs", "crates/host/disks", "tests/tests/install"]),
    suite("kickstart", "three VMs: from one ISO to a running service", &[all("tests kickstart").cluster()])
        .covers(&["crates/operator/operations/src/provisioning/install_media.rs", "tests/tests/kickstart"]),
    suite("prepared", "one VM: takeover of stock Debian, additional networks, volume groups, NFS", &[all("tests prepared")]).needs(debian::FOR_PREPARED)
        .covers(&["crates/operator/providers/src/prepared", "crates/host/disks", "appliance/src/network/interfaces.rs",
            "tests/tests/prepared"]),
    suite("vagrant", "one VM: a vagrant stage on QEMU, forwarded ports, a bridge", &[all("tests vagrant")])
        .covers(&["crates/operator/providers/src/qemu", "tests/tests/vagrant"]),
    suite("roles", "engines in namespaces: image builds and initialization with two Ansible versions, patterns of existing sites", &[all("cli roles")])
        .covers(&["crates/operator/roles", "crates/operator/templates", "crates/operator/operations/src/workloads/roles",
            "crates/operator/operations/src/workloads/images", "cli/tests/roles"]),
    suite("apply", "engines in namespaces, then one VM: `hive plan` and `hive apply` from empty and after each kind of edit", &[
        all("cli roles").only("apply::").with(&[("DOCKER_CONFIG", crate::engine::CONFIG_WITH_BUILDX)]),
        all("appliance cli_workflows").only("removal::"),
        all("appliance cli_workflows").only("zones::"),
        all("tests upgrade").only("apply::"),
    ])
        .covers(&["crates/operator/operations/src/workflow", "crates/operator/deploy",
            "crates/operator/operations/src/workloads/deployment"]),
    suite("safeguards", "daemons in namespaces: each safeguard through each command that changes a service; services of 0.5.0 do not restart", &[
        all("appliance cli_workflows").only("safeguards::apply").beside_next(),
        all("appliance cli_workflows").only("safeguards::deploy").beside_next(),
        all("appliance cli_workflows").only("safeguards::").without(&["safeguards::apply", "safeguards::deploy", "safeguards::every"]),
    ])
        .covers(&["crates/host/access", "crates/operator/operations/src/workloads", "crates/operator/deploy",
            "appliance/tests/cli_workflows/safeguards"]),
    suite("pins", "daemons in namespaces with a registry: locked images, confirmed plans, and a model of both", &[
        all("appliance cli_workflows").only("pins::"),
    ])
        .covers(&["crates/operator/operations/src/workloads/pins", "crates/operator/operations/src/workloads/deployment",
            "crates/operator/operations/src/workflow", "crates/operator/deploy", "crates/operator/roles/src/image",
            "builder/src/lock/images.rs", "appliance/tests/cli_workflows/pins"]),
    suite("inputs", "no VM: input files against openstacksdk, botocore, ansible-vault and docker-compose 5 (install it, e.g. from conda-forge)", &[
        all("cli integration").only("inputs::differential::"),
    ])
        .covers(&["crates/operator/compose", "crates/operator/operations/src/site/vault.rs",
            "crates/operator/operations/src/site/credentials.rs"]),
    suite("addons", "one VM: addon roles, the Docker API, the proxy, a standalone image", &[all("tests addons")])
        .covers(&["crates/host/layers", "appliance/src/boot/layers.rs", "crates/operator/operations/src/workflow/setup",
            "tests/tests/addons"]),
    suite("gslb", "one VM: examples/gslb from `hive all` to a DNS answer", &[all("tests gslb")])
        .covers(&["examples/gslb", "tests/tests/gslb"]),
    suite("hardware", "one VM: generic kernel, SD card, serial console, vmxnet3, console login, rescue shell", &[all("tests hardware")])
        .covers(&["firstboot/src/hardware.rs", "firstboot/src/modules.rs", "firstboot/src/console.rs",
            "builder/src/modules.rs", "tests/tests/hardware"]),
    suite("used", "one VM: used disks, two ports, a wrong clock, a lost lease, `hive doctor hardware`; then the backported kernel", &[
        all("tests servers").only("used::"),
        all("tests servers").only("backports::"),
    ]).needs(debian::FOR_USED)
        .covers(&["crates/host/disks", "appliance/src/network", "appliance/src/boot/clock.rs", "firstboot/src/install/check.rs",
            "crates/operator/operations/src/doctor/hardware", "tests/tests/servers"]),
    suite("rented", "three VMs behind a router: public addresses, a witness and `hive doctor failover`", &[all("tests servers").only("rented::").cluster()])
        .covers(&["crates/operator/operations/src/doctor", "crates/operator/site/src/hive/public_addresses.rs",
            "crates/operator/site/src/hive/witness.rs", "firstboot/src/etc_layer/network", "tests/tests/servers"]),
    suite("arm64", "cross builds and bakes; one VM installs and falls back from an upgrade; three VMs fail over", &[
        ARM64.only("bake::"),
        ARM64.only("install::"),
        ARM64.only("cluster::").cluster(),
    ]).needs(debian::FOR_ARM64)
        .covers(&["crates/shared/inventory/src/architecture.rs", "builder/node_build.rs", "builder/src/namespace",
            "images/initrd", "qemu/src/arguments.rs", "tests/tests/arm64"]),
    suite("airgap", "one VM with no route out: bundle, ISO, registry, the sample service", &[
        all("tests airgap"),
        all("builder hive_builder").only("over_4_gib"),
    ])
        .covers(&["builder/src/bundle", "crates/operator/registry", "tests/tests/airgap"]),
    suite("repository", "engines in namespaces and one VM: backups, imports, logs, Zabbix, examples/gslb", &[
        all("repository repository").without(&["dumps::"]),
        all("cli integration").only("audit::"),
        all("roles hive_roles").only("authorities::"),
        all("tests repository").without(&["growth::", "updates::"]),
    ]).needs(debian::FOR_REPOSITORY)
        .covers(&["crates/host/repository", "crates/operator/operations/src/repository",
            "crates/operator/operations/src/provisioning/audit", "tests/tests/repository"]),
    suite("runner", "one VM: `hive test` on the sample and on a broken site, Ctrl-C", &[all("tests runner")])
        .covers(&["crates/operator/runner", "cli/src/commands/test", "tests/tests/runner"]),
    suite("failover", "engines in namespaces, then three VMs: `hive test --failover` with PostgreSQL", &[
        all("appliance service_failover").only("eviction::"),
        all("tests failover").only("postgresql::").cluster(),
    ])
        .covers(&["appliance/src/eviction", "appliance/src/volumes/failover", "crates/operator/runner/src/failover",
            "appliance/tests/service_failover/eviction", "tests/tests/failover/postgresql.rs"]),
    suite("sick", "one VM whose containers exhaust it, then three: daemons, links and disks fail under PostgreSQL", &[
        all("tests starvation"),
        all("tests failover").only("sick::").cluster(),
    ])
        .covers(&["appliance/src/guard", "appliance/src/volumes", "crates/host/volumes/src/health",
            "tests/tests/failover/sick", "tests/tests/starvation.rs"]),
    suite("chaos", "three VMs: `hive test --chaos` with each fault once under PostgreSQL, then correlated faults", &[
        all("tests failover").only("chaos::a_database_survives_each").cluster(),
        all("tests failover").only("chaos::a_database_survives_correlated").loaded_cluster(),
    ])
        .covers(&["crates/operator/runner/src/chaos", "crates/operator/runner/src/fault", "tests/tests/failover/chaos.rs"]),
    suite("ordinary", "three VMs with no route out: load, pauses, an election, builds and deployments disturb nothing", &[
        all("tests failover").only("chaos::ordinary").loaded_cluster(),
    ])
        .covers(&["appliance/src/virtual_ips", "appliance/src/eviction", "appliance/src/guard", "crates/host/lease",
            "crates/operator/runner/src/chaos"]),
    suite("https", "three VMs with no route out: `hive test` on examples/https, and its upgrade from 0.5.0", &[all("tests failover").only("https::").cluster()])
        .covers(&["examples/https", "crates/host/proxy", "crates/operator/site/src/service/https", "crates/operator/operations/src/workloads/https",
            "tests/tests/failover/https.rs"]),
    suite("compose", "three VMs with no route out: `hive test` on examples/compose, and the adoption of a stack", &[all("tests failover").only("compose::").loaded_cluster()])
        .covers(&["examples/compose", "crates/operator/site/src/stacks", "crates/operator/compose/src/project",
            "crates/operator/operations/src/workloads/deployment/first_mount.rs", "tests/tests/failover/compose.rs"]),
    suite("tutorial", "three VMs with no route out: the tutorial, from a USB drive to a restore", &[all("tests tutorial").without(&["application::"]).loaded_cluster()]).needs(debian::FOR_REPOSITORY)
        .covers(&["examples/https", "tests/tests/tutorial"]),
    suite("application", "three VMs with no route out: from a Compose file to HTTPS in five commands", &[all("tests tutorial").only("application::").cluster()]).needs(debian::FOR_REPOSITORY)
        .covers(&["crates/operator/operations/src/workflow/new_site", "tests/tests/tutorial"]),
    suite("upgrade", "one or two VMs: good and failing images, rollback, seed changes, Secure Boot", &[all("tests upgrade")])
        .covers(&["crates/host/upgrade", "crates/operator/operations/src/hosts/upgrade", "builder/src/bake/secure_boot",
            "tests/tests/upgrade"]),
    suite("encryption", "one VM with swtpm: encrypted disks through power cuts, upgrades, a changed TPM and reinstalls", &[
        all("tests encryption").only("disks::"),
        all("tests encryption").only("clock::"),
    ]).needs(debian::FOR_ENCRYPTION)
        .covers(&["firstboot/src/encryption", "crates/host/disks", "tests/tests/encryption"]),
    suite("wireguard", "two VMs, then a third: captures with and without WireGuard, a failed tunnel, new keys and hosts", &[
        all("tests encryption").only("network::").cluster(),
    ])
        .covers(&["appliance/src/network/wireguard.rs", "appliance/src/docker/network.rs", "tests/tests/encryption"]),
    suite("rollout", "three VMs: hosts of the last release are upgraded under a writer", &[
        all("appliance membership").only("hands_over"),
        all("appliance membership").only("overlay_probe"),
        all("tests maintenance").only("released_hosts").cluster(),
    ])
        .covers(&["crates/host/upgrade/src/rollout", "appliance/src/membership/handover.rs", "crates/shared/inventory",
            "tests/tests/maintenance"]),
    suite("keys", "daemons in namespaces, then three VMs: keys are rotated under a writer", &[
        all("appliance cli_workflows").only("keys::"),
        all("tests maintenance").only("keys::").cluster(),
    ])
        .covers(&["crates/operator/seeds", "crates/operator/operations/src/access/keys", "appliance/src/peers",
            "appliance/tests/cli_workflows/keys.rs"]),
    suite("teams", "daemons in namespaces, then one VM: clones, roles, releases, the stage lock, removals, and a model of joining and leaving", &[
        all("appliance cli_workflows").only("team::"),
        all("tests maintenance").only("team::"),
    ])
        .covers(&["crates/host/access", "crates/operator/seeds", "crates/operator/ssh",
            "crates/operator/operations/src/access", "crates/operator/operations/src/swarm", "cli/src/policy.rs", "appliance/tests/cli_workflows/team"]),
    suite("recovery", "daemons in namespaces, then three VMs: hosts are retired, lost and recovered under a writer", &[
        all("appliance cli_workflows").only("retire::"),
        all("appliance membership").only("recovery::"),
        all("tests maintenance").only("recovery::").cluster(),
    ])
        .covers(&["crates/operator/operations/src/workflow/retire.rs", "crates/host/membership", "crates/operator/storage",
            "appliance/tests/membership/recovery", "appliance/tests/cli_workflows/retire.rs"]),
    suite("sets", "daemons in namespaces, then three VMs: services with several or shared volumes start and fail over", &[
        all("appliance service_failover").only("sets::"),
        all("tests maintenance").only("sets::").cluster(),
    ])
        .covers(&["crates/host/volumes/src/sets", "crates/host/records", "crates/operator/operations/src/storage/mirrored",
            "appliance/tests/service_failover/eviction/sets.rs"]),
    suite("jobs", "daemons in namespaces: pre_deploy, one-off and scheduled jobs, and the loss of the leader", &[
        all("appliance cli_workflows").only("jobs::"),
    ])
        .covers(&["crates/host/access/src/jobs", "crates/operator/operations/src/workloads/jobs",
            "appliance/tests/cli_workflows/jobs"]),
    suite("stacks", "engines in namespaces: the same Compose files under docker-compose 5 (install it, e.g. from conda-forge) and hive", &[
        all("appliance cli_workflows").only("stacks::"),
    ])
        .covers(&["crates/operator/compose", "crates/operator/site/src/stacks", "crates/operator/operations/src/workloads/jobs",
            "crates/operator/operations/src/workloads/deployment", "appliance/tests/cli_workflows/stacks"]),
    suite("domains", "engines in namespaces with Caddy and Pebble: routes, certificates and updates under requests", &[
        all("appliance cli_workflows").only("domains::"),
    ])
        .covers(&["crates/host/proxy", "crates/operator/site/src/service/https", "crates/operator/operations/src/workloads/https",
            "crates/operator/operations/src/workloads/deployment",
            "appliance/tests/cli_workflows/domains"]),
    suite("usage", "daemons in namespaces: `hive top`, its metrics and the capacity warning", &[
        all("appliance cli_workflows").only("usage::"),
    ])
        .covers(&["appliance/src/status/usage.rs", "crates/operator/operations/src/site_status",
            "appliance/tests/cli_workflows/usage.rs"]),
    suite("forward", "daemons in namespaces: `hive forward`", &[all("appliance cli_workflows").only("forward::")])
        .covers(&["cli/src/commands/forward.rs", "crates/operator/ssh/src/cluster", "appliance/tests/cli_workflows/forward.rs"]),
    suite("dumps", "engines in namespaces: `dump` and password changes with PostgreSQL, MariaDB and MySQL (needs micromamba)", &[
        all("repository repository").only("dumps::"),
        all("operations hive_operations").only("deployment::passwords::"),
        all("appliance cli_workflows").only("database::"),
    ]).needs(debian::FOR_DUMPS)
        .covers(&["crates/host/repository/src/backup/dump", "crates/host/repository/src/backup/restoring",
            "crates/operator/operations/src/workloads/deployment/passwords.rs"]),
    suite("buildkit", "daemons in namespaces: Dockerfiles with mounts, secrets and here-documents", &[
        all("appliance cli_workflows").only("buildkit::").with(&[("DOCKER_CONFIG", crate::engine::CONFIG_WITH_BUILDX)]),
    ])
        .covers(&["crates/operator/roles/src/image", "appliance/tests/cli_workflows/buildkit.rs"]),
    suite("registry", "daemons in namespaces: garbage collection of the site registry", &[all("appliance cli_workflows").only("registry::")])
        .covers(&["crates/operator/operations/src/workloads/images", "crates/host/repository/src/registry.rs",
            "images/node/tree/usr/lib/hive/registry", "appliance/tests/cli_workflows/registry.rs"]),
    suite("resync", "no VM: a rollout waits for a resync", &[all("upgrade host").only("resync::")])
        .covers(&["crates/host/upgrade/src/client/fleet.rs", "crates/host/upgrade/tests/host/resync.rs"]),
    suite("snapshots", "one VM: snapshots of a placement set", &[all("tests services").only("one_host::snapshots::")])
        .covers(&["crates/operator/storage/src/snapshots.rs", "appliance/src/volumes/requests/operator.rs",
            "crates/host/snapshots/src/freeze.rs", "tests/tests/services/volumes/one_host"]),
    suite("single", "one VM: a volume with one replica is created, grown and removed; invalid input; a pool with leaked blocks", &[all("tests services").only("one_host::lifecycle::")])
        .covers(&["appliance/src/volumes/drbd", "appliance/src/volumes/reconcile", "tests/tests/services/volumes/one_host"]),
    suite("conversion", "one VM of release 0.4.0: upgrade through 0.5.0, `hive volumes convert`, rollback", &[all("tests repository").only("growth::local_volumes")]).needs(debian::FOR_REPOSITORY)
        .covers(&["crates/operator/operations/src/storage/conversion", "crates/operator/operations/src/swarm/single_node.rs"]),
    suite("growth", "one VM with PostgreSQL grows to three under a writer, and loses power", &[all("tests repository").only("growth::one_host").cluster()]).needs(debian::FOR_REPOSITORY)
        .covers(&["crates/operator/seeds/src/growth.rs", "tests/tests/repository/growth.rs"]),
    suite("updates", "two VMs: Trac's destructive migration is rehearsed, applied and rolled back; a major upgrade of PostgreSQL; a full pool", &[all("tests repository").only("updates::a_destructive")]).needs(debian::FOR_REPOSITORY)
        .covers(&["crates/host/snapshots", "crates/host/repository/src/backup/snapshots", "cli/src/commands/test",
            "crates/operator/operations/src/workloads/checkpoints", "crates/operator/operations/src/repository/kit", "tests/tests/repository/updates"]),
    suite("rollback", "`hive rollback --data` on one VM that is upgraded from 0.5.0, then on three with power failures", &[
        all("tests repository").only("updates::released::"),
        all("tests repository").only("updates::switch::").cluster(),
        all("tests repository").only("updates::failover::").cluster(),
    ]).needs(debian::FOR_REPOSITORY)
        .covers(&["crates/host/snapshots", "crates/host/volumes/src/switch.rs", "crates/host/repository/src/backup/snapshots", "tests/tests/repository/updates/failover.rs"]),
    suite("calendar", "one VM after a day, a week, 91 days and 400 days, with a package archive and a tag that move", &[all("tests calendar").only("year::")])
        .covers(&["crates/host/repository/src/alerts", "builder/src/lock", "builder/src/oci", "examples/weekly-update.sh", "tests/tests/calendar"]),
    suite("absence", "engines in namespaces: a node returns after two rotations of the gossip key, or lacks Docker's network agent", &[all("appliance membership").only("absence::")])
        .covers(&["appliance/src/swarm/gossip.rs", "appliance/tests/membership/absence.rs"]),
    suite("docker", "engines in namespaces, then one VM: an upgrade to Debian testing's Docker and back, under a writer", &[
        all("appliance membership").only("docker_versions::"),
        all("tests calendar").only("docker::"),
    ])
        .covers(&["appliance/tests/membership/docker_versions.rs", "tests/tests/calendar/docker.rs"]),
    suite("packages", "no VM: the files of `cargo xtask dist` bake and deploy", &[all("appliance cli_workflows").only("packages::")])
        .covers(&["xtask/src/dist", "builder/build.rs", "appliance/tests/cli_workflows/packages.rs"]),
    suite("balancer", "daemons in namespaces: the health check for a cloud's load balancer", &[
        all("appliance cli_workflows").only("health::"),
    ])
        .covers(&["appliance/src/network/health.rs", "appliance/tests/cli_workflows/health.rs"]),
    suite("promotion", "engines in namespaces: promotions with a blocked port or a paused dockerd", &[
        all("appliance membership").only("promotion::"),
    ])
        .covers(&["crates/host/membership", "appliance/src/membership", "appliance/src/swarm", "appliance/tests/membership/promotion"]),
    suite("smoke", "three VMs: form a swarm, deploy with a mirrored volume, drain, check the data", &[SMOKE])
        .covers(&["appliance/src", "images/node", "tests/tests/services"]),
    suite("cloud", "one VM per cloud boots what build-infra sent to an emulator", &[all("tests cloud")]).needs(debian::FOR_CLOUD)
        .covers(&["firstboot/src/cloud", "builder/src/vm_image", "tests/tests/cloud"]),
    suite("cloud-api", "no VM: production settings, injected faults, Azurite, Azure's clients, Keystone, Glance", &[
        all("cli clouds"),
    ]).needs(debian::FOR_CLOUD_API)
        .covers(&["crates/operator/providers/src/aws", "crates/operator/providers/src/azure",
            "crates/operator/providers/src/gcp", "crates/operator/providers/src/openstack",
            "crates/operator/providers/src/cloud", "cli/tests/clouds"]),
    suite("swarm", "three or more VMs: bootstrap, lost quorum, workers", &[all("tests swarm").cluster()])
        .covers(&["crates/host/membership", "appliance/src/membership", "appliance/src/swarm", "tests/tests/swarm"]),
    suite("services", "three VMs: the checklist of swarm features", &[SERVICES.only("every_box_of_the_checklist_holds")])
        .covers(&["crates/operator/deploy", "crates/operator/operations/src/workloads/desired",
            "crates/operator/operations/src/workloads/stack", "tests/tests/services"]),
    suite("vip", "engines in namespaces, then three VMs: virtual IPs", &[
        all("appliance service_failover").only("leases::"),
        all("tests prober"),
        SERVICES.only("every_box_of_virtual_ips"),
    ])
        .covers(&["appliance/src/virtual_ips", "crates/host/lease", "crates/host/links", "appliance/tests/service_failover/leases"]),
    suite("volumes", "three VMs: mirrored volumes through failures", &[SERVICES.only("hosts_in_any_order")])
        .covers(&["appliance/src/volumes", "crates/host/volumes", "crates/host/records",
            "crates/operator/operations/src/storage", "crates/operator/storage"]),
    suite("soak", "long simulations, repeated reboots and power cuts; takes most of a day", &[
        all("membership integration").only("simulation::").with(MANY_SEEDS),
        all("membership integration").only("model::").with(&[("HIVE_MODEL", "2,1,0,0,0")]),
        all("upgrade simulation").with(&[("HIVE_SEEDS", "5000")]),
        all("volumes integration").only("lease::").with(MANY_SEEDS),
        all("volumes integration").only("upkeep::").with(&[("HIVE_SEEDS", "20000")]),
        all("volumes integration").only("sets::").with(&[("HIVE_SEEDS", "20000")]),
        all("storage integration").only("random::").with(&[("HIVE_SEEDS", "20000")]),
        all("lease integration").with(&[("HIVE_SEEDS", "20000")]),
        all("appliance follow_simulation").with(&[("HIVE_SEEDS", "2000")]),
        SERVICES.only("every_box_of_volumes"),
    ]),
];

/// The suite with this name.
pub fn named(name: &str) -> Result<&'static Suite> {
    let found = SUITES.iter().find(|suite| suite.name == name);
    found.ok_or_else(|| format!("there is no suite `{name}`\n\n{}", list()))
}

/// One line per suite.
pub fn list() -> String {
    let line =
        |suite: &Suite| format!("{:<12}{:<9}{}\n", suite.name, suite.duration(), suite.about);
    SUITES.iter().map(line).collect()
}

/// Whether a suite runs tests of this program. `bench` stands for `cargo xtask bench`.
pub fn includes(suite: &str, program: &str) -> bool {
    suite == "bench"
        || named(suite).is_ok_and(|suite| suite.tests.iter().any(|tests| tests.program == program))
}

/// Whether `cargo xtask test` leaves a whole program to the suites. Other programs mark their slow tests with
/// `#[ignore = "suite NAME"]`, so every test is run by some command.
pub fn is_suite_only(program: &str) -> bool {
    let mut selections = SUITES.iter().flat_map(|suite| suite.tests);
    program.starts_with("tests ")
        && selections.any(|tests| tests.program == program && tests.filter.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_covered_path_exists() {
        let paths = SUITES.iter().flat_map(|suite| suite.paths);
        let missing = paths.filter(|path| !crate::step::root().join(path).exists());
        assert_eq!(Vec::from_iter(missing), [&""; 0]);
    }
}
