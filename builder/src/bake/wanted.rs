//! The package sets that a stage's image is made of: what is asked for, before anything is resolved.

use std::path::Path;

use anyhow::{Context, Result, bail};
use hive_inventory::architecture::Architecture;
use hive_inventory::image::{DrbdModule, ImageSettings};

use super::BakeRequest;
use super::local_debs::{self, LocalDebs};
use super::packages::{TOOLS, set};
use crate::cache::sha256_file;
use crate::lock::resolve::Request;
use crate::lock::{ARM64, BACKPORTS_KERNEL, LOCAL, Lock, LockedSet};
use crate::{recipe, tools};

/// What builds kernel modules, beside their source and the kernel's headers.
const MODULE_BUILDERS: [&str; 5] = ["dkms", "gcc", "make", "binutils", "kmod"];

/// The image of the HTTPS proxy. Debian 13 has Caddy 2.6, and Debian 12 has no backport of it.
pub(super) const HTTPS_PROXY: &str = "hive-proxy";

/// A set, and how it is resolved.
#[derive(Debug)]
pub(super) struct Wanted {
    /// As the lock will record it.
    pub set: LockedSet,
    /// What apt is asked.
    pub request: Request,
    /// Whose archives.
    pub image: ImageSettings,
    /// Package files that apt may take beside the archives, relative to the site.
    pub debs: Vec<String>,
    /// Packages that come from Debian's backports whenever they are not kept at their locked version.
    pub backports: &'static [&'static str],
    /// The set whose [`Lock::last_update`] a full update of this one moves.
    pub dated_as: Option<String>,
}

impl Wanted {
    /// Takes the kernel's packages from the backports if the stage asks for that.
    fn follow_kernel_suite(&mut self) {
        if self.image.backports_kernel {
            self.set.request.push(BACKPORTS_KERNEL.into());
            self.backports = &["linux-*"];
        }
    }

    /// Whether a lock has this set as it is asked for, with local packages as they are now.
    pub fn stands_in(&self, lock: &Lock, site: &Path) -> bool {
        lock.request(&self.set.name) == Some(&self.set) && self.local_debs_match(lock, site)
    }

    /// The optional packages that the recipe gained since the set was locked. `None` if the lock
    /// is current or differs in any other way.
    pub fn additions(&self, lock: &Lock, site: &Path) -> Option<Vec<String>> {
        let locked = lock.request(&self.set.name)?;
        let optional = recipe::optional_packages(&self.image);
        let (added, rest): (Vec<_>, Vec<_>) = self
            .set
            .request
            .iter()
            .cloned()
            .partition(|name| optional.contains(name) && !locked.request.contains(name));
        let sorted = |names: &[String]| {
            names
                .iter()
                .cloned()
                .collect::<std::collections::BTreeSet<_>>()
        };
        let compatible = sorted(&rest) == sorted(&locked.request) && locked.suite == self.set.suite;
        (compatible && !added.is_empty() && self.local_debs_match(lock, site)).then_some(added)
    }

    fn local_debs_match(&self, lock: &Lock, site: &Path) -> bool {
        let mut local = lock
            .set(&self.set.name)
            .into_iter()
            .filter(|p| p.archive == LOCAL);
        // One that came in as a dependency is not in the request.
        local.all(|p| {
            self.debs.contains(&p.path)
                && deb_hash(site, &p.path).is_ok_and(|hash| hash == p.sha256)
        })
    }
}

/// The sets whose request does not depend on what others resolve to.
pub(super) fn sets(request: &BakeRequest) -> Result<Vec<Wanted>> {
    let image = &request.image;
    let local = LocalDebs::of(request)?;
    let named_linbit = image.archives.iter().any(|a| a.name == "linbit");
    if request.drbd.module == DrbdModule::Linbit && !named_linbit {
        bail!(
            "`drbd.module: linbit` needs LINBIT's archive: name it `linbit` under `archives:` in the stage's `image:`, with its address, suite, component and key"
        );
    }
    let tools = tool_set(image, TOOLS, recipe::tool_packages());
    let host_debs: Vec<String> = image.debs.iter().chain(&local.host).cloned().collect();
    let mut host = of_stage(request, "host", recipe::packages(image), &host_debs)?;
    host.request.essential = true;
    let mut kernel = of_stage(
        request,
        "kernel",
        recipe::kernel_packages(image.kernel, image.architecture),
        &local.modules,
    )?;
    // The image itself and modules built for it; what they depend on would make an initramfs.
    kernel.request.only = [
        "linux-image-",
        "linux-base-",
        "linux-binary-",
        "linux-modules-",
    ]
    .map(str::to_owned)
    .into();
    kernel.follow_kernel_suite();
    for deb in &local.modules {
        kernel.request.only.push(package_name(&request.site, deb)?);
    }
    let mut boot = of_stage(request, "boot", recipe::boot_packages(), &[])?;
    boot.request.only = recipe::boot_packages();
    host.dated_as = Some(host.set.name.clone());
    kernel.dated_as.clone_from(&host.dated_as);
    Ok(vec![tools, host, kernel, boot])
}

/// The tools for install media. A lock without them is still good for other bakes.
pub(super) fn installer(request: &BakeRequest) -> Wanted {
    tool_set(
        &request.image,
        super::packages::INSTALLER,
        recipe::installer_packages(),
    )
}

/// The tools for Secure Boot.
pub(super) fn signing(request: &BakeRequest) -> Wanted {
    tool_set(
        &request.image,
        super::packages::SIGNING,
        recipe::signing_packages(),
    )
}

fn tool_set(image: &ImageSettings, name: &str, names: Vec<String>) -> Wanted {
    Wanted {
        set: LockedSet {
            name: super::packages::shared(name, image.architecture),
            suite: tools::SUITE.into(),
            request: names.clone(),
        },
        request: Request {
            names,
            essential: false,
            only: Vec::new(),
        },
        image: ImageSettings {
            suite: tools::SUITE.into(),
            mirror: image.mirror.clone(),
            security_mirror: image.security_mirror.clone(),
            keyring: image.keyring.clone(),
            architecture: image.architecture,
            ..ImageSettings::default()
        },
        debs: Vec::new(),
        backports: &[],
        dated_as: None,
    }
}

/// The set that builds the stage's modules, once the lock knows the kernel; `None` where nothing is built.
pub(super) fn modules(request: &BakeRequest, lock: &Lock) -> Result<Option<Wanted>> {
    let local = LocalDebs::of(request)?;
    if !builds_modules(request, &local) {
        return Ok(None);
    }
    let kernel = lock.set(&set(&request.stage, "kernel"));
    let releases = kernel
        .iter()
        .filter_map(|p| p.name.strip_prefix("linux-image-"));
    // `linux-image-amd64` names no release.
    let Some(release) = releases
        .into_iter()
        .find(|r| r.starts_with(|c: char| c.is_ascii_digit()))
    else {
        return Ok(None);
    };
    let mut names: Vec<String> = MODULE_BUILDERS.map(str::to_owned).to_vec();
    names.push(format!("linux-headers-{release}"));
    if request.drbd.module == DrbdModule::Linbit {
        names.push("drbd-dkms".into());
    }
    let mut modules = of_stage(request, "modules", names, &local.source)?;
    modules.request.essential = true;
    modules.follow_kernel_suite();
    Ok(Some(modules))
}

/// The set of a container image.
pub(super) fn container(request: &BakeRequest, spec: &crate::oci::ImageSpec) -> Result<Wanted> {
    let (suite, mut names) = (spec.suite.as_deref(), spec.packages.clone());
    // A request that was read from the lock has it.
    names.retain(|name| name != ARM64);
    // Package scripts run before alternatives exist, with `awk` linked to mawk.
    names.push("mawk".into());
    names.sort();
    names.dedup();
    let mut wanted = of_stage(request, "", names, &[])?;
    wanted.set.name = crate::oci::set_name(&request.stage, &spec.name);
    wanted.request.essential = true;
    wanted.dated_as = Some(wanted.set.name.clone());
    if let Some(suite) = suite.filter(|suite| *suite != request.image.suite) {
        (wanted.set.suite, wanted.image.suite) = (suite.into(), suite.into());
    }
    // The request stays the same, so that a lock with the release's own Caddy remains valid.
    if spec.name == HTTPS_PROXY && wanted.set.suite == "trixie" {
        wanted.backports = &["caddy"];
    }
    Ok(wanted)
}

/// The lock's set for building modules where nothing is built any more. It must go: a package file
/// in it may no longer be there.
pub(super) fn outlived(request: &BakeRequest, lock: &Lock) -> Result<Option<String>> {
    let name = set(&request.stage, "modules");
    let built = builds_modules(request, &LocalDebs::of(request)?);
    Ok((!built && lock.request(&name).is_some()).then_some(name))
}

/// Whether the stage's modules are built at bake time.
pub(super) fn builds_modules(request: &BakeRequest, local: &LocalDebs) -> bool {
    request.drbd.module == DrbdModule::Linbit || !local.source.is_empty()
}

/// A set of the stage: packages by name, and package files of the site that have to come along.
fn of_stage(
    request: &BakeRequest,
    part: &str,
    names: Vec<String>,
    debs: &[String],
) -> Result<Wanted> {
    let mut recorded = names.clone();
    recorded.extend((request.image.architecture == Architecture::Arm64).then(|| ARM64.into()));
    let mut asked = names;
    for deb in debs {
        // A local package counts by its content: another file under the same name is another request.
        recorded.push(format!("{deb} sha256:{}", deb_hash(&request.site, deb)?));
        let control = local_debs::open(&request.site, deb)?.control;
        let expected = request.image.architecture.name();
        if let Some(found) = control
            .field("Architecture")
            .filter(|found| !["all", expected].contains(found))
        {
            bail!(
                "the package file `{deb}` is for {found}, but stage {} is {expected}; list a build for {expected} in that stage",
                request.stage
            );
        }
        asked.push(control.package().to_owned());
    }
    Ok(Wanted {
        set: LockedSet {
            name: set(&request.stage, part),
            suite: request.image.suite.clone(),
            request: recorded,
        },
        request: Request {
            names: asked,
            essential: false,
            only: Vec::new(),
        },
        image: request.image.clone(),
        debs: request
            .image
            .debs
            .iter()
            .chain(&request.drbd.debs)
            .cloned()
            .collect(),
        backports: &[],
        dated_as: None,
    })
}

fn deb_hash(site: &Path, deb: &str) -> Result<String> {
    let path = site.join(deb);
    let (hash, _) = sha256_file(&path).with_context(|| {
        format!(
            "the package file `{deb}` named in the inventory can't be read ({})",
            path.display()
        )
    })?;
    Ok(hash)
}

fn package_name(site: &Path, deb: &str) -> Result<String> {
    Ok(local_debs::open(site, deb)?.control.package().to_owned())
}
