//! An emulated TPM 2.0. A machine has one if its directory holds the TPM's state.

use std::fs;
use std::io;
use std::path::Path;
use std::process::Child;
use std::time::Duration;

use hive_system::Program;

use crate::config::Lifetime;
use crate::error::{Error, Result};
use crate::patience::wait_until;
use crate::process::spawn;
use crate::socket;

const STATE: &str = "tpm";
const SOCKET: &str = "tpm.sock";
const LOG: &str = "swtpm.log";

/// QEMU's arguments.
pub(crate) const ARGUMENTS: [&str; 6] = [
    "-chardev",
    "socket,id=tpm-socket,path=tpm.sock",
    "-tpmdev",
    "emulator,id=tpm,chardev=tpm-socket",
    "-device",
    "tpm-crb,tpmdev=tpm",
];

/// Gives the machine in `dir` a TPM from its next start, unless it has one. Starting it then needs swtpm.
pub fn add_tpm(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir.join(STATE)).map_err(Error::io("creating", dir.join(STATE)))
}

/// Removes a stopped machine's TPM, with its keys.
///
/// # Errors
/// It has none, or the directory cannot be written.
pub fn remove_tpm(dir: &Path) -> Result<()> {
    fs::remove_dir_all(dir.join(STATE)).map_err(Error::io("removing", dir.join(STATE)))
}

/// An swtpm process that waits for QEMU. Dropping it kills the process.
pub(crate) struct Tpm(Option<Child>);

impl Tpm {
    /// `None` if the machine has no TPM.
    pub fn start(dir: &Path, lifetime: Lifetime) -> Result<Option<Self>> {
        if !dir.join(STATE).is_dir() {
            return Ok(None);
        }
        drop(fs::remove_file(dir.join(SOCKET)));
        let program = Program::new("swtpm")
            .package("swtpm")
            .args(["socket", "--tpm2", "--terminate"])
            .args(["--tpmstate", &format!("dir={STATE}")])
            .args(["--ctrl", &format!("type=unixio,path={SOCKET}")]);
        let child = spawn(&program, dir, LOG, lifetime)?;
        let pid = child.id().cast_signed();
        let mut tpm = Self(Some(child));
        let what = format!("swtpm (log: {})", dir.join(LOG).display());
        wait_until(&what, Duration::from_secs(60), || {
            match tpm.0.as_mut().map(Child::try_wait).transpose()?.flatten() {
                Some(status) => Err(io::Error::other(format!("it exited ({status})"))),
                None => Ok(socket::listens(pid, SOCKET)?.then_some(())),
            }
        })?;
        Ok(Some(tpm))
    }

    /// Leaves the process running. It exits when QEMU disconnects.
    pub fn release(mut self) {
        self.0 = None;
    }
}

impl Drop for Tpm {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            drop(child.kill());
            drop(child.wait());
        }
    }
}
