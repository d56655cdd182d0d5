//! Signed updates of the firmware's key databases (UEFI, `EFI_VARIABLE_AUTHENTICATION_2`).
//!
//! Debian 13's sbvarsign signs the variable name in UTF-32, so firmware rejects its output.

use anyhow::{Result, ensure};
use uuid::{Uuid, uuid};

const GLOBAL: Uuid = uuid!("8be4df61-93ca-11d2-aa0d-00e098032b8c");
const IMAGE_SECURITY: Uuid = uuid!("d719b2cb-3d3a-4596-a3bc-dad00e67656f");
const PKCS7: Uuid = uuid!("4aafd29d-68df-49ee-8aa9-347d375665a7");
/// Name and vendor of each database.
pub const DATABASES: [(&str, Uuid); 3] = [("PK", GLOBAL), ("KEK", GLOBAL), ("db", IMAGE_SECURITY)];
/// Non-volatile, boot service and runtime access, time-based authenticated writes.
const ATTRIBUTES: u32 = 0x27;
/// 2025-01-01 as an `EFI_TIME`.
const TIME: [u8; 16] = [0xe9, 0x07, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// The update that sets a variable to `value`. `sign` returns a detached PKCS #7 signature in DER.
pub fn update(
    name: &str,
    vendor: Uuid,
    value: &[u8],
    sign: impl FnOnce(&[u8]) -> Result<Vec<u8>>,
) -> Result<Vec<u8>> {
    let name: Vec<u8> = name.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let message: [&[u8]; 5] = [
        &name,
        &vendor.to_bytes_le(),
        &ATTRIBUTES.to_le_bytes(),
        &TIME,
        value,
    ];
    let signature = sign(&message.concat())?;
    // Firmware expects the SignedData without its ContentInfo: a sequence, an OID and a tag.
    let signed_data = signature.get(19..).unwrap_or_default();
    ensure!(
        signed_data.starts_with(&[0x30, 0x82]),
        "the signature is not PKCS #7 SignedData"
    );
    let length = u32::try_from(24 + signed_data.len())?;
    let fields: [&[u8]; 7] = [
        &TIME,
        &length.to_le_bytes(),
        &0x0200u16.to_le_bytes(), // revision
        &0x0ef1u16.to_le_bytes(), // WIN_CERT_TYPE_EFI_GUID
        &PKCS7.to_bytes_le(),
        signed_data,
        value,
    ];
    Ok(fields.concat())
}
