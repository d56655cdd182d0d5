//! A host's own OVA.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::seed::support::{ok, tool};
use crate::site::{Site, assert_has};

/// Arguments: the OVA and the raw seed disk. Checks what an importer checks.
const IMPORT: &str = r#"
import hashlib, subprocess, sys, tarfile
from xml.etree import ElementTree
ova, raw = sys.argv[1:]
with tarfile.open(ova) as archive:
    files = {member.name: archive.extractfile(member).read() for member in archive}
assert list(files) == ["hive.ovf", "hive.mf", "hive.vmdk", "seed.vmdk"] and files["hive.vmdk"] == b"system"
sums = [f"SHA256({name})= {hashlib.sha256(data).hexdigest()}" for name, data in files.items() if name != "hive.mf"]
assert files["hive.mf"].decode().splitlines() == sums
root, ovf = ElementTree.fromstring(files["hive.ovf"]), "{http://schemas.dmtf.org/ovf/envelope/1}"
items = root.findall(".//{*}Item")
assert len({item.findtext("{*}InstanceID") for item in items}) == len(items)
[system, seed] = (item for item in items if item.findtext("{*}ResourceType") == "17")
assert system.findtext("{*}Parent") == seed.findtext("{*}Parent")
assert system.findtext("{*}AddressOnParent") != seed.findtext("{*}AddressOnParent")
disk = root.find(f".//{ovf}Disk[@{ovf}diskId='{seed.findtext('{*}HostResource').removeprefix('ovf:/disk/')}']")
file = root.find(f".//{ovf}File[@{ovf}id='{disk.get(ovf + 'fileRef')}']")
data = files[file.get(ovf + "href")]
assert int(file.get(ovf + "size")) == len(data) and b'createType="streamOptimized"' in data
assert int(disk.get(ovf + "capacity")) == len(open(raw, "rb").read())
open(raw + ".vmdk", "wb").write(data)
subprocess.run(["qemu-img", "compare", "-F", "vmdk", raw, raw + ".vmdk"], check=True)
"#;

#[test]
fn the_appliance_gets_a_seed_disk_that_importers_accept() {
    if let Some(reason) = hive_testkit::missing(&["qemu-img", "python3"]) {
        return hive_testkit::skip(reason);
    }
    let site = Site::sample();
    let create = || site.hive(&["seed", "p-hive1", "--ova", "out/a host.ova"]);
    let (appliance, out) = (
        site.path(".hive/private/images/hive.ova"),
        site.path("out/a host.ova"),
    );
    fs::create_dir(site.path("out")).unwrap();
    assert_has(&create(), &["exit 1", "hive bake --format ova"]);
    site.write(".hive/private/images/hive.ova", "truncated");
    assert_has(&create(), &["exit 1", "copying"]);
    let files = fs::read_dir(site.path("out")).unwrap().flatten();
    assert_eq!(
        Vec::from_iter(files.map(|it| it.file_name())),
        [".gitignore"]
    );

    site.write(
        "baked/hive.ovf",
        include_str!("../../../../builder/src/vm_image/hive.ovf.in"),
    );
    site.write("baked/hive.vmdk", "system");
    let mut archive = tar::Builder::new(fs::File::create(appliance).unwrap());
    for name in ["hive.ovf", "hive.vmdk"] {
        archive
            .append_path_with_name(site.path("baked").join(name), name)
            .unwrap();
    }
    archive.finish().unwrap();
    assert_has(&create(), &["exit 0", "needs network adapters"]);
    assert_has(&create(), &["exit 1", "already exists"]);
    assert_eq!(out.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    ok(&site.hive(&["seed", "p-hive1", "--disk", "seed.img"]));
    tool(
        "python3",
        &[
            "-c",
            IMPORT,
            out.to_str().unwrap(),
            site.path("seed.img").to_str().unwrap(),
        ],
    );
}

#[test]
fn a_kernel_without_sata_is_refused_before_the_bake() {
    let site = Site::empty();
    for (image, is_refused) in [
        ("suite: bookworm", true),
        ("suite: bookworm, kernel: generic", false),
        ("suite: trixie", false),
    ] {
        let stage = format!("provider: qemu, cidr: 192.0.2.0/24, image: {{{image}}}");
        site.write(
            "inventory/hive.yml",
            &format!("plugin: hive_inventory\nname: example\nstages: {{private: {{{stage}}}}}"),
        );
        // Without a lock, an accepted bake stops too.
        let output = site.hive(&["bake", "--offline", "--format", "ova"]);
        assert_has(
            &output,
            &[
                "exit 1",
                if is_refused {
                    "has no driver"
                } else {
                    "hive.lock"
                },
            ],
        );
    }
}
