//! The container image: Debian with the CLI and the programs that it runs to deploy.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{VERSION, write};
use crate::architecture::Architecture;
use crate::debian;
use crate::step::{Result, program, read, run};

const PACKAGES: &str = "ansible,ca-certificates,docker-buildx,docker-cli,git,openssh-client,openssl,restic,tzdata-legacy";
/// A mounted site belongs to another user than the container's root. Debian's default sources replace those of the
/// build machine.
const CUSTOMIZE: &str = r#"set -e; cd "$1"
    chroot . git config --system safe.directory '*'
    rm -f etc/hostname etc/resolv.conf etc/apt/sources.list etc/apt/sources.list.d/*
    cp usr/share/doc/apt/examples/debian.sources etc/apt/sources.list.d"#;
const MEDIA_TYPE: &str = "application/vnd.oci.image";

/// A file of the layout.
struct Blob {
    sha256: String,
    size: u64,
}

impl Blob {
    /// Names the file `new` after its digest.
    fn store(layout: &Path) -> Result<Self> {
        let file = layout.join("new");
        let failure = |e: std::io::Error| format!("storing {}: {e}", file.display());
        let sum = read(program("sha256sum", &["new"]).current_dir(layout))?;
        let blob = Self {
            sha256: sum.chars().take(64).collect(),
            size: fs::metadata(&file).map_err(failure)?.len(),
        };
        fs::rename(&file, layout.join(blob.path())).map_err(failure)?;
        Ok(blob)
    }

    fn of_json(layout: &Path, document: &Value) -> Result<Self> {
        write(&layout.join("new"), &document.to_string())?;
        Self::store(layout)
    }

    fn path(&self) -> String {
        format!("blobs/sha256/{}", self.sha256)
    }

    fn digest(&self) -> String {
        format!("sha256:{}", self.sha256)
    }

    fn descriptor(&self, kind: &str) -> Value {
        json!({"mediaType": format!("{MEDIA_TYPE}.{kind}"), "digest": self.digest(), "size": self.size})
    }
}

/// Writes an OCI layout with the files of `tree/usr`. `docker load` reads it too.
pub fn build(tree: &Path, layout: &Path, epoch: &str, architecture: Architecture) -> Result {
    run(program("mkdir", &["-p"]).arg(layout.join("blobs/sha256")))?;
    let sources = tree.join("sources.list");
    let lines = [debian::image_source()?, debian::security_source()?];
    write(&sources, &lines.concat())?;
    let mut bootstrap = program(
        "mmdebstrap",
        &[
            "--variant=apt",
            "--format=tar",
            "--skip=check/qemu",
            "--architectures",
            architecture.name(),
            "--include",
            PACKAGES,
            "--customize-hook",
            CUSTOMIZE,
        ],
    );
    run(bootstrap
        .arg(debian::IMAGE_SUITE)
        .args([layout.join("new"), sources])
        .env("SOURCE_DATE_EPOCH", epoch))?;
    let system = Blob::store(layout)?;
    run(super::tar(epoch, &layout.join("new"), tree).arg("usr"))?;
    let layers = [&system, &Blob::store(layout)?];

    let config = json!({
        "os": "linux",
        "architecture": architecture.name(),
        "config": {"Env": ["PATH=/usr/sbin:/usr/bin", "LANG=C.UTF-8"], "Cmd": ["bash"]},
        "rootfs": {"type": "layers", "diff_ids": layers.map(Blob::digest)},
    });
    let config = Blob::of_json(layout, &config)?;
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": format!("{MEDIA_TYPE}.manifest.v1+json"),
        "config": config.descriptor("config.v1+json"),
        "layers": layers.map(|layer| layer.descriptor("layer.v1.tar")),
    });
    let (mut entry, name) = (
        Blob::of_json(layout, &manifest)?.descriptor("manifest.v1+json"),
        format!("hive:{VERSION}"),
    );
    // containerd's image store, the default of Docker 29, does not expand a short name.
    entry["annotations"] = json!({
        "io.containerd.image.name": format!("docker.io/library/{name}"),
        "org.opencontainers.image.ref.name": VERSION,
    });
    [
        ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
        ("index.json", json!({"schemaVersion": 2, "manifests": [entry]})),
        ("manifest.json", json!([{"Config": config.path(), "RepoTags": [name], "Layers": layers.map(Blob::path)}])),
    ]
    .iter()
    .try_for_each(|(file, document)| write(&layout.join(file), &document.to_string()))
}
