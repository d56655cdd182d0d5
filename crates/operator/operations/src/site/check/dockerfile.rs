//! Finds what the engine's classic builder, which hive uses, rejects in a Dockerfile.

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

/// The line and message of each error.
pub fn errors(text: &str) -> Vec<(usize, String)> {
    let text = text.trim_start_matches('\u{feff}');
    let (mut errors, mut has_base) = (Vec::new(), false);
    let mut lines = (1..)
        .zip(text.lines().map(str::trim))
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    while let Some((number, line)) = lines.next() {
        let mut instruction = line.to_owned();
        while instruction.ends_with('\\') {
            instruction.pop();
            instruction.push(' ');
            instruction.extend(lines.next().map(|(_, line)| line));
        }
        let mut words = instruction.split_whitespace();
        let keyword = words.next().unwrap_or_default().to_uppercase();
        let options = Vec::from_iter(words.clone().take_while(|word| word.starts_with("--")));
        let mut refuse = |what: String| {
            errors.push((
                number,
                format!("{what} needs BuildKit, which hive does not use"),
            ))
        };
        if keyword == "FROM" {
            has_base = true;
            for name in PLATFORMS {
                if options.iter().any(|option| option.contains(name))
                    && !text.contains(&format!("{name}="))
                    && !text.contains(&format!("{name}:-"))
                {
                    refuse(format!("`${name}`"));
                }
            }
        } else if ["RUN", "COPY", "ADD"].contains(&keyword.as_str()) {
            let names = options.iter().filter_map(|option| option.split('=').next());
            names
                .filter(|name| OPTIONS.contains(name))
                .for_each(|name| refuse(format!("`{keyword} {name}`")));
            let delimiter = words
                .find_map(|word| word.strip_prefix("<<"))
                .map(|word| word.trim_matches(['-', '"', '\'']));
            let mut after = lines.clone();
            if delimiter.is_some_and(|delimiter| after.any(|(_, line)| line == delimiter)) {
                refuse("a here-document".into());
                lines = after;
            }
        }
    }
    if !has_base {
        errors.push((1, "the Dockerfile has no `FROM`".into()));
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::errors;

    #[test]
    fn only_buildkit_syntax_is_refused() {
        for (text, lines) in [
            (
                "FROM a\nRUN chmod --chmod \\\n  --mount a $((1 << 2))\nCOPY --from=a --chown=b c d",
                &[][..],
            ),
            (
                "ARG BUILDPLATFORM=linux/amd64\nFROM --platform=$BUILDPLATFORM a",
                &[],
            ),
            ("# empty\n", &[1]),
            (
                "from --platform=${BUILDPLATFORM} a\r\nrun \\\r\n# note\r\n --mount=type=cache b\r\n",
                &[1, 2],
            ),
            (
                "FROM a\nRUN <<'END'\nCOPY --link a b\nEND\nADD --link a b",
                &[2, 5],
            ),
        ] {
            assert_eq!(
                Vec::from_iter(errors(text).into_iter().map(|(line, _)| line)),
                lines,
                "{text}"
            );
        }
    }
}
