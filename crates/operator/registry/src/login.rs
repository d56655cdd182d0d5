//! Registry credentials.

use anyhow::{Result, anyhow, ensure};
use sha2::{Digest, Sha256};

/// The default of htpasswd(1). The registry hashes on every request, and the password is random.
const COST: u32 = 5;

/// A user name and password.
#[derive(Clone)]
pub struct Login {
    /// User name.
    pub user: String,
    /// Password.
    pub password: String,
}

impl Login {
    /// The login that can only pull. It does not reveal this one's password.
    #[must_use]
    pub fn pull_only(&self) -> Self {
        let digest = Sha256::digest(format!("hive registry pull\0{}", self.password));
        let halves = digest[..16].iter().flat_map(|byte| [byte >> 4, byte & 15]);
        Self {
            user: format!("{}-pull", self.user),
            password: halves.map(|half| char::from(b'a' + half)).collect(),
        }
    }

    /// Renders an htpasswd line. The salt derives from `site`, any text unique to the site, so
    /// that an unchanged login does not restart the registry.
    pub fn htpasswd(&self, site: &str) -> Result<String> {
        let user = &self.user;
        ensure!(
            !user.is_empty()
                && user
                    .chars()
                    .all(|c| c.is_ascii_graphic() && !":#".contains(c)),
            "invalid registry user {user:?}; set hive_docker_login_user to ASCII without spaces, `:` or `#`"
        );
        let mut salt = [0; 16];
        salt.copy_from_slice(&Sha256::digest(site)[..16]);
        let hash = bcrypt::hash_with_salt(&self.password, COST, salt)
            .map_err(|error| anyhow!("hashing the registry password: {error}"))?;
        Ok(format!(
            "{user}:{}\n",
            hash.format_for_version(bcrypt::Version::TwoY)
        ))
    }
}
