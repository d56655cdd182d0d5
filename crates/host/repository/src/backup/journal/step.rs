//! One step of a restore, and where its data comes from.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::backup::job::Job;

// The `file` of a step that restores no file. Journals and the CLIs of earlier releases have these texts. An image that
// lacks a kind takes its step for the restore of a missing file, which it can abort but not complete.
const UNDO: &str = "the snapshot taken before its last restore";
const ROLLBACK: &str = "snapshot ";
const IMPORT: &str = "an import with ";

/// How to restore.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Overwrite mirrored volumes without a snapshot.
    pub no_undo: bool,
    /// Make each restored file the latest backup.
    pub make_latest: bool,
}

/// One file to restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreStep {
    /// The service or other target whose data is replaced.
    pub target: String,
    /// The backup's name.
    pub name: String,
    /// The file in the backup directory, or the description of another source.
    pub file: String,
}

/// What a step writes. It is displayed as the step's `file`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind<'a> {
    Backup(&'a str),
    /// The snapshot from before the volume's last restore.
    Undo,
    /// The checkpoint `id` of the stack or service `name`, in a journal of release 0.5.0.
    Rollback {
        id: &'a str,
        name: &'a str,
    },
    /// The source that these options of `hive volumes import` name.
    Import(&'a str),
}

impl fmt::Display for Kind<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Backup(file) => f.write_str(file),
            Self::Undo => f.write_str(UNDO),
            Self::Rollback { id, name } => write!(f, "{ROLLBACK}{id} of {name}"),
            Self::Import(options) => write!(f, "{IMPORT}{options}"),
        }
    }
}

impl RestoreStep {
    pub(crate) fn new(job: &Job, source: impl fmt::Display) -> Self {
        Self {
            target: job.target(),
            name: job.script.name.clone(),
            file: source.to_string(),
        }
    }

    pub(crate) fn kind(&self) -> Kind<'_> {
        let rollback = self.file.strip_prefix(ROLLBACK);
        match (
            rollback.and_then(|it| it.split_once(" of ")),
            self.file.strip_prefix(IMPORT),
        ) {
            (Some((id, name)), _) => Kind::Rollback { id, name },
            (_, Some(options)) => Kind::Import(options),
            _ if self.file == UNDO => Kind::Undo,
            _ => Kind::Backup(&self.file),
        }
    }

    pub(crate) fn is_undo(&self) -> bool {
        self.kind() == Kind::Undo
    }

    pub(crate) fn is_rollback(&self) -> bool {
        matches!(self.kind(), Kind::Rollback { .. })
    }

    pub(crate) fn is_import(&self) -> bool {
        matches!(self.kind(), Kind::Import(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn each_kind_is_stored_as_release_0_5_0_stored_it() {
        let (id, name) = ("hive-update-4", "shop");
        for (kind, file) in [
            (Kind::Backup("backup-a-latest.sql"), "backup-a-latest.sql"),
            (Kind::Undo, "the snapshot taken before its last restore"),
            (
                Kind::Rollback { id, name },
                "snapshot hive-update-4 of shop",
            ),
            (
                Kind::Import("--from 'a of b'"),
                "an import with --from 'a of b'",
            ),
        ] {
            let step = RestoreStep::new(&Job::volume(&Config::default(), "a"), kind);
            assert_eq!((step.file.as_str(), step.kind()), (file, kind));
        }
    }
}
