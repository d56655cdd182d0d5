//! What production sites need from a cloud.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use serde::Deserialize;
use serde_json::json;

use crate::fixture::Site;

const SERVICES: &str = "inventory/services.yml";
const TWO_SUBNETS: &str = "subnets: [{cidr: 192.168.0.0/25}, {cidr: 192.168.0.128/25}]";
const NFS_VOLUME: &str = "volumes: [{source: data, target: /data, type: volume, nfs: {size: 1G}}]";

/// Runs each function as a test for each of its clouds. An attribute applies to all of them.
macro_rules! tests {
    ($($(#[$attribute:meta])? $name:ident: $clouds:tt;)*) => {$(
        mod $name {
            tests!(@each $name [$(#[$attribute])?] $clouds);
        }
    )*};
    (@each $name:ident $attribute:tt all) => {
        tests!(@each $name $attribute [aws AWS, gcp GCP, azure AZURE, openstack OPENSTACK]);
    };
    (@each $name:ident $attribute:tt [$($cloud:ident $vendor:ident),*]) => {$(
        tests!(@one $name $attribute $cloud $vendor);
    )*};
    (@one $name:ident [$(#[$attribute:meta])?] $cloud:ident $vendor:ident) => {
        #[test]
        $(#[$attribute])?
        fn $cloud() {
            if hive_testkit::cloud::$vendor.provider == "aws" && !cfg!(feature = "aws") {
                return hive_testkit::skip("the AWS tests need the `aws` feature");
            }
            crate::fixture::with(&hive_testkit::cloud::$vendor, super::$name);
        }
    };
}

// After the macro, which they use.
mod balancer;
mod disks;
mod doctor;
mod file_servers;
mod network;
mod safety;
mod tags;
mod user_data;
mod zones;

/// The value for the site's cloud, from those for AWS, Google Cloud, Azure and OpenStack.
fn pick<T>(site: &Site<'_>, [aws, gcp, azure, openstack]: [T; 4]) -> T {
    match site.vendor.provider {
        "aws" => aws,
        "gcp" => gcp,
        "azure" => azure,
        _ => openstack,
    }
}

fn publish(site: &Site<'_>, ports: &str, more: &str) {
    let web = format!("web: {{image: web, ports: [{ports}], {more}}}");
    site.write(
        SERVICES,
        format!("plugin: hive_services\nservices:\n  {web}\n"),
    );
}

fn sizes(site: &Site<'_>) -> Vec<u64> {
    let instances = site.cloud.state().instances;
    instances[0].disks.iter().map(|disk| disk.gib).collect()
}

#[derive(Debug, PartialEq, Deserialize)]
struct Balancer {
    address: String,
    ports: BTreeSet<String>,
    targets: BTreeSet<Ipv4Addr>,
}

/// Checks the ports, and that the targets are the first `nodes` hosts by address. Returns the address.
#[track_caller]
fn assert_balances(site: &Site<'_>, ports: &[&str], nodes: usize) -> String {
    let balancer: Balancer = site.cloud.call(json!(["balancer"]));
    assert_eq!(Vec::from_iter(&balancer.ports), ports);
    let instances = site.cloud.state().instances;
    let addresses = instances[..nodes].iter().map(|i| i.private_ip);
    assert_eq!(balancer.targets, addresses.collect());
    balancer.address
}

/// Returns the stage's keys for private hosts behind a load balancer in the operator's network.
fn add_network(site: &Site<'_>) -> String {
    let network: String = site.cloud.call(json!(["add_network"]));
    let balancer = match site.vendor.provider {
        "aws" => {
            let subnet: String = site.cloud.call(json!(["get_public_subnet"]));
            format!("load_balancer: true\nload_balancer_subnets: [{subnet}]")
        }
        "openstack" => String::new(),
        _ => "load_balancer: true".into(),
    };
    format!(
        "existing_network: {network}\npublic_addresses: false\njump_host: me@gate.example:2222\n{balancer}"
    )
}
