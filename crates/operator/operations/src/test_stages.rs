//! Stages for unit tests.

use hive_site::{SourceFile, Stage, sample};

/// The private stage of the sample site.
pub fn sample() -> Stage {
    first(sample::FILES.iter().map(|file| (file.path, file.text)))
}

/// The first stage that an `inventory/hive.yml` defines.
pub fn stage(text: &str) -> Stage {
    first([("inventory/hive.yml", text)].into_iter())
}

fn first<'a>(files: impl Iterator<Item = (&'a str, &'a str)>) -> Stage {
    let files = files.map(|(path, text)| SourceFile {
        path: path.into(),
        text: text.into(),
    });
    let parsed = hive_site::parse(&files.collect::<Vec<_>>()).unwrap_or_else(|e| panic!("{e}"));
    parsed.site.stages.values().next().unwrap().clone()
}
