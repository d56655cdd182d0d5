//! Checks the off-site repository, remembers damage until all of it is found and repaired, and repairs it from this
//! host's backups.
//!
//! restic never uploads data that its index lists. So a repair first removes the damaged data from the index, and then
//! uploads everything that is here again, which also completes the earlier snapshots that share it.

use std::fs;
use std::os::unix::fs::symlink;

use hive_system::{Failure, Program};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::incremental::Listed;
use super::incremental::local::{self, Repository};
use super::restic_locks;
use super::store::Store;
use crate::error::{Context as _, Result, fail, log};
use crate::files;
use crate::host::Host;

const STATE: &str = "/var/lib/hive/repository/checks-v1.json";
const SCRATCH: &str = "/var/lib/hive/repository/repair";
/// The tag of the temporary snapshots that carry data back.
const TAG: &str = "hive-repair";
/// Each check reads the next of this many parts of the data.
const PARTS: u8 = 20;
/// restic saves a copy of each pack that it repairs.
const PACKS_AT_ONCE: usize = 16;
const READ_ALL: &str = "--read-data";
const DAMAGED: &str = "the off-site repository is damaged, so nothing is pruned";

/// The outcome of the checks of one repository.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Checks {
    /// The repository's ID.
    repository: Option<String>,
    /// The part that was read last.
    part: u8,
    damage: Option<Damage>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Damage {
    /// The damaged packs; `None` until a full read has looked for them.
    packs: Option<Vec<String>>,
    /// This host's snapshots that lack data which it cannot supply.
    lost: Vec<String>,
}

impl Checks {
    pub fn load(host: &Host, repository: &Option<String>) -> Result<Self> {
        let stored = files::read_json::<Self>(&host.path(STATE))?;
        let own = stored.filter(|checks| checks.repository == *repository);
        Ok(own.unwrap_or_else(|| Self {
            repository: repository.clone(),
            ..Self::default()
        }))
    }

    fn save(&self, host: &Host) -> Result {
        files::write(&host.path(STATE), 0o600, &serde_json::to_vec(self)?)
    }

    pub fn is_damaged(&self) -> bool {
        self.damage.is_some()
    }

    fn damaged_packs(&self) -> impl Iterator<Item = &String> {
        self.damage
            .iter()
            .flat_map(|damage| damage.packs.iter().flatten())
    }

    /// The part of the data that the next check reads, counted from 1.
    pub fn next_part(&self) -> u8 {
        self.part % PARTS + 1
    }

    /// A part that is intact says nothing about the others.
    pub fn record_part(&mut self, is_intact: bool) {
        self.part = self.next_part();
        if !is_intact {
            self.damage.get_or_insert_default();
        }
    }

    pub fn record_full_read(&mut self, damaged_packs: Option<Vec<String>>) {
        self.damage = damaged_packs.map(|packs| Damage {
            packs: Some(packs),
            lost: Vec::new(),
        });
    }
}

/// The off-site repository, for a caller that holds the backup lock.
pub struct Maintenance<'a> {
    pub host: &'a Host,
    pub store: &'a Store,
    pub restic: &'a Program,
    /// False if restic cannot delete its locks. An exclusive one would then block all later uploads.
    pub can_lock: bool,
    pub checks: Checks,
}

fn stderr(failure: &Failure) -> &str {
    match failure {
        Failure::Failed { stderr, .. } => stderr,
        _ => "",
    }
}

/// The packs in the command that `restic check` advises.
fn damaged_packs(report: &str) -> Vec<String> {
    let lists = (report.lines()).filter_map(|line| line.strip_prefix("restic repair packs "));
    lists
        .flat_map(str::split_whitespace)
        .map(str::to_owned)
        .collect()
}

impl Maintenance<'_> {
    /// Without the cache, whose intact copies would hide damage.
    fn command(&self, args: &[&str]) -> Program {
        self.restic.clone().arg("--no-cache").args(args)
    }

    fn run(&self, command: &Program) -> Result {
        restic_locks::run(self.restic, command).map_err(|e| crate::Error::Failed(e.to_string()))
    }

    /// The inner error is the check's report.
    fn check(&self, option: Option<&str>) -> Result<Result<(), Failure>> {
        let no_lock = (!self.can_lock).then_some("--no-lock");
        let check = self.restic.clone().arg("check").args(option).args(no_lock);
        let outcome = match option {
            Some(READ_ALL) => restic_locks::run_to_end(self.restic, &check),
            _ => restic_locks::run(self.restic, &check),
        };
        match outcome {
            Err(restic_locks::Error::Failed(report)) => Ok(Err(report)),
            outcome => outcome
                .map(Ok)
                .context("the upload succeeded, but the check did not run"),
        }
    }

    /// Reads the next part of the data if that `is_due`, and repairs any damage. Returns the warning if it did.
    pub fn check_and_repair(&mut self, is_due: bool) -> Result<Option<String>> {
        if is_due && !self.checks.is_damaged() {
            let subset = format!("--read-data-subset={}/{PARTS}", self.checks.next_part());
            let outcome = self.check(Some(&subset))?.map_err(log);
            self.checks.record_part(outcome.is_ok());
            self.checks.save(self.host)?;
        }
        if (self.checks.damage.as_ref()).is_some_and(|damage| damage.packs.is_none()) {
            self.read_all()?;
        }
        if !self.checks.is_damaged() {
            return Ok(None);
        }
        self.repair().context(DAMAGED)?;
        Ok(Some(
            "the off-site repository was damaged and has been repaired; check its storage".into(),
        ))
    }

    fn read_all(&mut self) -> Result {
        log("reading all data in the off-site repository");
        let report = self.check(Some(READ_ALL))?.map_err(|report| {
            log(&report);
            damaged_packs(stderr(&report))
        });
        self.checks.record_full_read(report.err());
        self.checks.save(self.host)
    }

    fn repair(&mut self) -> Result {
        let removed = self.remove_damaged_data();
        let remaining = self.remaining_packs()?;
        let by_hand = |cause: &dyn std::fmt::Display| {
            let packs = match remaining.join(" ") {
                packs if packs.is_empty() => packs,
                packs => format!(" && restic repair packs {packs}"),
            };
            format!(
                "run `restic repair index{packs}` with restic 0.17 or later and credentials that can delete, and then `hive backup run`; if that does not help, use a new repository: {cause}"
            )
        };
        if let Err(error) = &removed
            && !remaining.is_empty()
        {
            fail!("{}", by_hand(error));
        }
        if !self.incomplete_snapshots()?.is_empty() {
            self.upload_again()?;
        }
        let (own, foreign): (Vec<_>, Vec<_>) = (self.incomplete_snapshots()?.into_iter())
            .partition(|snapshot| snapshot.hostname == self.host.me.host);
        if let Some(damage) = &mut self.checks.damage {
            damage.lost = own.iter().map(|snapshot| snapshot.id.clone()).collect();
        }
        self.checks.save(self.host)?;
        if !own.is_empty() {
            let ids = String::from_iter(own.iter().take(10).map(|s| format!(" {:.8}", s.id)));
            fail!(
                "{} of its snapshots lack data that the repository host does not have (IDs:{ids}); another `hive backup run` may complete those of large volumes, and `hive backup accept --offsite` removes the rest",
                own.len()
            );
        }
        if let Some(Listed { id, hostname, .. }) = foreign.first() {
            fail!(
                "snapshot {id:.8} of {hostname} lacks data; let that stage repair it, or remove it with `restic forget {id:.8}`"
            );
        }
        if let Err(report) = self.check(None)? {
            fail!("{}", by_hand(&report));
        }
        // A full read that names packs has reached its end, so all other data is intact.
        if self.checks.damaged_packs().next().is_some() {
            self.checks.record_full_read(None);
            return self.checks.save(self.host);
        }
        self.read_all()?;
        if self.checks.is_damaged() {
            fail!(
                "reading it failed again (see `journalctl -u hive-backup`); `hive backup run` continues the repair"
            );
        }
        Ok(())
    }

    /// The damaged packs that are still there.
    fn remaining_packs(&self) -> Result<Vec<String>> {
        let stored = self.command(&["--no-lock", "list", "packs"]).text()?;
        let remaining = self
            .checks
            .damaged_packs()
            .filter(|id| stored.contains(*id));
        Ok(remaining.cloned().collect())
    }

    /// Salvages what is intact, and removes the rest from the index.
    fn remove_damaged_data(&self) -> Result {
        if !self.can_lock {
            fail!("restic cannot delete its locks");
        }
        log("repairing the off-site repository");
        self.run(&self.command(&["repair", "index"]))?;
        let scratch = self.host.path(SCRATCH);
        for packs in self.remaining_packs()?.chunks(PACKS_AT_ONCE) {
            files::remove_directory(&scratch)?;
            fs::create_dir_all(&scratch)?;
            self.run(&self.command(&["repair", "packs"]).args(packs).dir(&scratch))?;
        }
        files::remove_directory(&scratch)
    }

    fn incomplete_snapshots(&self) -> Result<Vec<Listed>> {
        let list = self.command(&["--no-lock", "snapshots", "--json"]).text()?;
        let all = serde_json::from_str::<Option<Vec<Listed>>>(&list)?;
        self.incomplete_among(all.unwrap_or_default())
    }

    /// Finds them by bisection, since each call loads the index.
    fn incomplete_among(&self, mut snapshots: Vec<Listed>) -> Result<Vec<Listed>> {
        if snapshots.is_empty() {
            return Ok(snapshots);
        }
        let stats = ["--no-lock", "stats", "--mode=raw-data"];
        let ids = snapshots.iter().map(|snapshot| &snapshot.id);
        let Err(failure) = self.restic.clone().args(stats).args(ids).output() else {
            return Ok(Vec::new());
        };
        // An outage must not condemn a snapshot.
        let is_missing = |line: &str| {
            line.contains("not found in repository")
                || line.contains("blob <") && line.contains("> not found")
        };
        if !stderr(&failure).lines().any(is_missing) {
            return Err(failure.into());
        }
        if snapshots.len() == 1 {
            return Ok(snapshots);
        }
        let second = snapshots.split_off(snapshots.len() / 2);
        let mut incomplete = self.incomplete_among(snapshots)?;
        incomplete.extend(self.incomplete_among(second)?);
        Ok(incomplete)
    }

    /// Uploads what the index lacks of all backups on this host.
    fn upload_again(&self) -> Result {
        log("uploading the missing data again");
        let mut names = files::names(&self.store.directory)?;
        names.retain(|name| !name.starts_with('.') && name != local::DIRECTORY);
        let backup = [
            "backup",
            "--force",
            "--tag",
            TAG,
            "--host",
            &self.host.me.host,
            "--",
        ];
        self.run(&self.command(&backup).args(names).dir(&self.store.directory))?;
        for repository in Repository::all(self.store)? {
            // The snapshots that this would have completed are reported.
            self.copy_again(&repository).unwrap_or_else(log);
        }
        let mut temporary = Listed::all(self.restic.clone(), TAG)?;
        temporary.retain(|snapshot| snapshot.hostname == self.host.me.host);
        if self.can_lock {
            self.forget(&temporary).unwrap_or_else(log);
        }
        Ok(())
    }

    /// `restic copy` skips a snapshot that it has copied before, so this gives it retagged ones with the same data.
    fn copy_again(&self, repository: &Repository<'_>) -> Result {
        let scratch = self.host.path(SCRATCH);
        files::remove_directory(&scratch)?;
        fs::create_dir_all(scratch.join("snapshots"))?;
        for name in ["config", "keys", "index", "data"] {
            symlink(repository.path.join(name), scratch.join(name))?;
        }
        for id in repository.ids()? {
            let name = format!("snapshots/{id}");
            fs::copy(repository.path.join(&name), scratch.join(&name))?;
        }
        let tags = format!("{TAG},{}", Timestamp::now().as_second());
        let retag = [
            "--no-cache",
            "--insecure-no-password",
            "tag",
            "--set",
            &tags,
            "--repo",
        ];
        Program::new("restic").args(retag).arg(&scratch).output()?;
        let copy = ["copy", "--from-insecure-no-password", "--from-repo"];
        self.run(&self.command(&copy).arg(&scratch))?;
        files::remove_directory(&scratch)
    }

    fn forget(&self, snapshots: &[Listed]) -> Result {
        for batch in snapshots.chunks(1000) {
            self.run(&self.command(&["forget"]).args(batch.iter().map(|s| &s.id)))?;
        }
        Ok(())
    }

    /// Removes the snapshots that were reported as lost and still are, with the records of backups that have no other.
    pub fn remove_lost(&self) -> Result {
        let Some(damage) = self.checks.damage.as_ref().filter(|d| !d.lost.is_empty()) else {
            return Ok(());
        };
        let mut lost = self.incomplete_snapshots()?;
        lost.retain(|snapshot| damage.lost.contains(&snapshot.id));
        let ids = String::from_iter(lost.iter().map(|s| format!(" {:.8}", s.id)));
        let is_gone = self.can_lock
            && self.forget(&lost).map_err(log).is_ok()
            && !(self.incomplete_snapshots()?.iter()).any(|s| damage.lost.contains(&s.id));
        if !is_gone && !lost.is_empty() {
            fail!(
                "the incomplete snapshots cannot be removed; run `restic forget{ids}` with credentials that can delete, and then `hive backup run`"
            );
        }
        for file in self.store.names()? {
            if let Some(snapshot) = self.store.snapshot(&file)?
                && Repository::of_file(self.store, &file)
                    .id_of(&snapshot)
                    .is_none()
                && lost.iter().any(|listed| listed.origin() == snapshot.id)
            {
                self.store.remove(&file)?;
                log(format_args!("removed {file}, which lacked data"));
            }
        }
        log(format_args!("removed {} incomplete snapshots", lost.len()));
        Ok(())
    }
}
