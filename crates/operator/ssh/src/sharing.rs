//! One ssh connection to each host for consecutive commands, with OpenSSH's `ControlMaster`.
//!
//! Each command has its own directory of control sockets. When it ends, `sharing.sh` links them into the user's common
//! directory, from which the next command links them into its own.

use std::fs::{self, Metadata};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use hive_system::Program;

use crate::cluster::socket_folder::SocketFolder;
use crate::error::Result;
use crate::{remote, ssh_files};

const CLEANUP: &str = include_str!("sharing.sh");
/// A kept connection's socket is touched every 2 s while the host responds. An older one might hang for 30 s.
const MAX_SILENCE: Duration = Duration::from_secs(4);
/// The first session's options apply to the connection. A host that is silent for 30 s is given up.
const OPTIONS: [&str; 4] = [
    "-oControlMaster=auto",
    "-oControlPersist=300",
    "-oServerAliveInterval=5",
    "-oServerAliveCountMax=6",
];

static CURRENT: Mutex<Weak<SocketFolder>> = Mutex::new(Weak::new());

/// While it exists, sessions to a host share a connection. A connection that breaks is replaced by the next session.
pub struct SharedConnections {
    cleanup: Child,
    _sockets: Arc<SocketFolder>,
}

impl SharedConnections {
    /// Opens no connection yet.
    pub fn start() -> Result<Self> {
        let sockets = Arc::new(SocketFolder::make()?);
        let program = Program::new("/bin/sh")
            .args(["-c", CLEANUP, "sh"])
            .arg(sockets.path())
            .arg(sockets.common());
        let cleanup = remote::kept(&program)
            .spawn()
            .map_err(|error| program.start_error(error))?;
        *CURRENT.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(&sockets);
        Ok(Self {
            cleanup,
            _sockets: sockets,
        })
    }
}

impl Drop for SharedConnections {
    fn drop(&mut self) {
        // This closes its input first.
        drop(self.cleanup.wait());
    }
}

/// The control socket for `host`. Another configuration may log in with another key, so it gets its own.
pub(crate) fn control_path(config: &Path, host: &str) -> Option<PathBuf> {
    let sockets = CURRENT
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .upgrade()?;
    let mut hasher = DefaultHasher::new();
    let text = fs::read_to_string(config).unwrap_or_default();
    (config, host, &text).hash(&mut hasher);
    // Somebody else's configuration may depend on further files, so its connections are not kept.
    let kind = if text.starts_with(ssh_files::OURS) {
        'k'
    } else {
        'x'
    };
    let name = format!("{kind}{:015x}", hasher.finish() >> 4);
    let path = sockets.path().join(&name);
    // The link is checked, since another user could have created the common directory.
    let candidate = sockets.socket();
    if fs::hard_link(sockets.common().join(&name), &candidate).is_ok() {
        if fs::symlink_metadata(&candidate).is_ok_and(|it| is_usable(&it)) {
            // This fails if the command has that connection already.
            drop(fs::hard_link(&candidate, &path));
        }
        drop(fs::remove_file(candidate));
    }
    // A socket's path has 107 bytes, and ssh appends 17 while it creates one.
    (path.as_os_str().len() <= 90).then_some(path)
}

/// Whether a kept socket is this user's, and its host has just responded.
fn is_usable(socket: &Metadata) -> bool {
    let silence = socket.modified().ok().and_then(|time| time.elapsed().ok());
    socket.file_type().is_socket()
        && socket.uid() == rustix::process::geteuid().as_raw()
        && silence.is_some_and(|silence| silence < MAX_SILENCE)
}

/// ssh for a session on `host`, whose name the caller adds.
pub fn ssh(config: &Path, host: &str) -> Program {
    match control_path(config, host) {
        Some(path) => remote::ssh(config).args(OPTIONS).arg("-S").arg(path),
        None => remote::ssh(config),
    }
}
