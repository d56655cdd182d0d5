//! A Docker socket for viewers and deployers, who cannot forward the real one. Each connection becomes a session of the
//! host's read-only API, on a shared ssh connection.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use hive_access::gate;
use hive_system::Program;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;

use crate::remote;

/// Serves the socket until it is dropped.
#[derive(Debug)]
pub(super) struct Relay {
    _listener: JoinSet<()>,
}

impl Relay {
    /// `control` is the control socket of a connection to `host`.
    pub fn start(config: &Path, host: &str, control: &Path, socket: &Path) -> io::Result<Self> {
        let listener = UnixListener::bind(socket)?;
        let ssh = remote::ssh(config)
            .args(["-T", "-o", "BatchMode=yes", "-S"])
            .arg(control)
            .args([host, gate::DOCKER]);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut sessions = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                // On an error the client sees its connection close.
                sessions.spawn(session(ssh.clone(), stream));
                while sessions.try_join_next().is_some() {}
            }
        });
        Ok(Self { _listener: task })
    }
}

async fn session(ssh: Program, stream: UnixStream) -> io::Result<()> {
    let stream = stream.into_std()?;
    stream.set_nonblocking(false)?;
    let mut command = tokio::process::Command::from(remote::kept(&ssh));
    command
        .stdin(OwnedFd::from(stream.try_clone()?))
        .stdout(OwnedFd::from(stream));
    command
        .kill_on_drop(true)
        .spawn()?
        .wait_with_output()
        .await
        .map(drop)
}
