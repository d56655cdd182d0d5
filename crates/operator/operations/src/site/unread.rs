//! Finds files that may define services but are not read, so that pruning does not remove those services.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use hive_site::{HIVE_PLUGIN, Surroundings, ansible_vault};

use super::outside;
use super::site_folder::{
    INVENTORY, SiteFolder, VARIABLES, file_name, is_inventory, is_yaml, list, read_file,
};
use crate::error::{CommandError, Result};

/// Fails if the inventory's directory has such a file.
pub fn refuse_pruning(folder: &SiteFolder) -> Result<()> {
    let inventory = folder.variables.directory("inventory_path");
    let mut top = inventory.unwrap_or_else(|| folder.root.join(INVENTORY));
    if top.is_file() {
        top.pop();
    }
    let surroundings = outside::of(&folder.variables)?.surroundings;
    let is_read = |path: &Path| {
        folder
            .site
            .services
            .iter()
            .any(|file| folder.root.join(&file.path) == path)
    };
    let (mut unread, mut visited, mut pending) =
        (Vec::new(), Vec::<PathBuf>::new(), vec![top.clone()]);
    while let Some(directory) = pending.pop() {
        let real = fs::canonicalize(&directory)?;
        if visited.contains(&real) {
            continue;
        }
        visited.push(real);
        for path in list(&directory)? {
            let name = file_name(&path);
            let is_nested = directory != top;
            if !is_inventory(&name) || VARIABLES.contains(&name.as_str()) || is_read(&path) {
                continue;
            }
            if path.is_dir() {
                pending.push(path);
            } else if path.is_file()
                && (!is_nested || is_yaml(&name))
                && may_define_services(&path, is_nested, surroundings.as_ref())?
            {
                unread.push(
                    path.strip_prefix(&folder.root)
                        .unwrap_or(&path)
                        .display()
                        .to_string(),
                );
            }
        }
    }
    if unread.is_empty() {
        return Ok(());
    }
    let error = anyhow!(
        "--prune is refused, because these files may define services but are not read: {}",
        unread.join(", ")
    );
    Err(CommandError::from(error).hint(
        "a definition needs `plugin: hive_services` and the extension .yml, and -i must select its directory; \
         if its services are to be removed, move the file out of the inventory",
    ))
}

/// Subdirectories may hold other data, such as Compose files, so a file there must name a plugin.
fn may_define_services(
    path: &Path,
    is_nested: bool,
    surroundings: &dyn Surroundings,
) -> Result<bool> {
    let Ok(bytes) = ansible_vault::content("the file", read_file(path)?, surroundings) else {
        return Ok(true);
    };
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.lines().map(hive_system::text::without_bom);
    let lines = Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with('#')));
    let has = |key: &str| lines.iter().any(|line| line.starts_with(key));
    let mentions = |word: &str| lines.iter().any(|line| line.contains(word));
    let has_objects = ["services:", "secrets:", "configs:"].into_iter().any(has);
    // An empty file is what a failed generator or a full disk leaves.
    let is_emptied = text.trim().is_empty() && is_yaml(&file_name(path));
    Ok(!mentions(HIVE_PLUGIN)
        && (mentions("hive_service")
            || has_objects && has("plugin:")
            || !is_nested && (has_objects || is_emptied)))
}
