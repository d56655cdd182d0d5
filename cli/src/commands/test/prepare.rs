//! Fills a test copy with the site's files and variables.

use std::path::Path;

use hive_operations::invocation::args::Global;
use hive_operations::invocation::variables::definition::{Definition, PHASES, Scope, TABLE};
use hive_operations::invocation::variables::store::Store;
use hive_operations::invocation::variables::{GLOBAL, Source, Variables};
use hive_operations::site::site_folder::{self, SiteFolder};
use hive_operations::site::vault::Vault;
use hive_operations::site::{encrypted, secrets};
use hive_operations::workflow::check;
use hive_operations::workflow::phases::Context;
use hive_runner::copy::{Settings, TestCopy};
use hive_site::StageName;

use crate::context_folder::ContextFolder;
use crate::error::Result;

/// Variables that describe the real hosts or the operator's connections to them.
const STATE: [&str; 7] = [
    "context_dir",
    "start_phase",
    "first_hive",
    "ssh_host",
    "port_forwarding",
    "foward_zabbix",
    "repository_docker_socket",
];

fn context_of(variables: &Variables) -> ContextFolder {
    variables.directory("context_dir").map_or_else(
        || ContextFolder::of(variables.root(), variables.stage()),
        ContextFolder::at,
    )
}

/// Creates or refreshes the copy from `source`, which is the `real` site or its backup, and reads and checks its inventory.
pub fn copy(
    copy: &TestCopy,
    settings: &Settings,
    (source, real): (&Variables, &Variables),
    global: &Global,
) -> Result<SiteFolder> {
    let context = source.directory("context_dir");
    let mut excluded = Vec::from_iter(context.iter().chain(&global.cache).cloned());
    for stage in StageName::ALL {
        excluded.extend(Variables::load(source.root(), stage)?.directory("context_dir"));
    }
    let site = (source.root(), &context_of(source));
    copy.copy_site(site, settings, &context_of(real), &excluded)?;
    variables(&copy.root(), settings, source)?;
    // Creates the key now. Later, the operator's own files in secrets/ would look like a lost key.
    Vault::open(&copy.context(), copy.context().path("secrets"), true)?;
    let global = Global {
        root_dir: Some(copy.root()),
        ..Global::default()
    };
    encrypted::Store::of(source)
        .copy_to(&encrypted::Store::of(&site_folder::variables(&global)?))?;
    let folder = SiteFolder::open(&global)?;
    secrets::supply_placeholders(&Context::outside_phase(&global, &folder)?, source.root())?;
    check::require(&global, PHASES[0])?;
    Ok(folder)
}

/// Stores the values for all stages, so that those which the copy sets for its stage take precedence.
fn variables(root: &Path, settings: &Settings, real: &Variables) -> Result<()> {
    let is_copied = |variable: &&Definition| {
        let is_route_out = variable.name == "http_proxy" && !settings.online;
        !(variable.secret
            || variable.scope == Scope::Unkept
            || STATE.contains(&variable.name)
            || is_route_out
            || variable.name == "verbose")
    };
    Store::update(root, |store| {
        for name in TABLE.iter().filter(is_copied).map(|variable| variable.name) {
            let Some(found) = real
                .get(name)
                .filter(|found| found.source != Source::Default)
            else {
                store.unset(name, GLOBAL)?;
                continue;
            };
            let path = found.value.as_str().and_then(|text| match name {
                "vault_password_file" | "ansible_playbook" => {
                    Some(real.root().join(text)).filter(|path| path.exists())
                }
                "inventory_path" => {
                    let path = real.root().join(text).canonicalize().ok()?;
                    Some(root.join(path.strip_prefix(real.root()).unwrap_or(&path)))
                }
                _ => None,
            });
            let value =
                path.map_or_else(|| found.value.clone(), |path| path.to_string_lossy().into());
            store.set(name, GLOBAL, &value)?;
        }
        Ok(())
    })
}
