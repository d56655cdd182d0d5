//! Private certificate authorities.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// Whether an error message reports a certificate that was rejected, which no retry changes.
pub fn is_rejection(message: &str) -> bool {
    message.contains("invalid peer certificate")
}

/// A validated file of CA certificates.
#[derive(Debug, Clone)]
pub struct Bundle {
    certificates: Vec<CertificateDer<'static>>,
    verifier: Arc<WebPkiServerVerifier>,
}

impl Bundle {
    /// `setting` names the file in errors.
    pub fn read(setting: &str, path: &Path) -> Result<Self> {
        let read = || {
            let certificates =
                CertificateDer::pem_slice_iter(&fs::read(path)?).collect::<Result<Vec<_>, _>>();
            let mut certificates = certificates.ok().context("it is not a valid PEM file")?;
            let mut roots = RootCertStore::empty();
            // System bundles may hold old certificates that rustls cannot parse.
            certificates.retain(|certificate| roots.add(certificate.clone()).is_ok());
            ensure!(!certificates.is_empty(), "it has no PEM certificate");
            let provider = rustls::crypto::ring::default_provider().into();
            let verifier =
                WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build()?;
            Ok(Self {
                certificates,
                verifier,
            })
        };
        read().with_context(|| format!("reading the {setting} {}", path.display()))
    }

    /// The certificates that are usable, in PEM.
    #[cfg(feature = "aws")]
    pub fn pem(&self) -> String {
        use base64::prelude::{BASE64_STANDARD, Engine};
        let block = |der: &CertificateDer<'_>| {
            format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                BASE64_STANDARD.encode(der)
            )
        };
        self.certificates.iter().map(block).collect()
    }

    /// A client configuration that trusts only this bundle.
    pub fn config(self) -> Result<ClientConfig> {
        let builder =
            ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
        let builder = builder.with_safe_default_protocol_versions()?.dangerous();
        Ok(builder
            .with_custom_certificate_verifier(Arc::new(self))
            .with_no_client_auth())
    }
}

/// Like OpenSSL, also accepts a server that presents a certificate of the bundle itself. `openssl req -x509`
/// marks a self-signed certificate as a CA, which rustls would reject.
impl ServerCertVerifier for Bundle {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self
            .verifier
            .verify_server_cert(certificate, intermediates, name, ocsp, now)
        {
            // webpki reports this only for a certificate within its validity period.
            Err(error)
                if format!("{error:?}").contains("CaUsedAsEndEntity")
                    && self.certificates.contains(certificate) =>
            {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
