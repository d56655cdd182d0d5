//! The off-site copy of the latest backups and the site directory, made with restic.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use hive_system::{Failure, Program};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::copies::{self, OffsiteSnapshot, offsite_snapshots};
use super::damage::{Checks, Maintenance};
use super::history::History;
use super::retention::Rule;
use super::store::Store;
use super::{incremental, record, restic_locks};
use crate::backup::state::Lock;
use crate::config::Restic;
use crate::error::{Context as _, Result, fail, log};
use crate::files;
use crate::host::{Host, below};

/// The name under which the outcome is recorded.
pub(crate) const NAME: &str = "hive-offsite";
/// The encrypted site directory, in the backup directory and in each snapshot.
pub const KIT_FILE: &str = "site.kit";
/// Lists the files of a snapshot that a restore uses. Older snapshots contain no others.
pub(crate) const LATEST_FILE: &str = "latest.txt";
/// The lines of [`History::earlier`], if there are any.
pub(crate) const EARLIER_FILE: &str = "earlier.txt";
const RECORD: &str = "/var/lib/hive/repository/offsite-v1.json";
const KIT_RECORD: &str = "/var/lib/hive/repository/kit-v1.json";
const TIME_LIMIT: Duration = Duration::from_secs(12 * 3600);
/// Slightly under a week, so that the check does not drift by a night.
pub(crate) const CHECK_INTERVAL: SignedDuration = SignedDuration::from_hours(7 * 24 - 12);
const ACCEPT: &str = "`hive backup accept --offsite`";

/// This installation's relation to a repository.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    address: String,
    /// The ID of the repository to which it may write.
    id: Option<String>,
    /// The repository has snapshots of this host's name that it did not make.
    foreign: bool,
    checked: Option<Timestamp>,
    /// The [`Kit::password`] that opens the repository.
    recovery_password: Option<String>,
}

/// What accompanies the encrypted site directory.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Kit {
    /// Identifies the content, so that the CLI sends only a changed one.
    pub digest: String,
    /// A second password for the repository. It is derived from the recovery secret and does not reveal it.
    pub password: String,
}

/// `program` with the environment that restic needs.
pub(crate) fn with_environment(host: &Host, settings: &Restic, program: &str) -> Program {
    let program = Program::new(program)
        .within(TIME_LIMIT)
        .env("RESTIC_CACHE_DIR", host.path("/var/cache/restic"))
        .env("RESTIC_REPOSITORY", &settings.repository)
        .env("RESTIC_PASSWORD", &settings.password);
    let variables = settings.environment.iter();
    variables.fold(program, |program, (name, value)| program.env(name, value))
}

pub(crate) fn settings(host: &Host) -> Result<Restic> {
    match host.config()?.restic {
        Some(settings) => Ok(settings),
        None => fail!(
            "this stage has no off-site repository; set hive_backup_restic and run `hive apply`"
        ),
    }
}

impl Record {
    fn save(&self, host: &Host) -> Result {
        files::write(&host.path(RECORD), 0o600, &serde_json::to_vec(self)?)
    }
}

pub(crate) fn holds_earlier_installation(host: &Host) -> Result<bool> {
    let record: Record = files::read_json(&host.path(RECORD))?.unwrap_or_default();
    let restic = host.config()?.restic;
    Ok(record.foreign && restic.is_some_and(|restic| restic.repository == record.address))
}

/// Whether a check has found damage that is not repaired yet.
pub(crate) fn is_damaged(host: &Host) -> Result<bool> {
    let record: Record = files::read_json(&host.path(RECORD))?.unwrap_or_default();
    Ok(Checks::load(host, &record.id)?.is_damaged())
}

fn repository_id(restic: &Program) -> Result<String, Failure> {
    #[derive(Default, Deserialize)]
    struct Config {
        id: String,
    }
    let json = restic.clone().args(["--no-lock", "cat", "config"]).text()?;
    Ok(serde_json::from_str::<Config>(&json).unwrap_or_default().id)
}

/// Establishes that this installation may write to the repository, creating it on first use.
fn connect(host: &Host, settings: &Restic, accepted: bool) -> Result<Record> {
    let restic = with_environment(host, settings, "restic");
    let stored: Option<Record> = files::read_json(&host.path(RECORD))?;
    // Earlier images kept no record, but their state shows that they wrote to the repository.
    let has_copied =
        |health: &crate::backup::Health| health.name == NAME && health.last_success.is_some();
    let upgraded = stored.is_none() && crate::backup::health(&host.root).iter().any(has_copied);
    let mut record = stored.unwrap_or_default();
    let same_address = record.address == settings.repository;
    record.address.clone_from(&settings.repository);
    let id = match repository_id(&restic) {
        Ok(id) => id,
        Err(Failure::Missing { .. }) => {
            fail!("restic is not in the host image; run `hive bake` and `hive upgrade`")
        }
        Err(error) if !accepted && (upgraded || same_address) => fail!(
            "the off-site repository has vanished or cannot be opened; if it is lost, {ACCEPT} creates a new one: {error}"
        ),
        Err(error) => {
            // restic refuses to initialize an existing repository.
            restic.clone().arg("init").output().context(error)?;
            repository_id(&restic)?
        }
    };
    if record.id.as_ref() != Some(&id) {
        let is_ours = |snapshot: &OffsiteSnapshot| snapshot.hostname == host.me.host;
        let is_allowed = accepted || upgraded;
        if !is_allowed && same_address && record.id.is_some() {
            fail!("the off-site repository was replaced by another; {ACCEPT} continues with it");
        } else if !is_allowed && offsite_snapshots(&restic)?.iter().any(is_ours) {
            (record.id, record.foreign) = (None, true);
            record.save(host)?;
            fail!(
                "the off-site repository has snapshots of an earlier installation, so nothing is uploaded or pruned; `hive backup restore --offsite` restores them, and {ACCEPT} resumes uploads"
            );
        }
        record = Record {
            address: record.address,
            id: Some(id),
            ..Record::default()
        };
    }
    record.save(host)?;
    Ok(record)
}

pub(crate) fn require_writable(host: &Host, settings: &Restic) -> Result {
    connect(host, settings, false).map(drop)
}

/// Lets this installation write to the configured repository, whatever it holds, and gives up the snapshots that
/// were reported as beyond repair.
pub(crate) fn accept(host: &Host) -> Result {
    let _lock = Lock::acquire(&host.root)?;
    let settings = settings(host)?;
    let record = connect(host, &settings, true)?;
    let checks = Checks::load(host, &record.id)?;
    if checks.is_damaged() {
        let restic = with_environment(host, &settings, "restic").arg("--quiet");
        let maintenance = Maintenance {
            host,
            store: &Store::open(host)?,
            restic: &restic,
            can_lock: restic_locks::remove_stale(&restic).is_ok(),
            checks,
        };
        maintenance.remove_lost()?;
    }
    log("the next backup run will write to the off-site repository");
    Ok(())
}

pub(crate) fn has_kit(root: &Path) -> bool {
    below(root, KIT_RECORD).exists()
}

/// The digest of the stored site directory.
pub(crate) fn kit_digest(host: &Host) -> Result<Option<String>> {
    let kit: Option<Kit> = files::read_json(&host.path(KIT_RECORD))?;
    let is_there = |_: &Kit| Store::open(host).is_ok_and(|s| s.directory.join(KIT_FILE).exists());
    Ok(kit.filter(is_there).map(|kit| kit.digest))
}

pub(crate) fn store_kit(host: &Host, kit: &Kit, content: &[u8]) -> Result {
    files::write(&Store::open(host)?.path(KIT_FILE)?, 0o600, content)?;
    files::write(&host.path(KIT_RECORD), 0o600, &serde_json::to_vec(kit)?)
}

/// Returns a warning, if there is one.
pub(crate) fn copy(host: &Host, settings: &Restic, may_prune: bool) -> Result<Option<String>> {
    let store = Store::open(host)?;
    let (mut names, mut latest) = (BTreeSet::new(), String::new());
    for listing in crate::backup::list(host, &[])? {
        // While a backup has a warning, the doubtful file and the last sound one both belong in the snapshot that pruning keeps.
        let newest = listing.files.last().map(|file| file.name.clone());
        let doubtful = listing.health.warning.is_some();
        let also = [newest, listing.health.last_complete];
        for file in listing.files {
            if file.latest {
                latest += &format!("{}\n", file.name);
            }
            if file.latest || doubtful && also.iter().flatten().any(|name| *name == file.name) {
                names.extend(file.sha256.map(|_| format!("{}.sha256", file.name)));
                names.insert(file.name);
            }
        }
    }
    if kit_digest(host)?.is_some() {
        names.insert(KIT_FILE.into());
    }
    if names.is_empty() {
        fail!("there is no backup to copy");
    }
    let mut record = connect(host, settings, false)?;
    let program = with_environment(host, settings, "restic")
        .dir(&store.directory)
        .arg("--quiet");
    let restic = |args: &[&str]| program.clone().args(args);
    let run = |command: Program| restic_locks::run(&program, &command);
    let scope = ["--tag", "hive", "--host", &host.me.host];
    files::write(&store.path(LATEST_FILE)?, 0o600, latest.as_bytes())?;
    let volumes = incremental::offsite::copy(&store, &program, &names)?;
    for name in names.clone() {
        names.extend(store.record(&name)?.map(|_| record::name_of(&name)));
        if store.snapshot(&name)?.is_some() {
            names.remove(&name);
        }
    }
    names.extend(super::rebuild::prepare(host, &store));
    let earlier = History::load(&store.history).earlier;
    if earlier
        .iter()
        .any(|file| names.contains(file) || names.contains(&record::name_of(file)))
    {
        files::write(
            &store.path(EARLIER_FILE)?,
            0o600,
            earlier.join("\n").as_bytes(),
        )?;
        names.insert(EARLIER_FILE.into());
    }
    let era = copies::next_tag(&copies::of_host(&program, &host.me.host)?, Timestamp::now());
    let tags = volumes
        .tags
        .iter()
        .chain(&era)
        .flat_map(|tag| ["--tag", tag]);
    let backup = restic(&["backup", "--cleanup-cache"])
        .args(scope)
        .args(tags);
    run(backup.args(["--", LATEST_FILE]).args(names)).context("uploading")?;
    if let Some(kit) = files::read_json::<Kit>(&host.path(KIT_RECORD))?
        && record.recovery_password.as_ref() != Some(&kit.password)
    {
        if repository_id(&program.clone().env("RESTIC_PASSWORD", &kit.password)).is_err() {
            let add = restic(&["key", "add", "--new-password-file", "/dev/stdin"]);
            run(add.stdin(kit.password.as_bytes())).context("adding the recovery secret's key")?;
        }
        record.recovery_password = Some(kit.password);
        record.save(host)?;
    }
    if volumes.errors.is_empty() {
        log("copied the latest backups off site");
    }
    // This fails if the upload could not delete its own lock. An exclusive lock would then block all later uploads.
    let unlocked = restic_locks::remove_stale(&program);
    if let Err(error) = &unlocked {
        log(format_args!(
            "restic cannot delete its locks, which makes long uploads fail; allow deletion below locks/: {error}"
        ));
    }
    let now = Timestamp::now();
    let is_due =
        (record.checked).is_none_or(|time| now.duration_since(time).abs() > CHECK_INTERVAL);
    let mut maintenance = Maintenance {
        host,
        store: &store,
        restic: &program,
        can_lock: unlocked.is_ok(),
        checks: Checks::load(host, &record.id)?,
    };
    let warning = maintenance.check_and_repair(is_due)?;
    if is_due {
        record.checked = Some(now);
        record.save(host)?;
    }
    if let Some(error) = volumes.errors.into_iter().next() {
        return Err(error);
    }
    if let Some(days) = settings.keep_daily.filter(|_| may_prune) {
        let pruning = "the upload succeeded, but pruning failed (keep_daily needs credentials that can delete)";
        unlocked.context(pruning)?;
        let own = copies::of_host(&program, &host.me.host).context(pruning)?;
        let expired = copies::expired(&own, Rule::daily(days.get()), &TimeZone::system());
        for batch in expired.chunks(1000) {
            run(restic(&["forget"]).args(batch)).context(pruning)?;
        }
        incremental::offsite::forget_unused(host, &store, &program).context(pruning)?;
        run(restic(&["prune"])).context(pruning)?;
    }
    Ok(warning)
}
