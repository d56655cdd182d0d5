//! The keys that a seed tells its host to accept.

use hive_inventory::seed::{KeyPolicy, LinkOptions, Seed};
use hive_inventory::wireguard::Step as TunnelStep;
use hive_site::Stage;

use crate::context_folder::ContextFolder;
use crate::error::Result;
use crate::rotation::{self, Key, Rotation, Step};
use crate::site_keys::{SiteKeys, host_certificate, recovery_keys, wireguard};
use crate::{roster, rotated_host_key};

/// Adds the current keys, and both keys of each unfinished rotation.
pub(super) fn add(
    seed: &mut Seed,
    context: &ContextFolder,
    stage: &Stage,
    keys: &SiteKeys,
    tunnel: TunnelStep,
    links: Vec<LinkOptions>,
) -> Result<()> {
    let Some(identity) = &mut seed.identity else {
        return Ok(());
    };
    let _lock = context.lock()?;
    let overlapping = |key: Key| -> Result<Option<Rotation>> {
        Ok(Rotation::load(context, &key)?.filter(|rotation| rotation.step < Step::Drop))
    };
    let mut policy = KeyPolicy::default();
    policy.links = links;
    policy.revision = roster::revision(context, stage)?;
    policy.revoked_admin_keys = rotation::revoked_admin_keys(context)?;
    for host in stage.hosts() {
        let accepted = policy.peers.0.entry(host.name.clone()).or_default();
        accepted.insert(host_certificate::key_fingerprint(
            context,
            host.short_name(),
        )?);
        if let Some(rotation) = overlapping(Key::Host(host.short_name().to_owned()))? {
            accepted.extend([rotation.old, rotation.new]);
        }
        if host.name == seed.host && stage.options.disk_encryption.is_some() {
            policy.recovery_keys = recovery_keys::find_or_make(context, host.short_name())?;
        }
        if host.name == seed.host && host.is_repository() {
            policy.server = Some(host_certificate::of_servers(
                context,
                &keys.authority,
                host,
            )?);
        }
    }
    if let Some(host) = stage.host(&seed.host).filter(|_| tunnel != TunnelStep::Off) {
        policy.wireguard = Some(wireguard::tunnel(context, stage, host, tunnel)?);
    }
    if let Some(rotation) = overlapping(Key::Admin)? {
        seed.admin_keys = vec![rotation.old, rotation.new];
    }
    let proof = match stage.host(&seed.host) {
        Some(host) => rotated_host_key::proof(context, host, &keys.seed)?,
        None => None,
    };
    let operators = roster::authorized_keys(context, stage, &seed.admin_keys, proof, &keys.seed)?;
    seed.admin_keys.extend(operators);
    if let Some(rotation) = overlapping(Key::Ca)? {
        // Running containers trust only the CA that they started with.
        if identity.authority == rotation.new {
            identity.certificate += &rotation.cross_signed;
            if let Some(server) = &mut policy.server {
                server.certificate += &rotation.cross_signed;
            }
        }
        identity.authority = rotation.old + &rotation.new;
    }
    identity.set_policy(&policy);
    Ok(())
}
