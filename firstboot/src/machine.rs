//! Files that depend on the machine rather than on its seed.

use std::path::Path;

use hive_inventory::disk::INITRD_SITE_ETC;
use sha2::{Digest, Sha256};

use crate::cloud::Cloud;
use crate::etc_layer::EtcFile;

/// The NVMe host identity, and the settings for the machine's cloud.
pub fn machine_files(cmdline: &str, machine_id: &str) -> Vec<EtcFile> {
    let id = nvme_host_id(machine_id);
    let mut files = vec![
        EtcFile::text("nvme/hostid", format!("{id}\n")),
        EtcFile::text(
            "nvme/hostnqn",
            format!("nqn.2014-08.org.nvmexpress:uuid:{id}\n"),
        ),
    ];
    if let Some(cloud) = Cloud::detect(cmdline) {
        files.extend(cloud.files(|path| Path::new(INITRD_SITE_ETC).join(path).exists()));
    }
    files
}

/// A version 4 UUID. It is sent to storage targets, so it must not reveal the machine ID (machine-id(5)).
fn nvme_host_id(machine_id: &str) -> String {
    let hash = hex::encode(Sha256::digest(format!("nvme {machine_id}")));
    format!(
        "{}-{}-4{}-8{}-{}",
        &hash[..8],
        &hash[8..12],
        &hash[13..16],
        &hash[17..20],
        &hash[20..32]
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_machine_has_its_own_nvme_host_id() {
        let id = nvme_host_id("a");
        assert_ne!(id, nvme_host_id("b"));
        assert_eq!(
            id.split('-').map(str::len).collect::<Vec<_>>(),
            [8, 4, 4, 4, 12]
        );
    }
}
