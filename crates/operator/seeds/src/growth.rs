//! Keeps the repository role on the host that has the registry, the backups and the logs.
//!
//! Only a repository host gets a certificate for those servers, so the stage directory shows which host has had the role.

use std::fs;
use std::path::PathBuf;

use anyhow::anyhow;
use hive_site::{Host, Stage};

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::known_swarm;
use crate::seeds::Seeder;

fn certificate(context: &ContextFolder, short_name: &str) -> PathBuf {
    context.host(short_name).join("server-certificate.pem")
}

/// The short names of the hosts that have had the role since the stage was last set up, the latest last.
fn holders(context: &ContextFolder) -> Vec<String> {
    let hosts = fs::read_dir(context.path("hosts")).into_iter().flatten();
    let holder = |name: String| {
        let written = certificate(context, &name).metadata().ok()?.modified();
        Some((written.ok(), name))
    };
    let names = hosts.filter_map(|host| host.ok()?.file_name().into_string().ok());
    let mut holders = Vec::from_iter(names.filter_map(holder));
    holders.sort();
    holders.into_iter().map(|(_, name)| name).collect()
}

/// The host that the inventory gives the role, and the one that loses it, if the stage is running.
pub fn repository_move<'a>(
    context: &ContextFolder,
    stage: &'a Stage,
) -> Result<Option<(&'a Host, String)>> {
    let Some(new) = (stage.repository()).filter(|_| stage.shared_repository.is_none()) else {
        return Ok(None);
    };
    let mut holders = holders(context);
    if holders.iter().any(|name| name == new.short_name()) || known_swarm::load(context)?.is_none()
    {
        return Ok(None);
    }
    Ok(holders.pop().map(|old| (new, old)))
}

/// Refuses to move the role of a running stage unless it names its repository host. That is the last host by default,
/// and every checkout must agree on it, so hive cannot just keep the old one.
pub fn require_repository_host(context: &ContextFolder, stage: &Stage) -> Result<()> {
    let moved = repository_move(context, stage)?.filter(|_| !stage.names_repository());
    let Some((new, old)) = moved else {
        return Ok(());
    };
    let error = anyhow!(
        "the repository role of stage {} would move to {}, without the registry, backups and logs on {old}",
        stage.name,
        new.short_name()
    );
    // The only host of a stage is a swarm node, whatever `separate_repository` says.
    let mut others = stage.hosts().iter().filter(|host| host.short_name() != old);
    let was_alone = !others.any(|host| Seeder::has_keys(context, host));
    let hint = match stage.host(&old) {
        Some(_) if was_alone && !new.is_hive() => {
            format!("add `repository_host: {old}` and `separate_repository: false` to the stage")
        }
        Some(_) => format!("add `repository_host: {old}` to the stage"),
        None => format!(
            "keep {old} in the stage; to give up what it has, add `repository_host: {}`",
            new.short_name()
        ),
    };
    Err(CommandError::from(error).hint(hint))
}

/// Forgets the former repository hosts. Call it once all hosts have their seeds.
pub fn settle(context: &ContextFolder, stage: &Stage) -> Result<()> {
    let is_current = |name: &str| stage.host(name).is_some_and(Host::is_repository);
    let holders = holders(context);
    if holders.iter().any(|name| is_current(name)) {
        for former in holders.iter().filter(|name| !is_current(name)) {
            fs::remove_file(certificate(context, former))?;
        }
    }
    Ok(())
}
