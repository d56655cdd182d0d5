use std::net::Ipv4Addr;

use hive_tests::Site;
use hive_tests::cloud_guest::{self, Guest, Instance, METADATA_ADDRESS, Platform};

use crate::{Shell, baked};

const PUBLIC_IP: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 10);
const MIRROR_SERIAL: &str = "lsblk -snro SERIAL $(pvs --noheadings -o pv_name)";

fn boot(platform: Platform) -> (Site, Guest) {
    let (site, disk) = baked("{kernel: cloud}");
    cloud_guest::isolate();
    let guest = Guest::boot(Instance {
        platform,
        dir: site.path("guest"),
        disk,
        disk_gib: 24,
        mirror_gib: Some(2),
        user_data: site.ok(&["seed", "p-hive0", "--stdout"]),
        private_ip: Ipv4Addr::new(10, 0, 2, 15),
        public_ip: Some(PUBLIC_IP),
    });
    guest.wait_for_ssh(22);
    let status = guest.wait("a ready host", || {
        shell(&site).status().filter(|status| status.ready)
    });
    assert_eq!(status.host, "p-hive0");
    assert_eq!(
        status.boot.unwrap().seed_source,
        Some(format!("{platform} instance metadata"))
    );
    assert_eq!(guest.metadata().violations(), [""; 0]);
    (site, guest)
}

fn shell(site: &Site) -> Shell<'_> {
    Shell(site, (PUBLIC_IP, 22).into())
}

#[test]
fn aws() {
    let (site, guest) = boot(Platform::Aws);
    let shell = shell(&site);
    shell.check(&[
        (MIRROR_SERIAL, "vol0cccccccccccccccc"),
        ("cat /sys/class/net/{en*,docker0}/mtu", "9001 1500"),
        ("sort -u /sys/block/nvme*n1/queue/io_timeout | awk '{print ($1 > 1e9)}'", "1"),
        // The step that `hive doctor volumes` advises.
        ("lvextend --extents +50%FREE drbdvg/drbdpool_tmeta >&2; lvs --noheadings -o lv_metadata_size,chunk_size drbdvg/drbdpool", "12.00m 128.00k"),
        (include_str!("thin_resync.sh"), "1048576 full 131072 thin"),
    ]);

    guest.metadata().set_user_data(None);
    shell.run("sync").unwrap();
    guest.vm().reset().unwrap();
    let boot = guest.wait("the second boot", || shell.status()?.boot);
    assert!(boot.seed_source.unwrap().contains("partition HIVE-SEED"));
}

#[test]
fn gce() {
    let (site, guest) = boot(Platform::Gce);
    let requests = guest.metadata().requests();
    // curl exits with status 7 when the connection is refused.
    let container = |network: &str, links: &str| {
        format!(
            "docker run --rm --network {network} -v /usr:/usr:ro shell sh -c 'cat /sys/class/net/{links}/mtu; getent hosts probe.test; curl -sm 20 {METADATA_ADDRESS}; echo $?'"
        )
    };
    shell(&site).check(&[
        (MIRROR_SERIAL, "hive-mirror"),
        ("ip -4 -brief address show to 10.0.2.15 | awk '{print $3}'", "10.0.2.15/32"),
        ("chronyc -c sources | cut -d, -f3 | sort", &format!("10.0.2.1 {METADATA_ADDRESS}")),
        ("chronyc waitsync 12 >&2", ""),
        ("docker network inspect ingress -f '{{(index .IPAM.Config 0).Subnet}}'", "10.216.0.0/24"),
        ("nsenter --net=/run/docker/netns/ingress_sbox ip link | grep ' eth' | cut -d' ' -f5", "1410 1460"),
        ("tar -C / -c bin lib lib64 | docker import - shell >&2; docker network create -d overlay --attachable test >&2", ""),
        (&container("test", "eth*"), "1410 1460 192.0.2.53 probe.test 7"),
        (&container("bridge", "eth0"), "1460 192.0.2.53 probe.test 7"),
        (&container("host", "en*"), "1460 192.0.2.53 probe.test 7"),
    ]);
    assert_eq!(guest.metadata().requests(), requests);
}
