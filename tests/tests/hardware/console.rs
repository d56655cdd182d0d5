//! The ways into a host whose network is misconfigured.

use std::fs;
use std::io::Read as _;
use std::process::Command;

use hive_qemu::{Interface, VmConfig};
use hive_tests::install::{Installer, cdrom, empty_disk};
use hive_tests::{Site, said};

const PASSWORD: &str = "correct-horse";
const MAC: &str = "52:54:00:00:00:07";
const MISSING: &str = "network interface eno9 does not exist";

#[test]
fn a_host_without_a_network_is_reached_through_the_console_and_the_rescue_shell() {
    let site = Site::new();
    let hash = Command::new("openssl")
        .args(["passwd", "-6", PASSWORD])
        .output()
        .unwrap();
    let definition = format!(
        "plugin: hive_inventory\nname: hive.example\nimage: {{console_password: '{}'}}\nstages:\n  private:\n    \
         {{provider: kickstart, cidr: 10.0.2.0/24, ip_address_list: [10.0.2.15], number_of_hosts: 1, separate_repository: false,\n     \
         disk_size: 6, machines: {{p-hive0: {{mac: '{MAC}'}}}},\n     \
         kickstart_config: {{iso_dest: install.iso, networks: [{{interface: eno9, ips: [10.0.2.15]}}]}}}}\n",
        said(&hash).trim()
    );
    fs::write(site.path("inventory/hive.yml"), definition).unwrap();
    site.ok(&["build-infra"]);
    let packages = fs::read_to_string(site.images().join("packages.txt")).unwrap();
    assert!(packages.contains("intel-microcode ") && packages.contains("firmware-bnx2x "));

    println!("== installation with a card that the system's initrd has no driver for");
    let disk = empty_disk(&site, "disk", 8, Interface::Virtio);
    let config = VmConfig::new("server", site.path("vm")).disk(disk);
    let device = format!("rtl8139,netdev=lan,romfile=,addr=0x10,mac={MAC}");
    let card = ["-netdev", "user,id=lan,restrict=on", "-device", &device].map(str::to_owned);
    let with_media = [cdrom(&site.path("install.iso")), card.to_vec()].concat();
    let listed = format!("enp0s16: {MAC}, link up, driver 8139cp");
    let installer = Installer::start(&config, &with_media);
    installer.expect(MISSING);
    installer.expect(&listed);
    installer.answer("press Enter to continue", "");
    installer.finish();

    println!("== console login");
    let host = Installer::start(&config, &card);
    host.expect(MISSING);
    host.expect("network: enp0s16");
    host.answer("login: ", "admin");
    enter_password(&host, "Password: ", PASSWORD);
    let unmount = "sudo sh -c 'sync; echo u >/proc/sysrq-trigger; sleep 5'; echo $(id -un)-is-here";
    host.answer("admin@", unmount);
    host.expect("admin-is-here");
    host.vm.power_cut().unwrap();
    damage_state(&site);

    println!("== rescue shell");
    let host = Installer::start(&config, &card);
    host.expect("then run `fsck.ext4 -f ");
    let console = host.console();
    let advice = console
        .split("then run `")
        .nth(1)
        .unwrap()
        .split('`')
        .next()
        .unwrap();
    host.vm.power_cut().unwrap();
    let rescue = Installer::start(&config, &with_media);
    rescue.answer("type `rescue`", "rescue");
    enter_password(&rescue, "root password", "wrong");
    enter_password(&rescue, "Login incorrect", PASSWORD);
    rescue.answer("root@", &format!("{advice} -y; echo status-$?; exit"));
    rescue.expect("status-1");
    rescue.expect("handing over");
}

/// Input is discarded until just after the prompt, when the echo is turned off.
fn enter_password(console: &Installer, prompt: &str, password: &str) {
    console.expect(prompt);
    std::thread::sleep(std::time::Duration::from_secs(5));
    console.answer(prompt, password);
}

/// Overwrites a directory block, which `fsck.ext4 -p` does not repair.
fn damage_state(site: &Site) {
    let disk = site.path("disk");
    let mut head = vec![0; 1 << 20];
    fs::File::open(&disk)
        .unwrap()
        .read_exact(&mut head)
        .unwrap();
    let (_, partitions) = hive_gpt::primary(&head).unwrap();
    let state = partitions.iter().find(|p| p.name == "state").unwrap();
    let device = format!("{}?offset={}", disk.display(), state.offset());
    for request in ["zap_block -f /tmp -p 255 0", "dirty"] {
        let output = Command::new("debugfs")
            .args(["-w", "-R", request, &device])
            .output();
        assert!(output.unwrap().status.success());
    }
}
