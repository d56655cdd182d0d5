//! UEFI Secure Boot: one self-signed RSA key per stage signs every EFI program of an image.
//!
//! The mode reaches the builder in the site layer, so every way of baking a stage signs alike.

mod signer;
mod variable;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use hive_inventory::options::{ETC_SECURE_BOOT, SecureBoot};

use crate::bake::BakeRequest;
use crate::site_layer::LayerFile;
use crate::site_layer::options::ETC_SECURE_BOOT_MODE;
pub(crate) use signer::Signer;

/// The certificate in DER form, in the images directory and on every ESP.
pub const CERTIFICATE_FILE: &str = "secure-boot.cer";
const KEY: &str = "key.pem";
const CERTIFICATE: &str = "cert.pem";

/// The mode that a site layer selects.
pub(crate) fn mode(layer: &[LayerFile]) -> Result<SecureBoot> {
    match layer.iter().find(|file| file.path == ETC_SECURE_BOOT_MODE) {
        Some(file) => serde_json::from_slice(&file.content).context("reading the Secure Boot mode"),
        None => Ok(SecureBoot::Off),
    }
}

/// The key pair is stored beside the images directory, with the stage's other keys.
fn key_directory(request: &BakeRequest) -> PathBuf {
    request.out.with_file_name("secure-boot")
}

/// The certificate as a site layer file. `None` before the first signed bake.
pub(crate) fn certificate_file(request: &BakeRequest) -> Result<Option<LayerFile>> {
    let directory = key_directory(request);
    if !directory.exists() {
        return Ok(None);
    }
    // Encoded again, because a PEM file may also contain the private key.
    let body = BASE64_STANDARD.encode(certificate(&directory)?);
    let lines: Vec<_> = body
        .as_bytes()
        .chunks(64)
        .map(String::from_utf8_lossy)
        .collect();
    let pem = format!("{PEM_BEGIN}\n{}\n{PEM_END}\n", lines.join("\n"));
    Ok(Some(LayerFile::text(ETC_SECURE_BOOT, pem)))
}

const PEM_BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const PEM_END: &str = "-----END CERTIFICATE-----";

/// The certificate in DER form.
fn certificate(directory: &Path) -> Result<Vec<u8>> {
    let path = directory.join(CERTIFICATE);
    let bytes = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
    let decode = |text: &str| {
        let body = text.split_once(PEM_BEGIN)?.1.split_once(PEM_END)?.0;
        BASE64_STANDARD
            .decode(body.split_whitespace().collect::<String>())
            .ok()
    };
    decode(&String::from_utf8_lossy(&bytes)).with_context(|| {
        format!(
            "{} is not a PEM certificate; restore it from a backup",
            path.display()
        )
    })
}

/// Writes the certificate to the images directory, or removes it if the image is unsigned.
pub(crate) fn export(out: &Path, signer: Option<&Signer<'_>>) -> Result<()> {
    let path = out.join(CERTIFICATE_FILE);
    let result = match signer {
        Some(signer) => fs::write(&path, signer.certificate()?),
        None => match fs::remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            other => other,
        },
    };
    result.with_context(|| format!("updating {}", path.display()))
}

/// Refuses an out-of-tree DRBD module: under Secure Boot the kernel requires module signatures.
pub(crate) fn check_drbd(is_in_tree: bool) -> Result<()> {
    ensure!(
        is_in_tree,
        "an out-of-tree DRBD module would not load under Secure Boot, because Debian has not signed it; \
         use the kernel's module (`module: kernel` under `drbd:`), or remove `secure_boot` under `image:`"
    );
    Ok(())
}
