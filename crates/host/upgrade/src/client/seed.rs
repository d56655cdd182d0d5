//! Reads and replaces the seed of a running host.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use hive_inventory::disk::RUN_SEED;
use hive_inventory::seed::Seed;
use hive_inventory::upgrade::{SEED_OVERRIDE, SeedOverride};

use super::Remote;
use crate::protocol::{KeyState, PREVIOUS_SEED, Request, SEED_TIMEOUT, TRIAL, Trial};

/// networkd reconfigures interfaces in the background, so an earlier login would prove nothing.
const NETWORK_DELAY: Duration = Duration::from_secs(15);

/// What can be read from any host without an agent.
pub struct Probe {
    /// Changes with every boot.
    pub boot_id: String,
    /// The last confirmed seed.
    pub seed: Option<Seed>,
    /// The last trial, unless its image was accepted.
    pub trial: Option<Trial>,
}

impl Remote {
    /// Reads the seed and the last trial. Changes nothing on the host.
    pub fn probe(&self) -> Result<Probe> {
        let script = format!(
            "exec 2>/dev/null; cat /proc/sys/kernel/random/boot_id; cat {PREVIOUS_SEED} || cat {RUN_SEED}; echo; cat {TRIAL}; echo"
        );
        let text = self.script(&script).text()?;
        let mut lines = text.lines();
        Ok(Probe {
            boot_id: lines.next().unwrap_or_default().to_owned(),
            seed: lines.next().and_then(|line| Seed::from_json(line).ok()),
            trial: lines
                .next()
                .and_then(|line| serde_json::from_str(line).ok()),
        })
    }

    /// The seeds that deliveries to this host have replaced.
    pub fn earlier_seeds(&self) -> Result<Vec<Seed>> {
        let script = format!("[ ! -e {SEED_OVERRIDE} ] || cat {SEED_OVERRIDE}");
        let text = self.script(&script).text()?;
        // The agent starts a new history too if it cannot read the file.
        let stored: SeedOverride = serde_json::from_str(&text).unwrap_or_default();
        Ok(stored.replaces)
    }

    /// `None` if the host's image cannot rotate keys.
    pub fn key_state(&self) -> Result<Option<KeyState>> {
        let script = "hived upgrade supports keys 2>/dev/null || exit 0; hived upgrade keys";
        match self.script(script).text()?.trim() {
            "" => Ok(None),
            text => Ok(Some(serde_json::from_str(text)?)),
        }
    }

    /// Applies a signed seed, and confirms it over a new connection.
    pub fn deliver_seed(&mut self, text: &str, changes_network: bool) -> Result<()> {
        self.call::<()>(&Request::ApplySeed(text.to_owned()))
            .or_else(|error| {
                // A new address can end the connection before the response arrives.
                match changes_network && !error.is::<super::Refused>() {
                    true => Ok(()),
                    false => Err(error),
                }
            })?;
        let deadline = Instant::now() + Duration::from_secs(SEED_TIMEOUT);
        self.disconnect();
        if changes_network {
            sleep(NETWORK_DELAY);
        }
        loop {
            let result = self.call(&Request::ConfirmSeed(text.to_owned()));
            if result.is_ok() || Instant::now() > deadline {
                return result.context(
                    "the new seed could not be confirmed, so the host reverts to its previous one",
                );
            }
            sleep(Duration::from_secs(3));
        }
    }
}
