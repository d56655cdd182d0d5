//! Restores: plan, verify every file, then change data.

use std::fs::File;
use std::process::Stdio;

use serde::{Deserialize, Serialize};

use super::job::{self, Job, Source};
use super::shell::Shell;
use super::state::Lock;
use super::store::Store;
use super::volume;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// Writes standard input to `$1` and checks that `$2` bytes arrived.
const UPLOAD: &str = r#"rm -f -- "$1"; cat >"$1" && [ $(wc -c <"$1") -eq "$2" ]"#;

/// What to restore.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Selection {
    /// The targets; all services if empty.
    pub targets: Vec<String>,
    /// One file to restore instead of the latest ones.
    pub file: Option<String>,
}

/// One file to restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreStep {
    /// The service or other target whose data is replaced.
    pub target: String,
    /// The backup's name.
    pub name: String,
    /// The file in the backup directory.
    pub file: String,
}

pub(crate) fn plan(host: &Host, selection: &Selection) -> Result<Vec<RestoreStep>> {
    let store = Store::open(host)?;
    let mut steps = Vec::new();
    for job in job::select(&host.root, &host.config()?, &selection.targets)? {
        let (target, script) = (job.target(), &job.script);
        let skip = |reason| log(format_args!("{target}: skipped {}, {reason}", script.name));
        let file = match &selection.file {
            Some(file) if store.files(script)?.contains(file) => Some(file.clone()),
            Some(_) => continue,
            None if selection.targets.is_empty() && !matches!(job.source, Source::Service(_)) => {
                skip("which is restored only when named with -l");
                continue;
            }
            None => store.latest(script),
        };
        match file {
            _ if script.directory.is_none() && script.restore_command.is_none() => {
                skip("which has no restore_command")
            }
            None => skip("which has no latest backup"),
            Some(file) => steps.push(RestoreStep {
                target,
                name: script.name.clone(),
                file,
            }),
        }
    }
    if steps.is_empty() {
        fail!(
            "no matching backup in {}; see `hive backup list`",
            store.directory.display()
        );
    }
    Ok(steps)
}

pub(crate) fn apply(host: &Host, steps: &[RestoreStep]) -> Result {
    let _lock = Lock::acquire(&host.root)?;
    let (store, config) = (Store::open(host)?, host.config()?);
    let mut verified = Vec::new();
    for RestoreStep { target, name, file } in steps {
        let jobs = job::select(&host.root, &config, std::slice::from_ref(target))?;
        let Some(job) = jobs.into_iter().find(|job| job.script.name == *name) else {
            fail!("{target} has no backup named {name}; nothing was restored");
        };
        store.verify(&job.script, file).context(format_args!(
            "nothing was restored, because {file} is unusable"
        ))?;
        verified.push((job, file));
    }
    let stage = Stage::gather(host);
    let shells = verified
        .iter()
        .map(|(job, _)| Shell::open(host, &stage, &job.source));
    let shells = shells
        .collect::<Result<Vec<_>>>()
        .context("nothing was restored")?;
    for ((job, file), shell) in verified.iter().zip(shells) {
        restore(&shell, job, File::open(store.path(file)?)?)
            .context(format_args!("restoring {file}"))?;
        if job.source == Source::Zabbix {
            crate::zabbix::finish_restore(host)?;
        }
        log(format_args!("{}: restored {file}", job.target()));
    }
    Ok(())
}

fn restore(shell: &Shell, job: &Job, backup: File) -> Result {
    let script = &job.script;
    match (
        &script.directory,
        &script.restore_command,
        &script.restore_file,
    ) {
        (Some(directory), ..) => {
            let mut args = vec![directory.as_str()];
            if matches!(job.source, Source::Volume(_)) {
                args.extend(volume::TAR_OPTIONS);
            }
            shell.run(include_str!("unpack.sh"), &args, backup.into())
        }
        (None, Some(command), Some(file)) => {
            let size = backup.metadata()?.len().to_string();
            shell
                .as_root()
                .run(UPLOAD, &[file, &size], backup.into())
                .context("writing restore_file")?;
            shell.run(command, &[], Stdio::null())
        }
        (None, Some(command), None) => shell.run(command, &[], backup.into()),
        (None, None, _) => fail!("the backup has no restore_command"),
    }
}
