//! `hived upgrade`: the host's side. It also runs on images that predate it, from a copy in `/var`.

mod probe;
mod seed;
mod seed_keys;
mod trial;
mod unsafe_images;
mod wireguard;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use hive_firstboot::state::write_lasting;
use hive_gpt::blockdev::{Disk, FileDisk};
use hive_inventory::disk::{BOOT_REPORT, RUN_SEED, RUN_STATUS};
use hive_inventory::node::BootReport;
use hive_inventory::seed::{Member, Seed};
use hive_inventory::upgrade::RUN_LOCK;
use hive_system::{LockFile, Program};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;
use serde::de::DeserializeOwned;
pub use trial::check_signer;
pub(crate) use trial::unhealthy;

use crate::changes::Contents;
use crate::manifest::SignedManifest;
use crate::protocol::{self, DIRECTORY, HANDOVER, HostState, Request};
use crate::slots::Transfer;
use crate::slots::esp::Esp;
use crate::{swarm, uki};

const RESTARTING: &str = "/run/hive/restarting";
const UNCHECKED: &str = "/run/hive/trial-unchecked.json";
const SECURE_BOOT: &str =
    "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c";

/// Standard input, ending after five idle minutes: a dead connection must not keep the host locked.
struct Input;

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (stdin, timeout) = (
            io::stdin(),
            Timespec {
                tv_sec: 300,
                tv_nsec: 0,
            },
        );
        if poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&timeout))? == 0 {
            return Ok(0);
        }
        Ok(rustix::io::read(&stdin, buffer)?)
    }
}

/// The agent of one host.
pub struct Agent {
    root: PathBuf,
}

impl Agent {
    /// Every file, device and program that the agent uses is below `root`.
    pub fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
        }
    }

    /// Runs a subcommand of `hived upgrade`.
    pub fn run(&self, arguments: &[&str]) -> Result<()> {
        match *arguments {
            // The CLI of release 0.5.0 asks for these versions of the protocol.
            ["supports", "1" | "2" | "keys"] => Ok(()),
            ["supports", "wireguard"] => {
                Ok(self.program("wg").arg("--version").output().map(drop)?)
            }
            ["probe", "container"] => self.probe_container(),
            ["probe", "overlay"] => self.probe_overlay(),
            ["keys"] => protocol::send(&mut io::stdout(), &self.key_state()?),
            ["add-seed-key", key] => self.add_seed_key(key),
            ["keep-seed-key", key] => self.keep_seed_key(key),
            ["serve"] => self.serve(&mut BufReader::new(Input), &mut io::stdout().lock()),
            ["supervise"] => self.supervise(),
            ["revert-seed"] => self.lock().and_then(|_lock| self.revert_seed()),
            ["prune-images"] => {
                let _lock = self.lock()?;
                for version in self.prune_images(|_| true)? {
                    println!("removed image {version}");
                }
                Ok(())
            }
            ["rollback"] => {
                println!("the next boot uses image {}", self.select_previous()?);
                Ok(())
            }
            _ => bail!("unknown arguments; see `hived help`"),
        }
    }

    /// Responds to requests until the input ends.
    pub fn serve(&self, input: &mut dyn BufRead, output: &mut dyn Write) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let docker = self.path("/run/docker.sock");
        respond(output, Ok(()))?;
        while let Some(request) = protocol::receive(input)? {
            match request {
                Request::State => respond(output, self.state()),
                Request::Contents => respond(output, self.contents()),
                Request::Stage(manifest) => self.stage(&manifest, input, output),
                Request::Reboot { boot_id, image } => respond(output, self.reboot(&boot_id, image)),
                Request::Accept(version) => respond(output, self.accept(&version)),
                Request::Swarm => respond(output, runtime.block_on(swarm::observe(&docker))),
                Request::Change(change) => {
                    respond(output, runtime.block_on(swarm::apply(&docker, &change)))
                }
                Request::Lock(lock, record) => {
                    respond(output, runtime.block_on(swarm::lock(&docker, lock, record)))
                }
                Request::ApplySeed(text) => respond(output, self.apply_seed(&text)),
                Request::ConfirmSeed(text) => respond(output, self.confirm_seed(&text)),
            }?;
        }
        Ok(())
    }

    fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    fn text(&self, path: &str) -> Result<String> {
        fs::read_to_string(self.path(path)).with_context(|| format!("reading {path}"))
    }

    fn load<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        serde_json::from_str(&self.text(path)?).with_context(|| format!("parsing {path}"))
    }

    fn store(&self, path: &str, value: &impl Serialize) -> Result<()> {
        write_lasting(&self.path(path), 0o600, &serde_json::to_vec(value)?)
            .with_context(|| format!("writing {path}"))
    }

    fn remove(&self, path: &str) -> Result<()> {
        match fs::remove_file(self.path(path)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other.with_context(|| format!("removing {path}")),
        }
    }

    fn program(&self, name: &str) -> Program {
        Program::new(self.path("/usr/bin").join(name))
    }

    fn systemctl(&self, arguments: &[&str]) -> Result<()> {
        self.program("systemctl").args(arguments).output()?;
        Ok(())
    }

    /// Excludes other agents while this one changes the host.
    fn lock(&self) -> Result<LockFile> {
        let file =
            LockFile::create(self.path(RUN_LOCK)).context("locking the host; this needs root")?;
        file.lock()?;
        Ok(file)
    }

    /// Opens the system disk, and returns it with the version of the running image.
    fn disk(&self, open: fn(&Path) -> io::Result<FileDisk>) -> Result<(FileDisk, String)> {
        let boot: BootReport = self.load(BOOT_REPORT)?;
        let disk =
            open(&self.path(&boot.disk)).with_context(|| format!("opening {}", boot.disk))?;
        // The disk's page cache does not see writes through a mounted partition.
        disk.flush_and_evict()?;
        Ok((disk, boot.image.image_version))
    }

    fn state(&self) -> Result<HostState> {
        let (disk, image) = self.disk(FileDisk::read_only)?;
        let mut esp = Esp::open(&disk)?;
        let boot_id = self
            .text("/proc/sys/kernel/random/boot_id")?
            .trim()
            .to_owned();
        let member = self
            .load::<Seed>(RUN_SEED)
            .ok()
            .and_then(|seed| seed.me()?.member);
        Ok(HostState {
            selection: esp.selection()?,
            failure: self.failure(&mut esp, &boot_id, &image)?,
            is_restarting: self.path(RESTARTING).exists() || self.path(HANDOVER).exists(),
            is_member: member.is_some(),
            may_manage: member == Some(Member::Manager),
            secure_boot: fs::read(self.path(SECURE_BOOT))
                .is_ok_and(|value| value.get(4) == Some(&1)),
            status: self.load(RUN_STATUS).ok(),
            unchecked: self.load(UNCHECKED).unwrap_or_default(),
            boot_id,
            image,
        })
    }

    fn contents(&self) -> Result<Contents> {
        let (disk, running) = self.disk(FileDisk::read_only)?;
        let package = |stanza: &str| {
            let field = |key| {
                stanza
                    .lines()
                    .find_map(|line| line.strip_prefix(key))
                    .map(str::to_owned)
            };
            field("Package: ").zip(field("Version: "))
        };
        Ok(Contents {
            packages: self
                .text("/usr/lib/hive/dpkg/status")?
                .split("\n\n")
                .filter_map(package)
                .collect(),
            settings: uki::describe(&Esp::open(&disk)?.uki(&running)?)?.settings,
        })
    }

    /// An error ends the session, because unread chunks may follow.
    fn stage(
        &self,
        manifest: &SignedManifest,
        mut input: &mut dyn BufRead,
        output: &mut dyn Write,
    ) -> Result<()> {
        let _lock = self.lock()?;
        ensure!(
            !self.path(RESTARTING).exists(),
            "the host is restarting; try again when it is back"
        );
        let (disk, running) = self.disk(FileDisk::read_write)?;
        fs::create_dir_all(self.path(DIRECTORY))?;
        let path = self.path(DIRECTORY).join("spool");
        let spool = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)?;
        let transfer = Transfer::prepare(&disk, &running, manifest, &spool)?;
        self.remove(unsafe_images::NOTICES)?;
        respond(output, Ok(transfer.missing()))?;
        transfer.install(&mut input)?;
        fs::remove_file(path)?;
        respond(output, Ok(()))
    }
}

fn respond<T: Serialize>(output: &mut dyn Write, result: Result<T>) -> Result<()> {
    protocol::send(output, &result.map_err(|error| format!("{error:#}")))
}
