//! A blocking registry client. Do not use it inside a tokio runtime.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use hive_builder::oci::{Blob, Descriptor, Digest, Image, MANIFEST_TYPES, Manifest};
use hive_inventory::architecture::Architecture;
use hive_system::Program;
use oci_client::client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol};
use oci_client::errors::{OciDistributionError, OciErrorCode};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference};
use serde::Serialize;
use tokio::runtime::Runtime;

use crate::tunnel::Tunnel;
use crate::{Login, Name};

const CATALOG_PAGE: usize = 100;
const CHUNK: u64 = 1 << 20;
const MAX_CONFIG: u64 = 8 << 20;

/// A connection to one registry.
pub struct Registry {
    address: String,
    client: Client,
    auth: RegistryAuth,
    runtime: Runtime,
    /// Where blobs were pushed, so that other repositories mount them instead of uploading again.
    pushed: RefCell<BTreeMap<Digest, Reference>>,
    _tunnel: Option<Tunnel>,
}

/// A tagged image in a registry.
#[derive(Debug, Serialize)]
pub struct Listed {
    /// The full reference.
    pub reference: String,
    /// Digest of the manifest.
    pub digest: Digest,
    /// Compressed size of the layers; `None` for a multi-platform index.
    pub size: Option<u64>,
}

/// An image with the digest by which services pin it.
#[derive(Debug, Clone)]
pub struct Pulled {
    /// The image.
    pub image: Image,
    /// Digest of its multi-platform index, or of its manifest if it has no index.
    pub digest: Digest,
}

impl From<Image> for Pulled {
    fn from(image: Image) -> Self {
        Self {
            digest: image.manifest.digest.clone(),
            image,
        }
    }
}

/// An image without its layers.
#[derive(Debug)]
pub struct Inspected {
    /// Digest of its multi-platform index, or of its manifest if it has no index.
    pub digest: Digest,
    /// Digest of the manifest for the requested architecture.
    pub manifest: Digest,
    /// Its configuration.
    pub config: Vec<u8>,
}

fn is_absent(error: &OciDistributionError) -> bool {
    let codes = [OciErrorCode::ManifestUnknown, OciErrorCode::NameUnknown];
    matches!(error, OciDistributionError::RegistryError { envelope, .. }
        if envelope.errors.iter().any(|error| codes.contains(&error.code)))
}

impl Registry {
    /// Connects through the standard streams of `relay`, trusting only `authority` (PEM).
    pub fn through(relay: Program, address: &str, authority: &str, login: Login) -> Result<Self> {
        let tunnel = Tunnel::open(relay).context("opening a tunnel to the registry")?;
        let config = ClientConfig {
            https_proxy: Some(format!("http://{}", tunnel.address)),
            tls_certs_only: vec![Certificate {
                encoding: CertificateEncoding::Pem,
                data: authority.into(),
            }],
            ..ClientConfig::default()
        };
        Self::new(address, config, Some(login), Some(tunnel))
    }

    /// Connects with the system's CAs and proxy settings. Loopback registries use plain HTTP.
    pub fn remote(address: &str, login: Option<Login>) -> Result<Self> {
        let protocol = match address.split(':').next() {
            Some("localhost" | "127.0.0.1") => ClientProtocol::Http,
            _ => ClientProtocol::Https,
        };
        Self::outside(address, protocol, login, None)
    }

    /// Connects to a mirror of the default registry, without a login.
    pub fn mirror(url: &str) -> Result<Self> {
        let (protocol, address) = match url.trim_end_matches('/').split_once("://") {
            Some(("http", address)) => (ClientProtocol::Http, address),
            Some(("https", address)) => (ClientProtocol::Https, address),
            _ => bail!("the registry mirror is not an HTTP or HTTPS URL"),
        };
        // It may be reachable only from the hosts.
        Self::outside(address, protocol, None, Some(Duration::from_secs(3)))
    }

    fn outside(
        address: &str,
        protocol: ClientProtocol,
        login: Option<Login>,
        connect_timeout: Option<Duration>,
    ) -> Result<Self> {
        let config = ClientConfig {
            protocol,
            connect_timeout,
            read_timeout: Some(Duration::from_secs(120)),
            ..ClientConfig::default()
        };
        Self::new(address, config, login, None)
    }

    fn new(
        address: &str,
        mut config: ClientConfig,
        login: Option<Login>,
        tunnel: Option<Tunnel>,
    ) -> Result<Self> {
        // Fails only if a provider is already installed.
        drop(rustls::crypto::ring::default_provider().install_default());
        config.use_monolithic_push = true;
        config
            .connect_timeout
            .get_or_insert(Duration::from_secs(60));
        Ok(Self {
            address: address.into(),
            client: Client::try_from(config).context("creating the registry client")?,
            auth: login.map_or(RegistryAuth::Anonymous, |login| {
                RegistryAuth::Basic(login.user, login.password)
            }),
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
            pushed: RefCell::default(),
            _tunnel: tunnel,
        })
    }

    /// Host and port, as in image references.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Expands `NAME[:TAG]` to a reference in this registry.
    pub fn name(&self, name: &str) -> Result<Name> {
        Name::parse(&format!("{}/{name}", self.address))
    }

    fn manifest(&self, reference: &Reference) -> Result<Option<Blob>> {
        match self.runtime.block_on(self.client.pull_manifest_raw(
            reference,
            &self.auth,
            &MANIFEST_TYPES,
        )) {
            Ok((bytes, _)) => Ok(Some(Blob::from_bytes(&bytes))),
            Err(error) if is_absent(&error) => Ok(None),
            Err(error) => Err(error).with_context(|| format!("querying {reference}")),
        }
    }

    /// The digest that a name stands for. A tag costs a HEAD request, which registries do not count as a pull.
    pub fn resolve(&self, name: &Name) -> Result<String> {
        if let Some(digest) = name.0.digest() {
            return Ok(digest.to_owned());
        }
        let request = self.client.fetch_manifest_digest(&name.0, &self.auth);
        match self.runtime.block_on(request) {
            Err(error) if is_absent(&error) => bail!("image {} does not exist", name.0),
            result => result.with_context(|| format!("querying {}", name.0)),
        }
    }

    /// The manifest digest of `NAME[:TAG]`, if the registry has it.
    pub fn digest(&self, name: &str) -> Result<Option<String>> {
        Ok(self
            .manifest(&self.name(name)?.0)?
            .map(|blob| blob.digest.to_string()))
    }

    /// Pushes an image as `NAME[:TAG]`; the tag moves last. Returns false if it was up to date.
    ///
    /// # Errors
    /// A blob is damaged, or the registry is unreachable or refuses.
    pub fn push(&self, image: &Image, name: &str) -> Result<bool> {
        let reference = self.name(name)?.0;
        ensure!(
            reference.digest().is_none(),
            "cannot push to a digest; use NAME[:TAG]"
        );
        if self.digest(name)?.as_deref() == Some(image.digest()) {
            let layers = image
                .layers
                .iter()
                .map(|layer| (layer.digest.clone(), reference.clone()));
            self.pushed.borrow_mut().extend(layers);
            return Ok(false);
        }
        let pushed = self.runtime.block_on(async {
            for blob in image.layers.iter().chain([&image.config]) {
                self.push_blob(&reference, blob)
                    .await
                    .with_context(|| format!("uploading {blob}"))?;
                self.pushed
                    .borrow_mut()
                    .insert(blob.digest.clone(), reference.clone());
            }
            let media_type = image.descriptor().media_type.parse()?;
            self.client
                .push_manifest_raw(&reference, image.manifest.bytes()?, media_type)
                .await?;
            anyhow::Ok(true)
        });
        pushed.with_context(|| format!("pushing {reference}"))
    }

    async fn push_blob(&self, reference: &Reference, blob: &Blob) -> Result<()> {
        let digest = blob.digest.as_str();
        if self.client.blob_exists(reference, digest).await? {
            return Ok(());
        }
        let source = self.pushed.borrow().get(&blob.digest).cloned();
        if let Some(source) = source
            && self
                .client
                .mount_blob(reference, &source, digest)
                .await
                .is_ok()
        {
            return Ok(());
        }
        let mut content = blob.open()?;
        let chunks = futures_util::stream::iter(std::iter::from_fn(move || {
            let mut chunk = Vec::new();
            match content.by_ref().take(CHUNK).read_to_end(&mut chunk) {
                Ok(0) => None,
                Ok(_) => Some(Ok(bytes::Bytes::from(chunk))),
                Err(error) => Some(Err(error.into())),
            }
        }));
        self.client
            .push_blob_stream(reference, chunks, digest, Some(blob.size))
            .await?;
        Ok(())
    }

    /// Downloads the linux/amd64 image into `dir`, reusing the blobs already there.
    ///
    /// # Errors
    /// The image does not exist, a digest does not match, or the transfer fails.
    pub fn pull(&self, name: &Name, dir: &Path) -> Result<Pulled> {
        self.pull_for(Architecture::Amd64, name, dir)
    }

    /// [`Self::pull`] for hosts of any architecture. Each blob and manifest becomes a file that is named by its hash, so
    /// repeating the pull of a digest sends no request.
    pub fn pull_for(&self, architecture: Architecture, name: &Name, dir: &Path) -> Result<Pulled> {
        let reference = &name.0;
        let manifest = |reference: &Reference| {
            let hash = reference.digest().and_then(|it| it.strip_prefix("sha256:"));
            if let Some(path) = hash.map(|hash| dir.join(hash)).filter(|it| it.exists()) {
                return Blob::from_file(&path);
            }
            let blob = self.manifest(reference)?;
            let blob = blob.with_context(|| format!("image {reference} does not exist"))?;
            std::fs::write(dir.join(blob.digest.hex()), blob.bytes()?)?;
            Ok(blob)
        };
        let fetch = |entry: &Descriptor| {
            if MANIFEST_TYPES.contains(&entry.media_type.as_str()) {
                return manifest(&reference.clone_with_digest(entry.digest.to_string()));
            }
            let path = dir.join(entry.digest.hex());
            if !path.exists() {
                let partial = path.with_extension("partial");
                let file = tokio::fs::File::from_std(std::fs::File::create(&partial)?);
                self.runtime.block_on(self.client.pull_blob(
                    reference,
                    entry.digest.as_str(),
                    file,
                ))?;
                std::fs::rename(partial, &path)?;
            }
            Ok(Blob::at(path, entry.digest.clone(), entry.size))
        };
        let first = manifest(reference)?;
        Ok(Pulled {
            digest: first.digest.clone(),
            image: Image::resolve(architecture, first, &fetch)
                .with_context(|| format!("pulling {reference}"))?,
        })
    }

    /// Downloads no layer.
    pub fn inspect(&self, architecture: Architecture, name: &Name) -> Result<Inspected> {
        let reference = &name.0;
        let manifest = |reference: &Reference| {
            self.manifest(reference)?
                .with_context(|| format!("image {reference} does not exist"))
        };
        // `resolve` fetches the configuration before the layers.
        let config = RefCell::new(None);
        let fetch = |entry: &Descriptor| {
            if MANIFEST_TYPES.contains(&entry.media_type.as_str()) {
                return manifest(&reference.clone_with_digest(entry.digest.to_string()));
            }
            if config.borrow().is_some() {
                return Ok(Blob::from_bytes(&[]));
            }
            ensure!(entry.size <= MAX_CONFIG, "its configuration exceeds 8 MiB");
            let mut bytes = Vec::new();
            let pull = (self.client).pull_blob(reference, entry.digest.as_str(), &mut bytes);
            self.runtime.block_on(pull)?;
            Ok(Blob::from_bytes(config.borrow_mut().insert(bytes)))
        };
        let first = manifest(reference)?;
        let digest = first.digest.clone();
        let image = Image::resolve(architecture, first, &fetch)
            .with_context(|| format!("inspecting {reference}"))?;
        Ok(Inspected {
            digest,
            manifest: image.manifest.digest,
            config: config.take().unwrap_or_default(),
        })
    }

    /// Lists all tagged images, sorted by reference.
    pub fn list(&self) -> Result<Vec<Listed>> {
        let mut images = Vec::new();
        for repository in self.repositories()? {
            let reference = self.name(&repository)?.0;
            let tags = match self
                .runtime
                .block_on(self.client.list_tags(&reference, &self.auth, None, None))
            {
                // An interrupted first push leaves a repository without tags.
                Err(OciDistributionError::RegistryError { envelope, .. })
                    if envelope
                        .errors
                        .iter()
                        .any(|e| e.code == OciErrorCode::NameUnknown) =>
                {
                    continue;
                }
                response => {
                    response
                        .with_context(|| format!("listing the tags of {repository}"))?
                        .tags
                }
            };
            for tag in tags {
                let reference = self.name(&format!("{repository}:{tag}"))?.0;
                let Some(manifest) = self.manifest(&reference)? else {
                    continue;
                };
                let layers = Manifest::parse(&manifest)?.layers;
                images.push(Listed {
                    reference: reference.whole(),
                    digest: manifest.digest,
                    size: layers
                        .iter()
                        .map(|layer| layer.size)
                        .reduce(u64::saturating_add),
                });
            }
        }
        images.sort_by(|a, b| a.reference.cmp(&b.reference));
        Ok(images)
    }

    fn repositories(&self) -> Result<Vec<String>> {
        let any = self.name("catalog")?.0;
        let mut names: Vec<String> = Vec::new();
        loop {
            let last = names.last().map(String::as_str);
            let page = self.runtime.block_on(self.client.catalog(
                &any,
                &self.auth,
                Some(CATALOG_PAGE),
                last,
            ));
            let page = page
                .with_context(|| format!("listing {}", self.address))?
                .repositories;
            let is_last = page.len() < CATALOG_PAGE;
            names.extend(page);
            if is_last {
                return Ok(names);
            }
        }
    }

    /// Lists the manifests, as `NAME@DIGEST`, that must stay for `references` to remain pullable.
    /// References to other registries and to missing images are ignored.
    pub fn reachable(&self, references: &[String]) -> Result<Vec<String>> {
        let prefix = format!("{}/", self.address);
        let own = references
            .iter()
            .filter(|reference| reference.starts_with(&prefix));
        let mut queue = own
            .map(|reference| Ok(Name::parse(reference)?.0))
            .collect::<Result<Vec<_>>>()?;
        let mut found = Vec::new();
        while let Some(reference) = queue.pop() {
            if let Some(manifest) = self.manifest(&reference)? {
                found.push(format!("{}@{}", reference.repository(), manifest.digest));
                let children = Manifest::parse(&manifest)?.manifests.into_iter();
                queue.extend(
                    children.map(|child| reference.clone_with_digest(child.digest.to_string())),
                );
            }
        }
        Ok(found)
    }
}
