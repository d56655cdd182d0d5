//! The encrypted state partition: LUKS2 with one key slot for the TPM and one for the recovery key.
//!
//! [`create`] formats it, [`unlock`] opens it before the seed is chosen, and [`finish`] moves the seed into it and
//! updates the TPM's key slot. `luks` runs the root's programs, and [`Store`] holds the seed.

mod luks;
mod store;

use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use hive_fat::{FatError, Volume};
use hive_gpt::Table;
use hive_gpt::blockdev::{Disk, Window};
use hive_inventory::disk::{INITRD_SITE_ETC, NAME_SEED, NAME_STATE};
use hive_inventory::encryption::{
    DiskEncryption, ETC_DISK_ENCRYPTION, POOL_MAPPING, RECOVERY_KEYS, STATE_MAPPING,
    parse_recovery_key,
};

use crate::console::Console;
use crate::etc_layer::EtcFile;
use crate::failure::{Explain, Failure};
use crate::identity::{self, Identity};
use crate::keyboard::Keyboards;
use crate::mounts::SYSROOT;
use crate::root_program::RootPrograms;
use crate::seed_choice::Chosen;
use crate::seed_source::is_seed_file;
use crate::state::State;
pub(crate) use luks::has_tpm;
use luks::{Luks, SECURE_BOOT_PCRS};
pub use store::Store;

const SECURE_BOOT: &str =
    "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c";
const LVM_CONFIG: &str = include_str!("../../../images/node/tree/etc/lvm/lvmlocal.conf");
const NO_TPM: &str = "this machine has no TPM 2.0";
const ENABLE_TPM: &str = "enable the TPM in the firmware settings and restart the machine";
/// How often a waiting host repeats its message, for an operator who connects to the console later.
const REMINDER: Duration = Duration::from_secs(60);
/// Bytes of the label in a LUKS2 header, without the final zero.
const LABEL_LENGTH: usize = 47;

/// The setting of the booted image.
pub fn mode() -> Result<Option<DiskEncryption>, Failure> {
    let path = Path::new(INITRD_SITE_ETC).join(ETC_DISK_ENCRYPTION);
    let read = || serde_json::from_slice(&fs::read(&path).unwrap_or_default());
    let mode = path.exists().then(read).transpose();
    mode.explain("cannot read the encryption setting", "bake the image again")
}

/// The label of a disk's state partition, if it is encrypted. It names the host.
pub fn encrypted_state(disk: &dyn Disk, table: &Table) -> Option<String> {
    let mut head = vec![0; 20 << 10];
    let partition = table.named(NAME_STATE)?;
    disk.read_at(partition.offset(), &mut head).ok()?;
    let (secondary, is_ext4) = (&head[16 << 10..], head[1080..1082] == [0x53, 0xEF]);
    let header = match head.starts_with(b"LUKS\xba\xbe") {
        true => &head[..],
        // cryptsetup repairs the primary header from it.
        false if secondary.starts_with(b"SKUL\xba\xbe") && !is_ext4 => secondary,
        false => return None,
    };
    let label = header[24..24 + LABEL_LENGTH].iter();
    let label = label.take_while(|byte| byte.is_ascii_graphic());
    Some(label.map(|byte| char::from(*byte)).collect())
}

fn recovery_key(chosen: Option<&Chosen>) -> Result<(&Chosen, String), Failure> {
    let key = chosen.and_then(|chosen| chosen.seed.key_policy().recovery_keys.into_iter().next());
    chosen.zip(key).ok_or_else(|| {
        Failure::new(
            "disk encryption needs a seed with a recovery key",
            "write the seed with `hive seed HOST` while `encryption.disks` is set",
        )
    })
}

/// Lets the installer refuse before it erases anything.
pub(crate) fn check_prerequisites(chosen: &Chosen) -> Result<(), Failure> {
    recovery_key(Some(chosen))?;
    match has_tpm() {
        true => Ok(()),
        false => Err(Failure::new(
            format!("the stage encrypts its disks, but {NO_TPM}"),
            ENABLE_TPM,
        )),
    }
}

fn mapping() -> PathBuf {
    Path::new("/dev/mapper").join(STATE_MAPPING)
}

/// Like [`State::make`], but encrypted and with the seed inside. Waits if there is no TPM.
pub fn create(
    programs: &RootPrograms,
    partition: &Path,
    chosen: Option<&Chosen>,
    root_hash: &str,
    console: &Console,
) -> Result<State, Failure> {
    let (chosen, key) = recovery_key(chosen)?;
    while !has_tpm() {
        console.warn(&format!(
            "waiting: the stage encrypts its disks, but {NO_TPM}; {ENABLE_TPM}"
        ));
        sleep(REMINDER);
    }
    console.say(&format!("encrypting {}", partition.display()));
    let luks = Luks::new(programs, partition)?;
    let label = String::from_iter(chosen.seed.short_name().chars().take(LABEL_LENGTH));
    luks.format(&key, &label).explain(
        format!("cannot encrypt {}", partition.display()),
        "check the kernel log for disk errors",
    )?;
    // `finish` binds it to Secure Boot, whose state may differ in the installer.
    luks.enroll(&key, &[])
        .and_then(|()| luks.open_with_tpm())
        .explain(
            "cannot protect the disk's key with the TPM",
            "clear the TPM in the firmware settings and restart the machine",
        )?;
    let state = State::make(programs, &mapping(), root_hash, console)?;
    let saved = Store::new(SYSROOT).save(&chosen.seed, &chosen.text);
    saved.explain(
        "cannot store the seed",
        "check the kernel log for disk errors",
    )?;
    Ok(state)
}

/// What opened the state partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Opener {
    /// The TPM.
    Tpm,
    /// The recovery key, typed at the console.
    RecoveryKey,
}

/// Like [`State::open`]. If the TPM does not open the partition, waits for the recovery key of `host`.
pub fn unlock(
    programs: &RootPrograms,
    partition: &Path,
    (stage, host): (&str, &str),
    root_hash: &str,
    console: &Console,
) -> Result<(State, Opener), Failure> {
    let luks = Luks::new(programs, partition)?;
    let mut keyboards = None;
    let opener = loop {
        let cause = match has_tpm().then(|| luks.open_with_tpm()) {
            Some(Ok(())) => break Opener::Tpm,
            Some(Err(error)) => format!(
                "the TPM does not release its key, as after a change of the TPM, of Secure Boot or of the firmware's kernel arguments ({error})"
            ),
            None => NO_TPM.to_owned(),
        };
        let keyboards = keyboards.get_or_insert_with(|| {
            let keyboards = Keyboards::open();
            luks.set_echo(keyboards.names(), false);
            keyboards
        });
        console.warn(&format!(
            "the disk of {host} is locked: {cause}\ntype the recovery key, which is the first line of \
             .hive/{stage}/hosts/{host}/{RECOVERY_KEYS}; it is not shown"
        ));
        let lines = keyboards.lines(REMINDER);
        let mut typed = lines.iter().filter(|line| !line.trim().is_empty());
        if typed.any(|line| try_key(&luks, line, console)) {
            break Opener::RecoveryKey;
        }
    };
    if let Some(keyboards) = keyboards {
        luks.set_echo(keyboards.names(), true);
    }
    let state = State::open(programs, &mapping(), root_hash, console).map_err(|failure| {
        if !failure.next().contains("rescue") {
            return failure;
        }
        let next = format!(
            "{}; the partition is encrypted, so first run `modprobe -a dm-crypt xts && cryptsetup open {} {STATE_MAPPING}` and type the recovery key",
            failure.next(),
            partition.display()
        );
        Failure::new(failure.story(), next)
    })?;
    Ok((state, opener))
}

fn try_key(luks: &Luks<'_>, line: &str, console: &Console) -> bool {
    match parse_recovery_key(line).map(|key| luks.open_with_key(&key)) {
        Some(Ok(())) => return true,
        Some(Err(error)) => console.warn(&format!(
            "that key does not open the disk ({error}); if the host missed a rotation, try the file's other lines"
        )),
        None => console.warn("that is not a recovery key, which has four groups of eight letters"),
    }
    false
}

/// Moves the seed into the open state partition and updates the TPM's key slot. Problems become notices.
pub fn finish(
    programs: &RootPrograms,
    (disk, table, partition): (&dyn Disk, &Table, &Path),
    mode: DiskEncryption,
    opener: Opener,
    identity: &mut Identity,
) -> Result<(), Failure> {
    // udev replaces this node with a link.
    drop(fs::remove_file(mapping()));
    let store = Store::new(SYSROOT);
    if let Some(chosen) = &identity.chosen {
        if chosen.place != store::PLACE {
            // The stored seed is being replaced, so notices about it no longer apply.
            identity.notices.retain(|text| !text.contains(store::PLACE));
        }
        identity
            .notices
            .extend(store.check_recovery_key(&chosen.seed).err());
        let saved = store.save(&chosen.seed, &chosen.text);
        if let Err(error) =
            saved.and_then(|()| wipe_seeds(disk, table).map_err(std::io::Error::other))
        {
            identity.notices.push(format!(
                "cannot move the seed into the encrypted state partition ({error}), so partition {NAME_SEED} may hold private keys; free space in /var and reboot"
            ));
        }
    }
    let name = partition.display().to_string();
    identity::record_owner(disk, &name, table, identity);

    let luks = Luks::new(programs, partition)?;
    let binds = mode == DiskEncryption::SecureBoot;
    let notice = update_key_slot(&luks, &store.recovery_keys(), binds, opener);
    identity.notices.extend(notice.err());
    Ok(())
}

/// Makes the TPM withhold keys that are bound to Secure Boot until the next boot. Returns a notice if that fails.
///
/// Every boot must do this before anything from the state partition runs. Otherwise a thief could boot the signed image
/// with a state partition of their own, and request the real one's key from there.
pub fn close_tpm(programs: &RootPrograms, partition: &Path) -> Result<Option<String>, Failure> {
    let luks = Luks::new(programs, partition)?;
    let error = has_tpm().then(|| luks.extend_pcr().err()).flatten();
    Ok(error.map(|error| {
        format!("the TPM still releases the disk's key after the boot ({error}); reboot")
    }))
}

fn update_key_slot(
    luks: &Luks<'_>,
    keys: &[String],
    binds: bool,
    opener: Opener,
) -> Result<(), String> {
    if !has_tpm() {
        return Err(format!(
            "every boot needs the recovery key, because {NO_TPM}; {ENABLE_TPM}"
        ));
    }
    if binds && !fs::read(SECURE_BOOT).is_ok_and(|value| value.get(4) == Some(&1)) {
        let effect = match opener {
            Opener::Tpm => "the disk's key is not bound to it",
            Opener::RecoveryKey => "every boot needs the recovery key",
        };
        return Err(format!(
            "Secure Boot is off, so {effect}; turn it on in the firmware settings"
        ));
    }
    let failed = |error| {
        format!(
            "cannot enroll the TPM ({error}), so the next boot may need the recovery key; if it does, clear the TPM in the firmware settings"
        )
    };
    let pcrs = if binds { SECURE_BOOT_PCRS } else { &[] };
    match opener {
        Opener::Tpm if luks.is_bound_to(pcrs).map_err(failed)? => return Ok(()),
        Opener::Tpm => {}
        // systemd-cryptenroll keeps a slot with the same policy, even if another TPM sealed it.
        Opener::RecoveryKey => luks.remove_tpm_slot().map_err(failed)?,
    }
    let mut result = Err("the host has no recovery key".to_owned());
    for key in keys {
        result = result.or_else(|_| luks.enroll(key, pcrs));
    }
    result.map_err(failed)
}

/// Removes the seeds from the seed partition, and what earlier ones left in its free space.
fn wipe_seeds(disk: &dyn Disk, table: &Table) -> Result<(), FatError> {
    let Some(partition) = table.named(NAME_SEED) else {
        return Ok(());
    };
    let mut volume = Volume::open(Window::new(disk, partition.offset(), partition.bytes()))?;
    for entry in volume.list("")? {
        if !entry.folder && is_seed_file(&entry.name) {
            volume.remove_atomically(&entry.name)?;
        }
    }
    volume.wipe_unused()
}

/// What an encrypted host adds to `/etc`.
pub fn etc_files() -> [EtcFile; 2] {
    // LVM sees only encrypted physical volumes, so no replica is written in clear text.
    let filter = format!(r#""a|^/dev/mapper/{POOL_MAPPING}|", "r|.*|""#);
    let lvm = LVM_CONFIG.replace(r#""r|^/dev/drbd|""#, &filter);
    // udev ignores a mapping that it did not see being created, and systemd would then wait for the device of /var.
    let rule = format!(
        "ACTION==\"add\", KERNEL==\"dm-*\", ATTR{{dm/name}}==\"{STATE_MAPPING}\", ENV{{DM_UDEV_PRIMARY_SOURCE_FLAG}}=\"1\"\n"
    );
    [
        EtcFile::text("lvm/lvmlocal.conf", lvm),
        EtcFile::text("udev/rules.d/50-hive-state.rules", rule),
    ]
}

#[cfg(test)]
mod tests;
