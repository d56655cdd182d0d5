//! Which keys a host accepts.
//!
//! Readers of seed version 2 reject unknown fields, and every image has to read every seed. The policy is therefore a
//! line of JSON inside [`Identity::key`], between two copies of the PEM block. PEM readers stop at the first block.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use super::{Identity, LinkOptions, Seed};
use crate::wireguard::Tunnel;

const HEADER: &str = "Hive-Key-Policy: ";

/// The default, which seeds of older releases have, accepts every certificate of the CA.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct KeyPolicy {
    /// Counts the rotations, so that an outdated stage directory cannot restore revoked keys.
    pub revision: u64,
    /// The TLS keys of the stage's hosts.
    pub peers: PeerKeys,
    /// Base64 of admin keys that no longer log in, even if the image contains them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub revoked_admin_keys: Vec<String>,
    /// For the registry and the log receiver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<ServerIdentity>,
    /// For encrypted disks, newest first. The host replaces the others with the first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recovery_keys: Vec<String>,
    /// For encrypted traffic between hosts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wireguard: Option<Tunnel>,
    /// In the order of [`Seed::interfaces`]. They are here because no other part of a seed accepts new fields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<LinkOptions>,
}

/// A certificate that cannot authenticate a client, and its key. Both are PEM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerIdentity {
    /// The certificate chain.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// Key [`fingerprint`]s by full host name. A host has two during a rotation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerKeys(pub BTreeMap<String, BTreeSet<String>>);

impl PeerKeys {
    /// Whether a SubjectPublicKeyInfo is a current key of the host.
    pub fn accepts(&self, host: &str, public_key: &[u8]) -> bool {
        let is_current = |keys: &BTreeSet<String>| keys.contains(&fingerprint(public_key));
        self.0.is_empty() || self.0.get(host).is_some_and(is_current)
    }
}

/// The SHA-256 of a SubjectPublicKeyInfo, in base64.
pub fn fingerprint(public_key: &[u8]) -> String {
    STANDARD_NO_PAD.encode(digest(&SHA256, public_key))
}

impl Identity {
    /// The private key without the policy.
    pub fn private_key(&self) -> &str {
        self.key
            .split_once(HEADER)
            .map_or(&self.key, |(key, _)| key)
    }

    /// The policy.
    pub fn policy(&self) -> KeyPolicy {
        let line = self.key.lines().find_map(|line| line.strip_prefix(HEADER));
        line.and_then(|line| serde_json::from_str(line).ok())
            .unwrap_or_default()
    }

    /// Replaces the policy.
    pub fn set_policy(&mut self, policy: &KeyPolicy) {
        let (key, policy) = (self.private_key().trim(), serde_json::json!(policy));
        self.key = format!("{key}\n{HEADER}{policy}\n{key}\n");
    }
}

impl Seed {
    /// The policy of the seed's identity.
    pub fn key_policy(&self) -> KeyPolicy {
        self.identity
            .as_ref()
            .map(Identity::policy)
            .unwrap_or_default()
    }
}
