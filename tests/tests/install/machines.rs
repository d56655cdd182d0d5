//! The installer in VMs.

use std::convert::Infallible;
use std::fs;
use std::process::Command;

use hive_qemu::{Disk, Interface, Mac};
use hive_tests::Login;
use hive_tests::install::{Installer, cdrom, empty_disk, from_iso, isolated_nic, timeout};

use crate::fixture::{assert_installed, machine, modified, partition, read, run, site, write};

#[test]
fn cd_to_a_single_nvme_disk_then_media_left_in_then_reinstall() {
    let (_turn, site) = site();
    site.ok(&["build-infra"]);
    let (iso, disk) = (site.path("install.iso"), site.path("disk"));
    let config = machine(&site, "OTHER")
        .disk(empty_disk(&site, "disk", 8, Interface::Nvme))
        .nic(isolated_nic(Mac::local(1), &[]));
    from_iso(&config, &iso);
    assert_installed(&site, &disk, "p-hive0");
    let esp = partition(&disk, "esp").unwrap();
    let mirrored = partition(&disk, "hive-mirrored").unwrap();
    assert_eq!(mirrored.offset(), 6 << 30);

    // The installer's BootNext bypasses the CD once; interrupt that boot in the boot loader.
    let left_in = Installer::start(&config, &cdrom(&iso));
    left_in.expect("\\EFI\\BOOT\\BOOTX64.EFI");
    left_in.vm.reset().unwrap();
    left_in.expect("already installed on nvme0n1");
    left_in.expect("handing over");
    let login = Login::admin(&site, left_in.vm.forwarded(22).unwrap().port());
    let pool = || Ok::<_, Infallible>(login.sh("grep -q 'device.*nvme0n1p6' /run/hive/disks.json"));
    left_in
        .vm
        .wait_until("the thin pool", timeout(), pool)
        .unwrap();
    let boot: serde_json::Value =
        serde_json::from_str(&login.sh("cat /run/hive/boot.json").unwrap()).unwrap();
    assert_eq!(boot["first_boot"], true);
    login.sh("lvcreate -V 8m -T drbdvg/drbdpool -n kept && echo precious | sudo dd of=/dev/drbdvg/kept conv=fsync").unwrap();
    drop(left_in);
    assert_eq!(partition(&disk, "esp").unwrap(), esp);
    let volumes = || read(&disk, mirrored.offset(), 256 << 20);
    let before = volumes();
    assert!(memchr::memmem::find(&before, b"precious").is_some());

    let again = Installer::start(&config, &cdrom(&iso));
    again.answer("type `reinstall`", "reinstall");
    again.answer("mirrored volumes are kept", "erase nvme0n1");
    again.finish();
    assert_installed(&site, &disk, "p-hive0");
    assert_ne!(partition(&disk, "esp").unwrap().guid, esp.guid);
    assert_eq!(partition(&disk, "hive-mirrored").unwrap(), mirrored);
    assert!(volumes() == before);
}

#[test]
fn usb_to_sata_from_the_menu_with_a_power_cut_and_a_retry() {
    let (_turn, site) = site();
    site.ok(&["bake", "--format", "iso"]);
    let [usb, disk, other, native] =
        ["usb.iso", "disk", "other", "4kn"].map(|name| site.path(name));
    fs::copy(site.images().join("hive.iso"), &usb).unwrap();
    site.ok(&["seed", "--all", "--into", "usb.iso"]);
    hive_qemu::resize(&usb, hive_qemu::Format::Raw, 8 << 30).unwrap();
    let config = machine(&site, "OTHER")
        .disk(Disk::raw(&usb).interface(Interface::UsbStick))
        .disk(empty_disk(&site, "disk", 8, Interface::Sata).serial("SYSTEM"))
        .disk(empty_disk(&site, "other", 8, Interface::Virtio));
    write(&disk, 1024, b"an old file system");
    hive_qemu::create_raw(&native, 8 << 30).unwrap();
    let drive = format!("if=none,id=native,format=raw,file={}", native.display());
    let device = "nvme,drive=native,serial=4KN,logical_block_size=4096,physical_block_size=4096";
    let arguments = ["-drive", &drive, "-device", device].map(str::to_owned);
    let untouched = || [&usb, &other, &native].map(|path| modified(path));
    let (others, target) = (untouched(), modified(&disk));

    let first = Installer::start(&config, &arguments);
    first.answer("type a number", "2");
    first.answer("`erase NAME`", "nvme0n1");
    let console = first.console();
    let row = console
        .lines()
        .find(|line| line.contains(" SYSTEM ") && line.contains("holds data"))
        .unwrap();
    let name = row.split(' ').find(|word| word.starts_with("sd")).unwrap();
    first.answer("nvme0n1 cannot be used: 4096-byte sectors", name);
    first.expect("is not empty");
    assert_eq!(modified(&disk), target);
    first.answer("is not empty", &format!("erase {name}"));
    first.expect("verifying the disk");
    first.vm.power_cut().unwrap();
    assert_ne!(modified(&disk), target);
    assert_eq!(partition(&disk, "esp"), None);

    let retry = Installer::start(&config, &arguments);
    retry.answer("type a number", "p-hive3");
    retry.finish();
    assert_installed(&site, &disk, "p-hive3");
    assert_eq!(partition(&disk, "hive-mirrored"), None);
    assert_eq!(untouched(), others);
}

#[test]
fn corrupt_virtual_media_leave_the_disk_unchanged() {
    let (_turn, site) = site();
    site.ok(&["build-infra"]);
    let (iso, disk) = (site.path("install.iso"), site.path("disk"));
    write(&iso, iso.metadata().unwrap().len() / 2, b"bit rot");
    let config = machine(&site, "SERVER1")
        .disk(empty_disk(&site, "disk", 8, Interface::Sata).serial("SYSTEM"));
    write(&disk, 1024, b"an old file system");
    let before = modified(&disk);
    // A BMC presents virtual media as a USB CD drive.
    let drive = format!(
        "if=none,id=cd,media=cdrom,format=raw,file={}",
        iso.display()
    );
    let arguments = [
        "-drive",
        &drive,
        "-device",
        "qemu-xhci",
        "-device",
        "usb-storage,drive=cd,bootindex=0",
    ];
    Installer::start(&config, &arguments.map(str::to_owned))
        .expect("the install media are corrupt: root.erofs");
    assert_eq!(modified(&disk), before);
}

/// The installer and `url` come over TFTP. The root would take minutes that way under emulation.
#[test]
fn network_boot() {
    let (_turn, site) = site();
    site.ok(&["bake", "--format", "pxe"]);
    let (tftp, web) = (site.path("tftp"), site.path("web"));
    fs::create_dir(&tftp).unwrap();
    let served = tftp.join("hive");
    run(Command::new("cp")
        .arg("-r")
        .arg(site.images().join("pxe"))
        .arg(&served));
    site.refused(&[
        "seed",
        "--all",
        "--into",
        ".hive/private/images/pxe/seeds.img",
    ]);
    site.ok(&["seed", "--all", "--into", "tftp/hive/seeds.img"]);
    let mut network = format!(
        "user,id=pxe,restrict=on,tftp={},bootfile=hive/installer.efi",
        tftp.display()
    );
    fs::rename(&served, &web).unwrap();
    fs::create_dir(&served).unwrap();
    fs::rename(web.join("installer.efi"), served.join("installer.efi")).unwrap();
    fs::write(served.join("url"), "http://10.0.2.100/\r\n").unwrap();
    network += &format!(
        ",guestfwd=tcp:10.0.2.100:80-cmd:busybox httpd -i -h {}",
        web.display()
    );
    let config = machine(&site, "SERVER1")
        .disk(empty_disk(&site, "other", 8, Interface::Sata))
        .disk(empty_disk(&site, "disk", 8, Interface::Sata).serial("SYSTEM"));
    let before = modified(&site.path("other"));
    let arguments = [
        "-netdev",
        &network,
        "-device",
        "virtio-net-pci,netdev=pxe,romfile=,bootindex=0",
    ];
    Installer::start(&config, &arguments.map(str::to_owned)).finish();
    assert_installed(&site, &site.path("disk"), "p-hive1");
    assert_eq!(modified(&site.path("other")), before);
}

/// This screen has no frame buffer that outlasts the firmware, on amd64 as on arm64.
#[test]
fn a_virtio_screen_shows_the_prompts() {
    let (_turn, site) = site();
    site.ok(&["build-infra"]);
    let config = machine(&site, "OTHER").disk(empty_disk(&site, "disk", 8, Interface::Virtio));
    let mut arguments = cdrom(&site.path("install.iso"));
    arguments.extend(["-vga", "none", "-device", "virtio-gpu-pci"].map(str::to_owned));
    let installer = Installer::start(&config, &arguments);
    let screen = || {
        installer.vm.screendump(&site.path("screen.ppm")).unwrap();
        fs::read(site.path("screen.ppm")).unwrap()
    };
    installer.expect("type a number");
    let prompt = screen();
    installer.answer("type a number", "p-hive2");
    installer.expect("copying root.erofs");
    assert!(screen() != prompt, "the screen has not changed");
}
