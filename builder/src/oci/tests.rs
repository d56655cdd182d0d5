use std::fs::{self, File};
use std::path::Path;

use hive_inventory::architecture::Architecture;
use serde_json::json;

use super::*;
use crate::recipe::TreeFile;

fn image() -> Image {
    let file = TreeFile {
        path: "etc/motd".into(),
        mode: 0o644,
        content: b"hello".to_vec(),
    };
    Image::from_files(&[file], &RunConfig::default()).unwrap()
}

fn saved() -> Vec<u8> {
    let mut bytes = Vec::new();
    archive::write(&[("web:1".into(), image())], &mut bytes).unwrap();
    bytes
}

fn unpacked() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    tar::Archive::new(&saved()[..]).unpack(dir.path()).unwrap();
    dir
}

fn read(path: &Path) -> Result<(Vec<String>, String), String> {
    let scratch = tempfile::tempdir().unwrap();
    let contents = archive::Contents::read(Default::default(), path, scratch.path());
    let archive::Entry { names, image, .. } =
        contents.map_err(|e| format!("{e:#}"))?.images.remove(0);
    Ok((names, image.id().to_owned()))
}

#[test]
fn archives_and_layouts_round_trip() {
    let expected = Ok((vec!["web:1".to_owned()], image().id().to_owned()));
    let dir = unpacked();
    for bytes in [saved(), zstd::encode_all(&saved()[..], 1).unwrap()] {
        fs::write(dir.path().join("archive"), bytes).unwrap();
        assert_eq!(read(&dir.path().join("archive")), expected);
    }
    fs::remove_file(dir.path().join("manifest.json")).unwrap();
    assert_eq!(read(dir.path()), expected);
}

#[test]
fn damaged_layers_and_external_paths_are_refused() {
    let dir = unpacked();
    let layer = dir.path().join(image().layers[0].digest.path());
    fs::write(&layer, "other").unwrap();
    assert!(read(dir.path()).unwrap_err().contains("is damaged"));
    let outside = tempfile::NamedTempFile::new().unwrap();
    fs::remove_file(&layer).unwrap();
    std::os::unix::fs::symlink(outside.path(), &layer).unwrap();
    assert!(read(dir.path()).unwrap_err().contains("not a file inside"));
    assert!(
        read(outside.path())
            .unwrap_err()
            .contains("expected an OCI layout")
    );
    assert!(Digest::try_from(format!("sha256:../{}", "a".repeat(61))).is_err());
}

#[test]
fn an_index_resolves_to_the_amd64_image() {
    let image = image();
    let entry = |architecture: &str, digest: &str| {
        let platform = json!({"os": "linux", "architecture": architecture});
        json!({"mediaType": MANIFEST_TYPES[0], "digest": digest, "size": 1, "platform": platform})
    };
    let resolve = |entries| {
        let index = Blob::from_bytes(json!({"manifests": entries}).to_string().as_bytes());
        Image::resolve(Architecture::Amd64, index, &|entry| {
            Ok(image
                .blobs()
                .find(|b| b.digest == entry.digest)
                .unwrap()
                .clone())
        })
    };
    let arm = entry("arm64", Digest::of(b"arm").as_str());
    let both = resolve(vec![arm.clone(), entry("amd64", image.digest())]);
    assert_eq!(both.unwrap().id(), image.id());
    assert!(
        resolve(vec![arm])
            .unwrap_err()
            .to_string()
            .contains("linux/amd64")
    );
}

#[test]
fn layers_ignore_creation_order_and_times_and_keep_hard_links() {
    let out = tempfile::NamedTempFile::new().unwrap();
    let write = |[first, second]: [&str; 2], time| {
        let dir = tempfile::tempdir().unwrap();
        File::create(dir.path().join(first))
            .unwrap()
            .set_modified(time)
            .unwrap();
        fs::hard_link(dir.path().join(first), dir.path().join(second)).unwrap();
        layer::from_tree(dir.path(), out.path()).unwrap()
    };
    assert_eq!(
        write(["a", "b"], std::time::UNIX_EPOCH),
        write(["b", "a"], std::time::SystemTime::now())
    );
    let mut tar = tar::Archive::new(flate2::read::GzDecoder::new(out));
    let kinds: Vec<_> = tar
        .entries()
        .unwrap()
        .map(|e| e.unwrap().header().entry_type())
        .collect();
    assert_eq!(kinds, [tar::EntryType::Regular, tar::EntryType::Link]);
}
