//! Waiting for devices and for the operator.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use hive_gpt::Partition;
use hive_inventory::disk::{INITRD_SITE_ETC, NAME_ESP};
use hive_inventory::image::BakedImage;
use hive_inventory::install::Manifest;
use hive_inventory::seed::{Machine, Seed};

use rustix::system::{RebootCommand, reboot};

use super::choice::{self, Request};
use super::drives::{self, Drive, Holds};
use super::layout::Layout;
use super::media::Media;
use super::rescue::{self, Access};
use super::write::Writer;
use super::{boot_entry, check, interfaces, network};
use crate::console::Console;
use crate::failure::{Explain, Failure};
use crate::keyboard::Keyboards;
use crate::modules::Drivers;
use crate::seed_choice::{Chosen, Reader, Verdict, decide, decide_for_installation};
use crate::seed_menu::{Answer, understand};
use crate::seed_source::{self, Class, Source};
use crate::{block_scan, cmdline, etc_layer, hardware, identity};

const POLL: Duration = Duration::from_secs(1);
/// Controllers report disks one by one; the list counts once it has not changed for this long.
const SETTLE: Duration = Duration::from_secs(5);
/// How long to wait for a disk that the firmware has a hive entry for.
const INSTALLED_DISK: Duration = Duration::from_secs(30);
/// How long the operator has to ask for a reinstallation.
const REINSTALL: Duration = Duration::from_secs(20);
/// How long the operator has to ask for the hardware check.
const CHECK: Duration = Duration::from_secs(10);
/// How long the last screen stays.
const LAST_SCREEN: Duration = Duration::from_secs(30);
/// How long a final warning stays on the console.
const WARNING: Duration = Duration::from_secs(300);
/// Attempts to find the media for the rescue shell; a link may take some seconds to come up.
const MEDIA_ATTEMPTS: usize = 15;

/// The console and the devices seen so far.
pub struct Dialog<'a> {
    console: &'a Console,
    drivers: Drivers,
    keyboards: Keyboards,
    names: Vec<String>,
    drives: Vec<Drive>,
    shown: String,
    manifest: &'a Manifest,
    /// The manifest as the media must have it.
    manifest_text: &'a [u8],
    url: Option<&'a str>,
    media: Option<Media>,
    /// After a hardware check, no disk is written unattended.
    is_checking: bool,
}

impl<'a> Dialog<'a> {
    pub fn new(
        console: &'a Console,
        drivers: Drivers,
        manifest: &'a Manifest,
        manifest_text: &'a [u8],
        url: Option<&'a str>,
    ) -> Self {
        Self {
            console,
            drivers,
            keyboards: Keyboards::open(),
            names: Vec::new(),
            drives: Vec::new(),
            shown: String::new(),
            manifest,
            manifest_text,
            url,
            media: None,
            is_checking: false,
        }
    }

    /// Loads drivers and, if devices have changed, rescans the disks once they settle.
    fn refresh(&mut self) {
        let mut changed = None;
        loop {
            let loaded = self.drivers.load_for_devices(self.console);
            let names = drives::names();
            if loaded || names != self.names {
                self.names = names;
                changed = Some(Instant::now());
                continue;
            }
            match changed {
                None => return,
                Some(at) if at.elapsed() >= SETTLE => break,
                Some(_) => sleep(POLL),
            }
        }
        self.drives = drives::scan(&self.names);
    }

    /// The disks, once they have settled.
    pub fn drives(&mut self) -> &[Drive] {
        self.refresh();
        &self.drives
    }

    /// Shows a prompt unless it is already on the screen, and polls for a line. Enter repeats the
    /// prompt, for consoles that were attached late. Every prompt accepts `check` and `rescue`.
    fn ask(&mut self, prompt: &str) -> Option<String> {
        if self.shown != prompt {
            self.console.warn(prompt);
            self.shown = prompt.to_owned();
        }
        let lines = self.keyboards.lines(POLL);
        if !lines.is_empty() {
            self.shown.clear();
        }
        let line = lines.into_iter().find(|line| !line.trim().is_empty())?;
        if line.trim() == "check" {
            self.is_checking = true;
            self.refresh();
            self.acknowledge(&check::report(&self.drives));
            return None;
        }
        if line.trim() != "rescue" {
            return Some(line);
        }
        if let Err(failure) = self.rescue() {
            let (cause, next) = (failure.story(), failure.next());
            self.console.warn(&format!("{cause}; {next}"));
        }
        None
    }

    /// Runs the rescue shell, then restarts, since it may have changed or mounted any disk.
    fn rescue(&mut self) -> Result<(), Failure> {
        let access = Access::of_image().ok_or_else(|| {
            Failure::new(
                "signed install media have no rescue shell without a password",
                "set `image.console_password` and write the media again",
            )
        })?;
        let mut media = self.find_media();
        for _ in 1..MEDIA_ATTEMPTS {
            if media.is_err() {
                sleep(POLL);
                media = self.find_media();
            }
        }
        let writer = Writer {
            media: &media.explain(
                "cannot find the install media",
                "attach them and type `rescue` again",
            )?,
            manifest: self.manifest,
            console: self.console,
        };
        self.drivers
            .load_alias("devname:loop-control", self.console);
        rescue::shell(&writer, &access, self.keyboards.last())?;
        rustix::fs::sync();
        reboot(RebootCommand::Restart).explain("cannot restart", "reset the machine")
    }

    /// Lists the network cards.
    pub fn show_cards(&mut self) {
        self.drivers.load_for_devices(self.console);
        interfaces::bring_up();
        self.refresh();
        interfaces::bring_up();
        self.console
            .warn(&interfaces::table(&interfaces::current()));
    }

    /// Gives the operator time to stop an unattended installation.
    pub fn offer_check(&mut self) {
        let start = Instant::now();
        while !self.is_checking && start.elapsed() < CHECK {
            self.ask(&format!("to check the hardware without writing anything, type `check` and Enter within {} s", CHECK.as_secs()));
        }
    }

    /// Shows the last message for long enough to read the screen.
    pub fn pause(&mut self, message: &str) {
        self.keyboards.lines(Duration::ZERO);
        self.console.warn(message);
        self.keyboards.lines(LAST_SCREEN);
    }

    /// Keeps a warning on the console until Enter is pressed, or for some minutes.
    pub fn acknowledge(&mut self, warning: &str) {
        self.keyboards.lines(Duration::ZERO);
        self.console
            .warn(&format!("{warning}\npress Enter to continue"));
        self.keyboards.lines(WARNING);
    }

    /// The name and ESP of a disk on which hive is installed.
    pub fn installed(&mut self) -> Option<(String, Partition)> {
        let variables = Path::new(boot_entry::VARIABLES);
        let entry = boot_entry::existing(variables);
        let since = Instant::now();
        loop {
            self.refresh();
            let found = self
                .drives
                .iter()
                .filter(|drive| drive.holds == Holds::System)
                .filter_map(|drive| {
                    Some((
                        drive.name.clone(),
                        drive.table.as_ref()?.named(NAME_ESP)?.clone(),
                    ))
                })
                // Of several systems, the one that was installed last.
                .max_by_key(|(_, esp)| {
                    entry.is_some_and(|number| boot_entry::boots(variables, number, esp))
                });
            if found.is_some() || entry.is_none() || since.elapsed() >= INSTALLED_DISK {
                return found;
            }
            self.ask("the firmware has a boot entry for hive; waiting for its disk");
        }
    }

    pub fn wants_reinstall(&mut self, disk: &str) -> bool {
        let prompt = format!(
            "hive is already installed on {disk} and boots in {} s\nto install again, type `reinstall` and Enter; for a shell, type `rescue`\nreinstalling erases local volumes and, on the repository host, all backups and images",
            REINSTALL.as_secs()
        );
        let since = Instant::now();
        while since.elapsed() < REINSTALL {
            if self
                .ask(&prompt)
                .is_some_and(|line| line.trim() == "reinstall")
            {
                return true;
            }
        }
        false
    }

    fn find_media(&mut self) -> std::io::Result<Media> {
        self.refresh();
        let known = self
            .media
            .take()
            .or_else(|| Media::local(self.manifest_text));
        let media = known.map_or_else(|| network::find(self.manifest_text, self.url), Ok)?;
        Ok(self.media.insert(media).clone())
    }

    /// Waits for the media that belong to this installer.
    pub fn media(&mut self) -> Media {
        loop {
            match self.find_media() {
                Ok(media) => return media,
                Err(error) => self.ask(&format!(
                    "waiting for the install media: no drive holds an intact copy; network: {error}"
                )),
            };
        }
    }

    /// Selects the host by the machine's hardware, else from the menu. Also returns whether the machine is unmatched.
    pub fn host(
        &mut self,
        media: &Media,
        image: &BakedImage,
        cmdline: &str,
    ) -> Result<(Box<Chosen>, bool), Failure> {
        let on_media = Source {
            class: Class::OtherDisk,
            name: "the install media".into(),
            documents: media.seeds().explain(
                "cannot read the seeds on the install media",
                "write the media again",
            )?,
        };
        let mut named = cmdline::value(cmdline, cmdline::ARG_HOST).map(str::to_owned);
        loop {
            self.refresh();
            // The seed of a system that is being replaced may be outdated.
            let mut disks = block_scan::disks().unwrap_or_default();
            disks.retain(|disk| {
                self.drives
                    .iter()
                    .any(|d| d.name == disk.name && d.holds == Holds::Data)
            });
            let mut sources = seed_source::search(cmdline, "", &disks);
            if !on_media.documents.is_empty() {
                sources.push(on_media.clone());
            }
            let (verdict, is_unmatched) = with_reader(image, |reader, machine| {
                decide_for_installation(&sources, reader, machine, named.as_deref())
            });
            match verdict {
                Verdict::Chosen(chosen) => {
                    self.console.warn(&chosen.notices.join("\n"));
                    return Ok((chosen, is_unmatched));
                }
                Verdict::Missing => {
                    self.ask("the media have no seeds; add them with `hive seed --all --into`, or plug in a HIVE-SEED drive");
                }
                Verdict::Fault(fault) => match understand(
                    &self.ask(&fault.table()).unwrap_or_default(),
                    &fault.candidates,
                ) {
                    Answer::Host(host) => named = Some(host),
                    Answer::Unclear(why) => self.console.warn(&why),
                    Answer::Nothing => {}
                },
            }
        }
    }

    /// Selects the system disk. A reinstallation always needs the operator.
    pub fn target(&mut self, request: &Request<'_>, reinstall: bool) -> (Drive, Layout) {
        let mut most = 0;
        loop {
            self.refresh();
            // Removing a disk must not turn another one into the only candidate.
            most = self.drives.len().max(most);
            let why = match choice::unattended(request, &self.drives) {
                Ok((drive, _)) if self.is_checking => {
                    format!("the installer would use {}", drive.name)
                }
                Ok((drive, layout)) if !reinstall && self.drives.len() == most => {
                    return (drive.clone(), layout);
                }
                Ok(_) => "the disks have changed".to_owned(),
                Err(why) => why,
            };
            let prompt = format!(
                "{why}\n{}type the name of an empty disk, or `erase NAME` to overwrite one, and Enter",
                choice::table(request, &self.drives)
            );
            match self
                .ask(&prompt)
                .map(|line| choice::typed(&line, request, &self.drives))
            {
                Some(Ok((drive, layout))) => return (drive.clone(), layout),
                Some(Err(why)) => self.console.warn(&why),
                None => {}
            }
        }
    }
}

/// Verifies the seeds and selects the one for this machine.
pub fn choose_seed(sources: &[Source], image: &BakedImage, named: Option<&str>) -> Verdict {
    with_reader(image, |reader, machine| {
        decide(sources, reader, machine, named)
    })
}

fn with_reader<T>(image: &BakedImage, decide: impl FnOnce(&Reader<'_>, &Machine) -> T) -> T {
    let site = etc_layer::site_layer();
    let reader = Reader {
        key: &identity::seed_key(Path::new(INITRD_SITE_ETC)),
        image,
        usable: &|seed: &Seed| {
            etc_layer::render(Some(seed), &site)
                .map(drop)
                .map_err(|error| error.to_string())
        },
    };
    decide(&reader, &hardware::machine(Path::new("/sys")))
}
