//! Seeds: what each host of a stage is to become, and in whose name.
//!
//! [`document`] puts one together from the inventory and the host's keys, [`network`] says what its
//! interfaces are, and a [`Seeder`] gathers the keys and signs. [`logins`] says how the hosts are reached then.

pub mod document;
pub mod logins;
mod network;
pub mod network_check;
mod policy;

use anyhow::{Context, anyhow};
use hive_inventory::seed::{KnownSwarm, SignedSeed};
use hive_inventory::wireguard::Step;
use hive_site::{Host, Provider, Stage};

use crate::admin_key::AdminKey;
use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::site_keys::SiteKeys;
use crate::{host_key, known_swarm};
use document::HostKeys;
pub use document::Machines;

/// Writes the seeds of a stage.
pub struct Seeder<'a> {
    /// Logs in to hosts.
    pub admin: AdminKey,
    context: &'a ContextFolder,
    stage: &'a Stage,
    machines: Machines,
    keys: SiteKeys,
    known: Option<KnownSwarm>,
    tunnel: Step,
}

impl<'a> Seeder<'a> {
    /// Gathers what the seeds of a stage have in common; keys that are not there are made.
    ///
    /// # Errors
    /// A key is damaged or only half there, or the folder can't be written.
    pub fn open(context: &'a ContextFolder, stage: &'a Stage, machines: Machines) -> Result<Self> {
        crate::growth::require_repository_host(context, stage)?;
        let comment = format!("{}@{}", stage.settings.admin, stage.site);
        // Machines on this computer that stand in for others are a swarm of their own.
        let stand_in = machines == Machines::Here && stage.provider != Provider::Qemu;
        let admin = AdminKey::find_or_make(context, &comment)?;
        if stage.operators.is_empty() && !context.is_preview() {
            crate::first_keys::note_use_without_operators(context)?;
        }
        Ok(Self {
            admin,
            context,
            stage,
            machines,
            keys: SiteKeys::find_or_make(context, &stage.site)?,
            tunnel: Step::goal(stage.options.network.wireguard),
            known: match stand_in {
                true => None,
                false => known_swarm::load(context)?,
            },
        })
    }

    /// [`Self::open`] for the seeds with which hosts are installed.
    ///
    /// # Errors
    /// The stage has yet to state something that these seeds would settle.
    pub fn for_installation(
        context: &'a ContextFolder,
        stage: &'a Stage,
        machines: Machines,
    ) -> Result<Self> {
        match stage.undecided.first() {
            Some(open) => Err(CommandError::from(anyhow!(open.message.clone())).hint(&open.help)),
            None => Self::open(context, stage, machines),
        }
    }

    /// [`Self::text`] for install media or user data. `hive setup-hosts` replaces its keys once all hosts are up.
    pub fn export(&self, host: &Host) -> Result<String> {
        let text = self.text(host)?;
        crate::exposure::note(self.context, host)?;
        Ok(text)
    }

    /// Writes seeds for a stage that is turning WireGuard on or off.
    #[must_use]
    pub fn at_step(self, tunnel: Step) -> Self {
        Self { tunnel, ..self }
    }

    /// Whether the host's seed can be recreated without generating a key.
    pub fn has_keys(context: &ContextFolder, host: &Host) -> bool {
        let of_stage = ["seed-key.pk8", "ca/cakey.pem"].map(|name| context.path(name));
        let of_host = ["key.pem", "ssh_host_ed25519_key"]
            .map(|name| context.host(host.short_name()).join(name));
        of_stage.iter().chain(&of_host).all(|path| path.exists())
            && matches!(AdminKey::find(context), Ok(Some(_)))
    }

    /// The public half of the key that signs the seeds.
    pub fn seed_key(&self) -> String {
        self.keys.seed.verifying_key().to_text()
    }

    /// The signed seed of a host. As long as nothing changes, it is the same every time.
    ///
    /// # Errors
    /// The host's keys can't be read or made, or its network can't be put into a seed.
    pub fn seed(&self, host: &Host) -> Result<SignedSeed> {
        let ssh = host_key::of_host(self.context, host.short_name(), &host.name)?;
        let keys = HostKeys {
            admin: &self.admin.public,
            ssh: &ssh.private,
            identity: self.keys.identity(self.context, host)?,
        };
        let known = self.known.clone();
        let mut seed = document::seed(self.stage, host, self.machines, keys, known)?;
        let links = match self.machines == Machines::Here || self.stage.provider == Provider::Qemu {
            true => crate::machines::wiring::link_options(self.stage, host),
            false => self.stage.link_options().to_vec(),
        };
        policy::add(
            &mut seed,
            self.context,
            self.stage,
            &self.keys,
            self.tunnel,
            links,
        )?;
        Ok(self.keys.seed.sign(&seed)?)
    }

    /// The same as the text of its document.
    pub fn text(&self, host: &Host) -> Result<String> {
        let seed = self.seed(host)?;
        let text = serde_json::to_string(&seed).context("writing a seed")?;
        Ok(text + "\n")
    }
}
