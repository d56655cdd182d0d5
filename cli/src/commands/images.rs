//! `hive images`: the site registry, and images for install media.

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use hive_builder::cache::{Cache, Scratch};
use hive_builder::oci::archive::{Contents, Entry};
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::image_updates;
use hive_operations::workflow::phases::Context;
use hive_operations::workloads::images::sources::Sources;
use hive_operations::workloads::images::{self, garbage, registry};
use hive_registry::{Name, archives, preload};

use crate::error::{Result, Usage};
use crate::{context_folder, output};

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Images {
    #[command(subcommand)]
    pub action: Action,
}

#[derive(Debug, clap::Subcommand)]
pub enum Action {
    /// List the images in the site registry
    #[command(visible_alias = "list")]
    Ls {
        /// Print the list as JSON
        #[arg(long)]
        json: bool,
    },
    /// Copy images to the site registry and print their references; needs no local Docker
    Push {
        /// OCI layout, `docker save` archive, or reference to an image in a registry
        source: String,
        /// Name in the site registry [default: the source's name without its registry]
        #[arg(value_name = "NAME[:TAG]")]
        name: Option<String>,
    },
    /// Delete untagged images that no service uses or can roll back to
    Gc,
    /// Add the stage's images to install media written from now on
    Preload {
        /// Stop adding images to install media
        #[arg(long, conflicts_with_all = ["image", "images_from"])]
        remove: bool,
        #[command(flatten)]
        sources: Sources,
    },
}

impl Images {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// An image cannot be read, or a registry is unreachable.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = images::context(global, &folder, folder.stage(global)?)?;
        match self.action {
            Action::Ls { json } => list(&context, json),
            Action::Push { source, name } => push(&context, &source, name.as_deref()),
            Action::Gc => collect_garbage(&context),
            Action::Preload { remove, sources } => preload(&context, &sources, remove),
        }?;
        Ok(ExitCode::SUCCESS)
    }
}

fn list(context: &Context<'_>, json: bool) -> Result<()> {
    let images = registry::connect(context)?.list()?;
    if json {
        return output::json("images", &images);
    }
    let rows = images.into_iter().map(|image| {
        let size = image.size.map_or_else(|| "-".into(), output::size);
        vec![image.reference, format!("{:.12}", image.digest.hex()), size]
    });
    output::data(&output::table(
        &["IMAGE", "DIGEST", "SIZE"],
        &rows.collect::<Vec<_>>(),
    ))
}

fn push(context: &Context<'_>, source: &str, name: Option<&str>) -> Result<()> {
    let site = registry::address(context)?;
    let prefix = format!("{site}/");
    let name = name.map(|name| name.strip_prefix(&prefix).unwrap_or(name));
    let destination = name
        .map(|name| Name::parse(&format!("{prefix}{name}")))
        .transpose();
    let destination = destination.map_err(|error| Usage(error.to_string()))?;
    let scratch = Cache::open(context.global.cache.as_deref())?.scratch("images")?;
    // A mistyped file name must not be looked up in a public registry.
    let is_path = Path::new(source).exists()
        || source.starts_with(['.', '/'])
        || [".tar", ".tgz", ".gz", ".xz", ".zst", ".bz2"]
            .iter()
            .any(|end| source.ends_with(end));
    let contents = match is_path {
        true => Contents::read(
            context.stage.image.architecture,
            Path::new(source),
            scratch.path(),
        )?,
        false => Contents {
            images: vec![Entry {
                names: vec![source.into()],
                tags: Vec::new(),
                image: Sources::default()
                    .pull(context, source, scratch.path())?
                    .image,
            }],
            skipped: Vec::new(),
        },
    };
    let targets = match name.zip(destination) {
        Some((name, destination)) => {
            archives::select(&contents, name).map(|image| [(destination.short(), image)].into())
        }
        None => archives::destinations(&contents.images, &site),
    };
    let targets = targets.map_err(|error| Usage(format!("{source}: {error:#}")))?;
    for line in contents.skipped_lines() {
        output::warn(&format!("skipping {line}"));
    }
    garbage::collect_if_due(context);
    let registry = registry::connect(context)?;
    for (name, image) in targets {
        registry::push(&registry, image, &name)?;
        output::data(&format!("{prefix}{name}@{}\n", image.digest()))?;
        let pinned =
            image_updates::pinned_to_other(context, &format!("{prefix}{name}"), image.digest())?;
        if !pinned.is_empty() {
            let names = Vec::from_iter(pinned).join(" ");
            output::say(&format!(
                "hive.lock pins another image for this tag; `hive lock --update {names}` takes the new one"
            ));
        }
    }
    Ok(())
}

fn collect_garbage(context: &Context<'_>) -> Result<()> {
    let freed = garbage::collect(context)?;
    output::say(&format!("freed {}", output::size(freed)));
    Ok(())
}

fn preload(context: &Context<'_>, sources: &Sources, remove: bool) -> Result<()> {
    let payload = context.private.path("payload");
    context_folder::make_folder(&payload)?;
    let scratch = Scratch::after_sweep(&context.private.path(""), ".preload-")?;
    let (staged, target) = (scratch.path().join("new"), payload.join("images"));
    let images = match remove {
        true => Default::default(),
        false => sources.for_hosts(context, scratch.path())?,
    };
    fs::create_dir(&staged)?;
    preload::write(&images, &staged)?;
    if target.exists() {
        fs::rename(&target, scratch.path().join("old"))?;
    }
    if images.is_empty() {
        output::say("new install media will carry no container images");
        return Ok(());
    }
    fs::rename(&staged, &target)?;
    output::say("new install media will carry these images:");
    images.iter().try_for_each(|(reference, image)| {
        let name = reference.split('@').next().unwrap_or(reference);
        output::data(&format!("{name}@{}\n", image.digest))
    })
}
