//! `ssh_config` and `known_hosts` of a stage, for ssh, scp and everything that speaks through them.
//! Formats: ssh_config(5), sshd(8) section "SSH_KNOWN_HOSTS FILE FORMAT".

use std::fmt::Write as _;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Context;

use crate::context_folder::{ContextFolder, write};
use crate::error::{CommandError, Result};
use crate::output;

/// How our `ssh_config` begins.
pub(crate) const OURS: &str = "# Written by hive";
const CONFIG: &str = "ssh_config";
const KNOWN: &str = "known_hosts";
/// What ends the names of files that are not in use yet.
const BESIDE: &str = ".hive";
/// In a host's directory during a rotation: the public keys that the host may present.
const HOST_KEYS: &str = "ssh_host_keys";
/// In the directory of a host that missed a rotation: the admin key that it still accepts.
const OLD_ADMIN_KEY: &str = "old_admin_key";
/// In the stage's directory: the destination through which its hosts are reached.
const JUMP_HOST: &str = "jump_host";
/// Beside `ssh_config`: exists if its key is that of a viewer or deployer.
const RESTRICTED: &str = "restricted";
/// In the stage's directory: this operator's own options, with which `ssh_config` ends.
const OWN_OPTIONS: &str = ".ssh_options";

/// How one host is reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// Full name; its key is known under it.
    pub host: String,
    /// First label of the name.
    pub short_name: String,
    /// Address to connect to.
    pub address: String,
    /// Port.
    pub port: u16,
    /// The host's public key, one line.
    pub host_key: String,
}

/// Where a stage's `ssh_config` lies.
pub fn config_file(context: &ContextFolder) -> PathBuf {
    context.path(CONFIG)
}

/// Writes both files anew. Those that somebody else wrote are kept under other names.
pub fn save(context: &ContextFolder, user: &str, identity: &Path, logins: &[Login]) -> Result<()> {
    if is_custom(context) {
        for name in [CONFIG, KNOWN] {
            let (path, kept) = (context.path(name), context.path(format!("{name}.before")));
            match fs::rename(&path, &kept) {
                Err(e) if e.kind() != ErrorKind::NotFound => {
                    Err(e).with_context(|| format!("keeping {}", path.display()))?;
                }
                _ => {}
            }
        }
        output::warn(&format!(
            "{} was not written by hive: it and {KNOWN} were saved with the suffix `.before`",
            config_file(context).display()
        ));
    }
    write_both(context, "", user, identity, logins)
}

/// The same for machines that may not be there yet. Files that somebody else wrote stay in use: they may lead to what runs
/// now. Ours lie beside them then.
pub fn save_for_later(
    context: &ContextFolder,
    user: &str,
    identity: &Path,
    logins: &[Login],
) -> Result<()> {
    if !is_custom(context) {
        return write_both(context, "", user, identity, logins);
    }
    write_both(context, BESIDE, user, identity, logins)?;
    let config = config_file(context);
    output::say(&format!(
        "keeping {0}, which hive did not write; replace it with {0}{BESIDE} once the hosts run with these seeds",
        config.display()
    ));
    Ok(())
}

/// Whether the stage has an `ssh_config` that hive did not write.
pub fn is_custom(context: &ContextFolder) -> bool {
    let text = fs::read_to_string(config_file(context));
    text.is_ok_and(|text| !text.starts_with(OURS))
}

fn write_both(
    context: &ContextFolder,
    ending: &str,
    user: &str,
    identity: &Path,
    logins: &[Login],
) -> Result<()> {
    let known = context.path(format!("{KNOWN}{ending}"));
    for path in [identity, &known] {
        if path
            .to_str()
            .is_none_or(|text| text.contains(['\n', '\r']) || text.contains("${"))
        {
            let error = anyhow::anyhow!(
                "ssh_config cannot name {path:?}, which has a line break, `${{` or invalid UTF-8"
            );
            return Err(CommandError::from(error).hint("rename the directory"));
        }
    }
    let mut keys = known_hosts(logins);
    for login in logins {
        let others = fs::read_to_string(context.host(&login.short_name).join(HOST_KEYS));
        keys.extend(
            others
                .unwrap_or_default()
                .lines()
                .map(|key| format!("{} {key}\n", login.host)),
        );
    }
    write(&known, 0o600, keys.as_bytes())?;
    let text = with_jump_host(context, &config(user, identity, &known, logins))?;
    let text = with_old_admin_keys(context, &text)
        + &fs::read_to_string(context.path(OWN_OPTIONS)).unwrap_or_default();
    let path = context.path(format!("{CONFIG}{ending}"));
    write(&path, 0o600, text.as_bytes())
}

/// Sets the ssh destination, `[USER@]HOST[:PORT]`, through which later configurations reach the hosts.
pub fn set_jump_host(context: &ContextFolder, destination: Option<&str>) -> Result<()> {
    let path = context.path(JUMP_HOST);
    match destination {
        Some(destination) => write(&path, 0o644, destination.as_bytes()),
        None if path.exists() => Ok(fs::remove_file(path)?),
        None => Ok(()),
    }
}

/// Sets options for all hosts in later configurations. Returns whether the current one lacks them, also if an
/// earlier release has written it again.
pub fn set_own_options(context: &ContextFolder, options: &[String]) -> Result<bool> {
    let (path, text) = (
        context.path(OWN_OPTIONS),
        format!("\nMatch all\n  {}\n", options.join("\n  ")),
    );
    if fs::read_to_string(&path).ok().as_ref() != Some(&text) {
        write(&path, 0o600, text.as_bytes())?;
    }
    let config = fs::read_to_string(config_file(context)).unwrap_or_default();
    Ok(!config.ends_with(&text))
}

/// `ProxyJump` would pass `-F` on, which hides the operator's own settings for the jump host.
fn with_jump_host(context: &ContextFolder, config: &str) -> Result<String> {
    let Ok(destination) = fs::read_to_string(context.path(JUMP_HOST)) else {
        return Ok(config.to_owned());
    };
    if !hive_site::is_ssh_destination(destination.trim()) {
        let path = context.path(JUMP_HOST);
        let error = anyhow::anyhow!("{} is not an ssh destination", path.display());
        return Err(CommandError::from(error)
            .hint("delete it; `hive build-infra` writes it again from the inventory"));
    }
    // The brackets of an IPv6 address are a pattern to the shell that runs the command.
    let destination = destination.replace('[', "\\[").replace(']', "\\]");
    let mut text = String::new();
    for line in config.lines() {
        let _ = writeln!(text, "{line}");
        // Local VMs may stand in for the hosts.
        if line.starts_with("  HostName ") && !line.starts_with("  HostName 127.") {
            let _ = writeln!(
                text,
                "  ProxyCommand ssh -o BatchMode=yes -W %h:%p ssh://{}",
                destination.trim()
            );
        }
    }
    Ok(text)
}

/// Rewrites a file and its copy for later use, where they exist.
fn edit(context: &ContextFolder, name: &str, change: impl Fn(&str) -> String) -> Result<()> {
    for path in [context.path(name), context.path(format!("{name}{BESIDE}"))] {
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            text => {
                let text = text.with_context(|| format!("reading {}", path.display()))?;
                write(&path, 0o600, change(&text).as_bytes())?;
            }
        }
    }
    Ok(())
}

/// Makes `keys` the only ones that a host may present.
pub fn set_host_keys(
    context: &ContextFolder,
    host: &str,
    short_name: &str,
    keys: &[String],
) -> Result<()> {
    let path = context.host(short_name).join(HOST_KEYS);
    if keys.len() > 1 {
        write(&path, 0o644, keys.join("\n").as_bytes())?;
    } else if path.exists() {
        fs::remove_file(path)?;
    }
    edit(context, KNOWN, |text| {
        let others = text
            .lines()
            .filter(|line| line.split(' ').next() != Some(host));
        let lines = others.map(|line| format!("{line}\n"));
        lines
            .chain(keys.iter().map(|key| format!("{host} {key}\n")))
            .collect()
    })
}

/// Keeps a copy of the admin key for a host that will not get its successor, unless it has an older one.
pub fn keep_admin_key(context: &ContextFolder, short_name: &str, key: &Path) -> Result<()> {
    let path = context.host(short_name).join(OLD_ADMIN_KEY);
    if !path.exists() {
        write(&path, 0o600, &fs::read(key)?)?;
    }
    edit(context, CONFIG, |text| with_old_admin_keys(context, text))
}

/// Undoes [`keep_admin_key`].
pub fn forget_admin_key(context: &ContextFolder, short_name: &str) -> Result<()> {
    let path = context.host(short_name).join(OLD_ADMIN_KEY);
    if path.exists() {
        fs::remove_file(path)?;
        edit(context, CONFIG, |text| with_old_admin_keys(context, text))?;
    }
    Ok(())
}

fn with_old_admin_keys(context: &ContextFolder, config: &str) -> String {
    let mut text = String::new();
    for line in config
        .lines()
        .filter(|line| !line.ends_with(&format!("/{OLD_ADMIN_KEY}\"")))
    {
        let _ = writeln!(text, "{line}");
        let host = line
            .strip_prefix("Host ")
            .and_then(|names| names.split([' ', '.']).next());
        let key = host.map(|name| context.host(name).join(OLD_ADMIN_KEY));
        if let Some(key) = key.filter(|key| key.exists()) {
            let _ = writeln!(text, "  IdentityFile {}", quoted(&key));
        }
    }
    text
}

/// Full names of the hosts in a stage's `ssh_config`, in its order; none if there is no such file.
pub fn hosts(context: &ContextFolder) -> Result<Vec<String>> {
    let path = config_file(context);
    let text = match fs::read_to_string(&path) {
        Err(e) if e.kind() == ErrorKind::NotFound => String::new(),
        other => other.with_context(|| format!("reading {}", path.display()))?,
    };
    Ok(host_names(&text))
}

/// The user and the logins that [`save`] wrote.
pub fn load(context: &ContextFolder) -> Option<(String, Vec<Login>)> {
    let config = fs::read_to_string(config_file(context)).ok()?;
    let known = fs::read_to_string(context.path(KNOWN)).ok()?;
    let value = |text: &str, key: &str| {
        let mut lines = text.lines().filter_map(|line| line.trim().split_once(' '));
        Some(lines.find(|(name, _)| *name == key)?.1.to_owned())
    };
    let login = |block: &str| {
        let (host, short_name) = block.lines().next()?.split_once(' ')?;
        Some(Login {
            host: host.to_owned(),
            short_name: short_name.to_owned(),
            address: value(block, "HostName")?,
            port: value(block, "Port")?.parse().ok()?,
            host_key: value(&known, host)?,
        })
    };
    let logins: Option<_> = config.split("\nHost ").skip(1).map(login).collect();
    value(&config, "User").zip(logins)
}

/// Records whether the hosts give this operator only the forced command of viewers and deployers.
pub fn set_restricted(context: &ContextFolder, is_restricted: bool) -> Result<()> {
    let path = context.path(RESTRICTED);
    match (is_restricted, path.exists()) {
        (true, false) => write(&path, 0o600, b""),
        (false, true) => Ok(fs::remove_file(path)?),
        _ => Ok(()),
    }
}

/// See [`set_restricted`]. `config` is the stage's `ssh_config`.
pub fn is_restricted(config: &Path) -> bool {
    config.with_file_name(RESTRICTED).exists()
}

fn host_names(config: &str) -> Vec<String> {
    let names = config
        .lines()
        .filter_map(|line| line.strip_prefix("Host ")?.split_whitespace().next());
    names.map(str::to_owned).collect()
}

fn known_hosts(logins: &[Login]) -> String {
    logins
        .iter()
        .map(|login| format!("{} {}\n", login.host, login.host_key.trim()))
        .collect()
}

fn config(user: &str, identity: &Path, known: &Path, logins: &[Login]) -> String {
    let mut text = format!("{OURS}; use it with `ssh -F FILE HOST`.\n");
    for login in logins {
        let _ = write!(
            text,
            "\nHost {host} {short}\n  HostName {address}\n  Port {port}\n  User {user}\n  IdentityFile {identity}\n  \
             IdentitiesOnly yes\n  UserKnownHostsFile {known}\n  HostKeyAlias {host}\n  StrictHostKeyChecking yes\n  \
             PasswordAuthentication no\n",
            host = login.host,
            short = login.short_name,
            address = login.address,
            port = login.port,
            identity = quoted(identity),
            known = quoted(known),
        );
    }
    text
}

/// Quotes a path for ssh, to which percent signs are tokens.
pub fn quoted(path: &Path) -> String {
    let escaped = path
        .to_string_lossy()
        .replace('\\', "\\\\")
        .replace('"', "\\\"");
    format!("\"{}\"", escaped.replace('%', "%%"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(short: &str, port: u16) -> Login {
        Login {
            host: format!("{short}.hive.example"),
            short_name: short.into(),
            address: "127.0.0.1".into(),
            port,
            host_key: "ssh-ed25519 AAAA x\n".into(),
        }
    }

    #[test]
    fn a_block_has_everything_that_ssh_needs() {
        let text = config(
            "admin",
            Path::new("/a b/50%/key"),
            Path::new("/k"),
            &[login("p-hive0", 2201)],
        );
        assert_eq!(
            text,
            "# Written by hive; use it with `ssh -F FILE HOST`.\n\n\
             Host p-hive0.hive.example p-hive0\n  HostName 127.0.0.1\n  Port 2201\n  User admin\n  \
             IdentityFile \"/a b/50%%/key\"\n  IdentitiesOnly yes\n  UserKnownHostsFile \"/k\"\n  \
             HostKeyAlias p-hive0.hive.example\n  StrictHostKeyChecking yes\n  PasswordAuthentication no\n"
        );
    }

    #[test]
    fn hosts_are_found_again_in_their_order() {
        let text = config(
            "admin",
            Path::new("/i"),
            Path::new("/k"),
            &[login("b", 1), login("a", 2)],
        );
        assert_eq!(host_names(&text), ["b.hive.example", "a.hive.example"]);
    }

    #[test]
    fn keys_are_known_by_full_name() {
        assert_eq!(
            known_hosts(&[login("a", 2)]),
            "a.hive.example ssh-ed25519 AAAA x\n"
        );
    }
}
