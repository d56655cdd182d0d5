//! Reads and changes the user and group IDs in layers.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use anyhow::{Context, Result};
use tar::{Archive, Builder};

use crate::lock::accounts::{Accounts, Renumbering};
use crate::oci::{Blob, Image, layer, members};

const PASSWD: &[u8] = b"etc/passwd";
const GROUP: &[u8] = b"etc/group";

impl Image {
    /// The accounts in its `/etc/passwd` and `/etc/group`.
    pub fn accounts(&self) -> Result<Accounts> {
        accounts(&self.layers)
    }
}

/// `layers` starts with the lowest.
pub(super) fn accounts(layers: &[Blob]) -> Result<Accounts> {
    let (mut passwd, mut group) = (None, None);
    'layers: for layer in layers.iter().rev() {
        for entry in Archive::new(members::decompress(layer.open()?)?).entries()? {
            let entry = entry.with_context(|| format!("reading {layer}"))?;
            let path = entry.path_bytes().into_owned();
            let text = match path.strip_prefix(b"./").unwrap_or(&path) {
                PASSWD => &mut passwd,
                GROUP => &mut group,
                _ => continue,
            };
            if text.is_none() {
                let mut bytes = Vec::new();
                entry.take(1 << 20).read_to_end(&mut bytes)?;
                *text = Some(String::from_utf8_lossy(&bytes).into_owned());
            }
            if passwd.is_some() && group.is_some() {
                break 'layers;
            }
        }
    }
    Ok(Accounts::parse(
        &passwd.unwrap_or_default(),
        &group.unwrap_or_default(),
    ))
}

/// Changes the IDs in the lines of an account file. `columns` has the changes for each field from the third on.
fn rewrite(text: &str, columns: &[&BTreeMap<u32, u32>]) -> String {
    let line = |line: &str| {
        let mut fields = Vec::from_iter(line.split(':').map(str::to_owned));
        for (field, changes) in fields.iter_mut().skip(2).zip(columns) {
            if let Some(id) = field.parse().ok().and_then(|id| changes.get(&id)) {
                *field = id.to_string();
            }
        }
        fields.join(":") + "\n"
    };
    text.lines().map(line).collect()
}

/// Copies a layer of installed packages to `out`, with other IDs in its account files and for its files' owners.
///
/// Creating the accounts first would not do: package scripts skip their setup if an account exists.
pub(super) fn renumber(whole: &Blob, changes: &Renumbering, out: &Path) -> Result<Blob> {
    let Renumbering { users, groups } = changes;
    let changed = |changes: &BTreeMap<u32, u32>, id: u64| {
        let new = u32::try_from(id).ok().and_then(|id| changes.get(&id));
        new.map_or(id, |new| u64::from(*new))
    };
    let mut archive = Archive::new(members::decompress(whole.open()?)?);
    layer::compress(&mut File::create(out)?, |out| {
        let mut tar = Builder::new(out);
        // Long names and extended attributes are entries of their own, and are copied as they are.
        for entry in archive.entries()?.raw(true) {
            let entry = entry?;
            let mut header = entry.header().clone();
            header.set_uid(changed(users, header.uid().unwrap_or(0)));
            header.set_gid(changed(groups, header.gid().unwrap_or(0)));
            let path = header.path_bytes().into_owned();
            let columns: &[_] = match path.strip_suffix(b"-").unwrap_or(&path) {
                PASSWD => &[users, groups],
                GROUP => &[groups],
                _ => {
                    header.set_cksum();
                    tar.append(&header, entry)?;
                    continue;
                }
            };
            let text = rewrite(&io::read_to_string(entry)?, columns);
            header.set_size(text.len() as u64);
            header.set_cksum();
            tar.append(&header, text.as_bytes())?;
        }
        Ok(tar.finish()?)
    })?;
    Blob::from_file(out)
}

#[cfg(test)]
mod tests {
    use tar::Header;

    use super::*;

    #[test]
    fn accounts_and_their_files_get_the_recorded_ids() {
        let long = format!("var/lib/{}", "long".repeat(40));
        let passwd = "root:x:0:0::/:\nexim:x:100:101::/:\npostgres:x:101:102::/:\n";
        let group = "exim:x:101:\npostgres:x:102:exim\n";
        let mut tar = Builder::new(Vec::new());
        for (path, owner, text) in [
            ("etc/group", (0, 0), group),
            ("etc/passwd", (0, 0), passwd),
            ("usr/sbin/exim", (0, 101), "program"),
            (&long, (101, 102), "data"),
        ] {
            let mut header = Header::new_gnu();
            header.set_uid(owner.0);
            header.set_gid(owner.1);
            header.set_mode(0o2755);
            header.set_size(text.len() as u64);
            tar.append_pax_extensions([("SCHILY.xattr.user.a", &b"b"[..])])
                .unwrap();
            tar.append_data(&mut header, path, text.as_bytes()).unwrap();
        }
        let built = [Blob::from_bytes(&tar.into_inner().unwrap())];
        let recorded = Accounts::parse("postgres:x:100:101", "postgres:x:101:");
        let changes = recorded.renumbering(&accounts(&built).unwrap()).unwrap();
        let out = tempfile::NamedTempFile::new().unwrap();
        let new = renumber(&built[0], &changes, out.path()).unwrap();

        let mut archive = Archive::new(members::decompress(new.open().unwrap()).unwrap());
        let files = archive.entries().unwrap().map(|entry| {
            let mut entry = entry.unwrap();
            assert_eq!(entry.pax_extensions().unwrap().unwrap().count(), 1);
            let (header, path) = (entry.header().clone(), entry.path().unwrap().into_owned());
            assert_eq!(header.mode().unwrap(), 0o2755);
            let (user, group) = (header.uid().unwrap(), header.gid().unwrap());
            format!(
                "{} {user}:{group} {}",
                path.display(),
                io::read_to_string(entry).unwrap()
            )
        });
        assert_eq!(
            Vec::from_iter(files),
            [
                "etc/group 0:0 exim:x:100:\npostgres:x:101:exim\n",
                "etc/passwd 0:0 root:x:0:0::/:\nexim:x:102:100::/:\npostgres:x:100:101::/:\n",
                "usr/sbin/exim 0:100 program",
                &format!("{long} 100:101 data"),
            ]
        );
    }
}
