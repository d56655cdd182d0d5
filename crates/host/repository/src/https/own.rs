//! Checks the operator's own certificate before it is deployed.

use jiff::Timestamp;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::{Certificate, assess};

/// Why the proxy would not start with a certificate and a key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unusable {
    /// The two are swapped, for example.
    #[error("the secret https_certificate has no PEM certificate")]
    Certificate,
    /// Caddy cannot ask for a passphrase.
    #[error("the secret https_key has no unencrypted PEM private key")]
    Key,
    /// The chain may be in the wrong order.
    #[error("the secret https_key is not the key of the first certificate in https_certificate")]
    Mismatch,
}

/// Returns the state of each name.
pub fn check_own<'n>(
    chain: &[u8],
    key: &[u8],
    names: impl Iterator<Item = &'n str>,
    now: Timestamp,
) -> Result<Vec<Certificate>, Unusable> {
    let certificate = CertificateDer::from_pem_slice(chain).map_err(|_| Unusable::Certificate)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| Unusable::Key)?;
    // Caddy supports more kinds of keys than ring. It judges those when the deployment validates its configuration.
    let pair = CertifiedKey::from_der(
        vec![certificate],
        key,
        &rustls::crypto::ring::default_provider(),
    );
    if let Err(rustls::Error::InconsistentKeys(_)) = pair {
        return Err(Unusable::Mismatch);
    }
    let chain = String::from_utf8_lossy(chain);
    let first = chain
        .split_inclusive("-----END CERTIFICATE-----")
        .next()
        .unwrap_or_default();
    let names = String::from_iter(names.map(|name| format!("domain {name}\n")));
    Ok(assess(&format!("own\n{names}{first}\n"), now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::https::Problem;
    use crate::https::certificates::tests::{day, issue};

    #[test]
    fn the_key_the_names_and_the_expiry_are_checked() {
        let (certificate, key) = issue("*.example.com");
        let (other, other_key) = issue("example.com");
        let check = |chain: &str, key: &str, date| {
            let names = ["example.com", "www.example.com"].into_iter();
            let all = check_own(chain.as_bytes(), key.as_bytes(), names, day(date))?;
            Ok(Vec::from_iter(all.iter().map(|one| one.problem)))
        };
        let chain = format!("{certificate}{other}").replace('\n', "\r\n");
        assert_eq!(
            check(&chain, &key, "01-02"),
            Ok(vec![Some(Problem::Uncovered), None])
        );
        assert_eq!(
            check(&chain, &key, "03-20").unwrap()[1],
            Some(Problem::Expiring)
        );
        assert_eq!(
            check(&key, &certificate, "01-02"),
            Err(Unusable::Certificate)
        );
        assert_eq!(check(&chain, &certificate, "01-02"), Err(Unusable::Key));
        assert_eq!(check(&chain, &other_key, "01-02"), Err(Unusable::Mismatch));
    }
}
