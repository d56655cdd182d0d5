//! `cargo xtask dist`: a Debian package and a tarball, each with the CLI, manual pages and shell completions.

use std::fs;
use std::path::Path;

use crate::build;
use crate::step::{Result, program, read, root, run, target};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/hive"),
    ("zsh", "share/zsh/vendor-completions/_hive"),
    ("fish", "share/fish/vendor_completions.d/hive.fish"),
];

/// Builds both into `target/dist` and prints their paths.
pub fn build() -> Result {
    let hive = build::hive()?;
    let out = target().join("dist");
    let tree = out.join("tree");
    if out.exists() {
        fs::remove_dir_all(&out).map_err(|e| format!("removing {}: {e}", out.display()))?;
    }
    install(&hive, &tree.join("usr"))?;
    write(&tree.join("DEBIAN/control"), &control()?)?;
    run(program("chmod", &["-R", "u=rwX,go=rX"]).arg(&tree))?;
    let epoch = std::env::var("SOURCE_DATE_EPOCH")
        .or_else(|_| read(&mut program("git", &["log", "-1", "--format=%ct"])))?;
    let epoch = epoch.trim();

    let deb = out.join(format!("hive_{VERSION}_amd64.deb"));
    let mut pack = program("dpkg-deb", &["--root-owner-group", "-Zgzip", "--build"]);
    run(pack.args([&tree, &deb]).env("SOURCE_DATE_EPOCH", epoch))?;

    let name = format!("hive-{VERSION}-x86_64-linux");
    let tarball = out.join(format!("{name}.tar.gz"));
    let mut tar = program(
        "tar",
        &["--sort=name", "--owner=0", "--group=0", "--numeric-owner"],
    );
    tar.args([
        format!("--mtime=@{epoch}"),
        format!("--transform=s/^usr/{name}/"),
    ]);
    run(tar
        .arg("-czf")
        .arg(&tarball)
        .arg("-C")
        .arg(&tree)
        .arg("usr"))?;
    fs::remove_dir_all(&tree).map_err(|e| format!("removing {}: {e}", tree.display()))?;
    println!("{}\n{}", deb.display(), tarball.display());
    Ok(())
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

fn control() -> Result<String> {
    // The binary needs at most the C library that it was linked against.
    let libc = read(&mut program("getconf", &["GNU_LIBC_VERSION"]))?;
    let libc = libc.trim().trim_start_matches("glibc ");
    Ok(format!(
        "\
Package: hive
Version: {VERSION}
Architecture: amd64
Maintainer: hive project
Section: admin
Priority: optional
Depends: libc6 (>= {libc}), libgcc-s1, apt, ca-certificates, debian-archive-keyring, openssh-client, uidmap
Recommends: libfaketime, ovmf, qemu-system-x86, qemu-utils
Suggests: ansible
Description: sealed host images for Docker Swarm with DRBD
 Builds one reproducible Debian image whose hosts form a swarm with mirrored
 volumes by themselves, and deploys services to them.
"
    ))
}

fn write(path: &Path, text: &str) -> Result {
    let parent = path.parent().map_or(Ok(()), fs::create_dir_all);
    parent
        .and_then(|()| fs::write(path, text))
        .map_err(|e| format!("writing {}: {e}", path.display()))
}
