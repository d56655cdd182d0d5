//! The image tags that a lost site ran. A rebuild runs them too, because the data in the same snapshot belongs to them.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use hive_access::release::repository;
use hive_deploy::desired::DesiredService;
use hive_deploy::split_image;
use hive_repository::backup::IMAGES_FILE;
use hive_system::Program;

use crate::context_folder::{self, ContextFolder};
use crate::error::Result;
use crate::output;

/// In the context directory, from `hive backup recover` until `hive backup accept --offsite`.
pub(super) const FILE: &str = "recovered_images.json";

/// Images by service.
type Images = BTreeMap<String, String>;

/// The images in the snapshot from which the site directory was recovered.
pub(crate) struct Recovered {
    path: PathBuf,
    images: Images,
}

impl Recovered {
    /// It is empty unless the stage is being rebuilt.
    pub(crate) fn load(private: &ContextFolder) -> Result<Self> {
        let path = private.path(FILE);
        let reading = || {
            format!(
                "reading {}; correct it, or delete it to deploy the inventory's tags",
                path.display()
            )
        };
        let images = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Images::new(),
            json => serde_json::from_slice(&json.with_context(reading)?).with_context(reading)?,
        };
        Ok(Self { path, images })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.images.is_empty()
    }

    /// The image that replaces the inventory's: another tag of it, unless the service has since been given a third.
    fn replacement(&self, service: &str, defined: &str, running: Option<&str>) -> Option<&String> {
        let tagged = |image: &str| split_image(image).0;
        self.images.get(service).filter(|image| {
            repository(&tagged(image)) == repository(&tagged(defined))
                && tagged(image) != tagged(defined)
                && running.is_none_or(|running| tagged(running) == tagged(image))
        })
    }

    /// Gives `services` the tags of the lost site.
    pub(crate) fn apply(&self, running: &Images, services: &mut [DesiredService]) {
        for service in services {
            let running = running.get(&service.name).map(String::as_str);
            let Some(image) = self.replacement(&service.name, service.image(), running) else {
                continue;
            };
            output::say(&format!(
                "  service {} runs {image}, as on the lost site; for the inventory's tag, remove it from {}",
                service.name,
                self.path.display()
            ));
            let task = service.spec.task_template.as_mut();
            if let Some(container) = task.and_then(|task| task.container_spec.as_mut()) {
                container.image = Some(image.clone());
            }
        }
    }
}

/// Writes a snapshot's images into the `context` directory. Snapshots of release 0.4.0 have none.
pub(super) fn recover(restic: &Program, snapshot: &str, context: &Path) -> Result<()> {
    let path = format!("/{IMAGES_FILE}");
    let read = |command| (restic.clone().args(["--no-lock", command, snapshot, &path])).text();
    if !read("ls")?.lines().any(|line| line == path) {
        output::warn(
            "the snapshot does not record the services' image tags; before the restore, repeat any `hive deploy` that the inventory does not reflect",
        );
        return Ok(());
    }
    context_folder::write(&context.join(FILE), 0o600, read("dump")?.as_bytes())
}

/// Ends a rebuild: from now on the inventory and `keep_running_tag` decide the tags.
pub fn forget_recovered_tags(private: &ContextFolder) -> Result<()> {
    match fs::remove_file(private.path(FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => Ok(removed?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_tag_of_the_same_image_replaces_the_inventorys() {
        let released = format!("registry:5000/web:2@sha256:{}", "a".repeat(64));
        let recovered = Recovered {
            path: PathBuf::new(),
            images: [("web".to_owned(), released.clone())].into(),
        };
        let (one, two) = ("registry:5000/web:1", "registry:5000/web:2");
        for (service, defined, running, is_replaced) in [
            ("web", one, None, true),
            ("web", "registry:5000/web", None, true),
            ("web", one, Some(two), true),
            ("web", one, Some("registry:5000/web:3"), false),
            ("web", two, None, false),
            ("web", "registry:5000/other:1", None, false),
            ("db", one, None, false),
        ] {
            assert_eq!(
                recovered.replacement(service, defined, running),
                is_replaced.then_some(&released),
                "{service} {defined} {running:?}"
            );
        }
    }
}
