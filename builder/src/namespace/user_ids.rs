//! The user ids of a Debian system, given to a user namespace: user_namespaces(7), newuidmap(1), subuid(5).

use std::fs;

use anyhow::{Context, Result, anyhow};
use hive_system::{Failure, Program};

/// User ids that a Debian system needs: 0 to 65535.
const IDS: u32 = 65536;

/// Maps user and group ids 1 to 65535 to the ordinary user's subordinate ids, and 0 to the user.
pub(super) fn map(pid: u32) -> Result<()> {
    let name = user_name();
    for (tool, file, own) in [
        (
            "newuidmap",
            "/etc/subuid",
            rustix::process::geteuid().as_raw(),
        ),
        (
            "newgidmap",
            "/etc/subgid",
            rustix::process::getegid().as_raw(),
        ),
    ] {
        let text = fs::read_to_string(file).unwrap_or_default();
        let start = subordinate_start(&text, &name, rustix::process::geteuid().as_raw()).with_context(|| {
            format!(
                "the user {name} has no {IDS} subordinate ids in {file}; give them with\n    sudo usermod --add-subuids 100000-165535 --add-subgids 100000-165535 {name}\n(another range if that one is taken)"
            )
        })?;
        Program::new(tool)
            .package("uidmap")
            .args([&pid.to_string(), "0", &own.to_string(), "1", "1", &start.to_string(), &(IDS - 1).to_string()])
            .output()
            .map_err(|e| match e {
                Failure::Missing { .. } => anyhow!(
                    "{tool} is missing, without which only root can bake; install it with `sudo apt-get install uidmap`, or bake as root"
                ),
                other => anyhow::Error::new(other).context("mapping user ids for the build sandbox"),
            })?;
    }
    Ok(())
}

/// Maps all of this process's IDs to themselves, which only root may do.
pub(super) fn map_unchanged(pid: u32) -> Result<()> {
    for file in ["uid_map", "gid_map"] {
        let own = fs::read_to_string(format!("/proc/self/{file}"))?;
        let numbers = Vec::from_iter(own.split_whitespace());
        let ranges = numbers
            .chunks_exact(3)
            .map(|range| format!("{0} {0} {1}\n", range[0], range[2]));
        fs::write(format!("/proc/{pid}/{file}"), String::from_iter(ranges))
            .context("mapping user IDs for the build sandbox")?;
    }
    Ok(())
}

/// First of at least [`IDS`]−1 subordinate ids of a user in the text of subuid(5).
fn subordinate_start(text: &str, name: &str, uid: u32) -> Option<u32> {
    text.lines().find_map(|line| {
        let mut fields = line.trim().split(':');
        let user = fields.next()?;
        let start = fields.next()?.parse().ok()?;
        let count: u32 = fields.next()?.parse().ok()?;
        ((user == name || user == uid.to_string()) && count >= IDS - 1).then_some(start)
    })
}

fn user_name() -> String {
    let uid = rustix::process::geteuid().as_raw().to_string();
    let passwd = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let named = passwd.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid).then(|| name.to_owned())
    });
    named.unwrap_or(uid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subordinate_ids_are_found_by_name_or_number() {
        let text = "other:100000:65536\nana:200000:1000\nana:300000:65536\n1001:400000:65536\n";
        assert_eq!(subordinate_start(text, "ana", 1000), Some(300_000));
        assert_eq!(subordinate_start(text, "bob", 1001), Some(400_000));
        assert_eq!(subordinate_start(text, "eve", 1002), None);
    }
}
