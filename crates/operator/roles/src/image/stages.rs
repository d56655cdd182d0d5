//! The stages of a Dockerfile, and the base images that a build needs.

use hive_inventory::architecture::Architecture;

/// A `FROM` and its instructions.
pub(super) struct Stage {
    /// In lowercase.
    pub name: Option<String>,
    pub base: String,
    /// What it copies or mounts from.
    pub sources: Vec<String>,
}

impl Stage {
    /// Whether `reference` can mean this stage. Variables other than `TARGETARCH` can have any value.
    fn matches(&self, reference: &str, architecture: Architecture) -> bool {
        let reference = reference
            .replace("${TARGETARCH}", architecture.name())
            .replace("$TARGETARCH", architecture.name())
            .to_lowercase();
        match reference.split_once('$') {
            Some((prefix, _)) => self.name.as_deref().unwrap_or_default().starts_with(prefix),
            None => self.name.as_ref() == Some(&reference),
        }
    }
}

/// The images that `FROM` lines name literally. BuildKit skips the stages that the last one does not use.
pub(super) fn bases(
    stages: &[Stage],
    skips_unused: bool,
    architecture: Architecture,
) -> Vec<String> {
    let (mut bases, mut used) = (Vec::new(), Vec::<&String>::new());
    for (index, stage) in stages.iter().enumerate().rev() {
        let is_used = index + 1 == stages.len()
            || used.iter().any(|name| {
                stage.matches(name, architecture) || name.parse::<usize>() == Ok(index)
            });
        if skips_unused && !is_used {
            continue;
        }
        let base = &stage.base;
        used.extend(stage.sources.iter().chain([base]));
        let is_stage = stages[..index]
            .iter()
            .any(|earlier| earlier.matches(base, architecture));
        if !is_stage && !base.contains('$') && !base.eq_ignore_ascii_case("scratch") {
            bases.insert(0, base.clone());
        }
    }
    bases
}
