//! Reads a volume's snapshot back: into the volume, or as an archive.

use std::io::Write as _;
use std::process::Stdio;

use hive_inventory::seed::Peer;
use hive_system::Program;

use super::extract::Member;
use super::fit;
use crate::agent::operations;
use crate::backup::place::{self, Place};
use crate::backup::shell::Shell;
use crate::backup::shell::stream::{END_MARKER, Sink};
use crate::backup::shell::tools;
use crate::backup::storage::incremental;
use crate::backup::storage::incremental::Listed;
use crate::backup::storage::incremental::access::Access;
use crate::backup::storage::incremental::gateway::Permission;
use crate::backup::storage::incremental::local::Repository;
use crate::backup::storage::offsite;
use crate::backup::storage::record::Snapshot;
use crate::backup::storage::scratch::Scratch;
use crate::backup::storage::store::Store;
use crate::config::Restic;
use crate::error::{Context as _, Result, fail, log};
use crate::files;
use crate::host::Host;

const SCRIPT: &str = concat!(
    include_str!("../shell/prelude.sh"),
    include_str!("../shell/restic.sh"),
    include_str!("download.sh")
);
/// What restic may need to reach a repository: certificates, and the settings of ssh and rclone.
const HOST_FILES: [&str; 5] = ["/etc/hive", "/etc/passwd", "/etc/ssh", "/etc/ssl", "/root"];

/// A snapshot and the repository that has it.
pub struct Stored<'a> {
    host: &'a Host,
    store: &'a Store,
    local: Repository<'a>,
    snapshot: Snapshot,
    /// `None` if it is read from the local repository.
    offsite: Option<Restic>,
    /// Its ID in that repository.
    id: String,
}

/// Checks a backup before a restore, and returns the space that its files need; `None` if it is an archive. What is
/// damaged or missing here is downloaded if it fits. Otherwise all of it is read only if the restore has no undo, or the
/// off-site repository is known to be damaged.
pub fn verify(
    host: &Host,
    store: &Store,
    file: &str,
    no_undo: bool,
    capacity: u64,
) -> Result<Option<u64>> {
    let Some(mut stored) = Stored::find(host, store, file)? else {
        return Ok(None);
    };
    let needed = |stored: &Stored<'_>| {
        fit::needed(&stored.restic(), &stored.id, &stored.snapshot, capacity).map(Some)
    };
    if stored.offsite.is_none() {
        let Err(error) = stored.local.verify(&stored.id) else {
            return needed(&stored);
        };
        let damaged = stored.id.clone();
        stored.use_offsite().context(error)?;
        log(format_args!("{file} is damaged; using its off-site copy"));
        stored.local.forget(&damaged)?;
    }
    let space = incremental::stored_bytes(stored.restic(), &stored.id)?.cast_signed();
    let bytes = needed(&stored)?;
    if bytes > Some(capacity) {
        return Ok(bytes);
    }
    let mut is_read = false;
    if stored.snapshot.local_id.is_some() && store.room()?.unreserved > space {
        is_read = stored.copy_here(file).map_err(log).is_ok();
    }
    if !is_read && (no_undo || offsite::is_damaged(host)?) {
        stored.pipe(">/dev/null", &mut |_| Ok(()))?;
    }
    Ok(bytes)
}

impl<'a> Stored<'a> {
    /// `None` if the backup is not a snapshot.
    pub fn find(host: &'a Host, store: &'a Store, file: &str) -> Result<Option<Self>> {
        let Some(snapshot) = store.snapshot(file)? else {
            return Ok(None);
        };
        if !incremental::has_restic() {
            fail!(
                "{file} needs restic 0.17 or later in the host image, which Debian 13 has; run `hive lock --update` and `hive apply --upgrade`"
            );
        }
        let local = Repository::of_file(store, file);
        let mut stored = Self {
            id: local.id_of(&snapshot).unwrap_or_default().into(),
            host,
            store,
            local,
            snapshot,
            offsite: None,
        };
        if stored.id.is_empty() {
            let found = stored.use_offsite();
            found.context("its data is not on the repository host")?;
        }
        Ok(Some(stored))
    }

    fn use_offsite(&mut self) -> Result {
        self.offsite = self.host.stored_config()?.restic;
        let found = match self.offsite {
            Some(_) => Listed::find(self.restic(), &self.snapshot.id)?,
            None => None,
        };
        let Some(id) = found else {
            fail!(
                "it has no off-site copy; choose another from `hive backup list` or `hive backup list --offsite` with --file"
            );
        };
        self.id = id;
        Ok(())
    }

    fn restic(&self) -> Program {
        match &self.offsite {
            Some(settings) => offsite::with_environment(self.host, settings, "restic"),
            None => self.local.restic(),
        }
    }

    fn copy_here(&self, file: &str) -> Result {
        let settings = offsite::settings(self.host)?;
        let variables = settings.environment.iter();
        let copy = variables
            .fold(self.local.restic(), |copy, (name, value)| {
                copy.env(name, value)
            })
            .env("RESTIC_FROM_REPOSITORY", &settings.repository)
            .env("RESTIC_FROM_PASSWORD", &settings.password)
            .args(["--no-lock", "copy", &self.id]);
        log(format_args!("downloading {file}"));
        self.local.write(|| Ok(copy.output()?))?;
        let local_id = Listed::find(self.local.restic(), &self.snapshot.id)?;
        let (Some(_), Some(mut record)) = (&local_id, self.store.record(file)?) else {
            fail!("restic did not copy {file}");
        };
        record.snapshot = Some(Snapshot {
            local_id,
            ..self.snapshot.clone()
        });
        self.store.save_record(file, &record)
    }

    /// Whether `peer` has restic. Otherwise it needs an archive, which has to be exact.
    pub fn is_readable_by(&self, peer: &Peer) -> Result<bool> {
        let has_restic = operations::has_restic(self.host, peer)?;
        if !has_restic && !self.can_extract()? {
            fail!(
                "{}; {} needs the repository host's image for a volume of this size; run `hive upgrade`",
                tools::UNCHANGED,
                peer.host
            );
        }
        Ok(has_restic)
    }

    /// Runs `read` with the archive as its input.
    pub fn with_archive(&self, read: impl FnOnce(Stdio) -> Result) -> Result {
        let (reader, mut writer) = std::io::pipe()?;
        let mut written = Ok(());
        let outcome = std::thread::scope(|scope| {
            scope.spawn(|| written = self.archive(&mut move |bytes| Ok(writer.write_all(bytes)?)));
            read(reader.into())
        });
        outcome.and(written.inspect_err(|error| log(error)))
    }

    /// Replaces the volume's files, with restic on `peer`.
    pub fn restore(&self, peer: &Peer, place: &Place, attempt: &str) -> Result {
        let host = self.host;
        let mut options = place.options();
        options.extend(HOST_FILES.map(|path| format!("--volume={path}:{path}:ro")));
        options.push("--tmpfs=/tmp".into());
        // A restore that is stopped starts from the beginning, so a large one could never end.
        let shell = tools::shell_on(host, peer, "host", &options)?.without_time_limit();
        let access = match &self.offsite {
            Some(settings) => Access::offsite(host, peer, settings, Permission::Read)?,
            None => Access::directory(host, peer, &self.local.path, Permission::Read)?,
        };
        let variables = access.environment.iter();
        let input = String::from_iter(variables.map(|(name, value)| format!("{name}={value}\0")));
        let (reader, mut writer) = std::io::pipe()?;
        std::thread::spawn(move || writer.write_all(input.as_bytes()));
        let args = [SCRIPT, "bash", place::ROOT, &self.id, attempt];
        shell.run(r#"exec bash -c "$@""#, &args, reader.into())
    }

    /// Passes on what `restic dump` and the rest of its pipeline print.
    fn pipe(&self, rest: &str, sink: Sink<'_>) -> Result {
        let restic = self.restic().command();
        let mut env = Program::new("env");
        for (name, value) in restic.get_envs() {
            env = env.env(name, value.unwrap_or_default());
        }
        let script = format!(r#"restic "$@" --no-lock dump "$0:/volume" / {rest}"#);
        let mut args = vec![script.as_str(), &self.id];
        args.extend(restic.get_args().filter_map(|arg| arg.to_str()));
        let shell = Shell::new(env).without_time_limit();
        shell.stream(
            r#"exec bash -o pipefail -c "$@""#,
            &args,
            Stdio::null(),
            sink,
        )
    }

    /// Whether this host has the space that an exact archive needs.
    fn can_extract(&self) -> Result<bool> {
        let space = files::space(&self.host.path("/var"))?;
        // Small files take more space than their size.
        Ok(space.free > space.total / 10 + self.snapshot.bytes + self.snapshot.stored)
    }

    /// Passes on the files as tar.gz. restic's own archives are not exact, so they are only the fallback.
    pub fn archive(&self, sink: Sink<'_>) -> Result {
        let scratch = Scratch::create(self.host)?;
        if !self.can_extract()? {
            log(format_args!(
                "warning: the repository host has no space to extract volume {}, so the archive has hard links as copies, holes as zeros and no special files, and its ACLs need `tar --acls`",
                self.local.volume
            ));
            return self.pipe("| gzip", sink);
        }
        let restore = ["--no-lock", "restore", "--sparse", &self.id, "--target"];
        self.restic().args(restore).arg(&scratch.path).output()?;
        let args = [&scratch.path.display().to_string(), "/volume"];
        Shell::new(Program::new("env")).stream(tools::PACK, &args, Stdio::null(), sink)
    }

    /// Writes one file or directory below `scratch`, if the snapshot has it. Nothing else is read.
    pub fn extract(&self, member: &Member, scratch: &Scratch) -> Result {
        #[derive(serde::Deserialize)]
        struct Summary {
            #[serde(default)]
            total_bytes: u64,
        }
        let path = format!("{}/{}", member.parent, member.name);
        let escape = |c| match c {
            '\\' | '*' | '?' | '[' => format!("\\{c}"),
            c => c.to_string(),
        };
        let restore = (self.restic())
            .args(["--no-lock", "--quiet", "--json", "restore", "--sparse"])
            .arg(format!("{}:/volume", self.id))
            .arg(format!(
                "--include={}",
                String::from_iter(path.chars().map(escape))
            ))
            .arg("--target")
            .arg(&scratch.path);
        let preview = restore.clone().arg("--dry-run").text()?;
        let summary: Summary = serde_json::from_str(preview.lines().last().unwrap_or("{}"))?;
        scratch.require_space(summary.total_bytes)?;
        restore.output()?;
        Ok(())
    }
}

/// Prints a backup file.
pub(crate) fn send(host: &Host, file: &str, out: &mut impl std::io::Write) -> Result {
    let store = Store::open(host)?;
    if let Some(snapshot) = Stored::find(host, &store, file)? {
        // restic verifies the data, and the size of the archive is not known in advance.
        snapshot.archive(&mut |bytes| Ok(out.write_all(bytes)?))?;
        out.write_all(END_MARKER.as_bytes())?;
    } else {
        std::io::copy(
            &mut std::fs::File::open(store.path(file)?).context(file)?,
            out,
        )?;
    }
    Ok(out.flush()?)
}
