//! Builds from a Dockerfile with the engine's classic builder, unless it needs BuildKit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufWriter, ErrorKind, Read, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result, ensure};
use bollard::query_parameters::BuildImageOptions;
use futures_util::StreamExt;
use hive_context::output;
use hive_inventory::architecture::Architecture;
use hive_inventory::kills::BATCH_CPU_SHARES;
use hive_site::service::DockerfileOptions;
use serde_json::json;
use walkdir::WalkDir;

use super::engine::{message, upload};
use super::ignore::Rules;
use super::{Builder, Syntax, buildkit, inputs};

const MAX_FILE_BYTES: u64 = 1 << 20;

/// In the archive, the name of a Dockerfile that is not a file of the context.
const ADDED_DOCKERFILE: &str = ".hive-dockerfile";

/// A Dockerfile and its context.
pub struct Dockerfile {
    /// Where it was read; `None` if it is inline.
    pub path: Option<PathBuf>,
    /// What it says.
    pub syntax: Syntax,
    directory: PathBuf,
    /// Relative to the context.
    name: String,
    text: Vec<u8>,
    options: DockerfileOptions,
}

impl Dockerfile {
    /// Reads the Dockerfile for the context `directory`; `None` if it does not exist.
    pub fn read(
        architecture: Architecture,
        directory: &Path,
        options: &DockerfileOptions,
    ) -> Result<Option<Self>> {
        let names = match &options.file {
            Some(name) => vec![name.trim_start_matches("./")],
            None => vec!["Dockerfile", "dockerfile"],
        };
        let found = names.into_iter().find(|name| directory.join(name).exists());
        let (name, path, text) = match (&options.inline, found) {
            (Some(text), _) => (ADDED_DOCKERFILE, None, text.clone().into_bytes()),
            (None, Some(name)) => {
                let path = directory.join(name);
                let text = read(&path)?.unwrap_or_default();
                let mut parts = Path::new(name).components();
                match parts.all(|part| matches!(part, Component::Normal(_))) {
                    true => (name, Some(path), text),
                    false => (ADDED_DOCKERFILE, Some(path), text),
                }
            }
            (None, None) => return Ok(None),
        };
        Ok(Some(Self {
            path,
            syntax: Syntax::read_for(architecture, &String::from_utf8_lossy(&text), options),
            directory: (directory.canonicalize())
                .with_context(|| format!("opening {}", directory.display()))?,
            name: name.to_owned(),
            text,
            options: options.clone(),
        }))
    }

    /// The entries of the context, relative to it, without `.hive`, the canonical paths in `private`, and what
    /// `.dockerignore` excludes.
    pub fn entries(&self, private: &BTreeSet<PathBuf>) -> Result<Vec<PathBuf>> {
        let rules = self.ignore_rules()?;
        let has_exceptions = rules.has_exceptions();
        let walk = WalkDir::new(&self.directory).min_depth(1);
        let (mut entries, mut names) = (walk.sort_by_file_name().into_iter(), Vec::new());
        while let Some(entry) = entries.next().transpose()? {
            let name = entry.path().strip_prefix(&self.directory)?;
            let is_private = entry.file_name() == ".hive" || private.contains(entry.path());
            if name == Path::new(&self.name)
                || name == Path::new(".dockerignore")
                || !(is_private || rules.exclude(name))
            {
                names.push(name.to_owned());
            } else if entry.file_type().is_dir() && (is_private || !has_exceptions) {
                entries.skip_current_dir();
            }
        }
        Ok(names)
    }

    /// Its own ignore file, which replaces that of the directory, as in BuildKit.
    pub fn ignore_file(&self) -> Option<PathBuf> {
        let path = self.path.as_ref()?.with_added_extension("dockerignore");
        path.exists().then_some(path)
    }

    fn ignore_rules(&self) -> Result<Rules> {
        let path = (self.ignore_file()).unwrap_or_else(|| self.directory.join(".dockerignore"));
        let bytes = read(&path)?.unwrap_or_default();
        Rules::parse(&String::from_utf8_lossy(&bytes), &path)
    }

    /// Packs its [`Self::entries`] into a temporary file in `scratch`, which is left out too.
    pub fn pack(self, scratch: &Path, private: &BTreeSet<PathBuf>) -> Result<BuildContext> {
        let names = self.entries(&(private | &BTreeSet::from([scratch.canonicalize()?])))?;
        let mut archive = tempfile::tempfile_in(scratch)?;
        let mut tar = tar::Builder::new(BufWriter::new(&archive));
        let own = Path::new(&self.name);
        for name in &names {
            let path = self.directory.join(name);
            // The target of a linked Dockerfile may be ignored or outside the directory.
            let path = if name == own {
                path.canonicalize()?
            } else {
                path
            };
            append(&mut tar, &path, name).with_context(|| format!("reading {}", path.display()))?;
        }
        if !names.iter().any(|name| name == own) {
            let mut header = tar::Header::new_gnu();
            header.set_mode(0o644);
            header.set_size(self.text.len() as u64);
            tar.append_data(&mut header, own, &self.text[..])?;
        }
        tar.into_inner()?.flush()?;
        archive.rewind()?;
        let mut digest = inputs::digest(&archive)?;
        let o = &self.options;
        let settings = |o: &DockerfileOptions| {
            json!([
                o.file,
                o.target,
                o.args,
                o.labels,
                o.network,
                o.extra_hosts,
                o.shm_size
            ])
        };
        // Images that were built before these settings existed stay current.
        if settings(o) != settings(&DockerfileOptions::default()) {
            digest += &settings(o).to_string();
        }
        Ok(BuildContext {
            archive,
            digest,
            dockerfile: self.name,
            options: self.options,
            syntax: self.syntax,
            secrets: BTreeMap::new(),
        })
    }
}

/// A Dockerfile and its context, packed into a temporary archive.
pub struct BuildContext {
    archive: File,
    dockerfile: String,
    options: DockerfileOptions,
    pub(super) digest: String,
    pub(super) syntax: Syntax,
    secrets: BTreeMap<String, Vec<u8>>,
}

impl BuildContext {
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
                dockerfile: &self.dockerfile,
                options: &self.options,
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
        let own = self.options.clone();
        let options = BuildImageOptions {
            dockerfile: self.dockerfile.clone(),
            target: own.target.unwrap_or_default(),
            labels: Some(own.labels.into_iter().collect()),
            networkmode: own.network,
            t: Some(tag.clone()),
            nocache: builder.force || own.no_cache,
            rm: true,
            forcerm: true,
            cpushares: Some(BATCH_CPU_SHARES.cast_signed()),
            buildargs: Some(
                builder
                    .environment
                    .clone()
                    .into_iter()
                    .chain(own.args)
                    .collect(),
            ),
            ..Default::default()
        };
        let logins = hive_deploy::logins::for_builds(&builder.engine.credentials);
        let logins = logins.map(|(key, login)| (key, login.clone())).collect();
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

#[cfg(test)]
fn pack(directory: &Path, scratch: &Path) -> Result<BuildContext> {
    let dockerfile = Dockerfile::read(Architecture::Amd64, directory, &Default::default())?;
    (dockerfile.context("there is no Dockerfile")?).pack(scratch, &BTreeSet::new())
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
        let pack = || pack(site.path(), &site.path().join("context")).unwrap();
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
