//! The operator's own `ansible.cfg`, which hive otherwise replaces.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// `vault_password_file` of the file that Ansible would read when started in `root`.
pub fn configured_vault_password_file(root: &Path) -> Option<String> {
    let named = env::var_os("ANSIBLE_CONFIG").map(PathBuf::from);
    let candidates = [
        named.clone(),
        named.map(|directory| directory.join("ansible.cfg")),
        Some(root.join("ansible.cfg")),
        env::home_dir().map(|home| home.join(".ansible.cfg")),
        Some("/etc/ansible/ansible.cfg".into()),
    ];
    let config = candidates
        .into_iter()
        .flatten()
        .find(|path| path.is_file())?;
    let text = fs::read_to_string(&config).ok()?;
    let lines = text
        .lines()
        .map(|line| line.split(" ;").next().unwrap_or(line).trim());
    let (_, value) = lines
        .skip_while(|line| !line.starts_with("[defaults]"))
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| line.split_once(['=', ':']))
        .find(|(key, _)| key.trim() == "vault_password_file")?;
    match value.trim() {
        "" => None,
        file if file.starts_with("~/") => Some(file.to_owned()),
        file => Some(
            std::path::absolute(config)
                .ok()?
                .with_file_name(file)
                .display()
                .to_string(),
        ),
    }
}
