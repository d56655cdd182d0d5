//! Files that identify the repository host and make Docker trust its registry.

use hive_inventory::seed::{Identity, Seed, ServerIdentity, is_host_name};

use super::render::EtcFile;

/// Units for the repository host only have `ConditionPathExists=/etc/hive/repository`.
pub(super) fn files(seed: &Seed) -> Vec<EtcFile> {
    let repository = seed
        .peers
        .iter()
        .find(|peer| peer.groups.contains("repository"));
    let Some(peer) = repository.filter(|peer| is_host_name(&peer.host)) else {
        return Vec::new();
    };
    let (host, address) = (&peer.host, peer.address);
    let environment = format!("REPOSITORY_HOST={host}\nREPOSITORY_ADDRESS={address}\n");
    let mut files = vec![EtcFile::text("hive/repository.env", environment)];
    if *host == seed.host {
        files.push(EtcFile::text("hive/repository", ""));
    }
    if let Some(identity) = &seed.identity {
        files.push(EtcFile::text(
            format!("docker/certs.d/{host}:5000/ca.crt"),
            &identity.authority,
        ));
        if *host == seed.host {
            files.extend(server_files(identity));
        }
    }
    files
}

/// The identity of the registry and the log receiver. With a seed of an older release, it is the host's own.
fn server_files(identity: &Identity) -> [EtcFile; 2] {
    let server = identity.policy().server.unwrap_or_else(|| ServerIdentity {
        certificate: identity.certificate.clone(),
        key: identity.private_key().to_owned(),
    });
    [
        EtcFile::text("hive/tls/server-certificate.pem", server.certificate),
        EtcFile {
            mode: 0o600,
            ..EtcFile::text("hive/tls/server-key.pem", server.key)
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etc_layer::render::tests::{seed, text};

    #[test]
    fn only_the_repository_host_gets_the_marker() {
        let mut seed = seed();
        let marked = |seed: &Seed| {
            files(seed)
                .iter()
                .any(|file| file.path == "hive/repository")
        };
        seed.peers[1].groups.insert("repository".into());
        assert!(!marked(&seed));
        assert!(text(&files(&seed), "hive/repository.env").ends_with("=192.168.0.2\n"));
        seed.host = seed.peers[1].host.clone();
        assert!(marked(&seed));
    }
}
