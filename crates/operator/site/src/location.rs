//! Finds where a value is written, for errors that are detected after the files have been read.

use crate::variables::world::World;
use crate::yaml::tree::{Entry, Value};
use crate::{Evaluation, Site};

/// The place of a key, or of its nearest ancestor if a template supplies the key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Location {
    /// The file.
    pub path: String,
    /// The line, counted from 1.
    pub line: usize,
    /// The value as it is written, if YAML reads it as a number or a boolean.
    pub literal: Option<String>,
}

/// Follows `keys`. An item of a list is selected by its text, or by its `target`.
fn descend(world: &World, entry: &Entry, keys: &[&str]) -> Location {
    let (mut place, mut node) = (entry.place, Some(&entry.node));
    for key in keys {
        let child = node.and_then(|node| match &node.value {
            Value::List(items) => items.iter().find_map(|item| {
                let name = item.get("target").map_or(item, |entry| &entry.node);
                (name.as_text() == Some(key)).then_some((item.place, item))
            }),
            _ => node.get(key).map(|entry| (entry.place, &entry.node)),
        });
        place = child.map_or(place, |(place, _)| place);
        node = child.map(|(_, node)| node);
    }
    Location {
        path: world.sources[place.file].path.clone(),
        line: place.line,
        literal: node.and_then(|node| match &node.value {
            Value::Number { written } | Value::Bool { written, .. } => Some(written.clone()),
            _ => None,
        }),
    }
}

impl Evaluation {
    /// Where `keys` below the variable `name` are written, as `host` sees it.
    pub fn locate(&self, host: &str, name: &str, keys: &[&str]) -> Option<Location> {
        Some(descend(self.world(), self.entry(host, name)?, keys))
    }
}

impl Site {
    /// Where `keys` below a definition are written. `section` is `services` or `networks`, for example.
    /// If several files define the name, `file` selects one.
    pub fn locate(
        &self,
        file: Option<&str>,
        section: &str,
        name: &str,
        keys: &[&str],
    ) -> Option<Location> {
        let world = &self.world;
        let mut trees = world
            .services
            .iter()
            .filter(|tree| file.is_none_or(|file| world.sources[tree.place.file].path == file));
        let entry = trees.find_map(|tree| tree.get(section)?.node.get(name))?;
        Some(descend(world, entry, keys))
    }
}
