//! Which slow tests each named suite runs.

use crate::step::Result;

/// Tests of one program, ignored ones included.
#[derive(Debug, Clone, Copy)]
pub struct Selection {
    /// The directory of the package and the test target, separated by a space.
    pub program: &'static str,
    /// A substring of the test names; empty selects all.
    pub filter: &'static str,
    /// Whether the tests run several VMs at once, which needs a scaled clock on a small machine.
    pub is_cluster: bool,
    /// Whether the suite's next selection runs at the same time.
    pub overlaps_next: bool,
    /// Defaults for environment variables.
    pub environment: &'static [(&'static str, &'static str)],
}

const fn all(program: &'static str) -> Selection {
    Selection {
        program,
        filter: "",
        is_cluster: false,
        overlaps_next: false,
        environment: &[],
    }
}

impl Selection {
    const fn only(self, filter: &'static str) -> Self {
        Self { filter, ..self }
    }

    const fn cluster(self) -> Self {
        Self {
            is_cluster: true,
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
pub const PROXY_BENCHMARK: Selection = all("appliance access").only("proxy_benchmark::");
const SMOKE: Selection = SERVICES.only("smoke_test");
const MANY_SEEDS: &[(&str, &str)] = &[("HIVE_SEEDS", "100000")];

/// The bake and VM boot of `cargo xtask test`.
pub const FIRST_BOOT: Selection = all("tests boot").only("a_host_boots_and_runs_a_container");

/// `cargo xtask bench scale`.
pub const SCALE: &[Selection] = &[
    all("appliance follow_engines").only("scale::"),
    all("tests failover").only("scale::").cluster(),
];

/// Name, description and contents of each suite.
#[rustfmt::skip]
const SUITES: &[(&str, &str, &[Selection])] = &[
    ("ci", "reproducibility, one tamper test and the smoke test", &[
        all("tests bake").only("another_user_elsewhere_without_network").beside_next(),
        all("tests boot").only("altered::in_the_root_file_system"),
        SMOKE,
    ]),
    ("bake", "reproducibility, caching, interrupted bakes, invalid input", &[all("tests bake")]),
    ("boot", "one VM: first boot, tampering, power cuts, seeds, USB", &[all("tests boot")]),
    ("install", "one VM: install media, CD, USB and network boot, reinstalling", &[all("tests install")]),
    ("kickstart", "three VMs: from one ISO to a running service", &[all("tests kickstart").cluster()]),
    ("prepared", "one VM: takeover of stock Debian, additional networks, volume groups, NFS", &[all("tests prepared")]),
    ("vagrant", "one VM: a vagrant stage on QEMU, forwarded ports, a bridge", &[all("tests vagrant")]),
    ("roles", "engines in namespaces: image builds and initialization with two Ansible versions, patterns of existing sites", &[all("cli roles")]),
    ("apply", "engines in namespaces, then one VM: `hive plan` and `hive apply` from empty and after each kind of edit", &[
        all("cli roles").only("apply::"),
        all("tests upgrade").only("apply::"),
    ]),
    ("inputs", "no VM: input files against openstacksdk, botocore, ansible-vault and docker-compose 5 (install it, e.g. from conda-forge)", &[
        all("cli integration").only("inputs::differential::"),
    ]),
    ("addons", "one VM: addon roles, the Docker API, the proxy, a standalone image", &[all("tests addons")]),
    ("gslb", "one VM: examples/gslb from `hive all` to a DNS answer", &[all("tests gslb")]),
    ("hardware", "one VM: generic kernel, SD card, serial console, vmxnet3, console login, rescue shell", &[all("tests hardware")]),
    ("airgap", "one VM with no route out: bundle, ISO, registry, the sample service", &[
        all("tests airgap"),
        all("builder hive_builder").only("over_4_gib"),
    ]),
    ("repository", "engines in namespaces and one VM: backups, logs, Zabbix, examples/gslb", &[
        all("repository repository"),
        all("cli integration").only("audit::"),
        all("roles hive_roles").only("authorities::"),
        all("tests repository"),
    ]),
    ("runner", "one VM: `hive test` on the sample and on a broken site, Ctrl-C", &[all("tests runner")]),
    ("failover", "engines in namespaces, then three VMs: `hive test --failover` with PostgreSQL", &[
        all("appliance follow_engines").only("eviction::"),
        all("tests failover").only("postgresql::").cluster(),
    ]),
    ("sick", "one VM whose containers exhaust it, then three: daemons, links and disks fail under PostgreSQL", &[
        all("tests starvation"),
        all("tests failover").only("sick::").cluster(),
    ]),
    ("chaos", "three VMs: `hive test --chaos` with each fault once under PostgreSQL", &[all("tests failover").only("chaos::").cluster()]),
    ("https", "three VMs with no route out: `hive test` on examples/https, and its upgrade from 0.3.0", &[all("tests failover").only("https::").cluster()]),
    ("tutorial", "three VMs with no route out: the tutorial, from a USB drive to a restore", &[all("tests tutorial").cluster()]),
    ("upgrade", "one or two VMs: good and failing images, rollback, seed changes, Secure Boot", &[all("tests upgrade")]),
    ("encryption", "one VM with swtpm: encrypted disks through power cuts, upgrades, a changed TPM and reinstalls", &[
        all("tests encryption").only("disks::"),
        all("tests encryption").only("clock::"),
    ]),
    ("wireguard", "two VMs, then a third: captures with and without WireGuard, a failed tunnel, new keys and hosts", &[
        all("tests encryption").only("network::").cluster(),
    ]),
    ("rollout", "three VMs: hosts of the last release are upgraded under a writer", &[
        all("appliance three_engines").only("hands_over"),
        all("appliance three_engines").only("overlay_probe"),
        all("tests rollout").only("released_hosts").cluster(),
    ]),
    ("keys", "daemons in namespaces, then three VMs: keys are rotated under a writer", &[
        all("appliance access").only("keys::"),
        all("tests rollout").only("keys::").cluster(),
    ]),
    ("teams", "daemons in namespaces, then one VM: clones, roles, releases, the stage lock and removals", &[
        all("appliance access").only("team::"),
        all("tests rollout").only("team::"),
    ]),
    ("recovery", "daemons in namespaces, then three VMs: hosts are retired, lost and recovered under a writer", &[
        all("appliance access").only("retire::"),
        all("appliance three_engines").only("recovery::"),
        all("tests rollout").only("recovery::").cluster(),
    ]),
    ("sets", "daemons in namespaces, then three VMs: services with several or shared volumes start and fail over", &[
        all("appliance follow_engines").only("sets::"),
        all("tests rollout").only("sets::").cluster(),
    ]),
    ("jobs", "daemons in namespaces: pre_deploy, one-off and scheduled jobs, and the loss of the leader", &[
        all("appliance access").only("jobs::"),
    ]),
    ("domains", "engines in namespaces with Caddy and Pebble: routes, certificates and updates under requests", &[
        all("appliance access").only("domains::"),
    ]),
    ("usage", "daemons in namespaces: `hive top`, its metrics and the capacity warning", &[
        all("appliance access").only("usage::"),
    ]),
    ("buildkit", "daemons in namespaces: Dockerfiles with mounts, secrets and here-documents", &[
        all("appliance access").only("buildkit::").with(&[("DOCKER_CONFIG", crate::engine::CONFIG_WITH_BUILDX)]),
    ]),
    ("packages", "no VM: the files of `cargo xtask dist` bake and deploy", &[all("appliance access").only("packages::")]),
    ("balancer", "daemons in namespaces: the health check for a cloud's load balancer", &[
        all("appliance access").only("health::"),
    ]),
    ("promotion", "engines in namespaces: promotions with a blocked port or a paused dockerd", &[
        all("appliance three_engines").only("promotion::"),
    ]),
    ("smoke", "three VMs: form a swarm, deploy with a mirrored volume, drain, check the data", &[SMOKE]),
    ("cloud", "one VM per cloud boots what build-infra sent to an emulator", &[all("tests cloud")]),
    ("cloud-api", "no VM: production settings, injected faults, Azurite, Azure's clients, Keystone, Glance", &[
        all("cli clouds"),
    ]),
    ("swarm", "three or more VMs: bootstrap, lost quorum, workers", &[all("tests swarm").cluster()]),
    ("services", "three VMs: the checklist of swarm features", &[SERVICES.only("every_box_of_the_checklist_holds")]),
    ("vip", "engines in namespaces, then three VMs: virtual IPs", &[
        all("appliance follow_engines").only("leases::"),
        all("tests prober"),
        SERVICES.only("every_box_of_virtual_ips"),
    ]),
    ("volumes", "three VMs: mirrored volumes through failures", &[SERVICES.only("hosts_in_any_order")]),
    ("soak", "long simulations, repeated reboots and power cuts; takes most of a day", &[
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

/// The contents of a suite.
pub fn named(name: &str) -> Result<&'static [Selection]> {
    let found = SUITES.iter().find(|suite| suite.0 == name);
    found
        .map(|suite| suite.2)
        .ok_or_else(|| format!("there is no suite `{name}`\n\n{}", list()))
}

/// One line per suite.
pub fn list() -> String {
    let lines = SUITES
        .iter()
        .map(|(name, about, _)| format!("{name:<12}{about}\n"));
    lines.collect()
}

/// Whether a suite runs tests of this program. `bench` stands for `cargo xtask bench`.
pub fn includes(suite: &str, program: &str) -> bool {
    suite == "bench"
        || named(suite).is_ok_and(|all| all.iter().any(|tests| tests.program == program))
}

/// Whether `cargo xtask test` leaves a whole program to the suites. Other programs mark their slow tests with
/// `#[ignore = "suite NAME"]`, so every test is run by some command.
pub fn is_suite_only(program: &str) -> bool {
    let mut selections = SUITES.iter().flat_map(|suite| suite.2);
    program.starts_with("tests ")
        && selections.any(|tests| tests.program == program && tests.filter.is_empty())
}
