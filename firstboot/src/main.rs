//! `hive-init`, the first process of a machine: from the kernel's initrd to the verified root.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hive_firstboot::boot_disk::{self, BootDisk};
use hive_firstboot::cmdline::{self, SealedRoot};
use hive_firstboot::console::Console;
use hive_firstboot::encryption::{self, Opener};
use hive_firstboot::failure::{Explain, Failure};
use hive_firstboot::grow::GrowError;
use hive_firstboot::identity::Identity;
use hive_firstboot::modules::Drivers;
use hive_firstboot::root_program::RootPrograms;
use hive_firstboot::state::{self, State};
use hive_firstboot::{
    block_scan, etc_layer, grow, handover, identity, kernel_partitions, last_words, mounts,
    sealed_image, seed_override, slot, switch_root, trial, verity,
};
use hive_gpt::blockdev::FileDisk;
use hive_gpt::{Guid, Partition, Table};
use hive_inventory::disk::{NAME_STATE, NAME_STATE_NEW};
use hive_inventory::encryption::DiskEncryption;
use rustix::mount::{MountFlags, mount};

const REBAKE: &str = "bake the image again and flash it";
const REPLACE: &str =
    "see whether the kernel reports errors of this disk; if so replace it, if not flash it again";

fn main() {
    if std::process::id() != 1 {
        trial::run_if_guard();
        eprintln!(
            "hive-init is started by the kernel as the first process of a hive image, not by hand"
        );
        std::process::exit(2);
    }
    let mounted = mounts::early();
    let console = Console::open();
    let cmdline = fs::read_to_string("/proc/cmdline").unwrap_or_default();
    let panic = cmdline::seconds(&cmdline, cmdline::ARG_PANIC, cmdline::PANIC_SECONDS);
    last_words::prepare(panic);
    if mounted.is_ok() && hive_firstboot::install::is_installer() {
        hive_firstboot::install::run(&console, &cmdline);
    }
    match mounted.and_then(|()| boot(&console, &cmdline)) {
        Err(failure) => {
            trial::record_failure(&failure);
            last_words::stop(&console, &failure, panic)
        }
    }
}

/// The whole way. What can't be undone comes after everything that can be checked.
fn boot(console: &Console, cmdline: &str) -> Result<std::convert::Infallible, Failure> {
    let image = sealed_image::baked_image()?;
    let root = sealed_image::sealed_root(cmdline, &image)?;
    console.say(&format!(
        "image {} of stage {} of site {}",
        image.image_version, image.stage, image.site
    ));
    let mut drivers = Drivers::load_listed(console)?;
    mounts::efi_variables();
    trial::start_guard(console);

    let root_guid = sealed_image::root_guid(&root)?;
    let patience = cmdline::seconds(cmdline, cmdline::ARG_WAIT, cmdline::WAIT_SECONDS);
    let patience = Duration::from_secs(patience);
    let boot_disk = boot_disk::wait(root_guid, patience, &mut drivers, console)?;
    if let Some(host) = slot::passed_over(&boot_disk.disks, boot_disk.index) {
        return Err(Failure::new(
            format!(
                "the machine booted a fresh image on the USB drive {}, while {} holds a host's state",
                boot_disk.info().name,
                host.name
            ),
            "remove the USB drive or select the disk in the firmware settings, then reboot; if \
             that host is no longer needed, remove or wipe its disk",
        ));
    }
    let mut notices: Vec<String> = boot_disk.notice.iter().cloned().collect();
    let disk_name = boot_disk.info().name.clone();
    check_root(&boot_disk, root_guid, &root)?;

    // An encrypted state partition holds the seed, so it is opened first.
    let mode = encryption::mode()?;
    let mut unlocked = None;
    if let Some(host) = encrypted_host(&boot_disk) {
        if mode.is_none() {
            return Err(Failure::new(
                format!(
                    "the state partition on {disk_name} is encrypted, but this image has no disk encryption"
                ),
                "select the previous image in the boot menu, or reinstall the host",
            ));
        }
        let system = System::mount(&disk_name, root_guid, &root, &mut notices, console)?;
        let (partition, owner) = (system.state_partition()?, (&*image.stage, &*host));
        let state = encryption::unlock(
            &system.programs,
            &partition,
            owner,
            &root.hash_hex(),
            console,
        )?;
        unlocked = Some((system, state));
    }

    let site = etc_layer::site_layer();
    let mut identity =
        identity::find_seed(cmdline, boot_disk, &image, &site, &mut drivers, console);
    let mut files = etc_layer::render(identity.seed(), &site)
        .explain("the seed cannot be applied", "rewrite the seed and reboot")?;

    let (system, state, opener) = match unlocked {
        Some((system, (state, opener))) => (system, state, Some(opener)),
        None => {
            let system = System::mount(&disk_name, root_guid, &root, &mut notices, console)?;
            let encrypts = mode.is_some() && system.table.named(NAME_STATE).is_none();
            let state = system.open_state(encrypts.then_some(&identity), &root, console)?;
            (system, state, encrypts.then_some(Opener::Tpm))
        }
    };
    files = seed_override::apply(&mut identity, &site).unwrap_or(files);
    let partition = system.state_partition()?;
    let System {
        disk,
        table,
        first_boot,
        slot,
        programs,
        ..
    } = system;
    if let Some((mode, opener)) = mode.zip(opener) {
        encryption::finish(
            &programs,
            (&disk, &table, &partition),
            mode,
            opener,
            &mut identity,
        )?;
        files.extend(encryption::etc_files());
    } else {
        identity::keep_seed(&disk, &disk_name, &table, &mut identity, console);
        if mode.is_some() {
            notices.push("the disks are not encrypted, because the host was installed without `encryption.disks`; reinstall it".into());
        }
    }
    if mode == Some(DiskEncryption::SecureBoot) {
        notices.extend(encryption::close_tpm(&programs, &partition)?);
    }
    let own_key = match identity.seed() {
        Some(seed) if seed.ssh_host_key.is_some() => None,
        _ => state.host_key(&programs)?,
    };
    let first_boot = first_boot || state.is_unused();
    let machine_id = state.machine_id()?;
    drop(programs);
    files.extend(hive_firstboot::machine::machine_files(cmdline, &machine_id));
    handover::hold_back(&mut files, state.is_in_swarm(), &mut identity);
    etc_layer::apply(&handover::with_identity(
        files,
        &machine_id,
        own_key.as_deref(),
    ))?;
    notices.extend(hive_layers::Store::new(mounts::SYSROOT).restore());
    notices.append(&mut identity.notices);
    for notice in &notices {
        console.warn(notice);
    }
    handover::report(image, &disk_name, slot, identity, first_boot, notices)?;
    console.say("handing over to the verified root");
    switch_root::run()
}

/// Reads the verity tree before anything is written or run.
fn check_root(boot_disk: &BootDisk, guid: Guid, root: &SealedRoot) -> Result<(), Failure> {
    let info = boot_disk.info();
    let partition = slot::root_partition(info, guid)
        .ok_or_else(|| Failure::new("the root partition vanished", REPLACE))?;
    let name = block_scan::partition_name(&info.name, partition.number);
    let disk = FileDisk::read_only(&info.path())
        .explain(format!("cannot open {}", info.path().display()), REPLACE)?;
    verity::check(&disk, partition.offset(), partition.bytes(), root).explain(
        format!("refusing to run {} on {name}", partition.name),
        REPLACE,
    )
}

/// Grows the disk if it was only flashed; the table is in force, and known to the kernel, afterwards.
fn grow_disk(
    name: &str,
    guid: Guid,
    root: &SealedRoot,
    notices: &mut Vec<String>,
    console: &Console,
) -> Result<(FileDisk, Table, bool), Failure> {
    let path = Path::new("/dev").join(name);
    let disk = FileDisk::read_write(&path).explain(
        format!("cannot open {} for writing", path.display()),
        REPLACE,
    )?;
    let found =
        hive_gpt::read(&disk).explain(format!("cannot read the partitions of {name}"), REPLACE)?;
    let first_boot = grow::stage(&found.table) != grow::Stage::Complete;
    if grow::stage(&found.table) == grow::Stage::Flashed {
        // Who flashes a disk gives up what was on it; that should still be said once.
        if hive_gpt::former(&disk).is_some_and(|t| grow::stage(&t) == grow::Stage::Complete) {
            notices.push(format!(
                "{name} was flashed over a disk that held another host's state; that state is gone"
            ));
        }
        console.say(&format!(
            "first start: growing the image into all of {name}"
        ));
    }
    let need = verity::total_bytes(root.blocks);
    let table = grow::prepare(&disk, &found, guid, need, state::random_guid).explain(
        format!("cannot grow the image into {name}"),
        "replace the disk if it is too small, or flash it again if its partitions were changed; \
         otherwise check the kernel log for disk errors",
    )?;
    kernel_partitions::publish(name, &table).explain(
        format!("the kernel does not take the new partitions of {name}"),
        "start the machine again; the partitions are written and will be read at the start",
    )?;
    Ok((disk, table, first_boot))
}

/// Mounts the verified root and returns the slot's name.
fn activate_root(
    disk: &str,
    table: &Table,
    guid: Guid,
    root: &SealedRoot,
) -> Result<String, Failure> {
    let partition = table
        .with_guid(guid)
        .ok_or_else(|| Failure::new("the root partition vanished", REPLACE))?;
    let name = block_scan::partition_name(disk, partition.number);
    let number = block_scan::device_number(&name)
        .explain(format!("the kernel does not know {name}"), REPLACE)?;
    let device = verity::activate(root, number).explain(
        format!("cannot make the verified device over {name}"),
        REPLACE,
    )?;
    fs::create_dir_all(mounts::SYSROOT).explain("cannot make /sysroot", REBAKE)?;
    mount(&device, mounts::SYSROOT, "erofs", MountFlags::RDONLY, None).explain(
        format!("cannot mount the root file system of {name}"),
        REPLACE,
    )?;
    Ok(partition.name.clone())
}

/// The host that the boot disk's encrypted state partition belongs to.
fn encrypted_host(boot_disk: &BootDisk) -> Option<String> {
    let info = boot_disk.info();
    encryption::encrypted_state(
        &FileDisk::read_only(&info.path()).ok()?,
        &info.found()?.table,
    )
}

/// The system disk, with its root mounted.
struct System {
    name: String,
    disk: FileDisk,
    table: Table,
    first_boot: bool,
    slot: String,
    programs: RootPrograms,
}

impl System {
    fn mount(
        name: &str,
        guid: Guid,
        root: &SealedRoot,
        notices: &mut Vec<String>,
        console: &Console,
    ) -> Result<Self, Failure> {
        let (disk, table, first_boot) = grow_disk(name, guid, root, notices, console)?;
        Ok(Self {
            name: name.to_owned(),
            slot: activate_root(name, &table, guid, root)?,
            programs: RootPrograms::new(mounts::SYSROOT)?,
            disk,
            table,
            first_boot,
        })
    }

    fn device(&self, partition: &Partition) -> PathBuf {
        Path::new("/dev").join(block_scan::partition_name(&self.name, partition.number))
    }

    fn state_partition(&self) -> Result<PathBuf, Failure> {
        let mut names = [NAME_STATE, NAME_STATE_NEW].into_iter();
        let partition = names.find_map(|name| self.table.named(name));
        partition
            .map(|partition| self.device(partition))
            .ok_or_else(|| Failure::new("the state partition vanished", REPLACE))
    }

    /// Opens an unencrypted state partition, or creates one. A new one is encrypted for `encrypt_for`, if given.
    fn open_state(
        &self,
        encrypt_for: Option<&Identity>,
        root: &SealedRoot,
        console: &Console,
    ) -> Result<State, Failure> {
        let (programs, hash) = (&self.programs, root.hash_hex());
        if let Some(partition) = self.table.named(NAME_STATE) {
            return State::open(programs, &self.device(partition), &hash, console);
        }
        let mut made = None;
        let result = grow::complete(&self.disk, &self.table, |partition| {
            let device = self.device(partition);
            made = Some(
                match encrypt_for.map(|identity| identity.chosen.as_deref()) {
                    Some(chosen) => encryption::create(programs, &device, chosen, &hash, console)?,
                    None => State::make(programs, &device, &hash, console)?,
                },
            );
            Ok(())
        });
        match result {
            // It has its own next step.
            Err(GrowError::State(failure)) if encrypt_for.is_some() => return Err(failure),
            result => result.explain(
                format!("cannot complete the first start on {}", self.name),
                REPLACE,
            )?,
        };
        made.ok_or_else(|| Failure::new("the state partition was not made", REPLACE))
    }
}
