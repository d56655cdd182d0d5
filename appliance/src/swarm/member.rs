//! What the engine is in, without the question for which Docker starts programs: its sign of life says whether it
//! takes part and as what, and the node's certificate, which the swarm signed, who it is and in which swarm.

use std::path::{Path, PathBuf};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::task::spawn_blocking;

use crate::docker::{self, DockerError};
use crate::peers::certificate;

/// A working member of a swarm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The node's id.
    pub node: String,
    /// The swarm's id.
    pub cluster: String,
    /// Whether it can be asked as a manager.
    pub manager: bool,
}

/// The engine's sign of life, and the member that it is by that, if it is one that works.
pub async fn sign(
    socket: PathBuf,
    certificate: PathBuf,
) -> Result<(Option<String>, Option<Member>), DockerError> {
    let look = spawn_blocking(move || {
        let sign = docker::swarm_sign(&socket)?;
        let member = sign.as_deref().and_then(|sign| member(sign, &certificate));
        Ok((sign, member))
    });
    look.await.unwrap_or(Ok((None, None)))
}

/// A node that leaves loses its certificate, and has the next one before it calls itself active.
fn member(sign: &str, certificate: &Path) -> Option<Member> {
    let manager = match sign {
        "active/manager" => true,
        "active/worker" => false,
        _ => return None,
    };
    let (node, cluster) = certified(certificate)?;
    Some(Member {
        node,
        cluster,
        manager,
    })
}

/// The ids of the node and of the swarm in the node's certificate: its owner's name and organization.
pub(super) fn certified(path: &Path) -> Option<(String, String)> {
    let certificate = CertificateDer::from_pem_file(path).ok()?;
    let facts = certificate::facts(&certificate)?;
    let whole = !facts.name.is_empty() && !facts.organization.is_empty();
    whole.then_some((facts.name, facts.organization))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    #[test]
    fn a_node_is_what_its_sign_and_its_certificate_say() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("swarm-node.crt");
        assert_eq!(member("active/manager", &path), None, "no certificate yet");
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "n1");
        params
            .distinguished_name
            .push(DnType::OrganizationalUnitName, "swarm-manager");
        params
            .distinguished_name
            .push(DnType::OrganizationName, "c1");
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        std::fs::write(&path, certificate.pem()).unwrap();
        let one = |manager| {
            Some(Member {
                node: "n1".into(),
                cluster: "c1".into(),
                manager,
            })
        };
        assert_eq!(member("active/manager", &path), one(true));
        assert_eq!(member("active/worker", &path), one(false));
        for other in ["inactive", "pending", "error", "locked", ""] {
            assert_eq!(member(other, &path), None, "{other}");
        }
    }
}
