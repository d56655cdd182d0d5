//! The site's list of accepted vulnerabilities.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

/// In the site directory.
pub const FILE: &str = "audit-ignore.yml";

/// An accepted vulnerability.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Ignore {
    /// The vulnerability's ID.
    pub id: String,
    /// The source package; by default, all.
    pub package: Option<String>,
    /// Why it is acceptable.
    pub reason: String,
    /// The last day, in UTC, on which the entry applies.
    pub until: Date,
}

pub fn load(site: &Path) -> Result<Vec<Ignore>> {
    let path = site.join(FILE);
    let entries = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        text => text.map_err(Into::into).and_then(|text| parse(&text)),
    };
    entries.with_context(|| {
        format!(
            "reading {}, a list of {{id, reason, until: YYYY-MM-DD}}",
            path.display()
        )
    })
}

fn parse(text: &str) -> Result<Vec<Ignore>> {
    let entries = serde_saphyr::from_str::<Option<Vec<Ignore>>>(text)?.unwrap_or_default();
    for Ignore { id, reason, .. } in &entries {
        ensure!(!reason.trim().is_empty(), "{id} has an empty reason");
    }
    Ok(entries)
}
