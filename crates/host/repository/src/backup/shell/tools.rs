//! Shells with the host's GNU tools in a temporary container, so that a service's image needs none.

use std::process::Stdio;

use hive_inventory::kills::BATCH_CPU_SHARES;
use hive_inventory::seed::Peer;
use hive_system::Program;
use serde::de::IgnoredAny;

use super::Shell;
use crate::agent::client;
use crate::error::Result;
use crate::host::Host;

/// An image that contains only links into `/usr`, which is mounted from the host.
pub const IMAGE: &str = "hive-restore";
/// Backups and restores are serialized, so a container with this name is left from one that was killed.
const CONTAINER: &str = "hive-backup-tools";
/// The root directory of the task that [`beside`] joins.
pub const TASK_ROOT: &str = "/proc/1/root";
pub const PACK: &str = concat!(include_str!("prelude.sh"), include_str!("pack.sh"));
pub const UNPACK: &str = concat!(include_str!("prelude.sh"), include_str!("unpack.sh"));
pub const RELEASE: &str = concat!(include_str!("prelude.sh"), r#"set -e; release "$@""#);
const RESOLVE: &str = concat!(include_str!("prelude.sh"), r#"resolve "$1" "$2""#);
/// The last message of [`PACK`] if the archive may be incomplete.
pub const CHANGED: &str = "files changed while they were read";
/// Part of the last message of [`UNPACK`] if it failed before it removed anything.
pub const UNCHANGED: &str = "the data is unchanged";

/// Ends the container of a killed run, which may still be writing.
pub fn remove_leftover(host: &Host, peer: &Peer) {
    // If it remains, the next container fails on its name.
    remove_container(host, peer, CONTAINER);
}

/// Removes a container that may not exist.
pub fn remove_container(host: &Host, peer: &Peer, name: &str) {
    let request = format!("DELETE /containers/{name}?force=true");
    drop(client::engine(host, peer).call::<IgnoredAny>(&request, ""));
}

/// `docker run` on `peer`, to be followed by further options and [`IMAGE`].
pub fn container(host: &Host, peer: &Peer, name: &str) -> Result<Program> {
    container_on(host, peer, name, "none")
}

fn container_on(host: &Host, peer: &Peer, name: &str, network: &str) -> Result<Program> {
    let docker = || host.docker(peer);
    let inspect = format!("GET /images/{IMAGE}/json");
    if client::engine(host, peer)
        .call::<IgnoredAny>(&inspect, "")
        .is_err()
    {
        let links = Program::new("tar")
            .args(["-cf", "-", "--no-recursion", "-C", "/"])
            .args(["bin", "lib", "lib64"])
            .output()?;
        docker()
            .args(["import", "-", IMAGE])
            .stdin(links.stdout)
            .output()?;
    }
    Ok(docker()
        .args(["run", "--name", name])
        .args(["--network", network, "--log-driver=none"])
        .arg(format!("--cpu-shares={BATCH_CPU_SHARES}"))
        // The attributes `trusted.*` and `security.*` need this capability.
        .args(["--cap-add=SYS_ADMIN", "--volume=/usr:/usr:ro"]))
}

/// A shell on `peer`, with further options of `docker run`.
pub fn shell(host: &Host, peer: &Peer, options: &[String]) -> Result<Shell> {
    shell_on(host, peer, "none", options)
}

/// The same on a Docker network.
pub fn shell_on(host: &Host, peer: &Peer, network: &str, options: &[String]) -> Result<Shell> {
    let run = container_on(host, peer, CONTAINER, network)?.args(["--rm", "-i"]);
    remove_leftover(host, peer);
    Ok(Shell::new(run.args(options).arg(IMAGE)))
}

/// A shell that sees the files of a running container below [`TASK_ROOT`].
pub fn beside(host: &Host, peer: &Peer, container: &str) -> Result<Shell> {
    let options = [
        format!("--pid=container:{container}"),
        "--cap-add=SYS_PTRACE".into(),
        // Docker's profile allows access only to containers with the same profile.
        "--security-opt=apparmor=unconfined".into(),
    ];
    shell(host, peer, &options)
}

/// What a script prints, without the final newline.
pub fn text(shell: &Shell, script: &str, args: &[&str]) -> Result<String> {
    let mut output = Vec::new();
    shell.stream(script, args, Stdio::null(), &mut |bytes| {
        output.extend_from_slice(bytes);
        Ok(())
    })?;
    let text = String::from_utf8_lossy(&output);
    Ok(text.trim_end_matches('\n').to_owned())
}

/// A path in the task of a [`beside`] shell, without symbolic links.
pub fn resolve(shell: &Shell, path: &str) -> Result<String> {
    text(shell, RESOLVE, &[TASK_ROOT, path])
}
