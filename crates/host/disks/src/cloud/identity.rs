//! What a cloud's disks report about themselves.

use std::fs::{self, File};
use std::os::fd::AsRawFd;

use hive_inventory::cloud::{AWS_MIRROR_DEVICE, AZURE_MIRROR_LUN, GCE_MIRROR_DEVICE, Platform};
use serde::Deserialize;

use crate::scan::Block;

/// The result of the NVMe Identify command.
type Page = [u8; 4096];

/// Whether disks of this model lose their data when the instance stops.
pub(crate) fn is_ephemeral(model: &str) -> bool {
    let is_local_ssd = model
        .strip_prefix("nvme_card")
        .is_some_and(|index| index.bytes().all(|byte| byte.is_ascii_digit()));
    is_local_ssd
        || matches!(model, "Amazon EC2 NVMe Instance Storage" | "EphemeralDisk")
        || model.starts_with("Microsoft NVMe Direct Disk")
}

/// Whether the disk was attached as the mirror disk.
pub(super) fn is_mirror(platform: Platform, block: &Block) -> bool {
    let read = |name: &str| fs::read(block.folder.join(name)).unwrap_or_default();
    match (platform, block.model.as_str()) {
        (Platform::Aws, _) => identify(block, None).is_some_and(|page| is_ebs_mirror(&page)),
        (Platform::Gce, "nvme_card-pd") => {
            let namespace = text(&read("nsid")).parse().ok();
            namespace
                .and_then(|id| identify(block, Some(id)))
                .is_some_and(|page| is_gce_mirror(&page))
        }
        // The unit serial number, or the first device identifier.
        (Platform::Gce, "PersistentDisk") => [("device/vpd_pg80", 3), ("device/vpd_pg83", 7)]
            .into_iter()
            .any(|(name, at)| counted_text(&read(name), at) == Some(GCE_MIRROR_DEVICE)),
        (Platform::Gce, _) => false,
        (Platform::Azure, model) => {
            let device = fs::canonicalize(block.folder.join("device")).unwrap_or_default();
            !is_ephemeral(model) && is_azure_mirror(&device.to_string_lossy(), text(&read("nsid")))
        }
        (Platform::Openstack, _) => {
            is_volume_id(&block.serial)
                || counted_text(&read("device/vpd_pg80"), 3).is_some_and(is_volume_id)
        }
    }
}

/// Data disks have a SCSI controller of their own. With NVMe, their namespace is the LUN plus 2.
fn is_azure_mirror(device: &str, namespace: &str) -> bool {
    namespace.parse() == Ok(AZURE_MIRROR_LUN + 2)
        || (device.contains("/f8b3781b-") && device.ends_with(&format!(":{AZURE_MIRROR_LUN}")))
}

/// A Cinder volume has its UUID as the serial number, which virtio truncates. A flavor's disks have none.
fn is_volume_id(serial: &str) -> bool {
    serial.len() >= 20
        && serial.bytes().enumerate().all(|(index, byte)| match index {
            8 | 13 | 18 | 23 => byte == b'-',
            _ => byte.is_ascii_hexdigit(),
        })
}

/// An EBS volume has its ID as the serial number. One that reports no mapping name is a candidate too.
fn is_ebs_mirror(controller: &Page) -> bool {
    let mapping = text(&controller[3072..3104]).trim_start_matches("/dev/");
    text(&controller[4..24]).starts_with("vol")
        && (mapping.is_empty() || AWS_MIRROR_DEVICE.strip_prefix("/dev/") == Some(mapping))
}

fn is_gce_mirror(namespace: &Page) -> bool {
    #[derive(Deserialize)]
    struct Vendor {
        device_name: String,
    }
    serde_json::from_str::<Vendor>(text(&namespace[384..]))
        .is_ok_and(|vendor| vendor.device_name == GCE_MIRROR_DEVICE)
}

/// The text that follows the length byte at `at`.
fn counted_text(bytes: &[u8], at: usize) -> Option<&str> {
    let (length, rest) = bytes.get(at..)?.split_first()?;
    rest.get(..usize::from(*length)).map(text)
}

fn text(bytes: &[u8]) -> &str {
    let bytes = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    str::from_utf8(bytes).unwrap_or_default().trim()
}

/// Identifies a namespace, or the controller. `None` for a disk that is not NVMe.
#[allow(unsafe_code, reason = "sysfs omits the vendor-specific fields")]
fn identify(block: &Block, namespace: Option<u32>) -> Option<Page> {
    const NVME_IOCTL_ADMIN_CMD: u32 = 0xc048_4e41;
    const IDENTIFY: u32 = 6;
    /// The layout of `nvme_admin_cmd` in linux/nvme_ioctl.h, little-endian.
    #[repr(C)]
    #[derive(Default)]
    struct Command {
        opcode: u32,
        namespace: u32,
        unused: [u64; 2],
        data: u64,
        metadata_length: u32,
        data_length: u32,
        structure: u32,
        rest: [u32; 7],
    }
    let device = File::open(&block.path).ok()?;
    let mut page: Page = [0; _];
    let mut command = Command {
        opcode: IDENTIFY,
        namespace: namespace.unwrap_or_default(),
        data: page.as_mut_ptr() as u64,
        data_length: page.len() as u32,
        structure: namespace.is_none().into(),
        ..Command::default()
    };
    // SAFETY: the kernel writes only to `command` and to `data_length` bytes of `page`.
    let status =
        unsafe { libc::ioctl(device.as_raw_fd(), NVME_IOCTL_ADMIN_CMD as _, &mut command) };
    (status == 0).then_some(page)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(fields: &[(usize, &str)]) -> Page {
        let mut page = [0; _];
        for (at, text) in fields {
            page[*at..][..text.len()].copy_from_slice(text.as_bytes());
        }
        page
    }

    #[test]
    fn temporary_disks_of_azure_and_openstack_do_not_match() {
        let scsi = |controller: &str, lun: u32| {
            let device = format!("/sys/devices/{controller}-1e82/host1/target1:0:0/1:0:0:{lun}");
            is_azure_mirror(&device, "")
        };
        assert!(scsi("f8b3781b", 0) && !scsi("f8b3781b", 10) && !scsi("f8b3781a", 0));
        assert!(is_azure_mirror("nvme0", "2") && !is_azure_mirror("nvme1", "1"));
        assert!(is_volume_id("0c1d2e3f-4a5b-4c6d-8"));
        assert!(!is_volume_id("") && !is_volume_id("drive-scsi0-0-0-1-ephemeral"));
    }

    #[test]
    fn only_the_disk_attached_as_the_mirror_matches() {
        let ebs = |mapping| is_ebs_mirror(&page(&[(4, "vol0123456789abcdef0"), (3072, mapping)]));
        assert!(ebs("sdf   ") && ebs("/dev/sdf") && !ebs("sdg") && !ebs("xvda"));
        assert!(!is_ebs_mirror(&page(&[(4, "AWS1234567890ABCDEF0")])));
        let gce = |json| is_gce_mirror(&page(&[(384, json)]));
        assert!(gce(
            r#"{"device_name":"hive-mirror","disk_type":"PERSISTENT"}"#
        ));
        assert!(!gce(r#"{"device_name":"hive-mirror2"}"#) && !gce(""));
    }
}
