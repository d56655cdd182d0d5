//! `cargo xtask bench bake`: how long bakes take, beside mmdebstrap and mkfs.erofs on the same package files.
//!
//! One round. `HIVE` names the CLI to measure instead of a release build, and `HIVE_BEFORE` an earlier
//! release to compare it with.

#[path = "../../../builder/src/tree/erofs_options.rs"]
mod erofs_options;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::site::Site;
use super::stock::{Archive, with_tree};
use super::{lock, room, row, size};
use crate::step::{self, Result, program, read, target};
use crate::{build, debian};

/// The options of release 0.1.0, against which the target for a cold bake is defined.
const EROFS_BASELINE: [&str; 3] = ["-C65536", "-Efragments,ztailpacking", "--workers=2"];
/// A small package that no image has.
const ONE_MORE: &str = "tree";

/// Measures and prints.
pub fn run() -> Result {
    debian::install(&[debian::TO_RUN, debian::TO_COMPARE])?;
    debian::subordinate_ids()?;
    let before = named_cli("HIVE_BEFORE").map(earlier_release).transpose()?;
    let site = Site::make("bake", build::named_or(build::hive)?)?;
    step::run(&mut site.hive(&["bake"]))?;

    site.forget_steps()?;
    let cold = site.timed(&["bake", "--offline"])?;
    let nothing = site.timed(&["bake", "--offline"])?;
    site.append("group_vars/all.yml", "hive_timezone: Asia/Tokyo")?;
    let config = site.timed(&["bake", "--offline"])?;
    // The first run locks and fetches xorriso.
    step::run(&mut site.hive(&["bake", "--format", "iso"]))?;
    let iso = site.image("hive.iso");
    let iso_size = length(&iso)?;
    fs::remove_file(&iso).map_err(|e| format!("removing {}: {e}", iso.display()))?;
    let iso_time = site.timed(&["bake", "--offline", "--format", "iso"])?;
    let raw = site.image("hive.raw");
    let raw_size = length(&raw)?;
    let used = allocated(&raw)?;
    let compressed = compressed(&raw)?;

    let packages = lock::packages(&site.folder, &["private.host", "private.kernel"])?;
    let archive = Archive::make(&site, "bake-archive", &packages, true)?;
    let out = room("bake")?;
    let image = out.join("root.erofs");
    let (mkfs, compression) = (site.tool("mkfs.erofs", &out)?, site.compression()?);
    let pack = |options: [&str; 3], result: &str| {
        format!(
            "start=$(date +%s%N) && {mkfs} --quiet -z{compression} {} {} \"$TREE\" && echo $((($(date +%s%N) - start) / 1000000)) >{}",
            options.join(" "),
            image.display(),
            out.join(result).display()
        )
    };
    let hook = format!(
        "rm -rf \"$TREE\"/var/cache/apt/* \"$TREE\"/var/lib/apt/lists/*; {} && {}",
        pack(EROFS_BASELINE, "baseline"),
        pack(erofs_options::EROFS_OPTIONS, "alike")
    );
    let total = step::timed(&mut archive.mmdebstrap(Path::new("/dev/null"), &[with_tree(&hook)])?)?;
    let baseline = milliseconds(&out.join("baseline"))?;
    let alike = milliseconds(&out.join("alike"))?;
    let mmdebstrap = total.saturating_sub(baseline + alike);

    let one_more = add_package(&site)?;
    let checksum = || read(program("sha256sum", &[]).arg(&raw));
    let incremental = checksum()?;
    site.forget_steps()?;
    step::run(&mut site.hive(&["bake", "--offline"]))?;
    if checksum()? != incremental {
        return Err(
            "the image with an added package differs from a cold bake of the same lock".into(),
        );
    }

    println!(
        "\n{} packages, {} CPUs",
        packages.len(),
        std::thread::available_parallelism().map_or(1, usize::from)
    );
    println!("\nhive bake");
    row("  cold, all packages in the cache, no network", cold);
    row("  nothing changed", nothing);
    row("  only configuration changed", config);
    row("  the ISO on top of a cached image (target 5 s)", iso_time);
    row("  one package added (lock, download and bake)", one_more);
    println!("    same bytes as a cold bake");
    if let Some(before) = before {
        row("  one package added, with HIVE_BEFORE", before);
        ratio("    ratio (target 0.5)", one_more, before);
    }
    println!("the same packages, from this disk, without an initrd");
    row("  mmdebstrap", mmdebstrap);
    row("  mkfs.erofs, options of release 0.1.0", baseline);
    ratio(
        "    cold bake / both (target 0.45)",
        cold,
        mmdebstrap + baseline,
    );
    row("  mkfs.erofs, compressed as ours", alike);
    ratio("    cold bake / both", cold, mmdebstrap + alike);
    println!("image");
    size("  hive.raw", raw_size);
    size("  hive.raw, blocks in use", used);
    let ratio = iso_size as f64 / raw_size as f64;
    size(
        &format!("  hive.iso, {ratio:.2} times hive.raw (target 1.1)"),
        iso_size,
    );
    size("  hive.raw through zstd -3", compressed);
    size(
        "  mmdebstrap's root (no boot loader, no verity)",
        length(&image)?,
    );
    Ok(())
}

fn named_cli(variable: &str) -> Option<PathBuf> {
    std::path::absolute(std::env::var_os(variable)?).ok()
}

/// The time that an earlier release takes for one added package.
fn earlier_release(hive: PathBuf) -> Result<Duration> {
    let site = Site::make("bake-before", hive)?;
    site.forget_steps()?;
    step::run(&mut site.hive(&["bake"]))?;
    add_package(&site)
}

fn add_package(site: &Site) -> Result<Duration> {
    site.append("hive.yml", &format!("image:\n  packages: [{ONE_MORE}]"))?;
    site.timed(&["bake"])
}

fn ratio(what: &str, time: Duration, baseline: Duration) {
    println!("{what:<58} {:>8.2}", time.div_duration_f64(baseline));
}

fn milliseconds(path: &Path) -> Result<Duration> {
    let text = fs::read_to_string(path).map_err(|e| format!("reading {}: {e}", path.display()))?;
    let number = text
        .trim()
        .parse()
        .map_err(|e| format!("`{text}` in {}: {e}", path.display()))?;
    Ok(Duration::from_millis(number))
}

fn length(path: &Path) -> Result<u64> {
    Ok(fs::metadata(path)
        .map_err(|e| format!("measuring {}: {e}", path.display()))?
        .len())
}

fn allocated(path: &Path) -> Result<u64> {
    use std::os::unix::fs::MetadataExt;
    Ok(fs::metadata(path)
        .map_err(|e| format!("measuring {}: {e}", path.display()))?
        .blocks()
        * 512)
}

/// Bytes of the file compressed.
fn compressed(path: &Path) -> Result<u64> {
    let out = target().join("bench/hive.raw.zst");
    read(
        program("zstd", &["--quiet", "--force", "-3", "-T0", "-o"])
            .arg(&out)
            .arg(path),
    )?;
    length(&out)
}
