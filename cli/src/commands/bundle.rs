//! `hive bundle`: packages and container images for a disconnected machine.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, anyhow, ensure};
use hive_builder::bake::{packages, relock};
use hive_builder::bundle::{Imported, Index, Reader, Writer};
use hive_builder::cache::Cache;
use hive_builder::lock::Lock;
use hive_builder::oci::Digest;
use hive_builder::{fetch, namespace};
use hive_operations::baking;
use hive_operations::invocation::args::Global;
use hive_operations::invocation::progress::Reporter;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workloads::images;
use hive_operations::workloads::images::sources::Sources;

use crate::error::{CommandError, Result};
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Bundle {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Write the stage's locked packages and container images to one file and print its checksum
    Create {
        /// The bundle to write
        file: PathBuf,
        #[command(flatten)]
        sources: Sources,
    },
    /// Verify a bundle and import it, so that the stage needs no mirror or external registry
    Import {
        #[command(flatten)]
        input: Input,
        /// Use the bundle's package versions where hive.lock pins others
        #[arg(long)]
        update_lock: bool,
    },
    /// Verify a bundle without importing it; needs no site
    Verify(Input),
    /// Delete the imported images, so that the stage pulls and builds its own again
    Forget,
}

#[derive(Debug, clap::Args)]
struct Input {
    /// The bundle to read
    file: PathBuf,
    /// Require the checksum that `hive bundle create` printed
    #[arg(long, value_name = "sha256:HEX", value_parser = |text: &str| Digest::try_from(text.to_owned()))]
    checksum: Option<Digest>,
}

impl Input {
    fn reading(&self) -> String {
        format!("reading bundle {}", self.file.display())
    }

    fn open(&self) -> Result<Reader<File>> {
        let open = || {
            let reader = Reader::open(File::open(&self.file)?)?;
            if let Some(expected) = &self.checksum {
                ensure!(
                    reader.checksum == *expected,
                    "its checksum is {}, not {expected}",
                    reader.checksum
                );
            }
            Ok(reader)
        };
        Ok(open().with_context(|| self.reading())?)
    }
}

impl Bundle {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// Content cannot be fetched, or the bundle is damaged or belongs to another stage.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        match self.action {
            Action::Create { file, sources } => create(global, &file, &sources)?,
            Action::Import { input, update_lock } => import(global, &input, update_lock)?,
            Action::Verify(input) => {
                let mut reader = input.open()?;
                reader
                    .verify(&Reporter::new())
                    .with_context(|| input.reading())?;
                report("verified", &reader.index, &reader.checksum)?;
            }
            Action::Forget => output::say(
                match Imported::remove(&SiteFolder::open(global)?.context().path(""))? {
                    true => "deleted the imported images",
                    false => "this stage has no imported bundle",
                },
            ),
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn create(global: &Global, file: &Path, sources: &Sources) -> Result<()> {
    if file.is_dir()
        || !std::path::absolute(file)?
            .parent()
            .is_some_and(Path::is_dir)
    {
        return Err(anyhow!(
            "cannot write {}; name a file in an existing directory",
            file.display()
        )
        .into());
    }
    let folder = SiteFolder::open(global)?;
    hive_seeds::git::hide(&folder.root, file, "the stage's images")?;
    let context = images::context(global, &folder, folder.stage(global)?)?;
    let (cache, reporter) = (Cache::open(global.cache.as_deref())?, Reporter::new());
    let request = baking::request(&folder, context.stage, Vec::new())?;
    let services = images::services(&context)?;
    let scratch = cache.scratch("images")?;
    let pulled = sources.for_bundle(&context, &services, scratch.path())?;

    relock::lock_for(&request, &cache, &reporter)?;
    relock::lock_for_media(&request, &cache, &reporter)?;
    if context.stage.options.secure_boot != hive_inventory::options::SecureBoot::Off {
        relock::lock_for_signing(&request, &cache, &reporter)?;
    }
    let specs = images::specs(&context, &services)?;
    let lock = images::lock(&context, &specs, &cache, None)?;
    let mut writer = Writer::new(&request.name, &request.stage, lock, &cache)?;
    let locked: Vec<_> = writer.index().lock.packages.iter().collect();
    let archives = || packages::archives(&request);
    fetch::fetch(&cache, &request.site, archives, &locked, false, &reporter)?;
    for spec in &specs {
        let layer = hive_builder::bake::container::package_layer(
            &request,
            spec,
            &cache,
            &namespace::this_program()?,
            &reporter,
        )?;
        writer.add_layer(layer, &cache)?;
    }
    for (reference, pulled) in &pulled {
        writer.add_image(reference, &pulled.image);
    }
    for (name, service) in &services.services {
        if service
            .build_on(context.stage.name)
            .is_some_and(|build| !build.roles.is_empty())
        {
            output::warn(&format!(
                "the bundle includes any secrets that roles wrote into the image of {name}"
            ));
        }
    }
    report("bundled", writer.index(), &writer.write(file, &reporter)?)
}

fn import(global: &Global, input: &Input, update_lock: bool) -> Result<()> {
    let folder = SiteFolder::open(global)?;
    let mut reader = input.open()?;
    let Index { site, stage, .. } = &reader.index;
    if *site != folder.site.name || stage != folder.stage(global)?.name.name() {
        let error = anyhow!(
            "{} is for stage {stage} of site {site}",
            input.file.display()
        );
        return Err(
            CommandError::from(error).hint(format!("import it in that site with `-s {stage}`"))
        );
    }
    let architecture = folder.stage(global)?.image.architecture;
    reader
        .index
        .check_architecture(architecture)
        .with_context(|| input.reading())?;
    let conflicts = reader
        .index
        .conflicts(&Lock::load(&folder.root)?.unwrap_or_default());
    if !conflicts.is_empty() && !update_lock {
        let error = anyhow!(
            "hive.lock and the bundle pin different packages in {}",
            conflicts.join(", ")
        );
        return Err(CommandError::from(error).hint("add --update-lock to use the bundle's versions, or create a bundle from this hive.lock"));
    }
    let cache = Cache::open(global.cache.as_deref())?;
    let context = folder.context().made()?.path("");
    reader
        .import(&cache, &folder.root, &context, &Reporter::new())
        .with_context(|| input.reading())?;
    report("imported", &reader.index, &reader.checksum)
}

fn report(verb: &str, index: &Index, checksum: &Digest) -> Result<()> {
    output::say(&format!(
        "{verb} stage {} of {} ({}; packages: {}, images: {})",
        index.stage,
        index.site,
        output::size(index.size()),
        index.lock.packages.len(),
        index.images.len() + index.layers.len(),
    ));
    output::data(&format!("{checksum}\n"))
}
