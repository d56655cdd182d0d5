//! A hive-builder kickstart stage with a VLAN, from one ISO to a running service.
//! `HIVE_HOSTS` overrides the number of hosts.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::convert::Infallible;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use hive_qemu::Vm;
use hive_tests::image::{Image, Images};
use hive_tests::install::{Rack, timeout};
use hive_tests::{Site, said};

const SERVICES: &str = "plugin: hive_services
services:
  web:
    image: web:1
    ports: ['8080:80']
";

#[test]
fn one_iso_installs_a_stage_that_serves() {
    let hosts = std::env::var("HIVE_HOSTS").map_or(3, |count| count.parse().unwrap());
    let site = Site::new();
    let rack = Rack::new(&site, hosts);
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    let images = Images::with_program(
        &[Image {
            tag: "web:1",
            version: "from-iso",
        }],
        Path::new("/usr/bin/getconf"),
    );
    let payload = site.path(".hive/private/payload");
    fs::create_dir_all(&payload).unwrap();
    fs::copy(images.archive(), payload.join("web.tar.gz")).unwrap();

    let output = site.hive(&["build-infra"]);
    assert!(
        output.status.success() && said(&output).contains("`iso_src` is ignored"),
        "{}",
        said(&output)
    );
    let vms = rack.install_and_start(&[8080]);
    site.ok(&["setup-hosts", "--timeout", "1800"]);
    for vm in &vms {
        let host = site.host(vm.name());
        host.sh("docker load -i /var/lib/hive/payload/web.tar.gz");
        let vlan = host.sh("ip -d address show type vlan");
        assert!(
            vlan.contains("802.1Q id 30") && vlan.contains("inet 192.168.77."),
            "{vlan}"
        );
    }
    let nodes = site
        .host("p-hive0")
        .sh("docker node ls --format {{.Status}}");
    assert_eq!(nodes.matches("Ready").count(), vms.len(), "{nodes}");

    site.ok(&["all"]);
    for vm in &vms {
        let answer =
            || Ok::<_, Infallible>(version(vm).ok().filter(|page| page.ends_with("from-iso\n")));
        vm.wait_until("the service", timeout(), answer).unwrap();
    }
}

fn version(vm: &Vm) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(vm.forwarded(8080).unwrap())?;
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    stream.write_all(b"GET /version HTTP/1.0\r\n\r\n")?;
    let mut page = String::new();
    stream.read_to_string(&mut page)?;
    Ok(page)
}
