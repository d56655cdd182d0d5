//! The archive forms that Docker, podman and buildx write, and what is not an archive.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;

use serde_json::{Value, json};

use super::Digest;
use super::archive::Contents;

#[derive(Default)]
struct Archive(BTreeMap<String, Vec<u8>>);

fn named(mut descriptor: Value, name: &str) -> Value {
    descriptor["annotations"] = json!({"org.opencontainers.image.ref.name": name});
    descriptor
}

fn path(descriptor: &Value) -> String {
    descriptor["digest"]
        .as_str()
        .unwrap()
        .replace("sha256:", "blobs/sha256/")
}

impl Archive {
    fn blob(&mut self, kind: &str, content: Value) -> Value {
        let bytes = content.to_string().into_bytes();
        let digest = Digest::of(&bytes);
        let descriptor = json!({"mediaType": format!("application/vnd.oci.{kind}"), "digest": digest, "size": bytes.len()});
        self.0.insert(digest.path(), bytes);
        descriptor
    }

    /// Returns the entries for index.json and manifest.json. `platform` is `ARCHITECTURE[/VARIANT]`.
    fn image(&mut self, name: &str, platform: &str, layer_type: &str) -> (Value, Value) {
        let (architecture, variant) = platform.split_once('/').unwrap_or((platform, ""));
        let layer = self.blob(layer_type, json!([name, platform]));
        let rootfs = json!({"diff_ids": [layer["digest"]]});
        let config = json!({"os": "linux", "architecture": architecture, "rootfs": rootfs, "mark": platform});
        let config = self.blob("image.config.v1+json", config);
        let saved = json!({"Config": path(&config), "Layers": [path(&layer)], "RepoTags": [name]});
        let mut manifest = self.blob(
            "image.manifest.v1+json",
            json!({"config": config, "layers": [layer]}),
        );
        manifest["platform"] =
            json!({"os": "linux", "architecture": architecture, "variant": variant});
        (manifest, saved)
    }

    fn tar(&self, entries: &[Value], saved: &[Value]) -> Vec<u8> {
        let mut files = self.0.clone();
        if !entries.is_empty() {
            files.insert(
                "index.json".into(),
                json!({"manifests": entries}).to_string().into(),
            );
        }
        if !saved.is_empty() {
            files.insert("manifest.json".into(), json!(saved).to_string().into());
        }
        let mut tar = tar::Builder::new(Vec::new());
        for (name, content) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            tar.append_data(&mut header, name, &content[..]).unwrap();
        }
        tar.into_inner().unwrap()
    }
}

const LAYER: &str = "image.layer.v1.tar";

/// One line per image, with its names, tags and platform; or the error.
fn read(bytes: &[u8]) -> String {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("archive");
    fs::write(&file, bytes).unwrap();
    let contents = match Contents::read(Default::default(), &file, dir.path()) {
        Ok(contents) => contents,
        Err(error) => return error.root_cause().to_string(),
    };
    let images = contents.images.iter().map(|entry| {
        let config: Value = serde_json::from_slice(&entry.image.config.bytes().unwrap()).unwrap();
        format!(
            "{} {}",
            [&entry.names[..], &entry.tags].concat().join(","),
            config["mark"].as_str().unwrap()
        )
    });
    Vec::from_iter(images.chain(contents.skipped_lines())).join("\n")
}

#[test]
fn compressed_streams_are_read_whole_and_other_files_are_named() {
    let mut archive = Archive::default();
    let (_, saved) = archive.image("app:1", "amd64", LAYER);
    let tar = archive.tar(&[], &[saved]);
    let skippable = [0x50, 0x2a, 0x4d, 0x18, 4, 0, 0, 0, 0, 0, 0, 0];
    let xz = |part: &[u8]| {
        let mut bytes = Vec::new();
        liblzma::read::XzEncoder::new(part, 0)
            .read_to_end(&mut bytes)
            .unwrap();
        bytes
    };
    for (bytes, expected) in [
        (
            [&skippable[..], &zstd::encode_all(&tar[..], 1).unwrap()].concat(),
            "app:1 amd64",
        ),
        ([xz(&tar[..600]), xz(&tar[600..])].concat(), "app:1 amd64"),
        (b"BZh91AY&SY".to_vec(), "bzip2"),
        (b"\xff\xfeb\0".to_vec(), "docker save -o"),
        (vec![0xee; 2048], "it is not a tar archive"),
        (tar[..515].to_vec(), "truncated"),
    ] {
        assert!(read(&bytes).contains(expected), "{}", read(&bytes));
    }
}

#[test]
fn the_baseline_amd64_image_is_found_among_others() {
    let mut archive = Archive::default();
    let (amd, amd_saved) = archive.image("good:1", "amd64", LAYER);
    let (v3, _) = archive.image("good:1", "amd64/v3", LAYER);
    let (arm, arm_saved) = archive.image("app:1", "arm64", LAYER);
    let index = archive.blob("image.index.v1+json", json!({"manifests": [arm, v3, amd]}));
    let from_arm_machine = archive.tar(&[named(index, "app:1")], std::slice::from_ref(&arm_saved));
    assert_eq!(read(&from_arm_machine), "app:1 amd64");
    assert_eq!(
        read(&archive.tar(&[named(v3, "a:1"), named(amd, "a:1")], &[])),
        "a:1 amd64"
    );
    let mixed = read(&archive.tar(&[], &[amd_saved, arm_saved]));
    assert!(
        mixed.starts_with("good:1 amd64\napp:1: the image is for linux/arm64"),
        "{mixed}"
    );
}

#[test]
fn arm64_hosts_get_their_platform_or_an_error() {
    let mut archive = Archive::default();
    let (amd, amd_saved) = archive.image("app:1", "amd64", LAYER);
    let (arm, _) = archive.image("app:1", "arm64/v8", LAYER);
    let index = archive.blob("image.index.v1+json", json!({"manifests": [amd, arm]}));
    let directory = tempfile::tempdir().unwrap();
    let read = |tar| {
        let path = directory.path().join("image.tar");
        fs::write(&path, tar).unwrap();
        Contents::read(
            hive_inventory::architecture::Architecture::Arm64,
            &path,
            directory.path(),
        )
    };
    let both = read(archive.tar(&[named(index, "app:1")], &[])).unwrap();
    assert_eq!(both.images[0].image.digest(), arm["digest"]);
    let error = read(archive.tar(&[], &[amd_saved])).unwrap_err();
    assert!(format!("{error:#}").contains("is for linux/amd64, but hosts run linux/arm64"));
}

#[test]
fn tags_are_merged_artifacts_skipped_and_missing_layers_explained() {
    let mut archive = Archive::default();
    let (app, saved) = archive.image("app:1", "amd64", LAYER);
    let empty = archive.blob("empty.v1+json", json!({}));
    let sbom = archive.blob(
        "image.manifest.v1+json",
        json!({"config": empty, "layers": [empty]}),
    );
    let entries = [named(app.clone(), "1.0"), named(app, "latest"), sbom];
    assert_eq!(read(&archive.tar(&entries, &[])), "1.0,latest amd64");
    archive.0.remove(saved["Layers"][0].as_str().unwrap());
    assert!(read(&archive.tar(&entries, &[])).contains("the archive lacks blob sha256:"));
    let (foreign, _) = archive.image("b:1", "amd64", "image.layer.nondistributable.v1.tar");
    assert!(read(&archive.tar(&[foreign], &[])).contains("foreign"));
}

#[test]
fn linked_layers_are_resolved_without_creating_links_or_directories() {
    let mut archive = Archive::default();
    let (_, mut saved) = archive.image("app:1", "amd64", LAYER);
    let target = format!("../{}", saved["Layers"][0].as_str().unwrap());
    saved["Layers"][0] = "id/layer.tar".into();
    let mut tar = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(0);
    header.set_entry_type(tar::EntryType::Symlink);
    tar.append_link(&mut header, "id/layer.tar", target)
        .unwrap();
    assert_eq!(
        read(&[&tar.get_ref()[..], &archive.tar(&[], &[saved])].concat()),
        "app:1 amd64"
    );
}

#[test]
fn limits_are_enforced() {
    let mut archive = Archive::default();
    let (_, saved) = archive.image("app:1", "amd64", LAYER);
    assert!(read(&archive.tar(&[], &vec![saved; 1001])).contains("limit of 1000 images"));
    let mut directory = tar::Header::new_gnu();
    directory.set_path("d").unwrap();
    directory.set_size(0);
    directory.set_entry_type(tar::EntryType::Directory);
    directory.set_cksum();
    assert!(read(&directory.as_bytes().repeat(20_001)).contains("limit of 20000 members"));
    for (name, expected) in [
        ("d/".repeat(1900) + "f", "docker export"),
        ("n".repeat(70_000), "64 KiB"),
    ] {
        assert!(read(&Archive([(name, Vec::new())].into()).tar(&[], &[])).contains(expected));
    }
}
