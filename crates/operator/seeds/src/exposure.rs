//! Which hosts have keys that are also on install media or in a cloud's user data.

use std::fs;
use std::path::PathBuf;

use hive_site::{Host, Stage};

use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::rotated_host_key;
use crate::rotation::{Key, Rotation};
use crate::seeds::Seeder;
use crate::site_keys::host_certificate;

/// Has the fingerprint of the host's key in the last seed that left the stage directory.
fn marker(context: &ContextFolder, host: &Host) -> PathBuf {
    context.host(host.short_name()).join("exported_key")
}

/// Records that the host's current keys are copied to a place that hive does not control.
pub fn note(context: &ContextFolder, host: &Host) -> Result<()> {
    let key = host_certificate::key_fingerprint(context, host.short_name())?;
    write(&marker(context, host), 0o644, key.as_bytes())
}

/// The hosts for which such a copy still works. Changes nothing.
pub fn hosts<'a>(context: &ContextFolder, stage: &'a Stage) -> Result<Vec<&'a Host>> {
    let mut exposed = Vec::new();
    for host in stage.hosts() {
        let name = host.short_name();
        // Only a local VM gets its first keys without a copy.
        let has_first_keys = !context.host(name).join(rotated_host_key::REVISION).exists();
        let is_exposed = match fs::read_to_string(marker(context, host)) {
            _ if has_first_keys && !stage.provider.is_local() => true,
            Ok(key) if Seeder::has_keys(context, host) => {
                let rotation = Rotation::load(context, &Key::Host(name.to_owned()))?;
                key == host_certificate::key_fingerprint(context, name)?
                    || rotation.is_some_and(|rotation| rotation.old == key)
            }
            _ => false,
        };
        exposed.extend(is_exposed.then_some(host));
    }
    Ok(exposed)
}
