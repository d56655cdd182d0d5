//! Builds from a Dockerfile through the engine's API.

use std::fs::{self, File};
use std::io::{BufWriter, ErrorKind, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result};
use bollard::query_parameters::BuildImageOptions;
use futures_util::StreamExt;
use globset::{GlobBuilder, GlobMatcher};
use hive_context::output;
use walkdir::WalkDir;

use super::engine::{message, upload};
use super::{Builder, inputs};

/// A directory with a Dockerfile, packed into a temporary archive.
pub struct BuildContext {
    archive: File,
    pub(super) digest: String,
    /// The images that `FROM` lines name literally.
    pub(super) bases: Vec<String>,
}

impl BuildContext {
    /// Packs `directory` without what `.dockerignore` excludes. `.hive` and the stage's `context`
    /// directory, which hold private keys, are always left out.
    ///
    /// # Errors
    /// There is no Dockerfile, a pattern is invalid, or a file cannot be read.
    pub fn pack(directory: &Path, context: &Path) -> Result<Self> {
        let dockerfile = directory.join("Dockerfile");
        let text =
            fs::read(&dockerfile).with_context(|| format!("reading {}", dockerfile.display()))?;
        let rules = ignore_rules(&directory.join(".dockerignore"))?;
        let has_exceptions = rules.iter().any(|rule| !rule.excludes);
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
            if !private && !is_ignored(&rules, name) {
                append(&mut tar, entry.path(), name)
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
            bases: bases(&String::from_utf8_lossy(&text)),
        })
    }

    /// Runs the Dockerfile and returns the name of the result.
    pub(super) async fn build(&self, builder: &Builder<'_>, name: &str) -> Result<String> {
        let tag = format!("hive-base/{name}:latest");
        let options = BuildImageOptions {
            dockerfile: "Dockerfile".to_owned(),
            t: Some(tag.clone()),
            nocache: builder.force,
            rm: true,
            forcerm: true,
            buildargs: Some(builder.environment.clone().into_iter().collect()),
            ..Default::default()
        };
        let logins = builder.engine.credentials.clone().into_iter().collect();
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

struct Rule {
    pattern: GlobMatcher,
    excludes: bool,
}

fn ignore_rules(path: &Path) -> Result<Vec<Rule>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.with_context(|| format!("reading {}", path.display()))?,
    };
    let mut rules = Vec::new();
    for (line, number) in text
        .trim_start_matches('\u{feff}')
        .lines()
        .map(str::trim)
        .zip(1..)
    {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let parts = line.trim_start_matches('!').trim().split('/');
        let parts: Vec<&str> = parts.filter(|part| !matches!(*part, "" | ".")).collect();
        // Docker reads `**.key` as `**/*.key`.
        let pattern = parts.join("/").replace("**.", "**/*.");
        let glob = GlobBuilder::new(&pattern).literal_separator(true).build();
        rules.push(Rule {
            pattern: glob
                .with_context(|| format!("{}:{number}", path.display()))?
                .compile_matcher(),
            excludes: !line.starts_with('!'),
        });
    }
    Ok(rules)
}

/// The last rule that matches the path or one of its parents decides.
fn is_ignored(rules: &[Rule], name: &Path) -> bool {
    let matches = |rule: &&Rule| {
        name.ancestors()
            .any(|path| !path.as_os_str().is_empty() && rule.pattern.is_match(path))
    };
    !matches!(name.to_str(), Some("Dockerfile" | ".dockerignore"))
        && rules
            .iter()
            .rfind(matches)
            .is_some_and(|rule| rule.excludes)
}

fn bases(dockerfile: &str) -> Vec<String> {
    let mut stages = vec!["scratch".to_owned()];
    let mut bases = Vec::new();
    let lines = dockerfile
        .trim_start_matches('\u{feff}')
        .lines()
        .map(str::trim);
    let lines: Vec<&str> = lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .collect();
    for line in lines.join("\n").replace("\\\n", " ").lines() {
        let mut words = line
            .split_whitespace()
            .filter(|word| !word.starts_with("--"));
        if words
            .next()
            .is_some_and(|word| word.eq_ignore_ascii_case("FROM"))
            && let Some(image) = words.next()
        {
            if !image.contains('$') && !stages.contains(&image.to_lowercase()) {
                bases.push(image.trim_matches(['"', '\'']).to_owned());
            }
            stages.extend(words.nth(1).map(str::to_lowercase));
        }
    }
    bases
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bases_exclude_stages_arguments_and_continued_lines() {
        let text = "\u{feff}from --platform=x \\\r\n debian:13 AS Build\r\nRUN python -c '\\\nfrom os import x'\n\
            FROM build\nFROM $BASE\nFROM scratch\nFROM r:5000/a\n";
        assert_eq!(bases(text), ["debian:13", "r:5000/a"]);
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
