//! Finds where a site relies on the Docker API port, which hive-builder always opened.

use std::fs;
use std::path::PathBuf;

use walkdir::WalkDir;

use crate::ansible::Ansible;

/// Larger files are data rather than configuration.
const MAX_BYTES: u64 = 256 << 10;

/// The first line that names port 2376 in each file of the inventory and of the site's roles.
pub fn mentions(ansible: &Ansible) -> Vec<(PathBuf, usize)> {
    let mut directories = ansible.search_path("roles_path");
    directories.retain(|directory| !directory.starts_with(ansible.directory()));
    directories.insert(0, ansible.inventory_dir.clone());
    let walk = |directory| {
        let entries = WalkDir::new(directory).follow_links(true);
        let is_hidden = |name: &std::ffi::OsStr| name.as_encoded_bytes().starts_with(b".");
        let entries = entries.sort_by_file_name().into_iter();
        entries.filter_entry(move |entry| entry.depth() == 0 || !is_hidden(entry.file_name()))
    };
    let mut found: Vec<_> = directories
        .into_iter()
        .flat_map(walk)
        .flatten()
        .filter(|entry| {
            entry.path().extension().is_none_or(|suffix| suffix != "md")
                && entry
                    .metadata()
                    .is_ok_and(|file| file.is_file() && file.len() <= MAX_BYTES)
        })
        .filter_map(|entry| {
            let text = fs::read_to_string(entry.path()).ok()?;
            Some((entry.into_path(), text.lines().position(names_port)? + 1))
        })
        .collect();
    found.sort();
    found.dedup();
    found
}

fn names_port(line: &str) -> bool {
    let mut words = line.split(|c: char| !c.is_alphanumeric() && !".+".contains(c));
    !line.trim_start().starts_with('#') && words.any(|word| word == "2376")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_number_counts() {
        for line in ["host: tcp://{{ h }}:2376", "port=2376", "- '2376/tcp'"] {
            assert!(names_port(line), "{line}");
        }
        for line in ["  # 2376", "23760", "a2376f", "version: 1.2376"] {
            assert!(!names_port(line), "{line}");
        }
    }
}
