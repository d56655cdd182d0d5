//! Disk encryption: the setting, recovery keys, and the names that the initrd and the daemons share.

use ring::rand::{SecureRandom, SystemRandom};
use serde::{Deserialize, Serialize};

/// Below `/etc`: [`DiskEncryption`] as JSON. Absent from images without the setting.
pub const ETC_DISK_ENCRYPTION: &str = "hive/disk-encryption.json";
/// Added to the image by the setting. systemd loads the TPM libraries at run time, without depending on them.
pub const PACKAGES: [&str; 5] = [
    "cryptsetup-bin",
    "libtss2-esys-3.0.2-0t64",
    "libtss2-rc0t64",
    "libtss2-tcti-device0t64",
    "systemd-cryptsetup",
];

/// The kernel argument of [`DiskEncryption::SecureBoot`] images. Credentials in SMBIOS strings can add units and root's
/// password, and change no PCR.
pub const NO_CREDENTIALS: &str = "systemd.import_credentials=no";

/// On the host: exists only in an encrypted state partition.
pub const DIRECTORY: &str = "/var/lib/hive/encryption";
/// In [`DIRECTORY`], and in the host's directory on the operator's machine: one key per line, newest first.
pub const RECOVERY_KEYS: &str = "recovery-keys";
/// The device-mapper name of the unlocked state partition.
pub const STATE_MAPPING: &str = "hive-state";
/// Start of the device-mapper name of an unlocked partition for mirrored volumes.
pub const POOL_MAPPING: &str = "hive-pool-";
/// cryptsetup's options for a new key slot. A recovery key is random, so stretching it would only slow the boot.
pub const KEY_SLOT_OPTIONS: [&str; 2] = ["--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000"];

/// The letters that are in the same place on most keyboard layouts.
const MODHEX: &[u8; 16] = b"cbdefghijklnrtuv";
const KEY_LETTERS: usize = 32;

/// What unlocks the disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DiskEncryption {
    /// The machine's TPM, whatever has booted.
    Tpm,
    /// The TPM, only while the Secure Boot state and the firmware's kernel arguments are unchanged.
    SecureBoot,
}

/// A new recovery key of 128 bits; `None` if the system has no randomness.
pub fn generate_recovery_key() -> Option<String> {
    let mut bytes = [0; KEY_LETTERS];
    SystemRandom::new().fill(&mut bytes).ok()?;
    let letters = bytes.map(|byte| char::from(MODHEX[usize::from(byte & 15)]));
    parse_recovery_key(&String::from_iter(letters))
}

/// The canonical form of a key that was typed in any case, with or without dashes.
pub fn parse_recovery_key(text: &str) -> Option<String> {
    let mut letters = text.to_ascii_lowercase().into_bytes();
    letters.retain(|letter| *letter != b'-' && !letter.is_ascii_whitespace());
    (letters.len() == KEY_LETTERS && letters.iter().all(|letter| MODHEX.contains(letter)))
        .then(|| Vec::from_iter(letters.chunks(8).map(String::from_utf8_lossy)).join("-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_accepted_however_it_is_typed() {
        let key = generate_recovery_key().unwrap();
        assert_eq!(key.len(), 35);
        assert_ne!(generate_recovery_key().unwrap(), key);
        let typed = format!(" {}\r", key.replace('-', "").to_uppercase());
        assert_eq!(parse_recovery_key(&typed).as_ref(), Some(&key));
        for wrong in ["", &key[1..], &format!("a{}", &key[1..]), &"é".repeat(16)] {
            assert_eq!(parse_recovery_key(wrong), None);
        }
    }
}
