//! Reads one entry of `stages:` into a [`Stage`], but for what depends on variables.

use hive_inventory::image::KernelFlavour;
use hive_inventory::settings::HostSettings;
use ipnet::Ipv4Net;

use super::attributes;
use super::cloud::CloudSettings;
use super::decisions;
use super::hardware::{self, Hardware};
use super::host::Host;
use super::kickstart;
use super::layout::{Layout, Seat, Zones};
use super::machine::{self, Machine};
use super::network;
use super::provider::Provider;
use super::public_addresses;
use super::rules;
use super::sealed::Sealed;
use super::stage::{Password, Stage, StageName, Subnet};
use super::stage_settings::{self, Waiting};
use super::templated;
use crate::yaml::fields::Fields;
use crate::yaml::report::{Place, Report};
use crate::yaml::tree::Entry;

const CIDR_EXAMPLE: &str = "192.168.10.0/24";

/// What a stage shares with the rest of its hive definition.
pub(crate) struct Surroundings<'t> {
    /// Name of the site, and where it stands.
    pub site: &'t str,
    pub site_place: Place,
    /// The top level of the definition, for `mirror`, `image` and `drbd`.
    pub top: &'t Fields<'t>,
}

/// Reads a stage. When something is missing the report says so and `None` comes back.
pub(crate) fn read(
    entry: &Entry,
    name: StageName,
    around: &Surroundings<'_>,
    report: &mut Report<'_>,
) -> Option<(Stage, Waiting)> {
    let what = format!("stage `{name}`");
    let fields = Fields::open_any(&entry.node, entry.place, what, report)?;
    if templated::refuse(&entry.node, report) {
        return None;
    }
    let provider = rules::provider(&fields, report);
    rules::keys(&fields, provider, report);

    let layout = Layout::read(&fields, name, report);
    let may_be_metal = provider.is_some_and(Provider::may_be_metal);
    let has_addresses = layout
        .as_ref()
        .is_none_or(|layout| !layout.addresses.is_empty());
    let has_cidr = fields.entry("cidr").is_some() || !may_be_metal || !has_addresses;
    if has_cidr && may_be_metal && fields.entry("cidr").is_none() {
        report.error(
            fields.place,
            format!("stage `{name}` lacks `cidr`"),
            format!("add it, such as `cidr: {CIDR_EXAMPLE}`; for servers without a common subnet, list their addresses in `ip_address_list` instead"),
        );
    }
    let given = match may_be_metal {
        true => fields.entry("cidr"),
        false => fields.required("cidr", CIDR_EXAMPLE, report),
    };
    let cidr = given.and_then(|e| network::of_node(&e.node, "cidr", CIDR_EXAMPLE, report));
    let custom_hostname = attributes::custom_hostname(&fields, around, report);
    let internal = attributes::internal(&fields, report);
    let internal_cidr_v6 = network::field_v6(&fields, "internal_cidr_v6", report);
    let filestore_cidr = attributes::filestore(&fields, report);
    let image_name = attributes::image_name(&fields, report);
    let mut install = hive_inventory::install::HostInstall::default();
    let mut links = super::links::Links::default();
    let kickstart = fields.entry("kickstart_config").and_then(|entry| {
        kickstart::read(
            entry,
            layout.as_ref().map(|l| l.count),
            &mut install,
            &mut links,
            report,
        )
    });
    let shared_repository = attributes::shared_repository(&fields, report);
    let mirrored_disk_gb = fields.whole("mirrored_disk_size", 1..=64 << 10, report);
    let mirrored_disk_encrypted = fields.flag("mirrored_disk_encrypted", report);
    let not_support_az = fields.flag("not_support_az", report).unwrap_or(false);
    let prepared_resource_group = fields.flag("prepared_resource_group", report);
    let suffixes = Zones::suffixes(&fields, report);
    let separate = layout.as_ref().is_none_or(|layout| layout.separate);
    // Read without a provider too, so that every mistake shows at once.
    let (hive, repository) = machine::read(
        &fields,
        provider.unwrap_or(Provider::Prepared),
        separate,
        report,
    );
    let managers = fields.whole("number_of_managers", 1..=7, report);
    // What docker takes (`docker swarm init --data-path-port`).
    let data_path_port = fields.whole("data_path_port", 1024..=49151, report);
    let region = fields.text("region", report);
    let mut text = |key: &str| fields.text(key, report);
    let (bridge, dev) = (text("bridge"), text("dev"));
    let (kernel_version, drbd_download_url) = (text("kernel_version"), text("drbd_download_url"));
    let (kms_key_id, root_password) = (text("kms_key_id"), text("root_password"));
    let nameservers = kickstart::one_or_more(&fields, "nameservers", report);

    let kernel = match provider {
        Some(provider) if provider.may_be_metal() => KernelFlavour::Generic,
        _ => KernelFlavour::Cloud,
    };
    let mut options = super::host_options::read([around.top, &fields], cidr, report);
    options.may_be_physical = may_be_metal;
    if let Some(layout) = layout.as_ref().filter(|_| !has_cidr) {
        public_addresses::set_defaults(&mut options, &layout.addresses);
    }
    let owns_cidr = fields.flag("owns_cidr", report);
    match fields.entry("owns_cidr").filter(|_| may_be_metal) {
        Some(entry) if !has_cidr => report.warn(
            entry.place,
            "`owns_cidr` has no effect without `cidr`",
            "remove it",
        ),
        Some(_) if owns_cidr == Some(false) => public_addresses::trust_only_hosts(&mut options),
        _ => {}
    }
    let operators = super::operators::read(&fields, report);
    let keep_running_tag = super::operators::service_names(&fields, "keep_running_tag", report);
    let replace_after = super::host_options::replace_after([around.top, &fields], report);
    let verify = super::host_options::verify([around.top, &fields], report);
    let mut sealed = Sealed::new(kernel);
    sealed.overlay(around.top, report);
    sealed.overlay(&fields, report);
    let architecture = sealed.architecture;
    let (mut image, drbd) = sealed.finish(report);

    let provider = provider?;
    let levels = [around.top, &fields];
    super::encryption::read(levels, provider, &mut options, &mut image, report);
    let states_published_ports = decisions::states(levels, "firewall", "published_ports");
    if !states_published_ports {
        super::firewall::set_default(&mut options.firewall, provider);
    }
    if let Some(architecture) = architecture {
        architecture.check(provider, &image, &drbd, &options, report);
    }
    rules::provider_needs(&fields, provider, separate, report);
    let mut cloud = CloudSettings::read(&fields, provider, report);

    let mut layout = layout?;
    let ranges = match has_cidr {
        true => vec![cidr?],
        false => Vec::from_iter(layout.addresses.iter().copied().map(Ipv4Net::from)),
    };
    let cidr = *ranges.first()?;
    let full_name = |index| format!("{}{custom_hostname}{index}.{}", name.prefix(), around.site);
    let names: Vec<String> = (0..layout.count).map(full_name).collect();
    layout.read_named(&fields, &names, report);
    let managers = managers.map_or(usize::MAX, |number| number as usize);
    let managers: Vec<usize> = layout.nodes().take(managers).collect();
    super::witness::check(&fields, &layout, &managers, report);
    for range in &ranges {
        super::network_checks::check(&fields, *range, report);
    }
    let mut seats = layout.seats(&fields, cidr, report)?;
    match has_cidr {
        true => rules::places(&fields, &layout, cidr, report),
        false => seats
            .iter_mut()
            .enumerate()
            .for_each(|(index, seat)| seat.subnet = index),
    }
    let zones = Zones {
        provider,
        region: region.filter(|_| provider.is_cloud()),
        suffixes,
        not_supported: not_support_az,
    };
    let subnets = if layout.subnets.is_empty() {
        Vec::from_iter(ranges.into_iter().map(|cidr| Subnet {
            name: format!("{}-default", around.site),
            cidr,
            available_zone: None,
        }))
    } else {
        layout.subnets
    };
    let mut hosts = Vec::new();
    for (index, (seat, full_name)) in seats.into_iter().zip(names).enumerate() {
        let size = if index == layout.repository {
            &repository
        } else {
            &hive
        };
        let mut host = make_host(full_name, index, seat, size, &subnets, &zones);
        host.may_manage = managers.contains(&index);
        hosts.push(host);
    }
    let mut installs = vec![install; hosts.len()];
    let networks = kickstart.as_ref().map_or(&[][..], |k| &k.networks);
    options.interface_macs = hardware::read(
        &fields,
        &mut hosts,
        &mut installs,
        &mut links,
        networks,
        report,
    );
    // With the retired hosts, so that retiring one changes no zone.
    if provider == Provider::Aws {
        cloud.take_zones_from_subnets(&mut hosts);
    }
    let is_retired = |host: &Host| layout.retired.contains(&host.index);
    let (retired, hosts) = hosts.into_iter().partition(is_retired);
    // The address of a retired server may be rented out again.
    let is_kept = |index: &usize| has_cidr || !layout.retired.contains(index);
    let subnets = (0..)
        .zip(subnets)
        .filter_map(|(index, subnet)| is_kept(&index).then_some(subnet))
        .collect();
    let waiting = Waiting {
        mirrored_disk_gb,
        mirrored_disk_encrypted: mirrored_disk_encrypted.unwrap_or(false),
        has_locale: stage_settings::has_locale([around.top, &fields]),
    };
    let mut stage = Stage {
        name,
        site: around.site.to_owned(),
        provider,
        cidr,
        subnets,
        custom_hostname,
        separate_repository: layout.separate,
        shared_repository,
        internal,
        internal_cidr_v6,
        data_path_port: data_path_port.and_then(|port| u16::try_from(port).ok()),
        region: zones.region,
        image_name,
        kms_key_id,
        prepared_resource_group: prepared_resource_group.unwrap_or(false),
        not_support_az,
        filestore_cidr,
        cloud,
        bridge,
        dev,
        kickstart,
        nameservers,
        root_password: root_password
            .filter(|password| !password.is_empty())
            .map(Password::new),
        kernel_version,
        drbd_download_url,
        image,
        options,
        drbd,
        settings: HostSettings::default(),
        hosts,
        retired,
        witness: layout.witness,
        names_repository: fields.entry("repository_host").is_some(),
        has_cidr,
        states_published_ports,
        undecided: Vec::new(),
        links,
        replace_after,
        verify,
        operators,
        keep_running_tag,
        installs,
    };
    // Errors in these flags have been reported above.
    let has_errors = report.errors() > 0;
    let is_on = |key: &&str| !has_errors && fields.flag(key, report) == Some(true);
    stage.undecided = decisions::undecided(levels, &stage, owns_cidr, is_on);
    Some((stage, waiting))
}

fn make_host(
    name: String,
    index: usize,
    seat: Seat,
    size: &Machine,
    subnets: &[Subnet],
    zones: &Zones,
) -> Host {
    let subnet = &subnets[seat.subnet];
    Host {
        name,
        index,
        roles: seat.roles,
        private_ip: seat.address,
        network: subnet.cidr,
        subnet: subnet.name.clone(),
        zone: zones.of(index, Some(subnet)),
        memory_mb: size.memory_mb,
        cpus: size.cpus,
        disk_gb: size.disk_gb,
        mirrors: true,
        mirrored_disk_gb: None,
        instance_type: size.instance_type.clone(),
        disk_encrypted: size.disk_encrypted.unwrap_or(false),
        mirrored_disk_encrypted: false,
        may_manage: false,
        hardware: Hardware::default(),
    }
}
