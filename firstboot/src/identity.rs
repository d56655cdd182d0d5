//! Who this machine is: finding its seed, and keeping it.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use hive_gpt::Table;
use hive_gpt::blockdev::{Disk, FileDisk};
use hive_inventory::disk::{ETC_SEED_KEY, INITRD_SITE_ETC, NAME_SEED};
use hive_inventory::image::BakedImage;
use hive_inventory::seed::{Seed, VerifyingKey};

use crate::block_scan::{self, DiskInfo};
use crate::boot_disk::BootDisk;
use crate::cloud::{self, Cloud};
use crate::cmdline::{self, ARG_HOST, ARG_SEED_WAIT, CHOICE_SECONDS, FAULT_SECONDS};
use crate::console::Console;
use crate::encryption::Store;
use crate::etc_layer::{self, SiteLayer, UNSEEDED};
use crate::keyboard::Keyboards;
use crate::modules::Drivers;
use crate::mounts::SYSROOT;
use crate::seed_choice::{Chosen, KeyFault, Reader};
use crate::seed_copy::{self, Kept};
use crate::seed_keys;
use crate::seed_source::{self, Class, Source};
use crate::seed_wait::{self, Look, Outcome, Patience, Surroundings};
use crate::{disk_owner, hardware};

/// How long to wait for a stick when no seed was found elsewhere, in seconds.
const STICK_PATIENCE: u64 = 10;

/// Who this machine is.
#[derive(Debug, Default)]
pub struct Identity {
    /// The seed in force; `None`: it has no identity.
    pub chosen: Option<Box<Chosen>>,
    /// Whether a person chose it at the console.
    pub by_person: bool,
    /// Why there is none although seeds were found.
    pub fault: Option<String>,
    /// What a person should know, a sentence each.
    pub notices: Vec<String>,
}

impl Identity {
    /// The seed in force.
    pub fn seed(&self) -> Option<&Seed> {
        self.chosen.as_ref().map(|chosen| &chosen.seed)
    }
}

/// Looks for the seed everywhere, and waits for a stick or a person where there is something to wait for.
pub fn find_seed(
    cmdline: &str,
    boot_disk: BootDisk,
    image: &BakedImage,
    site: &SiteLayer,
    drivers: &mut Drivers,
    console: &Console,
) -> Identity {
    // It exists only if an encrypted state partition has been unlocked. The ESP's keys are then not trusted.
    let store = Some(Store::new(SYSROOT)).filter(Store::exists);
    let rotated = match &store {
        Some(store) => store.seed_keys().and_then(seed_keys::replace),
        None => seed_keys::adopt(boot_disk.info()),
    };
    let key = seed_key(Path::new(INITRD_SITE_ETC));
    let usable = |seed: &Seed| {
        if let Some(store) = &store {
            store.check_successor(seed)?;
        }
        etc_layer::render(Some(seed), site)
            .map(drop)
            .map_err(|e| e.to_string())
    };
    let reader = Reader {
        key: &key,
        image,
        usable: &usable,
    };
    let metadata = Cloud::probe(cmdline, drivers, console).map_or(Ok(None), |cloud| {
        let others = seed_source::search(cmdline, &boot_disk.info().name, &boot_disk.disks);
        cloud.seed(!others.is_empty() || store.is_some(), drivers, console)
    });
    let mut around = Machinery {
        metadata: metadata.clone().unwrap_or_default(),
        rotated,
        store: store.as_ref().map(|store| (store, key.as_ref().ok())),
        began: Instant::now(),
        cmdline,
        boot_disk: boot_disk.info().name.clone(),
        disks: Some(boot_disk.disks),
        drivers,
        keyboards: None,
        console,
    };
    let named = cmdline::value(cmdline, ARG_HOST).filter(|name| !name.is_empty());
    let mut identity = match seed_wait::wait(&mut around, &reader, named, patience(cmdline)) {
        Outcome::Seed(chosen, by_person) => {
            console.say(&format!(
                "this machine is {}, by the seed from {}",
                chosen.seed.host, chosen.place
            ));
            Identity {
                by_person,
                fault: None,
                notices: chosen.notices.clone(),
                chosen: Some(chosen),
            }
        }
        Outcome::Missing => Identity {
            notices: vec![format!(
                "no seed was found: this machine starts as {UNSEEDED} without an identity; plug \
                 in a USB drive labelled HIVE-SEED and reboot"
            )],
            ..Identity::default()
        },
        Outcome::Fault(fault) => {
            console.warn(&format!(
                "this machine starts as {UNSEEDED}, without an identity; it joins nothing"
            ));
            Identity {
                fault: Some(fault.sentence()),
                ..Identity::default()
            }
        }
    };
    identity.notices.extend(metadata.err());
    identity
}

fn patience(cmdline: &str) -> Patience {
    let limit = |default: u64| match cmdline::seconds(cmdline, ARG_SEED_WAIT, default) {
        0 => None,
        seconds => Some(Duration::from_secs(seconds)),
    };
    Patience {
        stick: Duration::from_secs(STICK_PATIENCE),
        fault: limit(FAULT_SECONDS),
        choice: limit(CHOICE_SECONDS),
    }
}

/// The public half of the site's seed key, from the site layer at `etc`.
pub(crate) fn seed_key(etc: &Path) -> Result<VerifyingKey, KeyFault> {
    let text = fs::read_to_string(etc.join(ETC_SEED_KEY)).map_err(|e| match e.kind() {
        std::io::ErrorKind::NotFound => KeyFault::Absent,
        _ => KeyFault::Damaged(e.to_string()),
    })?;
    VerifyingKey::from_text(&text).map_err(|e| KeyFault::Damaged(e.to_string()))
}

/// The machine itself.
struct Machinery<'a> {
    began: Instant,
    /// The seed from instance metadata, fetched once.
    metadata: Option<Source>,
    /// The seed keys, if they replace the image's.
    rotated: Option<VerifyingKey>,
    /// The encrypted store, with the keys that verify seeds.
    store: Option<(&'a Store, Option<&'a VerifyingKey>)>,
    cmdline: &'a str,
    boot_disk: String,
    /// The disks as the search for the root saw them, for the first look.
    disks: Option<Vec<DiskInfo>>,
    drivers: &'a mut Drivers,
    /// Opened when somebody may type.
    keyboards: Option<Keyboards>,
    console: &'a Console,
}

impl Surroundings for Machinery<'_> {
    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    fn look(&mut self) -> Look {
        // A bus's driver brings devices that want drivers of their own.
        while self.drivers.load_for_devices(self.console) {}
        let disks = self.disks.take().or_else(|| block_scan::disks().ok());
        let mut sources =
            seed_source::search(self.cmdline, &self.boot_disk, &disks.unwrap_or_default());
        sources.extend(self.metadata.clone());
        if let Some((store, keys)) = self.store {
            store.add_source(&mut sources, keys);
        }
        if let Some(keys) = &self.rotated {
            seed_keys::drop_superseded(&mut sources, keys);
        }
        sources.sort_by_key(|source| source.class);
        Look {
            sources,
            machine: hardware::machine(Path::new("/sys")),
            sticks: fs::read_dir("/sys/bus/usb/devices").is_ok_and(|mut d| d.next().is_some()),
        }
    }

    fn disk_owner(&self) -> Option<String> {
        let disk = FileDisk::read_only(&Path::new("/dev").join(&self.boot_disk)).ok()?;
        disk_owner::read(&disk, &hive_gpt::read(&disk).ok()?.table)
    }

    fn pause(&mut self, at_most: Duration) -> Vec<String> {
        self.keyboards
            .get_or_insert_with(Keyboards::open)
            .lines(at_most)
    }

    fn say(&mut self, text: &str) {
        self.console.say(text);
    }

    fn warn(&mut self, text: &str) {
        self.console.warn(text);
    }
}

/// Records the host on its disk if its seed names hardware.
pub(crate) fn record_owner(disk: &dyn Disk, name: &str, table: &Table, identity: &mut Identity) {
    if let Some(chosen) = &identity.chosen
        && chosen.seed.me().is_some_and(|me| !me.machine.is_empty())
        && let Err(error) = disk_owner::write(disk, table, &chosen.seed.host)
    {
        identity.notices.push(format!(
            "cannot record the host on {name} ({error}); after a hardware change, choose it at the console"
        ));
    }
}

/// Keeps the seed on the machine's own disk where that spares the next start a stick or a question.
pub fn keep_seed(
    disk: &dyn Disk,
    name: &str,
    table: &Table,
    identity: &mut Identity,
    console: &Console,
) {
    record_owner(disk, name, table, identity);
    let Some(chosen) = &identity.chosen else {
        return;
    };
    if cloud::is_source(&chosen.place) {
        match seed_copy::replace(disk, table, chosen) {
            // Notices about the previous copy no longer apply.
            Ok(Kept::Written) => {
                let copy = format!("partition {NAME_SEED} of {name}");
                identity.notices.retain(|notice| !notice.contains(&copy));
            }
            Ok(Kept::Occupied | Kept::NoPlace) => {}
            Err(why) => identity.notices.push(format!(
                "cannot store the seed on {name} ({why}); keep it in the {}",
                chosen.place
            )),
        }
        return;
    }
    if !seed_copy::is_wanted(chosen, identity.by_person) {
        return;
    }
    match seed_copy::keep(disk, table, chosen) {
        Ok(Kept::Written) => console.warn(&format!(
            "the seed of {} from {} was copied to the seed partition of {name}; the next boot \
             needs no USB drive or menu choice",
            chosen.seed.host, chosen.place
        )),
        // The next start has to find it on the stick again.
        Ok(Kept::Occupied | Kept::NoPlace) if chosen.class == Class::OtherDisk => {
            identity.notices.push(format!(
                "the seed from {} was not copied to {name}, which has another seed or no free \
                 space; leave the USB drive plugged in, or write the seed there with `hive seed`",
                chosen.place
            ));
        }
        Ok(Kept::Occupied | Kept::NoPlace) => {}
        // Nothing is lost: the next start asks again.
        Err(why) => identity.notices.push(format!(
            "the seed from {} could not be copied to the seed partition of {name} ({why}); leave \
             the USB drive plugged in, or write the seed there with `hive seed`",
            chosen.place
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hive_inventory::seed::SigningKey;

    #[test]
    fn the_sites_key_is_absent_damaged_or_read() {
        let etc = tempfile::tempdir().unwrap();
        assert_eq!(seed_key(etc.path()), Err(KeyFault::Absent));
        let file = etc.path().join(ETC_SEED_KEY);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "AAAA\n").unwrap();
        assert!(matches!(seed_key(etc.path()), Err(KeyFault::Damaged(_))));
        let key = SigningKey::generate().unwrap().0.verifying_key();
        fs::write(&file, format!("{}\n", key.to_text())).unwrap();
        assert_eq!(seed_key(etc.path()), Ok(key));
    }

    #[test]
    fn patience_can_be_endless() {
        let of = patience("hive.seedwait=0");
        assert_eq!((of.fault, of.choice), (None, None));
        let of = patience("quiet");
        assert!(of.fault < of.choice && of.fault.is_some());
    }
}
