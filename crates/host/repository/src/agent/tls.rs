//! Mutual TLS under the stage's CA.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;

use hive_inventory::disk::RUN_SEED;
use hive_inventory::seed::{Peer, Seed};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, CommonState, RootCertStore, ServerConfig, SupportedProtocolVersion};
use x509_parser::extensions::GeneralName;

use super::PROTOCOL;
use crate::error::{Context as _, Result, fail};
use crate::files;
use crate::host::{Host, TLS_AUTHORITY, TLS_CERTIFICATE, TLS_KEY};

pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let all: std::result::Result<_, _> =
        CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    all.context(path.display())
}

fn roots(host: &Host) -> Result<Arc<RootCertStore>> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(&host.path(TLS_AUTHORITY))? {
        roots.add(authority).context(TLS_AUTHORITY)?;
    }
    Ok(Arc::new(roots))
}

fn identity(host: &Host) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)> {
    let key = PrivateKeyDer::from_pem_file(host.path(TLS_KEY));
    Ok((
        certificates(&host.path(TLS_CERTIFICATE))?,
        key.context(TLS_KEY)?,
    ))
}

pub fn server(host: &Host) -> Result<Arc<ServerConfig>> {
    let mut config = mutual(host, &[&TLS13])?;
    config.alpn_protocols = vec![PROTOCOL.to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

pub fn mutual(host: &Host, versions: &[&'static SupportedProtocolVersion]) -> Result<ServerConfig> {
    let (chain, key) = identity(host)?;
    let provider = Arc::new(default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots(host)?, provider.clone());
    let verifier = verifier.build().context(TLS_AUTHORITY)?;
    ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .and_then(|builder| {
            builder
                .with_client_cert_verifier(verifier)
                .with_single_cert(chain, key)
        })
        .context("configuring TLS")
}

/// Without a `protocol`, the agent connects it to Docker.
pub fn client(host: &Host, protocol: Option<&[u8]>) -> Result<Arc<ClientConfig>> {
    let ((chain, key), roots) = (identity(host)?, roots(host)?);
    let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&TLS13])
        .and_then(|builder| {
            builder
                .with_root_certificates(roots)
                .with_client_auth_cert(chain, key)
        })
        .context("configuring TLS")?;
    config.alpn_protocols = Vec::from_iter(protocol.map(<[u8]>::to_vec));
    Ok(Arc::new(config))
}

fn leaf(connection: &CommonState) -> Result<&CertificateDer<'static>> {
    match connection.peer_certificates() {
        Some([leaf, ..]) => Ok(leaf),
        _ => fail!("refused: no certificate"),
    }
}

/// The host whose current key the other side has. The CA also signs certificates for containers, possibly with
/// wildcards, so the certificate must contain the host's address as well as its name.
pub fn owner<'a>(host: &'a Host, connection: &CommonState) -> Result<&'a Peer> {
    let certificate =
        ParsedCertificate::try_from(leaf(connection)?).context("reading the certificate")?;
    let covers =
        |name: ServerName<'_>| rustls::client::verify_server_name(&certificate, &name).is_ok();
    let Some(peer) = host.peers.iter().find(|peer| {
        covers(peer.address.into()) && ServerName::try_from(peer.host.as_str()).is_ok_and(covers)
    }) else {
        fail!("refused: the certificate belongs to no host of this stage");
    };
    let seed = files::read(&host.path(RUN_SEED))?.unwrap_or_default();
    let keys = Seed::from_json(&seed).context(RUN_SEED)?.key_policy().peers;
    if !keys.accepts(&peer.host, &certificate.subject_public_key_info()) {
        fail!("refused: this is not the current key of {}", peer.host);
    }
    Ok(peer)
}

/// The [`owner`], which must connect from its own address.
pub fn caller<'a>(host: &'a Host, connection: &CommonState, from: IpAddr) -> Result<&'a Peer> {
    let peer = owner(host, connection)?;
    if peer.address != from.to_canonical() {
        fail!(
            "refused: the certificate of {} is valid only from {}",
            peer.host,
            peer.address
        );
    }
    Ok(peer)
}

/// Whether the certificate has the form of a host's, present or removed: a name, an address and 127.0.0.1.
pub fn is_host_certificate(connection: &CommonState) -> Result<bool> {
    let (_, certificate) = x509_parser::parse_x509_certificate(leaf(connection)?)
        .context("reading the certificate")?;
    let names = certificate
        .subject_alternative_name()
        .context("reading the certificate")?;
    Ok(names.is_some_and(|names| matches!(
        names.value.general_names[..],
        [GeneralName::DNSName(_), GeneralName::IPAddress(_), GeneralName::IPAddress(last)] if last == Ipv4Addr::LOCALHOST.octets()
    )))
}
