//! Downloads an outside image once, and passes it to the other hosts through the site registry.
//!
//! Services keep the image's own name and digest, which a host learns only from a pull of that name. So a host first gets
//! the layers from the site registry, and the original manifests in containerd's content store. Docker's pull then sends
//! only HEAD requests, which registries do not count. After any failure here, that pull downloads what is missing.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bollard::query_parameters::RemoveImageOptions;
use futures_util::future::join_all;
use hive_access::release::repository;
use hive_deploy::images::{self, Pull, registry_of};
use hive_deploy::logins::Logins;
use hive_registry::Name;
use hive_runner::copy::Settings;

use super::connected::Connected;
use super::pulls::Engines;
use crate::error::Result;
use crate::output;
use crate::site::phase_context::Context;
use crate::site::{credentials, outside};
use crate::workloads::images::{blocking, push, registry, sources};

/// In the site registry. The script on the repository host has the same name.
const REPOSITORY: &str = "hive-transfer";
const CONTENT: &str = "sudo -n ctr -n moby content";
const SOURCE: &str = "containerd.io/distribution.source";
/// Keeps containerd from collecting a manifest before Docker has used it.
const KEEP: &str = "containerd.io/gc.root";

/// Manifests in Base64, by digest.
type Manifests = BTreeMap<String, String>;

/// What a transfer has left on a host.
pub(super) struct Leftover {
    host: String,
    tag: String,
    digests: Vec<String>,
}

/// The transfers of one deployment.
pub(super) struct Transfer<'a> {
    context: &'a Context<'a>,
    connected: &'a Connected<'a>,
    /// The host that downloads. For a test copy this machine does, since its cache outlives the hosts.
    source: Option<String>,
    images: BTreeSet<String>,
    /// The address of the site registry.
    address: String,
    logins: Logins,
}

impl<'a> Transfer<'a> {
    /// `None` if every host has to pull for itself, or can do so without loss.
    pub fn new(
        context: &'a Context<'a>,
        connected: &'a Connected<'a>,
        images: &BTreeSet<String>,
    ) -> Result<Option<Self>> {
        let (stage, address) = (context.stage, registry::address(context)?);
        let mut images = images.clone();
        images.retain(|image| registry_of(image) != address);
        let (engines, copy) = (
            connected.service_engines(),
            Settings::of(&context.folder.root)?,
        );
        let is_useful = copy.as_ref().map_or(engines.len() > 1, |copy| copy.online);
        if images.is_empty() || stage.shared_repository.is_some() || !is_useful {
            return Ok(None);
        }
        let nearest = stage.repository().map(|host| host.short_name());
        let source = engines
            .into_keys()
            .min_by_key(|host| Some(host.as_str()) != nearest);
        let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
        Ok(Some(Self {
            context,
            connected,
            source: source.filter(|_| copy.is_none()),
            images,
            logins: credentials::of(context, &evaluation, &address)?,
            address,
        }))
    }

    pub fn is_source(&self, host: &str) -> bool {
        self.source.as_deref() == Some(host)
    }

    /// Prepares the `targets` for their pulls. `pulled` has those of the source.
    pub async fn send(&self, pulled: &[Pull], targets: &Engines) -> Vec<Leftover> {
        let (mut leftovers, mut is_ready) = (Vec::new(), None);
        let mut unreachable = BTreeSet::new();
        for image in &self.images {
            let digest = match &self.source {
                Some(_) => pulled
                    .iter()
                    .find(|it| it.image == *image)
                    .and_then(|it| it.digest.clone()),
                None if unreachable.contains(&registry_of(image)) => None,
                None => {
                    let resolve = || {
                        sources::request(self.context, image, |registry, name| {
                            registry.resolve(name)
                        })
                    };
                    let digest = blocking(resolve);
                    if digest.as_ref().is_err_and(sources::is_unreachable) {
                        unreachable.insert(registry_of(image));
                    }
                    digest.ok()
                }
            };
            // The pulls report why the source has no image.
            let Some(digest) = digest else { continue };
            let pinned = format!("{}@{digest}", repository(image));
            let mut lacking = Engines::new();
            for (host, docker) in targets {
                if docker.inspect_image(&pinned).await.is_err() {
                    lacking.insert(host.clone(), docker.clone());
                }
            }
            // That fails if the repository host is down, or has the image of 0.5.0.
            if lacking.is_empty() || !*is_ready.get_or_insert_with(|| self.clear().is_ok()) {
                continue;
            }
            if let Err(error) = self
                .send_one(&pinned, &digest, &lacking, &mut leftovers)
                .await
            {
                let cause = error.last_cause();
                output::warn(&format!(
                    "each host pulls {image} itself, because passing it on failed: {cause}"
                ));
            }
        }
        leftovers
    }

    async fn send_one(
        &self,
        pinned: &str,
        digest: &str,
        targets: &Engines,
        leftovers: &mut Vec<Leftover>,
    ) -> Result<()> {
        let name = format!("{REPOSITORY}:{}", digest.replace(':', "-"));
        let tag = format!("{}/{name}", self.address);
        let leftover = |host: &String, digests| Leftover {
            host: host.clone(),
            tag: tag.clone(),
            digests,
        };
        let manifests = match &self.source {
            Some(host) => {
                leftovers.push(leftover(host, Vec::new()));
                push(&self.connected.engines[host], pinned, &tag, &self.logins).await?;
                self.manifests_on(host, digest).await?
            }
            None => blocking(|| self.push_from_cache(pinned, &name))?,
        };
        // Docker uses a stored manifest without a request only if it is known to come from that repository.
        let original = Name::parse(pinned)?;
        let origin = format!("{SOURCE}.{}={}", original.registry(), original.repository());
        let (mut script, origin) = (String::from("set -e"), shlex::try_quote(&origin)?);
        for (digest, content) in &manifests {
            let (digest, content) = (shlex::try_quote(digest)?, shlex::try_quote(content)?);
            script += &format!(
                "\n{CONTENT} get {digest} >/dev/null 2>&1 || echo {content} | base64 -d | {CONTENT} ingest --expected-digest {digest} {digest}\
                 \n{CONTENT} label {digest} {KEEP}=hive {origin}"
            );
        }
        let digests = || manifests.keys().cloned().collect();
        leftovers.extend(targets.keys().map(|host| leftover(host, digests())));
        let stored = join_all(targets.keys().map(|host| self.connected.run(host, &script))).await;
        images::pull(targets, &[tag.clone()].into(), &self.logins, &|_| ()).await;
        Ok(stored.into_iter().try_for_each(|result| result.map(drop))?)
    }

    /// The index and those of its manifests that the host has.
    async fn manifests_on(&self, host: &str, digest: &str) -> Result<Manifests> {
        let digest = shlex::try_quote(digest)?;
        let script = format!(
            "set -e; index=$({CONTENT} get {digest})
             for digest in $({CONTENT} ls -q); do case {digest}$index in *$digest*)
                 echo $digest $({CONTENT} get $digest | base64 -w0)
             esac; done"
        );
        let output = self.connected.run(host, &script).await?;
        let lines = output.lines().filter_map(|line| line.split_once(' '));
        Ok(lines
            .map(|(digest, content)| (digest.into(), content.into()))
            .collect())
    }

    fn push_from_cache(&self, pinned: &str, name: &str) -> Result<Manifests> {
        let (pulled, directory) = sources::cached(self.context, pinned)?;
        registry::connect(self.context)?.push(&pulled.image, name)?;
        let manifests = [&pulled.digest, &pulled.image.manifest.digest].map(|digest| {
            let content = std::fs::read(directory.join(digest.hex()));
            Ok((
                digest.to_string(),
                STANDARD.encode(content.context("reading a cached manifest")?),
            ))
        });
        manifests.into_iter().collect()
    }

    /// The copies would otherwise fill the site registry and its backups. The next transfer removes what is left there.
    pub async fn clean_up(&self, leftovers: Vec<Leftover>) {
        let removals = leftovers
            .iter()
            .map(async |Leftover { host, tag, digests }| {
                let options = None::<RemoveImageOptions>;
                drop(
                    self.connected.engines[host]
                        .remove_image(tag, options, None)
                        .await,
                );
                let digests = digests.iter().filter_map(|it| shlex::try_quote(it).ok());
                let script =
                    String::from_iter(digests.map(|it| format!("{CONTENT} label {it} {KEEP}=\n")));
                if !script.is_empty() {
                    drop(self.connected.run(host, &script).await);
                }
            });
        join_all(removals).await;
        if !leftovers.is_empty() {
            drop(self.clear());
        }
    }

    fn clear(&self) -> Result<String> {
        registry::manage(self.context, "clear-transfer", String::new())
    }
}
