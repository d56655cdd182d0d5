//! Lets a clone that predates a rotation verify the hosts' new ssh keys.
//!
//! When a host presents an unknown key, ssh runs [`verify`] as its `KnownHostsCommand`. That requests the host's
//! [`host_key_proof`] over a second connection, which is trusted with nothing else.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::process::{ExitCode, Stdio};

use anyhow::Context as _;
use hive_access::host_key_proof::{self, HostKey};
use hive_access::operators::public_key;
use hive_context::output;
use hive_inventory::seed::SigningKey;
use hive_site::Host;
use hive_ssh::remote;

use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::site_keys::seed_key;
use crate::{host_key, rotation, ssh_files};

/// The first argument with which ssh runs the CLI.
pub const SUBCOMMAND: &str = "__verify-host-key";
/// In a host's directory: the key revision at which a rotation generated its ssh key.
pub(crate) const REVISION: &str = "ssh_host_key_revision";
/// In the stage directory: the command that ssh runs.
const SCRIPT: &str = ".verify-host-key";
/// In the stage directory: exists once a key could not be verified.
const FAILED: &str = ".unverified-host-key";
const CONNECT_TIMEOUT: u64 = 20;
const MAX_RESPONSE: u64 = 256 << 10;

/// The line for a host's seed, if its ssh key has been rotated.
pub(crate) fn proof(
    context: &ContextFolder,
    host: &Host,
    seed_key: &SigningKey,
) -> Result<Option<String>> {
    let revision = fs::read_to_string(context.host(host.short_name()).join(REVISION));
    let Some(revision) = revision.ok().and_then(|text| text.trim().parse().ok()) else {
        return Ok(None);
    };
    let pair = host_key::of_host(context, host.short_name(), &host.name)?;
    let host = &host.name;
    Ok(public_key(&pair.public).map(|key| HostKey { host, key: &key }.proof(revision, seed_key)))
}

/// Writes the script, which starts the CLI only for an unknown key. Returns the options for `ssh_config`.
pub(crate) fn install(context: &ContextFolder) -> Result<Vec<String>> {
    let program = std::env::current_exe()?;
    let script = [
        b"test \"$1\" = HOSTNAME || exit 0\ngrep -qsF \"$2 $3 $4\" \"${0%/*}/known_hosts\" || "
            .as_slice(),
        &shlex::bytes::try_quote(program.as_os_str().as_bytes()).map_err(anyhow::Error::new)?,
        format!(" {SUBCOMMAND} \"${{0%/*}}\" \"$2\" \"$3 $4\"\nexit 0\n").as_bytes(),
    ]
    .concat();
    let path = context.path(SCRIPT);
    if fs::read(&path).ok().as_ref() != Some(&script) {
        write(&path, 0o600, &script)?;
    }
    let path = ssh_files::quoted(&path);
    Ok(vec![
        // OpenSSH has it since 8.5.
        "IgnoreUnknown KnownHostsCommand".into(),
        // ssh gives up if the command fails, as it would in a directory that was moved.
        format!(r#"KnownHostsCommand /bin/sh -c 'test ! -e "$0" || . "$0"' {path} %I %H %t %K"#),
    ])
}

/// Whether a host has presented a key that could not be verified, since the last call.
pub fn take_failure(context: &ContextFolder) -> bool {
    fs::remove_file(context.path(FAILED)).is_ok()
}

/// Takes the stage directory, the host and its key. Prints a line for `known_hosts` if the key is proven.
pub fn verify(arguments: &[OsString]) -> ExitCode {
    let [directory, host, key] = arguments else {
        return ExitCode::FAILURE;
    };
    let context = ContextFolder::at(directory.into());
    let (host, key) = (&*host.to_string_lossy(), &*key.to_string_lossy());
    match accept(&context, &HostKey { host, key }) {
        Ok(true) => ExitCode::SUCCESS,
        refused => {
            drop(File::create(context.path(FAILED)));
            refused.map_or_else(|error| error.report(), |_| ExitCode::FAILURE)
        }
    }
}

fn accept(context: &ContextFolder, key: &HostKey<'_>) -> Result<bool> {
    let Some(seed_key) = seed_key::trusted(context) else {
        return Ok(false);
    };
    let line = format!("{} {}\n", key.host, key.key);
    let response = request(&ssh_files::config_file(context), key.host, &line)?;
    if !key.is_proven(&response, &seed_key, rotation::revision(context)?) {
        return Ok(false);
    }
    let mut known = File::options()
        .append(true)
        .open(context.path("known_hosts"))?;
    known.write_all(line.as_bytes())?;
    output::data(&line)?;
    Ok(true)
}

/// Logs in to whatever holds the key in `known_line`. A login signs only its own session, so that discloses nothing.
fn request(config: &Path, host: &str, known_line: &str) -> Result<String> {
    let mut known = tempfile::NamedTempFile::new()?;
    known.write_all(known_line.as_bytes())?;
    let options = [
        format!("UserKnownHostsFile={}", ssh_files::quoted(known.path())),
        format!("ConnectTimeout={CONNECT_TIMEOUT}"),
        format!("ServerAliveInterval={CONNECT_TIMEOUT}"),
        "KnownHostsCommand=none".into(),
        "ControlPath=none".into(),
        "BatchMode=yes".into(),
    ];
    let ssh = remote::ssh(config)
        .args(options.iter().flat_map(|option| ["-o", option]))
        .args(["--", host, host_key_proof::REQUEST]);
    let mut child = (ssh.command().stdin(Stdio::null()))
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| ssh.start_error(error))?;
    let (stdout, mut response) = (child.stdout.take(), Vec::new());
    let read = (stdout.context("ssh has no output")?.take(MAX_RESPONSE)).read_to_end(&mut response);
    drop(child.kill());
    child.wait()?;
    read?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}
