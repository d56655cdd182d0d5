//! The image pins Docker's storage driver, so that a newer engine does not hide a host's images by choosing another
//! store. This removes the pin from hosts that already use containerd's store.

use std::path::Path;
use std::{fs, io};

use serde_json::{Map, Value};

use crate::durable;
use crate::paths::Paths;

const KEY: &str = "storage-driver";
const PINNED: &str = "overlay2";

/// Runs before dockerd starts.
pub fn keep_store(paths: &Paths) -> io::Result<()> {
    let path = paths.etc("docker/daemon.json");
    let mut config: Map<String, Value> = serde_json::from_slice(&fs::read(&path)?)?;
    let feature = config
        .get("features")
        .and_then(|f| f.get("containerd-snapshotter"));
    let uses_containerd = feature
        .and_then(Value::as_bool)
        .unwrap_or_else(|| has_only_containerd_store(paths.root()));
    if uses_containerd && config.remove(KEY).is_some_and(|driver| driver == PINNED) {
        durable::replace(&path, format!("{:#}\n", Value::Object(config)).as_bytes())?;
    }
    Ok(())
}

fn has_only_containerd_store(root: &Path) -> bool {
    let blobs = root.join("var/lib/containerd/io.containerd.content.v1.content/blobs");
    blobs.exists() && !root.join("var/lib/docker").join(PINNED).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pin_stays_unless_the_host_uses_the_containerd_store() {
        let driver = |config: &str, directories: &[&str]| {
            let root = tempfile::tempdir().unwrap();
            for directory in directories.iter().chain(&["etc/docker"]) {
                fs::create_dir_all(root.path().join(directory)).unwrap();
            }
            let file = root.path().join("etc/docker/daemon.json");
            fs::write(&file, config).unwrap();
            keep_store(&Paths::below(root.path())).unwrap();
            let config: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
            config[KEY].as_str().unwrap_or("default").to_owned()
        };
        let image = include_str!("../../../images/node/tree/etc/docker/daemon.json");
        let blobs = "var/lib/containerd/io.containerd.content.v1.content/blobs";
        assert_eq!(driver(image, &[]), PINNED);
        assert_eq!(driver(image, &[blobs, "var/lib/docker/overlay2"]), PINNED);
        assert_eq!(driver(image, &[blobs]), "default");
        let feature = image.replacen('{', r#"{"features":{"containerd-snapshotter":true},"#, 1);
        assert_eq!(driver(&feature, &[]), "default");
        assert_eq!(driver(&feature.replace(PINNED, "native"), &[]), "native");
    }
}
