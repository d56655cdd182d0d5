//! `cargo xtask dist`: a Debian package, a tarball and a container image, each with the static CLI and its manual.

mod image;

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::architecture::Architecture;
use crate::step::{Result, program, read, root, run, target};
use crate::{build, debian};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/hive"),
    ("zsh", "share/zsh/vendor-completions/_hive"),
    ("fish", "share/fish/vendor_completions.d/hive.fish"),
];

/// Builds them into `target/dist`, or `target/dist-ARCH` for another architecture, with their checksums.
pub fn build(architecture: Architecture) -> Result {
    let is_native = architecture == Architecture::NATIVE;
    // The CLI writes its own manual, and mmdebstrap runs package scripts.
    let handler = format!("/proc/sys/fs/binfmt_misc/qemu-{}", architecture.machine());
    if !is_native && !Path::new(&handler).exists() {
        return Err(format!(
            "this machine cannot run {architecture} programs; run `apt-get install qemu-user-static`"
        ));
    }
    debian::install(&[debian::TO_PACKAGE])?;
    debian::subordinate_ids()?;
    let hive = build::named_or(|| build::static_hive(architecture, "release"))?;
    if Architecture::of_elf(&fs::read(&hive).unwrap_or_default()) != Some(architecture) {
        return Err(format!(
            "{} is not a program for {architecture}; correct or unset HIVE",
            hive.display()
        ));
    }
    let out = target().join(if is_native {
        "dist".into()
    } else {
        format!("dist-{architecture}")
    });
    let tree = out.join("tree");
    if out.exists() {
        fs::remove_dir_all(&out).map_err(|e| format!("removing {}: {e}", out.display()))?;
    }
    install(&hive, &tree.join("usr"))?;
    write(&tree.join("DEBIAN/control"), &control(architecture))?;
    run(program("chmod", &["-R", "u=rwX,go=rX"]).arg(&tree))?;
    let epoch = std::env::var("SOURCE_DATE_EPOCH")
        .or_else(|_| read(&mut program("git", &["log", "-1", "--format=%ct"])))?;
    let epoch = epoch.trim();

    let deb = out.join(format!("hive_{VERSION}_{architecture}.deb"));
    let mut pack = program("dpkg-deb", &["--root-owner-group", "-Zgzip", "--build"]);
    run(pack.args([&tree, &deb]).env("SOURCE_DATE_EPOCH", epoch))?;

    let name = format!("hive-{VERSION}-{}-linux", architecture.machine());
    let tarball = out.join(format!("{name}.tar.gz"));
    run(tar(epoch, &tarball, &tree).args([&format!("--transform=s/^usr/{name}/"), "usr"]))?;

    let layout = tree.join("layout");
    image::build(&tree, &layout, epoch, architecture)?;
    let archive = out.join(format!(
        "hive-{VERSION}{}-oci.tar.gz",
        architecture.select("", "-arm64")
    ));
    run(tar(epoch, &archive, &layout).args([
        "oci-layout",
        "index.json",
        "manifest.json",
        "blobs",
    ]))?;
    fs::remove_dir_all(&tree).map_err(|e| format!("removing {}: {e}", tree.display()))?;

    let files = [deb, tarball, archive];
    let sums = read(
        program("sha256sum", &[])
            .current_dir(&out)
            .args(files.iter().filter_map(|file| file.file_name())),
    )?;
    files.iter().for_each(|file| println!("{}", file.display()));
    write(&out.join("SHA256SUMS"), &sums)
}

/// Creates a reproducible archive, compressed as its name says. The caller adds the members.
fn tar(epoch: &str, archive: &Path, directory: &Path) -> Command {
    let mut tar = program(
        "tar",
        &[
            "--sort=name",
            "--owner=0",
            "--group=0",
            "--numeric-owner",
            &format!("--mtime=@{epoch}"),
        ],
    );
    tar.arg("-caf").arg(archive).arg("-C").arg(directory);
    tar
}

/// Lays out all files below `prefix`.
fn install(hive: &Path, prefix: &Path) -> Result {
    run(program("install", &["-D"])
        .arg(hive)
        .arg(prefix.join("bin/hive")))?;
    let manual = prefix.join("share/man/man1");
    run(program(hive, &["manual"]).arg(&manual))?;
    run(program("gzip", &["-9nr"]).arg(&manual))?;
    for (shell, path) in COMPLETIONS {
        write(
            &prefix.join(path),
            &read(&mut program(hive, &["completion", shell]))?,
        )?;
    }
    let docs = prefix.join("share/doc/hive");
    write(
        &docs.join("copyright"),
        "License: MIT or Apache-2.0; see LICENSE-MIT and LICENSE-APACHE.\n",
    )?;
    let files = [
        "README.md",
        "CHANGELOG.md",
        "LICENSE-MIT",
        "LICENSE-APACHE",
        "docs",
    ];
    run(program("cp", &["-r"])
        .args(files.map(|file| root().join(file)))
        .arg(docs))
}

fn control(architecture: Architecture) -> String {
    let (firmware, qemu) = (architecture.firmware_package(), architecture.qemu_package());
    format!(
        "\
Package: hive
Version: {VERSION}
Architecture: {architecture}
Maintainer: hive project
Section: admin
Priority: optional
Depends: apt, ca-certificates, debian-archive-keyring, openssh-client, uidmap
Recommends: libfaketime, {firmware}, {qemu}, qemu-utils
Suggests: ansible
Description: sealed host images for Docker Swarm with DRBD
 Builds one reproducible Debian image whose hosts form a swarm with mirrored
 volumes by themselves, and deploys services to them.
"
    )
}

fn write(path: &Path, text: &str) -> Result {
    let parent = path.parent().map_or(Ok(()), fs::create_dir_all);
    parent
        .and_then(|()| fs::write(path, text))
        .map_err(|e| format!("writing {}: {e}", path.display()))
}
