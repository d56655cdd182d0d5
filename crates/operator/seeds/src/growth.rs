//! Keeps the registry and the backups on a stage's only host when others are added.

use anyhow::anyhow;
use hive_site::Stage;

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::known_swarm;
use crate::seeds::Seeder;

/// Refuses to grow a running stage of one host unless it names its repository host. That is the last host by default,
/// and every checkout must agree on it, so hive cannot just remember the first.
///
/// # Errors
/// The role would move, or the stage directory cannot be read.
pub fn require_repository_host(context: &ContextFolder, stage: &Stage) -> Result<()> {
    let [first, added @ ..] = stage.hosts() else {
        return Ok(());
    };
    let has_keys = |host| Seeder::has_keys(context, host);
    if let Some(last) = stage.repository().filter(|host| host.name != first.name)
        && !stage.names_repository()
        && stage.shared_repository.is_none()
        && has_keys(first)
        && !added.iter().any(has_keys)
        && known_swarm::load(context)?.is_some()
    {
        let (name, first) = (stage.name, first.short_name());
        let error = anyhow!(
            "the new hosts would move the repository role of stage {name} to {}, without the registry, backups and logs on {first}",
            last.short_name()
        );
        let separate = match last.is_hive() {
            true => "",
            false => " and `separate_repository: false`",
        };
        return Err(CommandError::from(error).hint(format!(
            "add `repository_host: {first}`{separate} to the stage"
        )));
    }
    Ok(())
}
