//! Prepares the stage directory of a stage with `operators`, and checks that the operator may run a command.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context as _, anyhow};
use hive_access::operators::Role;
use hive_seeds::first_keys;
use hive_seeds::personal_key::PersonalKey;
use hive_seeds::roster::Roster;
use hive_seeds::shared_state::{self, SharedState, Synced};
use serde_json::Value;

use super::guard::Need;
use crate::args::Global;
use crate::context_folder::write;
use crate::dry_run::Network;
use crate::error::{CommandError, Result};
use crate::site_folder::{self, SiteFolder};
use crate::variables::GLOBAL;
use crate::variables::store::Store;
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
        team.authorize(need)?;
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
        let (root, stage) = (&self.folder.root, self.folder.stage(self.global)?);
        let (context, name) = (self.folder.context(), stage.name.name());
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
            file: shared_state::path(root, name),
        };
        let synced = state.sync(self.key.as_ref(), exports_all)?;
        if synced.imported.iter().any(|file| file == FILE) {
            let values: BTreeMap<String, Value> = serde_json::from_slice(&fs::read(&path)?)
                .context("reading the shared variables")?;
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
            self.folder
                .variables
                .save_start_phase(Phase::BuildImages.name())?;
        }
        if synced.exported {
            output::say(&format!(
                "operators/{name}.json was updated; commit and push it"
            ));
        }
        Ok(synced)
    }

    /// Shares what the command has changed, also if it failed.
    pub fn finish(&self) -> Result<()> {
        let context = self.folder.context();
        if !self.has_keys || first_keys::are_missing(&context) {
            return Ok(());
        }
        if self.is_new {
            Roster::accept(&context, self.folder.stage(self.global)?)?;
        }
        self.sync(false).map(drop)
    }
}
