//! `hived layer`: records and reverts changes to `/etc`.

use std::io;
use std::path::Path;

use hive_inventory::disk::RUN_STATUS;
use hive_layers::{Name, Store};

use crate::paths::Paths;

fn store(paths: &Paths) -> Store {
    let depth = Path::new(RUN_STATUS).components().count() - 1;
    Store::new(
        paths
            .status
            .ancestors()
            .nth(depth)
            .unwrap_or(Path::new("/")),
    )
}

/// One status notice per layer.
pub(crate) fn notices(paths: &Paths) -> Vec<String> {
    store(paths)
        .list()
        .iter()
        .map(ToString::to_string)
        .collect()
}

/// Runs the subcommand and returns its output.
///
/// # Errors
/// The arguments are invalid, or a layer cannot be read or written.
pub fn run(paths: &Paths, arguments: &[&str]) -> io::Result<String> {
    let store = store(paths);
    let layer = |name: &str| serde_json::from_value::<Name>(name.into());
    match *arguments {
        ["list"] => return Ok(serde_json::to_string(&store.list())? + "\n"),
        ["begin", name] => store.begin(layer(name)?)?,
        ["commit", name] => store.commit(layer(name)?, None)?,
        ["commit", name, revision] => store.commit(layer(name)?, Some(revision))?,
        ["reset", name] => store.reset(layer(name)?)?,
        _ => return Err(io::Error::other("unknown arguments; see `hived help`")),
    }
    Ok(String::new())
}
