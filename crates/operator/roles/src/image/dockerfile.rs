//! Builds from a Dockerfile with the engine's classic builder, unless it needs BuildKit.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufWriter, ErrorKind, Read, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use bollard::query_parameters::BuildImageOptions;
use futures_util::StreamExt;
use hive_context::output;
use hive_inventory::architecture::Architecture;
use hive_inventory::kills::BATCH_CPU_SHARES;
use walkdir::WalkDir;

use super::engine::{message, upload};
use super::ignore::Rules;
use super::{Builder, Syntax, buildkit, inputs};

const MAX_FILE_BYTES: u64 = 1 << 20;

/// A directory with a Dockerfile, packed into a temporary archive.
pub struct BuildContext {
    archive: File,
    dockerfile: &'static str,
    pub(super) digest: String,
    pub(super) syntax: Syntax,
    secrets: BTreeMap<String, Vec<u8>>,
}

impl BuildContext {
    /// Packs `directory` without what `.dockerignore` excludes. `.hive` and the stage's `context`
    /// directory, which hold private keys, are always left out.
    ///
    /// # Errors
    /// There is no Dockerfile, a pattern is invalid, or a file cannot be read.
    pub fn pack(directory: &Path, context: &Path) -> Result<Self> {
        Self::pack_for(Architecture::Amd64, directory, context)
    }

    /// [`Self::pack`] for hosts of any architecture.
    pub fn pack_for(architecture: Architecture, directory: &Path, context: &Path) -> Result<Self> {
        let dockerfile = ["Dockerfile", "dockerfile"]
            .into_iter()
            .find(|name| directory.join(name).exists())
            .with_context(|| format!("{} has no Dockerfile", directory.display()))?;
        let text = read(&directory.join(dockerfile))?.unwrap_or_default();
        let rules = ignore_rules(directory, dockerfile)?;
        let has_exceptions = rules.has_exceptions();
        let (directory, context) = (directory.canonicalize()?, context.canonicalize()?);
        let mut archive = tempfile::tempfile_in(&context)?;
        let mut tar = tar::Builder::new(BufWriter::new(&archive));
        let mut entries = WalkDir::new(&directory)
            .min_depth(1)
            .sort_by_file_name()
            .into_iter();
        while let Some(entry) = entries.next().transpose()? {
            let name = entry.path().strip_prefix(&directory)?;
            let private = entry.file_name() == ".hive" || entry.path() == context;
            let is_dockerfile = name == Path::new(dockerfile);
            if is_dockerfile
                || name == Path::new(".dockerignore")
                || !(private || rules.exclude(name))
            {
                // The target of a linked Dockerfile may be ignored or outside the directory.
                let path = match is_dockerfile {
                    true => entry.path().canonicalize()?,
                    false => entry.path().to_owned(),
                };
                append(&mut tar, &path, name)
                    .with_context(|| format!("reading {}", entry.path().display()))?;
            } else if entry.file_type().is_dir() && (private || !has_exceptions) {
                entries.skip_current_dir();
            }
        }
        tar.into_inner()?.flush()?;
        archive.rewind()?;
        Ok(Self {
            digest: inputs::digest(&archive)?,
            archive,
            dockerfile,
            secrets: BTreeMap::new(),
            syntax: Syntax::read_for(architecture, &String::from_utf8_lossy(&text)),
        })
    }

    /// Offers a secret to `RUN --mount=type=secret,id=ID`. As in Docker, a new value causes no rebuild.
    pub fn add_secret(&mut self, id: &str, value: Vec<u8>) -> Result<()> {
        ensure!(
            self.syntax.mounts_secret,
            "the Dockerfile has no `RUN --mount=type=secret,id={id}`"
        );
        self.digest += &format!(" {id}");
        self.secrets.insert(id.to_owned(), value);
        Ok(())
    }

    /// Runs the Dockerfile and returns the name of the result.
    pub(super) async fn build(&self, builder: &Builder<'_>, name: &str) -> Result<String> {
        let tag = format!("hive-base/{name}:latest");
        if self.syntax.needs_buildkit {
            let build = buildkit::Build {
                name,
                tag: &tag,
                archive: self.archive.try_clone()?,
                dockerfile: self.dockerfile,
                secrets: &self.secrets,
            };
            let result = build.run(builder).await.map(|()| tag);
            if result.is_err()
                && self.syntax.has_here_document
                && let Ok(engine) = builder.engine.docker.version().await
                && engine
                    .version
                    .is_some_and(|version| version.starts_with("20."))
            {
                return result
                    .context("here-documents need Docker 23 or later on the repository host");
            }
            return result;
        }
        let options = BuildImageOptions {
            dockerfile: self.dockerfile.to_owned(),
            t: Some(tag.clone()),
            nocache: builder.force,
            rm: true,
            forcerm: true,
            cpushares: Some(BATCH_CPU_SHARES.cast_signed()),
            buildargs: Some(builder.environment.clone().into_iter().collect()),
            ..Default::default()
        };
        // Docker's builder takes one login per registry.
        let logins = builder.engine.credentials.clone().into_iter();
        let logins = logins.filter(|(key, _)| !key.contains('/')).collect();
        let body = bollard::body_try_stream(upload(self.archive.try_clone()?)?);
        let mut progress = builder
            .engine
            .docker
            .build_image(options, Some(logins), Some(body));
        while let Some(info) = progress.next().await {
            let text = info
                .map_err(message)
                .context("building the Dockerfile")?
                .stream;
            for line in text
                .unwrap_or_default()
                .lines()
                .filter(|line| !line.is_empty())
            {
                output::say(&format!("{name} | {line}"));
            }
        }
        Ok(tag)
    }
}

/// Appends an entry without its owner and time, which differ between checkouts.
fn append(tar: &mut tar::Builder<impl Write>, path: &Path, name: &Path) -> Result<()> {
    let metadata = path.symlink_metadata()?;
    let mut header = tar::Header::new_gnu();
    header.set_metadata_in_mode(&metadata, tar::HeaderMode::Deterministic);
    header.set_mode(metadata.mode() & 0o7777);
    if metadata.is_symlink() {
        tar.append_link(&mut header, name, fs::read_link(path)?)?;
    } else if metadata.is_file() {
        tar.append_data(&mut header, name, File::open(path)?)?;
    } else if metadata.is_dir() {
        tar.append_data(&mut header, name, std::io::empty())?;
    }
    Ok(())
}

/// Reads a Dockerfile or an ignore file; `None` if it does not exist.
fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        other => other.with_context(|| format!("reading {}", path.display()))?,
    };
    ensure!(
        bytes.len() as u64 <= MAX_FILE_BYTES,
        "{} exceeds the limit of 1 MiB",
        path.display()
    );
    Ok(Some(bytes))
}

/// As in BuildKit, the Dockerfile's own ignore file replaces that of the directory.
fn ignore_rules(directory: &Path, dockerfile: &str) -> Result<Rules> {
    for name in [&format!("{dockerfile}.dockerignore"), ".dockerignore"] {
        let path = directory.join(name);
        if let Some(bytes) = read(&path)? {
            return Rules::parse(&String::from_utf8_lossy(&bytes), &path);
        }
    }
    Ok(Rules::default())
}

#[cfg(test)]
mod docker_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bases_exclude_stages_arguments_and_continued_lines() {
        let text = "\u{feff}from --platform=x \\\r\n debian:13 AS Build\r\nRUN python -c '\\\nfrom os import x'\n\
            FROM build\nFROM $BASE\nFROM scratch\nFROM r:5000/a\n";
        assert_eq!(Syntax::read(text).bases, ["debian:13", "r:5000/a"]);
    }

    #[test]
    fn ignored_and_private_files_are_neither_sent_nor_hashed() {
        let site = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = site.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        for name in [
            "Dockerfile",
            "a.log",
            "src/b.log",
            "src/c.key",
            "out/x",
            "out/keep",
            ".hive/key",
            "context/key",
        ] {
            write(name, "1");
        }
        write(
            ".dockerignore",
            "\u{feff}*.log\r\n# note\r\n**.key\r\n/out/\r\n!out/keep\r\nDockerfile\r\n",
        );
        let pack = || BuildContext::pack(site.path(), &site.path().join("context")).unwrap();
        let mut first = pack();
        first.archive.rewind().unwrap();
        let mut archive = tar::Archive::new(&first.archive);
        let entries = archive.entries().unwrap();
        let names: Vec<String> = entries
            .map(|entry| entry.unwrap().path().unwrap().display().to_string())
            .collect();
        assert_eq!(
            names,
            [
                ".dockerignore",
                "Dockerfile",
                "out/keep",
                "src",
                "src/b.log"
            ]
        );
        write("a.log", "2");
        write("src/b.log", "1");
        assert_eq!(pack().digest, first.digest);
        write("src/b.log", "2");
        assert_ne!(pack().digest, first.digest);
    }
}
