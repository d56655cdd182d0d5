//! What seed delivery, key rotation and plans share.

use hive_inventory::seed::Seed;
use hive_inventory::wireguard::Step;
use hive_site::Host;
use hive_upgrade::client::Remote;

use crate::error::Result;
use crate::provisioning::machines;
use crate::seeds::{Machines, Seeder};
use crate::site::phase_context::Context;

/// The seed that a host should have, and its signed text. `None` without the keys of its current seed.
pub fn wanted(context: &Context<'_>, host: &Host) -> Result<Option<(Seed, String)>> {
    let goal = Step::goal(context.stage.options.network.wireguard);
    wanted_at(context, host, goal)
}

/// The same while WireGuard is being turned on or off.
pub(crate) fn wanted_at(
    context: &Context<'_>,
    host: &Host,
    step: Step,
) -> Result<Option<(Seed, String)>> {
    if !Seeder::has_keys(&context.private, host) {
        return Ok(None);
    }
    let machines = match machines::are_here(&context.private, context.stage) {
        true => Machines::Here,
        false => Machines::OfProvider,
    };
    let seeder = Seeder::open(&context.private, context.stage, machines)?.at_step(step);
    Ok(Some((
        Seed::from_json(&seeder.seed(host)?.seed)?,
        seeder.text(host)?,
    )))
}

/// Makes a host trust the stage's seed key. Returns whether that key signed the host's stored seed, or the host's image
/// cannot tell.
pub fn trust_seed_key(context: &Context<'_>, agent: &Remote) -> Result<bool> {
    let key = Seeder::open(&context.private, context.stage, Machines::OfProvider)?.seed_key();
    let Some(state) = agent.key_state()? else {
        return Ok(true);
    };
    if !state.seed_keys.contains(&key) {
        agent
            .script(&format!("hived upgrade add-seed-key {key}"))
            .output()?;
    }
    Ok(state.signer == Some(key))
}
