//! Mutual TLS under the stage's CA.

use std::sync::Arc;

use hive_inventory::seed::Peer;
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig, ServerConnection};

use super::PROTOCOL;
use crate::error::{Context as _, Result};
use crate::host::{Host, TLS_AUTHORITY, TLS_CERTIFICATE, TLS_KEY};

fn roots(host: &Host) -> Result<Arc<RootCertStore>> {
    let authority = CertificateDer::from_pem_file(host.path(TLS_AUTHORITY));
    let mut roots = RootCertStore::empty();
    roots
        .add(authority.context(TLS_AUTHORITY)?)
        .context(TLS_AUTHORITY)?;
    Ok(Arc::new(roots))
}

fn identity(host: &Host) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)> {
    let certificate = CertificateDer::from_pem_file(host.path(TLS_CERTIFICATE));
    let key = PrivateKeyDer::from_pem_file(host.path(TLS_KEY));
    Ok((
        vec![certificate.context(TLS_CERTIFICATE)?],
        key.context(TLS_KEY)?,
    ))
}

pub fn server(host: &Host) -> Result<Arc<ServerConfig>> {
    let (chain, key) = identity(host)?;
    let provider = Arc::new(default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots(host)?, provider.clone());
    let verifier = verifier.build().context(TLS_AUTHORITY)?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .and_then(|builder| {
            builder
                .with_client_cert_verifier(verifier)
                .with_single_cert(chain, key)
        })
        .context("configuring TLS")?;
    config.alpn_protocols = vec![PROTOCOL.to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

pub fn client(host: &Host) -> Result<Arc<ClientConfig>> {
    let ((chain, key), roots) = (identity(host)?, roots(host)?);
    let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&TLS13])
        .and_then(|builder| {
            builder
                .with_root_certificates(roots)
                .with_client_auth_cert(chain, key)
        })
        .context("configuring TLS")?;
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    Ok(Arc::new(config))
}

/// The host that the client's certificate identifies. The CA also signs certificates for containers, possibly with
/// wildcards, so the certificate must contain the host's address as well as its name.
pub fn caller<'a>(host: &'a Host, connection: &ServerConnection) -> Option<&'a Peer> {
    let certificate = ParsedCertificate::try_from(connection.peer_certificates()?.first()?).ok()?;
    let covers =
        |name: ServerName<'_>| rustls::client::verify_server_name(&certificate, &name).is_ok();
    host.peers.iter().find(|peer| {
        covers(peer.address.into()) && ServerName::try_from(peer.host.as_str()).is_ok_and(covers)
    })
}
