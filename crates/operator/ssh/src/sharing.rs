//! One ssh connection to each host for a whole command, with OpenSSH's `ControlMaster`.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hive_system::Program;

use crate::cluster::socket_folder::SocketFolder;
use crate::error::Result;
use crate::remote;

/// Closes the connections at the end of its input, so also if this process is killed.
const CLEANUP: &str = r#"while read -r _; do :; done
for socket in "$1"/*; do [ ! -S "$socket" ] || ssh -F /dev/null -S "$socket" -O exit host 2>/dev/null; done"#;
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
            .arg(sockets.path());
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
    (config, host).hash(&mut hasher);
    let path = sockets.path().join(format!("{:016x}", hasher.finish()));
    // A socket's path has 107 bytes, and ssh appends 17 while it creates one.
    (path.as_os_str().len() <= 90).then_some(path)
}

/// ssh for a session on `host`, whose name the caller adds.
pub fn ssh(config: &Path, host: &str) -> Program {
    match control_path(config, host) {
        Some(path) => remote::ssh(config).args(OPTIONS).arg("-S").arg(path),
        None => remote::ssh(config),
    }
}
