//! What a unified kernel image (UKI) says about its image.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use hive_firstboot::{cmdline, sealed_image, verity};
use hive_gpt::Guid;
use hive_inventory::disk::{INITRD_CMDLINE, INITRD_IMAGE, INITRD_SITE_ETC};
use hive_inventory::image::BakedImage;

const CPIO_MAGIC: &[u8] = b"070701";
const CPIO_HEADER: usize = 110;

/// The site's part of the initrd.
#[derive(Debug, Clone)]
pub struct Description {
    /// What was baked.
    pub image: BakedImage,
    /// The GUID by which the initrd finds its root partition.
    pub root_guid: Guid,
    /// Size of the root, including its dm-verity tree.
    pub root_bytes: u64,
    /// Contents of the site layer's files, by path below `/etc`.
    pub settings: BTreeMap<String, String>,
}

/// Reads the uncompressed cpio archive that ends the initrd. Its first file is the command line.
pub fn describe(uki: &[u8]) -> Result<Description> {
    let first = format!("{}\0", &INITRD_CMDLINE[1..]);
    let mut rest = memchr::memmem::find_iter(uki, &first)
        .filter_map(|name| Some(&uki[name.checked_sub(CPIO_HEADER)?..]))
        .find(|header| header.starts_with(CPIO_MAGIC))
        .context("the UKI has no site layer")?;
    let mut files = BTreeMap::new();
    loop {
        let reader = cpio::NewcReader::new(rest).context("reading the site layer of the UKI")?;
        if reader.entry().is_trailer() {
            break;
        }
        let (path, mut content) = (format!("/{}", reader.entry().name()), Vec::new());
        let is_directory = rustix::fs::FileType::from_raw_mode(reader.entry().mode()).is_dir();
        rest = reader.to_writer(&mut content)?;
        if !is_directory {
            files.insert(path, String::from_utf8_lossy(&content).into_owned());
        }
    }
    let file = |path: &str| {
        files
            .get(path)
            .with_context(|| format!("the UKI lacks {path}"))
    };
    let root = cmdline::sealed_root(file(INITRD_CMDLINE)?)?;
    let etc = format!("{INITRD_SITE_ETC}/");
    Ok(Description {
        image: serde_json::from_str(file(INITRD_IMAGE)?)?,
        root_guid: sealed_image::root_guid(&root)?,
        root_bytes: verity::total_bytes(root.blocks),
        settings: files
            .into_iter()
            .filter_map(|(path, text)| Some((path.strip_prefix(&etc)?.to_owned(), text)))
            .collect(),
    })
}
