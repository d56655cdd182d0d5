//! Reads what hive has to know of a Dockerfile before the engine builds it.

use std::collections::BTreeSet;

/// The options of `RUN`, `COPY` and `ADD` that only BuildKit has.
const OPTIONS: [&str; 9] = [
    "--checksum",
    "--chmod",
    "--exclude",
    "--keep-git-dir",
    "--link",
    "--mount",
    "--network",
    "--parents",
    "--security",
];
/// The arguments that only BuildKit defines.
const PLATFORMS: [&str; 2] = ["BUILDPLATFORM", "TARGETPLATFORM"];

/// A summary of a Dockerfile.
#[derive(Debug, Default)]
pub struct Syntax {
    /// Whether it has a `FROM`.
    pub has_base: bool,
    /// The images that `FROM` lines name literally.
    pub(super) bases: Vec<String>,
    /// Whether the classic builder would reject it.
    pub(super) needs_buildkit: bool,
    pub(super) has_here_document: bool,
    pub(super) mounts_secret: bool,
}

impl Syntax {
    /// Reads a Dockerfile. Errors in it are left to the builder.
    pub fn read(text: &str) -> Self {
        let (mut syntax, mut stages) = (Self::default(), BTreeSet::from(["scratch".to_owned()]));
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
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
            if keyword == "FROM"
                && let Some(image) = words.nth(options.len())
            {
                syntax.has_base = true;
                syntax.needs_buildkit |= PLATFORMS.iter().any(|name| {
                    has_option(name)
                        && !text.contains(&format!("{name}="))
                        && !text.contains(&format!("{name}:-"))
                });
                if !image.contains('$') && !stages.contains(&image.to_lowercase()) {
                    syntax
                        .bases
                        .push(image.trim_matches(['"', '\'']).to_owned());
                }
                stages.extend(words.nth(1).map(str::to_lowercase));
            } else if ["RUN", "COPY", "ADD"].contains(&keyword.as_str()) {
                let mut names = options.iter().filter_map(|option| option.split('=').next());
                syntax.needs_buildkit |= names.any(|name| OPTIONS.contains(&name));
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
        syntax
    }
}

#[cfg(test)]
mod tests {
    use super::Syntax;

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
