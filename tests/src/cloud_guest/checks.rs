//! What must hold inside a ready cloud instance.

use super::{Guest, METADATA_ADDRESS, Platform};
use crate::Host;

const MIRROR_SERIAL: &str = "lsblk -snro SERIAL $(pvs --noheadings -o pv_name)";

impl Guest {
    /// Checks the seed, disks, MTU, time sources and metadata filter of a ready host. This modifies the host.
    pub fn check(&self, platform: Platform, host: &Host<'_>) {
        let source = if self.config_drive {
            "config drive"
        } else {
            "instance metadata"
        };
        assert_eq!(self.metadata.is_ready(), platform == Platform::Azure);
        assert_eq!(
            host.status().boot.unwrap().seed_source,
            Some(format!("{platform} {source}"))
        );
        let requests = self.metadata.requests();
        match platform {
            Platform::Aws => aws(host),
            Platform::Gce => gce(host),
            Platform::Azure => azure(host),
            Platform::Openstack => openstack(host),
        }
        assert_eq!(self.metadata.requests(), requests);
    }
}

fn aws(host: &Host<'_>) {
    expect(
        host,
        &[
            (MIRROR_SERIAL, "vol0cccccccccccccccc"),
            ("cat /sys/class/net/{en*,docker0}/mtu", "9001 1500"),
            (
                "sort -u /sys/block/nvme*n1/queue/io_timeout | awk '{print ($1 > 1e9)}'",
                "1",
            ),
            (
                "grep -qa signature /dev/disk/by-partlabel/HIVE-SEED && echo stored",
                "stored",
            ),
            // The step that `hive doctor volumes` advises.
            (
                "lvextend --extents +$(($(sudo lvs --noheadings -o vg_free_count drbdvg/drbdpool) / 2)) drbdvg/drbdpool_tmeta >&2; lvs --noheadings -o chunk_size drbdvg/drbdpool",
                "128.00k",
            ),
            (include_str!("thin_resync.sh"), "1048576 full 131072 thin"),
        ],
    );
}

fn gce(host: &Host<'_>) {
    // curl exits with status 7 when the connection is refused.
    let container = |network: &str, links: &str| {
        format!(
            "docker run --rm --network {network} -v /usr:/usr:ro shell sh -c 'cat /sys/class/net/{links}/mtu; getent ahostsv4 probe.test | grep STREAM; curl -sm 20 {METADATA_ADDRESS}; echo $?'"
        )
    };
    expect(
        host,
        &[
            (MIRROR_SERIAL, "hive-mirror"),
            ("ip -4 -brief address | grep ^en | grep -o '/[0-9]*'", "/32"),
            // DHCP names the gateway as an NTP server.
            (
                "chronyc -c sources | grep -cF ,$(ip route show default | cut -d' ' -f3),",
                "1",
            ),
            (
                "chronyc waitsync 6 >&2; chronyc -c tracking | cut -d, -f2",
                &METADATA_ADDRESS.to_string(),
            ),
            (
                "docker network inspect ingress -f '{{(index .IPAM.Config 0).Subnet}}'",
                "10.216.0.0/24",
            ),
            (
                "nsenter --net=/run/docker/netns/ingress_sbox ip link | grep ' eth' | cut -d' ' -f5",
                "1410 1460",
            ),
            (
                "tar -C / -c bin lib lib64 | docker import - shell >&2; docker network create -d overlay --attachable test >&2",
                "",
            ),
            (
                &container("test", "eth*"),
                "1410 1460 192.0.2.53 STREAM probe.test 7",
            ),
            (
                &container("bridge", "eth0"),
                "1460 192.0.2.53 STREAM probe.test 7",
            ),
            (
                &container("host", "en*"),
                "1460 192.0.2.53 STREAM probe.test 7",
            ),
        ],
    );
}

fn azure(host: &Host<'_>) {
    expect(
        host,
        &[
            (MIRROR_SERIAL, "data"),
            ("sort -u /sys/block/nvme*/queue/io_timeout", "240000"),
            // QEMU has no Hyper-V clock, and chronyd must start without it.
            ("systemctl is-active chrony", "active"),
            ("nft list table inet hive | grep -c 32526", "2"),
            (&format!("curl -sm 20 {METADATA_ADDRESS} || echo $?"), "7"),
        ],
    );
}

fn openstack(host: &Host<'_>) {
    expect(
        host,
        &[
            (MIRROR_SERIAL, "cccccccc-cccc-4ccc-8"),
            ("cat /sys/class/net/{en*,docker_gwbridge}/mtu", "1450 1450"),
            (
                "grep -qa signature /dev/disk/by-partlabel/HIVE-SEED && echo stored",
                "stored",
            ),
            (&format!("curl -sm 20 {METADATA_ADDRESS} || echo $?"), "7"),
        ],
    );
}

/// Runs every bash script, and fails if any did not print the expected words.
fn expect(host: &Host<'_>, checks: &[(&str, &str)]) {
    let escape = |text: &str| text.replace('\'', r"'\''");
    let failures = checks.iter().filter(|(script, expected)| {
        let output = host.try_sh(&escape(&format!("bash -ec '{}'", escape(script))));
        let actual = output.map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "));
        println!(
            "{}: {actual:?}, expected {expected:?}",
            script.lines().next().unwrap()
        );
        actual.as_deref() != Ok(expected)
    });
    assert_eq!(failures.count(), 0);
}
