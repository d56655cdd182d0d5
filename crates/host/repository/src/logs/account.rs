//! The unprivileged account of rsyslog, which parses what any container sends.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt as _, lchown};
use std::path::Path;

use hive_system::Program;

use super::{ERROR_LOG, OTHER_LOG, SERVICES};
use crate::error::{Context as _, Result};
use crate::files;
use crate::host::Host;

/// rsyslog's configuration and key.
pub const RUNTIME: &str = "/run/hive-logs";
/// User and group. It is fixed because it owns files in `/var`, and neither Debian nor systemd allocates it.
const ID: u32 = 60700;
/// Debian's group `adm`, which may read logs.
const READERS: u32 = 4;
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

fn own(path: &Path, user: u32, group: u32, mode: u32) -> Result {
    lchown(path, Some(user), Some(group))
        .and_then(|()| fs::set_permissions(path, Permissions::from_mode(mode)))
        .context(format_args!("setting the owner of {}", path.display()))
}

/// Gives the account the server-only key and the logs, including those that an older image wrote as root.
pub fn prepare(host: &Host, logs: &Path) -> Result {
    let runtime = host.path(RUNTIME);
    fs::create_dir_all(&runtime)?;
    own(&runtime, 0, ID, 0o750)?;
    for name in ["authority.pem", "server-certificate.pem", "server-key.pem"] {
        let source = host.path("/etc/hive/tls").join(name);
        let content = fs::read(&source).context(source.display())?;
        files::write(&runtime.join(name), 0o644, &content)?;
    }
    let services = logs.join(SERVICES);
    own(&services, ID, READERS, 0o2755)?;
    for name in files::names(&services)? {
        lchown(services.join(name), Some(ID), None)?;
    }
    create_shared_logs(logs)
}

/// The account cannot create files in `/var/log` itself.
pub fn create_shared_logs(logs: &Path) -> Result {
    [ERROR_LOG, OTHER_LOG].into_iter().try_for_each(|name| {
        let path = logs.join(name);
        File::options().create(true).append(true).open(&path)?;
        own(&path, ID, READERS, 0o640)
    })
}

/// rsyslogd under the account.
pub fn rsyslogd(port: u16) -> Program {
    // Once it has any capability, rsyslog needs CAP_SETPCAP to trim its bounding set.
    let capabilities = match port < FIRST_UNPRIVILEGED_PORT {
        true => "+net_bind_service,+setpcap",
        false => "-all",
    };
    Program::new("setpriv")
        .args([format!("--reuid={ID}"), format!("--regid={ID}")])
        .args(["--clear-groups", "--no-new-privs"])
        .args(["--inh-caps", capabilities, "--ambient-caps", capabilities])
        .arg("rsyslogd")
}
