//! Reads what hive has to know of a Dockerfile before the engine builds it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use hive_inventory::architecture::Architecture;
use hive_site::service::DockerfileOptions;
use hive_system::text::without_bom;

use super::stages::{self, Stage};

/// The only options of `RUN`, `COPY` and `ADD` that the classic builder has.
const CLASSIC_OPTIONS: [&str; 3] = ["--", "--chown", "--from"];

/// A summary of a Dockerfile.
#[derive(Debug, Default)]
pub struct Syntax {
    /// Whether it has a `FROM`.
    pub has_base: bool,
    /// Whether it has the stage that `target` names, if any.
    pub has_target: bool,
    /// The directories that it copies its whole context to.
    pub copied_to: BTreeSet<PathBuf>,
    /// The images to pull before the build.
    pub(super) bases: Vec<String>,
    /// Whether the classic builder would reject it, or build something else.
    pub(super) needs_buildkit: bool,
    pub(super) has_here_document: bool,
    pub(super) mounts_secret: bool,
}

impl Syntax {
    #[cfg(test)]
    pub(super) fn read(text: &str) -> Self {
        Self::read_for(Architecture::Amd64, text, &DockerfileOptions::default())
    }

    /// Reads a Dockerfile. Errors in it are left to the builder.
    pub(super) fn read_for(
        architecture: Architecture,
        text: &str,
        settings: &DockerfileOptions,
    ) -> Self {
        let (mut syntax, mut stages) = (Self::default(), Vec::<Stage>::new());
        let (mut platforms, mut defaults) = (BTreeSet::new(), BTreeSet::new());
        let mut directory = PathBuf::from("/");
        let lines = without_bom(text).lines().map(str::trim);
        syntax.needs_buildkit = has_custom_frontend(lines.clone());
        let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        while let Some(line) = lines.next() {
            let mut instruction = line.to_owned();
            while instruction.ends_with('\\') {
                instruction.pop();
                instruction.push(' ');
                instruction.extend(lines.next());
            }
            let mut words = instruction.split_whitespace();
            let keyword = words.next().unwrap_or_default().to_uppercase();
            let options = Vec::from_iter(words.clone().take_while(|word| word.starts_with("--")));
            let has_option = |part: &str| options.iter().any(|option| option.contains(part));
            let names = instruction.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            for name in names.filter(|name| is_platform_argument(name)) {
                let mut assignments = words.clone().filter_map(|word| word.split_once('='));
                if instruction.contains(&format!("{{{name}:-"))
                    || keyword == "ARG"
                        && assignments.any(|(key, value)| key == name && !value.contains(name))
                {
                    defaults.insert(name.to_owned());
                } else if keyword == "ARG" || keyword == "FROM" {
                    platforms.insert(name.to_owned());
                }
            }
            if keyword == "FROM"
                && let Some(image) = words.nth(options.len())
            {
                syntax.has_base = true;
                stages.push(Stage {
                    name: words.nth(1).map(str::to_lowercase),
                    base: image.replace(['"', '\''], ""),
                    sources: Vec::new(),
                });
            } else if keyword == "WORKDIR" {
                directory.extend(words.next());
            } else if ["RUN", "COPY", "ADD"].contains(&keyword.as_str()) {
                let mut names = options.iter().filter_map(|option| option.split('=').next());
                syntax.needs_buildkit |= names.any(|name| !CLASSIC_OPTIONS.contains(&name));
                syntax.needs_buildkit |=
                    keyword == "ADD" && instruction.split([' ', '\t', '"']).any(is_git_url);
                if let Some(stage) = stages.last_mut() {
                    let sources = options
                        .iter()
                        .filter_map(|option| option.split_once("from=")?.1.split(',').next());
                    stage
                        .sources
                        .extend(sources.map(|source| source.replace(['"', '\''], "")));
                }
                let mut paths = words.clone().rev();
                if let Some(target) = paths
                    .next()
                    .filter(|_| keyword != "RUN" && !has_option("--from"))
                    && paths.any(|source| [".", "./"].contains(&source))
                {
                    syntax.copied_to.insert(directory.join(target));
                }
                syntax.mounts_secret |= has_option("type=secret");
                for delimiter in words.filter_map(|word| word.strip_prefix("<<")) {
                    let mut after = lines.clone();
                    if after.any(|line| line == delimiter.trim_matches(['-', '"', '\''])) {
                        (syntax.needs_buildkit, syntax.has_here_document) = (true, true);
                        lines = after;
                    }
                }
            }
        }
        syntax.needs_buildkit |= !platforms.is_subset(&defaults);
        syntax.needs_buildkit |= !settings.extra_hosts.is_empty() || settings.shm_size.is_some();
        let target = settings.target.as_ref().map(|name| name.to_lowercase());
        let position = target
            .as_ref()
            .and_then(|_| stages.iter().position(|stage| stage.name == target));
        syntax.has_target = target.is_none() || position.is_some();
        stages.truncate(position.map_or(usize::MAX, |index| index + 1));
        syntax.bases = stages::bases(&stages, syntax.needs_buildkit, architecture);
        syntax
    }
}

/// Whether only BuildKit defines this argument.
fn is_platform_argument(name: &str) -> bool {
    let part = name.strip_prefix("TARGET").or(name.strip_prefix("BUILD"));
    matches!(part, Some("PLATFORM" | "OS" | "ARCH" | "VARIANT"))
}

fn is_git_url(source: &str) -> bool {
    let url = source.split(['#', '?']).next().unwrap_or(source);
    match url.split_once("://") {
        Some((scheme, path)) => ["git", "ssh"].contains(&scheme) || path.ends_with(".git"),
        None => url.starts_with("git@"),
    }
}

/// Docker's own frontend does not count: many files name it without need, and BuildKit would have to download it.
fn has_custom_frontend<'t>(lines: impl Iterator<Item = &'t str>) -> bool {
    lines
        .map_while(|line| line.strip_prefix('#')?.split_once('='))
        .any(|(key, image)| {
            key.trim().eq_ignore_ascii_case("syntax") && !image.contains("docker/dockerfile")
        })
}

#[cfg(test)]
mod tests {
    use super::Syntax;

    #[test]
    fn buildkit_needs_only_the_bases_of_used_stages() {
        for (last, expected) in [
            ("FROM d", "a b c d"),
            ("FROM on-${TARGETARCH}", "a"),
            ("FROM on-$OTHER\nCOPY --link e f", "a b"),
            ("FROM d\nCOPY --link --from=1 e f", "b d"),
            (
                "FROM tools AS e\nFROM d\nRUN --mount=from=E,target=/f g",
                "c d",
            ),
        ] {
            let text = format!("FROM a AS on-amd64\nFROM b AS on-arm64\nFROM c AS tools\n{last}");
            assert_eq!(Syntax::read(&text).bases.join(" "), expected, "{last}");
        }
        let text = "FROM a AS on-amd64\nFROM b AS on-arm64\nFROM on-$TARGETARCH";
        assert_eq!(
            Syntax::read_for(
                hive_inventory::architecture::Architecture::Arm64,
                text,
                &Default::default()
            )
            .bases,
            ["b"]
        );
    }

    #[test]
    fn stages_after_the_target_are_not_pulled() {
        let read = |target: &str| {
            let options = super::DockerfileOptions {
                target: Some(target.into()),
                ..Default::default()
            };
            let text = "FROM a AS Run\nFROM b AS debug";
            Syntax::read_for(super::Architecture::Amd64, text, &options)
        };
        assert_eq!(read("run").bases, ["a"]);
        assert!(read("RUN").has_target && !read("test").has_target);
    }

    #[test]
    fn only_buildkit_syntax_selects_buildkit() {
        for (text, expected) in [
            (
                "FROM a\nRUN chmod --chmod \\\n  --mount a $((1 << 2))\nCOPY --from=a --chown=b c d",
                false,
            ),
            (
                "ARG BUILDPLATFORM=linux/amd64\nFROM --platform=$BUILDPLATFORM a",
                false,
            ),
            ("from --platform=${BUILDPLATFORM} a", true),
            (
                "FROM --platform=$BUILDPLATFORM a\nRUN echo BUILDPLATFORM=b",
                true,
            ),
            ("FROM a\n# ARG TARGETARCH=b\nARG TARGETARCH", true),
            ("FROM a\nARG TARGETOS=$TARGETOS", true),
            (
                "FROM a\nARG TARGETARCH BUILD_ID\nRUN b ${TARGETARCH:-c}",
                false,
            ),
            ("FROM a\nADD https://example.com/b.git#v1 /", true),
            ("FROM a\nADD [\"git@example.com:b\", \"/\"]", true),
            ("FROM a\nADD https://example.com/b.tar .git /", false),
            ("FROM a\nADD --unpack=true b /", true),
            ("# syntax=docker/dockerfile:1\nFROM a", false),
            ("# syntax = example.com/frontend\nFROM a", true),
            (
                "FROM a\r\nrun \\\r\n# note\r\n --mount=type=cache b\r\n",
                true,
            ),
            (
                "FROM a\nCOPY <<'A' <<-B /\nfrom b import c\nA\nFROM d\n\tB",
                true,
            ),
        ] {
            let syntax = Syntax::read(text);
            assert_eq!(
                (syntax.needs_buildkit, syntax.bases),
                (expected, vec!["a".to_owned()]),
                "{text}"
            );
        }
    }
}
