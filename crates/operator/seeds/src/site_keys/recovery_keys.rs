//! A host's recovery keys for disk encryption.
//!
//! Replaced keys stay in the file and in the seed, because a disk that missed the rotation opens only with one of them.

use std::path::PathBuf;

use anyhow::Context as _;
use hive_inventory::encryption::{RECOVERY_KEYS, generate_recovery_key, parse_recovery_key};

use super::private_file;
use crate::context_folder::{ContextFolder, write};
use crate::error::Result;

fn path(context: &ContextFolder, short_name: &str) -> PathBuf {
    context.host(short_name).join(RECOVERY_KEYS)
}

/// The keys, newest first. Empty if there is no file.
pub fn find(context: &ContextFolder, short_name: &str) -> Result<Vec<String>> {
    let path = path(context, short_name);
    let text = private_file::read_text(&path)?.unwrap_or_default();
    let lines = text.lines().zip(1..);
    let keys = lines.filter(|(line, _)| !line.trim().is_empty());
    keys.map(|(line, number)| {
        Ok(parse_recovery_key(line).with_context(|| {
            let path = path.display();
            format!("{path}:{number}: not a recovery key; restore the file from a backup")
        })?)
    })
    .collect()
}

/// Generates the first key if necessary. The caller holds the directory's lock.
pub fn find_or_make(context: &ContextFolder, short_name: &str) -> Result<Vec<String>> {
    if find(context, short_name)?.is_empty() {
        let text = with_new_key(&[])?;
        write(&path(context, short_name), 0o600, text.as_bytes())?;
    }
    find(context, short_name)
}

/// The content of the file after a rotation.
pub fn with_new_key(keys: &[String]) -> Result<String> {
    let new = generate_recovery_key().context("generating a recovery key")?;
    let lines = std::iter::once(&new).chain(keys);
    Ok(lines.flat_map(|key| [key, "\n"]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rotation::{Key, Rotation, Step};
    use crate::seeds::{Machines, Seeder};
    use crate::site_keys::tests::{context, stage};

    #[test]
    fn seeds_have_keys_only_with_the_setting_and_a_rotation_keeps_the_old_one() {
        let directory = tempfile::tempdir().unwrap();
        let (context, mut stage) = (context(directory.path()), stage());
        let keys = |stage: &hive_site::Stage, index: usize| {
            let seeder = Seeder::open(&context, stage, Machines::Here).unwrap();
            let text = seeder.seed(&stage.hosts()[index]).unwrap().seed;
            let seed = hive_inventory::seed::Seed::from_json(&text).unwrap();
            seed.key_policy().recovery_keys
        };
        assert!(keys(&stage, 0).is_empty() && !path(&context, "p-hive0").exists());
        stage.options.disk_encryption = Some(hive_inventory::encryption::DiskEncryption::Tpm);
        let first = keys(&stage, 0);
        assert_eq!((first.len(), &keys(&stage, 0)), (1, &first));
        assert_ne!(keys(&stage, 1), first);

        let mut rotation = Rotation::start(&context, &stage, Key::Host("p-hive0".into())).unwrap();
        assert_eq!(keys(&stage, 0), first);
        for _ in 0..2 {
            rotation.enter(&context, &stage, Step::Switch).unwrap();
            assert_eq!(keys(&stage, 0)[1..], first);
        }

        std::fs::write(path(&context, "p-hive0"), "\nsecret\n").unwrap();
        let error = find(&context, "p-hive0").unwrap_err().text();
        assert!(error.contains("recovery-keys:2") && !error.contains("secret"));
    }
}
