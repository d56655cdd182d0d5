//! Decrypts inventory files that ansible-vault encrypted.

use hive_templates::{Surroundings, vault};

use crate::variables::layers;
use crate::yaml::report::{Place, Report};
use crate::{Diagnostics, SourceFile};

/// Replaces encrypted texts with their plaintext.
pub(crate) fn decrypt(
    files: &mut [SourceFile],
    surroundings: &dyn Surroundings,
) -> Result<(), Diagnostics> {
    let mut errors = Vec::new();
    for (file, source) in files.iter_mut().enumerate() {
        let path = &source.path;
        let is_parsed =
            path.ends_with(".yml") || path.ends_with(".yaml") || layers::scope(path).is_some();
        if is_parsed && vault::is_encrypted(&source.text) {
            match vault::decrypt("the file", &source.text, surroundings) {
                Ok(text) => source.text = text,
                Err(error) => errors.push((file, error)),
            }
        }
    }
    let mut report = Report::new(files);
    for (file, error) in errors {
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
