//! Bringing `hive.lock` in step with what a stage asks for.

use anyhow::{Context, Result, bail};
use hive_inventory::image::ImageSettings;

use super::BakeRequest;
use super::wanted::{self, Wanted};
use crate::cache::Cache;
use crate::lock::archive::{SECURITY, archives};
use crate::lock::resolve::{Resolver, kept};
use crate::lock::{BACKPORTS_KERNEL, Change, LOCK_VERSION, Lock, LockedPackage, databases};
use crate::progress::Progress;

/// The name of this step.
pub const STEP: &str = "lock";

/// What is said when nobody names the archive of security updates.
const NO_UPDATES: &str = "packages come without Debian's security updates, since no archive of them is known: give its address as `security_mirror:` below `image:` in inventory/hive.yml";

/// Sets whose lock is missing or was made for another request.
///
/// # Errors
/// The lock or a local package can't be read.
pub fn stale(request: &BakeRequest) -> Result<Vec<String>> {
    let lock = Lock::load(&request.site)?.unwrap_or_default();
    let mut sets = wanted::sets(request)?;
    sets.extend(wanted::modules(request, &lock)?);
    let stale = sets
        .into_iter()
        .filter(|w| !w.stands_in(&lock, &request.site));
    Ok(stale
        .map(|w| w.set.name)
        .chain(wanted::outlived(request, &lock)?)
        .collect())
}

/// The lock for a bake: as it stands, or brought up to what the inventory asks for.
///
/// # Errors
/// It has to change and may not, or resolving fails.
pub fn lock_for(request: &BakeRequest, cache: &Cache, progress: &dyn Progress) -> Result<Lock> {
    let stale = stale(request)?;
    if stale.is_empty() {
        return Lock::load(&request.site)?.context("the lock vanished while it was read");
    }
    if request.locked || request.offline {
        let lock = Lock::load(&request.site)?.unwrap_or_default();
        let sets = wanted::sets(request)?;
        let additions: Vec<_> = sets
            .iter()
            .filter_map(|set| set.additions(&lock, &request.site))
            .collect();
        if additions.len() == stale.len() {
            progress.warn(&left_out(
                &additions.concat(),
                "run `hive lock` to add them",
            ));
            return Ok(lock);
        }
        bail!(
            "hive.lock does not match the inventory ({} needs other packages), and --{} forbids \
             changing it; run `hive lock` and commit the result",
            stale.join(", "),
            if request.locked { "locked" } else { "offline" }
        );
    }
    progress.begin(STEP, &stale.join(", "));
    let (lock, changes) = relock(request, cache, None, progress)?;
    // Archives keep few old versions.
    let moved = changes
        .iter()
        .filter(|c| c.from.is_some() && c.to.is_some());
    for change in moved {
        progress.warn(&format!("hive.lock: {change}"));
    }
    progress.end(STEP);
    Ok(lock)
}

/// Resolves what the lock lacks, writes it, and tells what changed.
///
/// `update`: `None` moves only what the inventory changed; an empty list moves every package of the
/// stage; names move these packages.
///
/// # Errors
/// An archive can't be reached or trusted, a package does not exist, or the site can't be written.
pub fn relock(
    request: &BakeRequest,
    cache: &Cache,
    update: Option<&[String]>,
    progress: &dyn Progress,
) -> Result<(Lock, Vec<Change>)> {
    resolve(request, cache, update, false, progress)
}

/// The lock with the tools for install media, which are added if they are missing.
pub fn lock_for_media(
    request: &BakeRequest,
    cache: &Cache,
    progress: &dyn Progress,
) -> Result<Lock> {
    let lock = Lock::load(&request.site)?.unwrap_or_default();
    if wanted::installer(request).stands_in(&lock, &request.site) {
        return Ok(lock);
    }
    if request.locked || request.offline {
        bail!(
            "hive.lock lacks the tools for install media; bake the media once without --locked and --offline, and commit hive.lock"
        );
    }
    progress.begin(STEP, super::packages::INSTALLER);
    let (lock, _) = resolve(request, cache, None, true, progress)?;
    progress.end(STEP);
    Ok(lock)
}

/// The lock with the tools for Secure Boot, which are added if they are missing.
pub fn lock_for_signing(
    request: &BakeRequest,
    cache: &Cache,
    progress: &dyn Progress,
) -> Result<Lock> {
    let _guard = Lock::turn(&request.site)?;
    let before =
        Lock::load(&request.site)?.context("the site has no hive.lock; run `hive lock`")?;
    let wanted = wanted::signing(request);
    if wanted.stands_in(&before, &request.site) {
        return Ok(before);
    }
    if request.locked || request.offline {
        bail!("hive.lock lacks the tools for Secure Boot; run `hive lock` and commit the result");
    }
    progress.begin(STEP, super::packages::SIGNING);
    let mut relock = Relock::new(request, cache, None, progress, before);
    relock.bring_up(wanted)?;
    relock.lock.save(&request.site)?;
    progress.end(STEP);
    Ok(relock.lock)
}

fn resolve(
    request: &BakeRequest,
    cache: &Cache,
    update: Option<&[String]>,
    media: bool,
    progress: &dyn Progress,
) -> Result<(Lock, Vec<Change>)> {
    let _turn = Lock::turn(&request.site)?;
    let before = Lock::load(&request.site)?.unwrap_or_default();
    let mut relock = Relock::new(request, cache, update, progress, before);
    relock.lock.version = LOCK_VERSION;
    for wanted in wanted::sets(request)? {
        match wanted.additions(&relock.before, &request.site) {
            Some(added) if update.is_none() => relock.extend(wanted, &added),
            _ => relock.bring_up(wanted)?,
        }
    }
    if media
        || relock
            .before
            .request(&request.shared(super::packages::INSTALLER))
            .is_some()
    {
        relock.bring_up(wanted::installer(request))?;
    } else if request.image.kernel == hive_inventory::image::KernelFlavour::Generic
        && let Err(error) = relock.bring_up(wanted::installer(request))
    {
        // Physical machines are likely to need install media, but their image does not.
        progress.warn(&format!("cannot lock the tools for install media: {error}"));
    }
    if relock
        .before
        .request(&request.shared(super::packages::SIGNING))
        .is_some()
    {
        relock.bring_up(wanted::signing(request))?;
    }
    if let Some(modules) = wanted::modules(request, &relock.lock)? {
        relock.bring_up(modules)?;
    }
    if let Some(name) = wanted::outlived(request, &relock.lock)? {
        relock.lock.retain_sets(|set| set != name);
    }
    let Relock { lock, before, .. } = relock;
    let changes = lock.changes_since(&before);
    if lock != before {
        lock.save(&request.site)?;
    }
    Ok((lock, changes))
}

/// Locks the package sets of container images and leaves all other sets alone. `update` is as for [`relock`]. The
/// images named in `database_upgrades` may replace the major version of a database.
pub fn container_images(
    request: &BakeRequest,
    specs: &[crate::oci::ImageSpec],
    cache: &Cache,
    update: Option<&[String]>,
    database_upgrades: &[String],
    progress: &dyn Progress,
) -> Result<Lock> {
    let _guard = Lock::turn(&request.site)?;
    let before = Lock::load(&request.site)?.unwrap_or_default();
    let mut relock = Relock::new(request, cache, update, progress, before);
    for spec in specs {
        let wanted = wanted::container(request, spec)?;
        if (request.locked || request.offline) && !wanted.stands_in(&relock.before, &request.site) {
            bail!(
                "hive.lock lacks the packages of image {}; run `hive lock` and commit the result",
                spec.name
            );
        }
        let (set, name) = (wanted.set.clone(), &spec.name);
        let old = relock.before.request(&set.name).map(|it| it.suite.clone());
        let old_suite = old.filter(|suite| *suite != set.suite && name != wanted::HTTPS_PROXY);
        let keep = old_suite.map(|suite| format!("add `suite: {suite}` to its `image`"));
        relock.bring_up(wanted).with_context(|| match &keep {
            Some(keep) => format!(
                "locking the packages of image {name} in {}; to keep its suite, {keep}",
                set.suite
            ),
            None => format!("locking the packages of image {name}"),
        })?;
        let (old, new) = (relock.before.set(&set.name), relock.lock.set(&set.name));
        if let Some(databases::Replaced { server, from, to }) = databases::replaced(&old, &new)
            && !database_upgrades.contains(name)
        {
            let keep = keep.as_deref().unwrap_or(
                "undo the change of its `packages` or `suite`, or of the site's `archives`",
            );
            bail!(
                "image {name} would move from {server} {from} to {to}, which may refuse or convert its data, so the images in hive.lock were not changed. \
                 To keep {from}, {keep}. To move, dump the data, then run `hive lock -s {} --allow-database-upgrade {name}`; \
                 see docs/guide/build/container-images.md",
                request.stage
            );
        }
    }
    if relock.lock != relock.before {
        relock.lock.version = LOCK_VERSION;
        relock.lock.save(&request.site)?;
    }
    Ok(relock.lock)
}

fn backports_suite(image: &ImageSettings) -> String {
    format!("{}-backports", image.suite)
}

fn left_out(packages: &[String], next: &str) -> String {
    format!(
        "hive.lock predates the packages {}, so features that need them are unavailable; {next}",
        packages.join(", ")
    )
}

pub(super) struct Relock<'a> {
    request: &'a BakeRequest,
    cache: &'a Cache,
    update: Option<&'a [String]>,
    progress: &'a dyn Progress,
    before: Lock,
    pub lock: Lock,
    resolvers: Vec<(String, Resolver)>,
}

impl<'a> Relock<'a> {
    pub fn new(
        request: &'a BakeRequest,
        cache: &'a Cache,
        update: Option<&'a [String]>,
        progress: &'a dyn Progress,
        before: Lock,
    ) -> Self {
        Self {
            request,
            cache,
            update,
            progress,
            lock: before.clone(),
            before,
            resolvers: Vec::new(),
        }
    }

    /// Adds packages that the recipe gained, unless that fails or would move a pinned version.
    /// Upgrading hive must not upgrade a site's packages.
    fn extend(&mut self, wanted: Wanted, added: &[String]) {
        let (previous, set) = (self.lock.clone(), wanted.set.name.clone());
        let reason = match self.bring_up(wanted) {
            Ok(()) => {
                let now = self.lock.set(&set);
                let mut pinned = previous.set(&set).into_iter();
                let Some(moved) = pinned.find(|old| now.iter().all(|new| new.sha256 != old.sha256))
                else {
                    return;
                };
                format!("adding them would replace {} {}", moved.name, moved.version)
            }
            Err(error) => format!("adding them failed ({error})"),
        };
        self.lock = previous;
        self.progress.warn(&left_out(
            added,
            &format!("{reason}; run `hive lock --update`"),
        ));
    }

    pub fn bring_up(&mut self, wanted: Wanted) -> Result<()> {
        if self.update.is_none() && wanted.stands_in(&self.before, &self.request.site) {
            return Ok(());
        }
        let needs_backports = wanted.set.has(BACKPORTS_KERNEL);
        let had_backports = self
            .before
            .request(&wanted.set.name)
            .is_some_and(|set| set.has(BACKPORTS_KERNEL));
        let keep: Vec<LockedPackage> = kept(&self.before, &wanted.set.name, self.update)
            .into_iter()
            .filter(|_| needs_backports == had_backports)
            .cloned()
            .collect();
        let (mut backports, mut warning) = (wanted.backports, None);
        if !backports.is_empty()
            && let Err(error) = self.resolver_with(&wanted.image, &wanted.debs, true)
        {
            // A mirror that is merely unreachable must not move the packages back.
            if needs_backports || !crate::lock::apt::lacks_backports(&error) {
                return Err(error);
            }
            warning = Some(format!(
                "the mirror has no suite {}, so {} gets an older {}; add that suite to the mirror, and run `hive lock --update {2}`",
                backports_suite(&wanted.image),
                wanted.set.name,
                backports.join(" ")
            ));
            backports = &[];
        }
        let resolver = self.resolver_with(&wanted.image, &wanted.debs, !backports.is_empty())?;
        let packages = resolver.resolve(&wanted.request, &keep, backports)?;
        let releases = resolver.releases()?;
        if self.keeps_caddy(&wanted, &packages)? {
            return Ok(());
        }
        warning.iter().for_each(|text| self.progress.warn(text));
        self.lock.keep_last_updates();
        let (name, old) = (&wanted.set.name, self.before.set(&wanted.set.name));
        let is_same_suite = self
            .before
            .request(name)
            .is_some_and(|it| it.suite == wanted.set.suite);
        if let Some(dated) = &wanted.dated_as
            && (self.update.is_some_and(<[_]>::is_empty) || dated == name && !is_same_suite)
        {
            let is_known = |new: &LockedPackage| old.iter().any(|it| it.sha256 == new.sha256);
            let has_changed = old.len() != packages.len() || !packages.iter().all(is_known);
            self.lock.record_update(dated, &releases, has_changed);
        }
        for release in releases {
            self.lock
                .archives
                .retain(|a| (&a.name, &a.suite) != (&release.name, &release.suite));
            self.lock.archives.push(release);
        }
        self.lock.replace_set(wanted.set, packages);
        Ok(())
    }

    /// Whether the proxy's set stays as it is because `new` would take it back to Caddy 2.6, as when Debian closes the
    /// backports. An error would hold up the security updates of all other images.
    fn keeps_caddy(&self, wanted: &Wanted, new: &[LockedPackage]) -> Result<bool> {
        let name = &wanted.set.name;
        let is_caddy = |package: &&LockedPackage| package.name == "caddy";
        let is_old = |package: &&LockedPackage| package.version.starts_with("2.6.");
        let locked = self.before.set(name).into_iter().find(is_caddy);
        let Some((locked, offered)) = (locked.filter(|it| !is_old(it)))
            .zip(new.iter().find(is_caddy).filter(is_old))
            .filter(|_| *name == crate::oci::set_name(&self.request.stage, wanted::HTTPS_PROXY))
        else {
            return Ok(false);
        };
        let cause = format!(
            "{name} has Caddy {}, but the mirror offers only {} for {}",
            locked.version, offered.version, wanted.set.suite
        );
        let advice = "use `suite: trixie` and a mirror that has trixie-backports";
        if !wanted.stands_in(&self.before, &self.request.site) {
            bail!("{cause}; {advice}");
        }
        self.progress
            .warn(&format!("{cause}, so the proxy gets no updates; {advice}"));
        Ok(true)
    }

    /// The private apt root for these archives, updated once.
    pub fn resolver(&mut self, image: &ImageSettings, debs: &[String]) -> Result<&Resolver> {
        self.resolver_with(image, debs, false)
    }

    fn resolver_with(
        &mut self,
        image: &ImageSettings,
        debs: &[String],
        backports: bool,
    ) -> Result<&Resolver> {
        let mut archives = archives(&self.request.site, image)?;
        // Backports are in the pool of Debian's own archive, which comes first.
        if let Some(debian) = archives.first_mut().filter(|_| backports) {
            debian.suites.push(backports_suite(image));
        }
        let snapshots = crate::lock::archive::snapshots(image);
        let key = format!("{archives:?} {snapshots:?} {debs:?} {}", image.architecture);
        let at = match self.resolvers.iter().position(|(k, _)| *k == key) {
            Some(at) => at,
            None => {
                if self.resolvers.is_empty() && archives.iter().all(|a| a.name != SECURITY) {
                    self.progress.warn(NO_UPDATES);
                }
                let resolver = Resolver::update(
                    image.architecture,
                    self.cache,
                    &archives,
                    &snapshots,
                    &self.request.site,
                    debs,
                )?;
                self.resolvers.push((key, resolver));
                self.resolvers.len() - 1
            }
        };
        Ok(&self.resolvers[at].1)
    }
}
