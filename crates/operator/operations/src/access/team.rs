//! Prepares the stage directory of a stage with `operators`, and checks that the operator may run a command.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, anyhow};
use hive_access::operators::Role;
use hive_seeds::personal_key::PersonalKey;
use hive_seeds::roster::Roster;
use hive_seeds::shared_state::{self, SharedState, Synced};
use hive_seeds::{first_keys, rotated_host_key};
use hive_site::Stage;
use serde_json::Value;

use super::guard::Need;
use crate::context_folder::write;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;
use crate::invocation::variables::GLOBAL;
use crate::invocation::variables::store::Store;
use crate::site::phase_context::Context;
use crate::site::site_folder::{self, SiteFolder};
use crate::{Phase, known_swarm, output, ssh_files};

/// In the stage directory: the values of [`VARIABLES`], so that they are shared like a file.
const FILE: &str = "variables.json";
/// The stored variables that change what a stage gets. Credentials, paths and the operator's proxy stay personal.
const VARIABLES: [&str; 10] = [
    "drbd_device_map",
    "first_hive",
    "pip_index_url",
    "pip_trusted_host",
    "published_port_map",
    "registry_backup_cleanup_days_before",
    "registry_mirror",
    "tls_logging",
    "zabbix",
    "zabbix_backup_cleanup_days_before",
];

/// Whether the running command has written the committed file, and has not reported that yet.
static IS_EXPORTED: AtomicBool = AtomicBool::new(false);

/// A checkout of a stage that has operators.
pub(super) struct Team<'a> {
    global: &'a Global,
    folder: SiteFolder,
    key: Option<PersonalKey>,
    has_keys: bool,
    /// Whether the stage had no keys anywhere when the command began.
    is_new: bool,
}

impl<'a> Team<'a> {
    /// `None` for a stage without operators. `may_convert` says that the command can create the committed file.
    pub fn open(global: &'a Global, need: Need, may_convert: bool) -> Result<Option<Self>> {
        // The command reports errors in the site itself.
        let variables = site_folder::variables(global)
            .ok()
            .filter(|_| need != Need::Nothing);
        let Some(variables) = variables else {
            return Ok(None);
        };
        let exists = shared_state::path(variables.root(), variables.stage()).exists();
        if !exists && !may_convert {
            return Ok(None);
        }
        let Ok((folder, _)) = SiteFolder::open_dry(global, Network::Online) else {
            return Ok(None);
        };
        let operators = folder
            .stage(global)
            .map_or(&[][..], |stage| &stage.operators);
        if operators.is_empty() || folder.test_copy()?.is_some() {
            return Ok(None);
        }
        let mut team = Self {
            global,
            key: PersonalKey::find(operators)?,
            has_keys: false,
            is_new: !exists && first_keys::are_missing(&folder.context()),
            folder,
        };
        match team.sync(may_convert) {
            Ok(synced) => team.has_keys = synced.has_keys,
            // Recovery must not depend on the committed file.
            Err(error)
                if need < Need::Keys && !ssh_files::hosts(&team.folder.context())?.is_empty() =>
            {
                output::warn(&format!(
                    "using the stage directory as it is: {}",
                    error.text().trim_start_matches("error: ").trim_end()
                ));
                return Ok(Some(team));
            }
            Err(error) => return Err(error),
        }
        team.report_export();
        team.authorize(need)?;
        rotated_host_key::take_failure(&team.folder.context());
        Ok(Some(team))
    }

    /// The name of the operator whose key this machine has.
    pub fn operator(&self) -> Option<&str> {
        self.key.as_ref().map(|key| key.operator.name.as_str())
    }

    /// Whether that is a viewer or a deployer.
    pub fn is_restricted(&self) -> bool {
        self.key
            .as_ref()
            .is_some_and(|key| key.operator.role < Role::Admin)
    }

    /// The hosts enforce roles. This check only replaces their refusals with one clear error.
    fn authorize(&self, need: Need) -> Result<()> {
        let stage = self.folder.variables.stage();
        let required = match need {
            _ if self.has_keys => return Ok(()),
            Need::Nothing | Need::PublicState => return Ok(()),
            Need::Role(role) => role,
            Need::Keys => Role::Admin,
        };
        let Some(key) = &self.key else {
            let error = anyhow!("none of your ssh keys belongs to an operator of stage {stage}");
            return Err(CommandError::from(error).hint("hive looks in ~/.ssh and ssh-agent; name another key file in HIVE_IDENTITY, or have an administrator add yours to `operators`"));
        };
        let (name, role) = (&key.operator.name, key.operator.role);
        if role < required {
            return Err(anyhow!("permission denied: this command needs the role {required}, and {name} has the role {role} in stage {stage}").into());
        }
        if need == Need::Keys {
            let error = anyhow!(
                "this command needs the stage's private keys, which the key of {name} cannot decrypt"
            );
            return Err(CommandError::from(error).hint("use an Ed25519 or RSA key file; a key in ssh-agent or on a hardware token only logs in"));
        }
        key.require_unlocked()
    }

    fn sync(&self, exports_all: bool) -> Result<Synced> {
        let stage = self.folder.stage(self.global)?;
        sync(&self.folder, stage, self.key.as_ref(), exports_all)
    }

    fn report_export(&self) {
        if IS_EXPORTED.swap(false, Ordering::Relaxed) {
            let stage = self.folder.variables.stage();
            output::say(&format!(
                "operators/{stage}.json was updated; commit and push it"
            ));
        }
    }

    /// Shares what the command has changed, also if it `has_failed`.
    pub fn finish(&self, has_failed: bool) -> Result<()> {
        let (context, stage) = (self.folder.context(), self.folder.stage(self.global)?);
        let name = stage.name;
        if rotated_host_key::take_failure(&context) && has_failed {
            output::warn(&format!(
                "a host has an ssh key that this checkout could not verify. If keys were rotated, take the current \
                 operators/{name}.json, such as with `git pull`, and check that `operators` still lists you"
            ));
        }
        if !self.has_keys || first_keys::are_missing(&context) {
            return Ok(());
        }
        if self.is_new {
            Roster::accept(&context, stage)?;
        }
        self.sync(false)?;
        self.report_export();
        if Roster::load(&context)?.is_some_and(|roster| roster.may_be_shared()) {
            output::warn(&format!(
                "anybody who has ever had a copy of .hive/{name} may still be root on the hosts, whatever `operators` says. \
                 Run `hive -s {name} operators sync` to replace the keys, or add --no-rotate if only the current administrators had one"
            ));
        }
        Ok(())
    }
}

/// Whether the context's stage is shared through a committed file.
pub(super) fn is_shared(context: &Context<'_>) -> Result<bool> {
    Ok(!context.stage.operators.is_empty() && context.folder.test_copy()?.is_none())
}

/// Fails unless an administrator whom the inventory lists runs the command. Whoever rotates keeps the new keys.
pub(super) fn require_staying_admin(context: &Context<'_>) -> Result<()> {
    if !is_shared(context)? {
        return Ok(());
    }
    match PersonalKey::find(&context.stage.operators)? {
        Some(key) if key.operator.role == Role::Admin => key.require_private_half(),
        _ => {
            let error = anyhow!(
                "only an administrator who stays can remove an administrator or replace the keys, and none of your \
                 ssh keys has that role in `operators`; nothing was changed"
            );
            Err(CommandError::from(error).hint(
                "have one of them run `hive operators sync`; if you are one, name your key file in HIVE_IDENTITY",
            ))
        }
    }
}

/// [`sync_with`] the committed file.
pub(super) fn sync(
    folder: &SiteFolder,
    stage: &Stage,
    key: Option<&PersonalKey>,
    exports_all: bool,
) -> Result<Synced> {
    let file = shared_state::path(&folder.root, stage.name);
    let synced = sync_with(folder, stage, key, file, exports_all)?;
    IS_EXPORTED.fetch_or(synced.exported, Ordering::Relaxed);
    Ok(synced)
}

/// Brings the stage directory and its variables in step with `file`. See [`SharedState::sync`].
pub(super) fn sync_with(
    folder: &SiteFolder,
    stage: &Stage,
    key: Option<&PersonalKey>,
    file: PathBuf,
    exports_all: bool,
) -> Result<Synced> {
    let (root, context, name) = (&folder.root, folder.context(), stage.name.name());
    let (path, store) = (context.path(FILE), Store::load(root)?);
    let stored = |variable| {
        store
            .get(variable, name)
            .or_else(|| store.get(variable, GLOBAL))
    };
    let values = BTreeMap::from_iter(
        VARIABLES
            .into_iter()
            .filter_map(|variable| Some((variable, stored(variable)?.0))),
    );
    let text = serde_json::to_vec(&values)?;
    let is_clone = first_keys::are_missing(&context);
    if !is_clone && fs::read(&path).unwrap_or(b"{}".into()) != text {
        write(&path, 0o600, &text)?;
    }
    let state = SharedState {
        context: &context,
        stage,
        file,
    };
    let synced = state.sync(key, exports_all)?;
    if synced.imported.iter().any(|file| file == FILE) {
        let values: BTreeMap<String, Value> =
            serde_json::from_slice(&fs::read(&path)?).context("reading the shared variables")?;
        Store::update(root, |store| {
            VARIABLES
                .into_iter()
                .try_for_each(|variable| match values.get(variable) {
                    Some(value) => store.set(variable, name, value),
                    None => store.unset(variable, name).map(drop),
                })
        })?;
    }
    // Otherwise a plan would take the stage for one whose creation was interrupted.
    if synced.has_keys
        && store.get("start_phase", name).is_none()
        && !synced.imported.is_empty()
        && known_swarm::load(&context)?.is_some()
    {
        folder
            .variables
            .save_start_phase(Phase::BuildImages.name())?;
    }
    Ok(synced)
}
