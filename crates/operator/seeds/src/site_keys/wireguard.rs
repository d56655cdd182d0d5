//! WireGuard's keys.
//!
//! A peer has one public key, so replacing a private key would cut its host off until every peer knew. A rotation replaces
//! the preshared keys instead, which running sessions outlast. They are derived from both hosts' TLS keys.

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use curve25519_dalek::MontgomeryPoint;
use hive_inventory::wireguard::{KEY_FILE, Step, Tunnel, TunnelPeer};
use hive_site::{Host, Stage};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

use super::private_file;
use crate::context_folder::{ContextFolder, write};
use crate::error::Result;

fn private_key(context: &ContextFolder, host: &Host) -> Result<[u8; 32]> {
    let path = context.host(host.short_name()).join(KEY_FILE);
    if let Some(text) = private_file::read_text(&path)? {
        let key = STANDARD.decode(text.trim()).ok();
        return Ok(key.and_then(|key| key.try_into().ok()).with_context(|| {
            format!(
                "{} is not a WireGuard key; restore it from a backup",
                path.display()
            )
        })?);
    }
    let mut key = [0; 32];
    let filled = SystemRandom::new().fill(&mut key);
    filled.ok().context("generating a WireGuard key")?;
    // As the kernel stores it, so that a key read back from a host is the same text.
    key = curve25519_dalek::scalar::clamp_integer(key);
    write(&path, 0o600, (STANDARD.encode(key) + "\n").as_bytes())?;
    Ok(key)
}

fn public_key(private: [u8; 32]) -> String {
    STANDARD.encode(MontgomeryPoint::mul_base_clamped(private).as_bytes())
}

fn preshared_key(context: &ContextFolder, hosts: [&Host; 2]) -> Result<String> {
    let mut keys = Vec::new();
    for host in hosts {
        let path = context.host(host.short_name()).join("key.pem");
        let pem = private_file::read_text(&path)?
            .with_context(|| format!("{} is missing", path.display()))?;
        keys.push(String::from_iter(pem.split_whitespace()));
    }
    keys.sort();
    let key = hmac::Key::new(hmac::HMAC_SHA256, keys.concat().as_bytes());
    Ok(STANDARD.encode(hmac::sign(&key, b"hive wireguard preshared key")))
}

/// A host's configuration. The caller holds the directory's lock, and has generated all TLS keys.
pub fn tunnel(context: &ContextFolder, stage: &Stage, own: &Host, step: Step) -> Result<Tunnel> {
    let others = stage.hosts().iter().filter(|host| host.name != own.name);
    let peers = others.map(|host| {
        let peer = TunnelPeer {
            public_key: public_key(private_key(context, host)?),
            preshared_key: preshared_key(context, [own, host])?,
        };
        Ok((host.name.clone(), peer))
    });
    Ok(Tunnel {
        step,
        private_key: STANDARD.encode(private_key(context, own)?),
        peers: peers.collect::<Result<_>>()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rotation::{self, Key, Rotation};
    use crate::seeds::{Machines, Seeder};
    use crate::site_keys::tests::{context, stage};

    #[test]
    fn pairs_agree_on_their_keys_and_a_rotation_changes_only_the_hosts_pairs() {
        let directory = tempfile::tempdir().unwrap();
        let (context, mut stage) = (context(directory.path()), stage());
        let tunnel = |stage: &Stage, index: usize| {
            let seeder = Seeder::open(&context, stage, Machines::Here).unwrap();
            let text = seeder.seed(&stage.hosts()[index]).unwrap().seed;
            let seed = hive_inventory::seed::Seed::from_json(&text).unwrap();
            seed.key_policy().wireguard
        };
        assert!(tunnel(&stage, 0).is_none());
        stage.options.network.wireguard = true;
        let shared = |from: usize, to: usize| {
            let mut peers = tunnel(&stage, from).unwrap().peers;
            peers.remove(&stage.hosts()[to].name).unwrap().preshared_key
        };
        let before = [shared(0, 1), shared(1, 2)];
        assert_eq!([shared(1, 0), shared(2, 1)], before);
        assert_ne!(before[0], before[1]);
        let mut rotation = Rotation::start(&context, &stage, Key::Host("p-hive0".into())).unwrap();
        rotation
            .enter(&context, &stage, rotation::Step::Switch)
            .unwrap();
        assert!(shared(1, 0) != before[0] && shared(1, 2) == before[1]);
    }
}
