use std::convert::Infallible;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use hive_qemu::{Forward, FwCfg, Mac, Network, Nic, Patience, Vm, VmConfig};

use crate::{Shell, baked};

const GENERIC: &str =
    "{kernel: generic, console: ttyS1, kernel_arguments: [iommu=pt, nvme_core.io_timeout=77]}";

#[test]
fn an_sd_card_boots_with_a_second_serial_port_and_vmxnet3() {
    let (site, card) = baked(GENERIC);
    // OVMF has no SD driver, so it loads the kernel from a copy of the image that has no root partition.
    let loader = site.path("loader.raw");
    fs::copy(&card, &loader).unwrap();
    let edit = "sfdisk -q --delete loader.raw 2 3";
    assert!(
        std::process::Command::new("sh")
            .args(["-c", edit])
            .current_dir(site.path(""))
            .status()
            .unwrap()
            .success()
    );
    // The card is small because QEMU carries out mkfs's discard by writing every block.
    File::options()
        .write(true)
        .open(&card)
        .unwrap()
        .set_len(4 << 30)
        .unwrap();
    let network = Network::User {
        forwards: vec![Forward::tcp(22)],
        isolated: true,
    };
    let mut config = VmConfig::new("card", site.path("vm"))
        .memory(1536)
        .disk(hive_qemu::Disk::raw(loader))
        .nic(Nic {
            mac: Mac::local(1),
            network,
            netboot: false,
        });
    let matched = format!("machines: {{p-hive0: {{mac: '{}'}}}}, cidr:", Mac::local(1));
    site.edit("cidr:", &matched);
    config.fw_cfg.push(FwCfg {
        name: "opt/hive/seed".into(),
        content: site.ok(&["seed", "p-hive0", "--stdout"]).into(),
    });
    let arguments = [
        (
            "-drive",
            format!(
                "if=none,id=card,format=raw,cache=unsafe,file={}",
                card.display()
            ),
        ),
        ("-device", "sdhci-pci".into()),
        ("-device", "sd-card,drive=card".into()),
        ("-device", "vmxnet3,romfile=,addr=0x10".into()),
        ("-device", "nvme,serial=empty".into()),
        ("-serial", "file:second.log".into()),
    ];
    let arguments = arguments.map(|(option, value)| [option.to_owned(), value]);
    let vm = Vm::start_with_arguments(config.clone(), arguments.as_flattened()).unwrap();
    let shell = Shell(&site, vm.forwarded(22).unwrap());
    let timeout = Patience::measured()
        .unwrap()
        .scale(Duration::from_secs(300));
    let boot = vm.wait_until("hived", timeout, || {
        Ok::<_, Infallible>(shell.status().and_then(|status| status.boot))
    });
    let console = fs::read(site.path("vm/second.log")).unwrap();
    let console = String::from_utf8_lossy(&console);
    assert_eq!(boot.expect(&console).disk, "/dev/mmcblk0");
    assert!(console.contains("hive: "), "{console}");
    shell.check(&[
        ("grep -o iommu=pt /proc/cmdline", "iommu=pt"),
        ("cat /sys/module/nvme_core/parameters/io_timeout", "77"),
        ("nvme show-hostnqn | grep -cf /etc/nvme/hostid", "1"),
        (
            "ethtool -k enp0s16 | grep ^tx-checksumming",
            "tx-checksumming: off",
        ),
    ]);

    println!("== a replaced network card");
    shell.run("sync").unwrap();
    vm.power_cut().unwrap();
    drop(vm);
    config.nics[0].mac = Mac::local(2);
    let vm = Vm::start_with_arguments(config, arguments.as_flattened()).unwrap();
    let shell = Shell(&site, vm.forwarded(22).unwrap());
    let boot = vm.wait_until("hived", timeout, || {
        Ok::<_, Infallible>(shell.status().and_then(|status| status.boot))
    });
    let boot = boot.unwrap();
    let notices = boot.notices.concat();
    assert!(
        boot.seed_source.is_some() && notices.contains("has changed"),
        "{boot:?}"
    );
}

#[test]
fn two_generic_roots_differ_only_in_the_file_that_an_addon_changed() {
    let (site, first) = baked(GENERIC);
    site.edit("kernel: generic", "kernel: generic, addon: addon");
    fs::create_dir(site.path("addon")).unwrap();
    let script = site.path("addon/change");
    fs::write(&script, "#!/bin/sh\necho changed >>/etc/issue.net\n").unwrap();
    fs::set_permissions(script, fs::Permissions::from_mode(0o755)).unwrap();
    // The addon forces a second installation of all packages.
    site.ok(&["bake"]);
    let second = site.images().join("hive.raw");
    let output = site.refused(&[
        "bake",
        "--verify",
        first.to_str().unwrap(),
        second.to_str().unwrap(),
    ]);
    let files: Vec<_> = output
        .lines()
        .filter_map(|line| line.strip_prefix("root file differs: "))
        .collect();
    assert_eq!(files, ["/etc/issue.net"], "{output}");
}
