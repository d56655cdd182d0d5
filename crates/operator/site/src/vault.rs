//! Decrypts inventory files that ansible-vault encrypted.

use hive_templates::{Error, vault};

use crate::variables::layers::{self, Scope};
use crate::yaml::report::{Place, Report};
use crate::{Diagnostics, Outside, Site, SourceFile, StageName};

/// A file that cannot be decrypted.
pub(crate) struct Locked(SourceFile, Error);

/// Replaces encrypted texts with their plaintext, and empties and returns the files that cannot be decrypted.
pub(crate) fn decrypt(files: &mut [SourceFile], outside: &Outside) -> Vec<Locked> {
    let mut locked = Vec::new();
    for source in files {
        let path = &source.path;
        let is_parsed =
            path.ends_with(".yml") || path.ends_with(".yaml") || layers::scope(path).is_some();
        if is_parsed && vault::is_encrypted(&source.text) {
            let text = vault::decrypt("the file", &source.text, outside.surroundings.as_ref());
            source.text = text.unwrap_or_else(|error| {
                locked.push(Locked(source.clone(), error));
                String::new()
            });
        }
    }
    locked
}

/// Reports the locked files, except the variables of other stages, which often have a password of their own.
pub(crate) fn check(
    locked: Vec<Locked>,
    site: Option<&Site>,
    current: Option<StageName>,
) -> Result<(), Diagnostics> {
    let stage_of = |path: &str| match layers::scope(path)? {
        Scope::Group(name) => StageName::from_name(name),
        Scope::Host(name) => {
            let mut stages = site?.stages.values();
            Some(
                stages
                    .find(|stage| stage.hosts().iter().any(|host| host.name == name))?
                    .name,
            )
        }
    };
    let (files, errors): (Vec<_>, Vec<_>) = locked
        .into_iter()
        .filter(|Locked(file, _)| {
            stage_of(&file.path)
                .zip(current)
                .is_none_or(|(stage, current)| stage == current)
        })
        .map(|Locked(file, error)| (file, error))
        .unzip();
    let mut report = Report::new(&files);
    for (file, error) in errors.iter().enumerate() {
        let place = Place {
            file,
            line: 1,
            column: 1,
            length: vault::HEADER.len(),
        };
        report.error(
            place,
            error.message(),
            error.next_step().unwrap_or_default(),
        );
    }
    report.finish().map(drop)
}
