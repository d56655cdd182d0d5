//! What the inventory sees besides its own files: the site folder, the environment, what the command knows.

use std::sync::Arc;

use hive_runner::copy::{self, Settings};
use hive_site::service::{Kept, SingleNode};
use hive_site::{Evaluation, Injected, OnDisk, Outside, Site};

use super::encrypted::Store;
use crate::context_folder::ContextFolder;
use crate::error::Result;
use crate::invocation::variables::Variables;

/// In the stage directory: the [`SingleNode`] that was last seen.
pub(crate) const SINGLE_NODE: &str = "single-node.json";

/// Reads that. Each command that applies the site renews it first, so a damaged one counts as missing.
pub(crate) fn single_node(private: &ContextFolder) -> SingleNode {
    let json = std::fs::read(private.path(SINGLE_NODE)).unwrap_or_default();
    serde_json::from_slice(&json).unwrap_or_default()
}

/// What reading the inventory may use, for the stage that the command works on.
pub fn of(variables: &Variables) -> Result<Outside> {
    let kept = Kept {
        device_ids: variables.device_map()?,
        published_ports: variables.port_map()?,
    };
    let mut injected = injected(variables);
    if let Some(copy) = Settings::of(variables.root())? {
        injected = injected.with_test_copy(copy.overrides());
    }
    if copy::is_restored(variables.root()) {
        let restic = serde_json::json!({
            "repository": copy::RESTORE_REPOSITORY,
            "password": copy::RESTORE_PASSWORD,
        });
        injected =
            (injected.with_json("hive_backup_restic", &restic)).with("hive_backup_schedule", ());
    }
    let disk = OnDisk::new(variables.root())
        .with_vault_password_file(vault_password_file(variables).as_deref());
    Ok(Outside {
        stage: Some(variables.stage()),
        surroundings: Store::of(variables).over(match variables.dry_run() {
            Some(run) => run.over(disk),
            None => Arc::new(disk),
        })?,
        injected: injected
            .with_kept(kept)
            .with_single_node(single_node(&super::site_folder::context(variables)))
            .with_first_hive(first_hive(variables)),
    })
}

/// The variable `vault_password_file`, or else that setting of the `ansible.cfg` that Ansible would use.
pub fn vault_password_file(variables: &Variables) -> Option<String> {
    let own = variables.text("vault_password_file").map(str::to_owned);
    own.or_else(|| hive_roles::ansible::configured_vault_password_file(variables.root()))
}

/// The variables of a site while the command works on its stage.
pub fn evaluation(site: &Site, variables: &Variables) -> Result<Evaluation> {
    let outside = of(variables)?;
    Ok(site.evaluate(variables.stage(), outside.surroundings, outside.injected))
}

/// The same, with new published ports and device ids given and kept.
pub fn numbered(site: &Site, variables: &mut Variables) -> Result<Evaluation> {
    let stage = variables.stage();
    let outside = of(variables)?;
    variables.update_maps(|maps| {
        let kept = Kept {
            device_ids: maps.devices.clone(),
            published_ports: maps.ports.clone(),
        };
        let injected = outside.injected.with_kept(kept);
        let evaluation = site.evaluate(stage, outside.surroundings, injected);
        maps.devices = evaluation.numbers().device_ids.clone();
        maps.ports = evaluation.numbers().published_ports.clone();
        Ok(evaluation)
    })
}

/// The number of the hive that founded the swarm.
fn first_hive(variables: &Variables) -> usize {
    let given = variables
        .get("first_hive")
        .and_then(|found| found.value.as_u64());
    given
        .and_then(|number| usize::try_from(number).ok())
        .unwrap_or(0)
}

fn injected(variables: &Variables) -> Injected {
    let known = variables.injected();
    known
        .iter()
        .fold(Injected::new(), |injected, (name, value)| {
            injected.with_json(name, value)
        })
}
