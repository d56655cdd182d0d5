//! Reads the certificates in Caddy's storage, which also has those of former names and CAs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use jiff::Timestamp;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::caddyfile::file_name;

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

#[derive(Debug, Clone)]
pub(super) struct Stored {
    /// Its CA's directory.
    pub directory: String,
    pub modified: Timestamp,
    /// The common name of its CA.
    pub issuer: String,
    /// The chain and the key.
    pub bundle: String,
}

/// The certificates by [`file_name`].
#[derive(Default)]
pub(super) struct Storage(pub BTreeMap<String, Vec<Stored>>);

impl Storage {
    /// Reads the files that have changed.
    pub fn refresh(&mut self, data: &Path) {
        let entries = |path: &Path| {
            let all = fs::read_dir(path).into_iter().flatten().flatten();
            all.filter_map(|entry| Some((entry.file_name().into_string().ok()?, entry.path())))
        };
        let mut known = std::mem::take(&mut self.0);
        for (directory, path) in entries(&data.join("caddy/certificates")) {
            for (name, path) in entries(&path) {
                let previous = known.get_mut(&name).and_then(|all| {
                    let index = all.iter().position(|it| it.directory == directory)?;
                    Some(all.swap_remove(index))
                });
                let file = |extension: &str| path.join(format!("{name}.{extension}"));
                let modified = fs::metadata(file("crt")).and_then(|file| file.modified());
                let modified = modified.ok().and_then(|time| time.try_into().ok());
                let read = |modified: Timestamp| {
                    let text = |extension| fs::read_to_string(file(extension)).ok();
                    let (chain, key) = (text("crt")?, text("key")?);
                    Some(Stored {
                        directory: directory.clone(),
                        modified,
                        issuer: issuer_if_complete(&chain, &key)?,
                        bundle: format!("{}\n{key}", chain.trim_end()),
                    })
                };
                let changed =
                    modified.filter(|_| modified != previous.as_ref().map(|it| it.modified));
                if let Some(stored) = changed.and_then(read).or(previous) {
                    self.0.entry(name).or_default().push(stored);
                }
            }
        }
    }

    /// The newest certificate of a name in the accepted directories.
    pub fn newest(&self, name: &str, accepts: impl Fn(&str) -> bool) -> Option<&Stored> {
        let all = self.0.get(&file_name(name))?.iter();
        all.filter(|stored| accepts(&stored.directory))
            .max_by_key(|stored| stored.modified)
    }
}

/// Caddy writes the two files one after the other, so they may not match yet.
fn issuer_if_complete(chain: &str, key: &str) -> Option<String> {
    let certificate = CertificateDer::from_pem_slice(chain.as_bytes()).ok()?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok()?;
    let provider = rustls::crypto::ring::default_provider();
    // Other errors mean a kind of key that Caddy supports, and ring does not.
    let pair = CertifiedKey::from_der(vec![certificate.clone()], key, &provider);
    if matches!(pair, Err(rustls::Error::InconsistentKeys(_))) || !chain.trim_end().ends_with(END) {
        return None;
    }
    let (_, parsed) = x509_parser::parse_x509_certificate(&certificate).ok()?;
    let name = parsed.issuer().iter_common_name().next();
    let name = name.and_then(|name| name.as_str().ok());
    Some(name.map_or_else(|| parsed.issuer().to_string(), str::to_owned))
}

/// The server's own certificate in a PEM file, without the chain or a key.
pub(crate) fn first_certificate(pem: &str) -> Option<&str> {
    let rest = &pem[pem.find(BEGIN)?..];
    Some(&rest[..rest.find(END)? + END.len()])
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn a_renewal_is_offered_only_once_both_files_are_complete() {
        let data = tempfile::tempdir().unwrap();
        let directory = data
            .path()
            .join("caddy/certificates/ca/wildcard_.a.example");
        fs::create_dir_all(&directory).unwrap();
        let (mut storage, mut time) = (Storage::default(), SystemTime::now());
        let mut write = |extension: &str, content: &str| {
            let path = directory.join(format!("wildcard_.a.example.{extension}"));
            fs::write(&path, content).unwrap();
            time += std::time::Duration::from_secs(1);
            fs::File::open(path).unwrap().set_modified(time).unwrap();
            storage.refresh(data.path());
            let stored = storage.newest("*.a.example", |_| true);
            stored.map(|stored| stored.bundle.clone())
        };
        let [old, new] = [(); 2].map(|()| {
            let pair = rcgen::generate_simple_self_signed(["*.a.example".to_owned()]).unwrap();
            (pair.cert.pem(), pair.signing_key.serialize_pem())
        });
        assert_eq!(write("crt", &old.0), None);
        let offered = write("key", &old.1);
        assert_eq!(offered, Some(old.0 + &old.1));
        assert_eq!(write("crt", &new.0), offered);
        assert_eq!(write("key", ""), offered);
        assert_eq!(write("crt", &format!("{}{BEGIN}", new.0)), offered);
        assert_eq!(write("key", &new.1), offered);
        assert_eq!(write("crt", &new.0), Some(new.0 + &new.1));
    }
}
