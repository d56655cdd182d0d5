//! Selects the images of an archive, and names them in the site registry.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use hive_builder::oci::Image;
use hive_builder::oci::archive::{Contents, Entry};

use crate::Name;

/// The image that has the name or else the bare tag of `reference`, or the only image.
pub fn select<'a>(contents: &'a Contents, reference: &str) -> Result<&'a Image> {
    let wanted = Name::parse(reference)?;
    let is_wanted = |name: &String| Name::parse(name).is_ok_and(|name| name == wanted);
    if let Some((_, reason)) = contents
        .skipped
        .iter()
        .find(|(names, _)| names.iter().any(is_wanted))
    {
        bail!("{reference}: {reason}");
    }
    let images = &contents.images;
    let found = images
        .iter()
        .find(|entry| entry.names.iter().any(is_wanted))
        .or_else(|| {
            images
                .iter()
                .find(|entry| entry.tags.contains(&wanted.tag()))
        })
        .or(images.first().filter(|_| images.len() == 1));
    let entry = found.with_context(|| {
        let known = images.iter().flat_map(|entry| entry.names.iter().chain(&entry.tags));
        let known = Vec::from_iter(known.map(String::as_str)).join(", ");
        format!("it has several images, and none is named {reference}; their names and tags are: {known}")
    })?;
    Ok(&entry.image)
}

/// The `NAME:TAG` of each image in the registry at `site`. Names lose their registry unless they would collide.
///
/// # Errors
/// An image has no valid name, or two have the same.
pub fn destinations<'a>(images: &'a [Entry], site: &str) -> Result<BTreeMap<String, &'a Image>> {
    let mut named = Vec::new();
    for entry in images {
        let tag = entry.tags.first().map_or("TAG", String::as_str);
        ensure!(
            !entry.names.is_empty(),
            "an image has no name; add one, such as NAME:{tag}"
        );
        for name in &entry.names {
            named.push((Name::parse(name)?, &entry.image));
        }
    }
    let mut destinations = BTreeMap::new();
    for (name, image) in &named {
        let short = name.short();
        let collides = named
            .iter()
            .any(|(other, its)| its.id() != image.id() && other.short() == short);
        let destination = if collides { name.mirrored(site) } else { short };
        let other = destinations.insert(destination.clone(), *image);
        ensure!(
            other.is_none_or(|other| other.id() == image.id()),
            "two images would be named {destination}; save them in separate archives"
        );
    }
    Ok(destinations)
}

#[cfg(test)]
mod tests {
    use hive_builder::oci::RunConfig;

    use super::*;

    fn entry(user: &str, name: &str) -> Entry {
        let config = RunConfig {
            user: Some(user.into()),
            ..RunConfig::default()
        };
        let (names, tags) = [name.to_owned()]
            .into_iter()
            .partition(|name| name.contains(':'));
        let image = Image::from_files(&[], &config).unwrap();
        Entry { names, tags, image }
    }

    #[test]
    fn two_images_never_take_one_name() {
        let images = [
            entry("a", "one.example/db:1"),
            entry("b", "two.example/db:1"),
            entry("c", "one.example/web:1"),
        ];
        let names = Vec::from_iter(destinations(&images, "site:5000").unwrap().into_keys());
        assert_eq!(names, ["one.example/db:1", "two.example/db:1", "web:1"]);
        assert!(destinations(&[entry("a", "db:1"), entry("b", "db:1")], "site:5000").is_err());
    }

    #[test]
    fn a_name_or_a_bare_tag_selects_an_image() {
        let mut contents = Contents {
            images: vec![entry("a", "1.0"), entry("b", "2.0"), entry("c", "db:2.0")],
            skipped: vec![(vec!["arm:1".into()], "wrong platform".into())],
        };
        assert!(
            destinations(&contents.images, "site")
                .unwrap_err()
                .to_string()
                .contains("NAME:1.0")
        );
        for (reference, index) in [("app:1.0", 0), ("app:2.0", 1), ("db:2.0", 2)] {
            assert_eq!(
                select(&contents, reference).unwrap().id(),
                contents.images[index].image.id()
            );
        }
        assert!(
            select(&contents, "app:3")
                .unwrap_err()
                .to_string()
                .ends_with("1.0, 2.0, db:2.0")
        );
        contents.images.truncate(1);
        assert!(select(&contents, "app:3").is_ok() && select(&contents, "arm:1").is_err());
    }
}
