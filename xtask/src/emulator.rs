//! Installs QEMU without downgrading the parts of it that are already installed.

use std::fs;

use crate::debian::as_root;
use crate::step::{Result, program, read, run, target};

/// The package with the emulator.
const PACKAGE: &str = "qemu-system-x86";

/// Installs the emulator from backports if the release's own version does not fit. Returns whether it did.
///
/// QEMU's packages must have one version, so a newer installed `qemu-utils` needs the newer emulator. On Debian 12
/// backports are preferred anyway: QEMU 7.2 needs a third more CPU time. The machine's apt sources are not changed.
pub fn install_from_backports(packages: &[&str]) -> Result<bool> {
    let release = fs::read_to_string("/etc/os-release").unwrap_or_default();
    let codename = field(&release, "VERSION_CODENAME=").unwrap_or_default();
    let is_required = match (
        policy("qemu-utils", "Installed:")?,
        policy(packages[0], "Candidate:")?,
    ) {
        (Some(installed), Some(candidate)) => {
            let mut compare = program(
                "dpkg",
                &["--compare-versions", &installed, "gt", &candidate],
            );
            compare.status().is_ok_and(|status| status.success())
        }
        _ => false,
    };
    if !is_required && codename != "bookworm" {
        return Ok(false);
    }
    match install(codename, packages) {
        Ok(()) => Ok(true),
        Err(error) if is_required => Err(format!(
            "{error}\nthe installed qemu-utils is newer than this release's {PACKAGE}; install {PACKAGE} from the same source"
        )),
        Err(error) => {
            eprintln!("warning: {error}; installing this release's QEMU instead");
            Ok(false)
        }
    }
}

fn install(codename: &str, packages: &[&str]) -> Result {
    let format = "$(CODENAME) $(COMPONENT) $(REPO_URI)";
    let indexes = read(&mut program(
        "apt-get",
        &["indextargets", "--format", format, "Created-By: Packages"],
    ))?;
    let backports = format!("{codename}-backports");
    let mut options = Vec::new();
    if field(&indexes, &format!("{backports} main ")).is_none() {
        let mirror = field(&indexes, &format!("{codename} main "))
            .ok_or("apt has no Debian mirror configured")?;
        // This file replaces sources.list for these commands; sources.list.d still applies.
        let existing = fs::read_to_string("/etc/apt/sources.list").unwrap_or_default();
        let list = target().join("backports.list");
        fs::write(
            &list,
            format!("{existing}\ndeb {mirror} {backports} main\n"),
        )
        .map_err(|e| format!("writing {}: {e}", list.display()))?;
        options.push(format!("-oDir::Etc::SourceList={}", list.display()));
        run(as_root("apt-get", &["update"])?.args(&options))?;
    }
    let mut install = as_root("apt-get", &["install", "--yes", "--no-install-recommends"])?;
    install
        .env("DEBIAN_FRONTEND", "noninteractive")
        .args(&options);
    run(install
        .args(["--target-release", &backports, "qemu-utils"])
        .args(packages))
}

/// A version from `apt-cache policy`.
fn policy(package: &str, label: &str) -> Result<Option<String>> {
    let text = read(program("apt-cache", &["policy", package]).env("LC_ALL", "C"))?;
    Ok(field(&text, label)
        .filter(|version| *version != "(none)")
        .map(str::to_owned))
}

fn field<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    text.lines()
        .find_map(|line| Some(line.trim().strip_prefix(prefix)?.trim()))
}
