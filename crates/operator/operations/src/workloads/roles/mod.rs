//! Connects the phases that apply roles to `hive_roles`.

pub mod build;
mod dockerfile;
pub mod initialize;
pub mod preflight;

use hive_roles::ansible::{Ansible, SETTINGS};
use hive_site::service::HiveWide;
use hive_site::service::model::Services;

use crate::error::Result;
use crate::invocation::variables::Variables;
use crate::output;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::site::site_folder::SiteFolder;
use crate::workloads::hive_wide;

/// Ansible's view of the stage.
pub fn ansible(folder: &SiteFolder, variables: &Variables) -> Ansible {
    let root = &folder.root;
    let path = |text: &str| match (text.strip_prefix("~/"), std::env::home_dir()) {
        (Some(rest), Some(home)) => home.join(rest),
        _ => root.join(text),
    };
    let setting = |name: &str| {
        if name == "vault_password_file" {
            let file = path(&outside::vault_password_file(variables)?);
            return Some((name.to_owned(), file.display().to_string()));
        }
        let value = &variables.get(name)?.value;
        let text = match value.as_str() {
            Some(text) => text.to_owned(),
            None => value.to_string(),
        };
        Some((name.to_owned(), text))
    };
    let program = variables
        .text("ansible_playbook")
        .unwrap_or("ansible-playbook");
    let mut inventory_dir = variables
        .directory("inventory_path")
        .unwrap_or_else(|| root.join("inventory"));
    if inventory_dir.is_file() {
        inventory_dir.pop();
    }
    Ansible {
        program: if program.contains('/') {
            path(program)
        } else {
            program.into()
        },
        root: root.clone(),
        context: folder.context().path("").components().collect(),
        inventory_dir,
        settings: SETTINGS
            .iter()
            .filter_map(|(_, name, _)| setting(name))
            .collect(),
        extra_vars: variables.injected(),
        verbose: variables.is_true("verbose"),
    }
}

/// Writes Ansible's configuration and inventory, and creates the secrets that roles expect.
pub(crate) fn prepare(context: &Context<'_>) -> Result<Ansible> {
    let private = context.private.clone().made()?;
    crate::site_keys::find_or_make_public(&private, &context.folder.site.name)?;
    crate::workloads::images::registry::password(&private)?;
    // `openssl x509 -CA` fails without this file in OpenSSL 1.
    let serial = private.path("ca/cacert.srl");
    if !serial.exists() {
        crate::context_folder::write(&serial, 0o600, b"1000\n")?;
    }
    let (site, mut variables) = (&context.folder.site, context.variables.clone());
    let evaluation = match context.options.check {
        true => outside::evaluation(site, &variables)?,
        false => outside::numbered(site, &mut variables)?,
    };
    let ansible = ansible(context.folder, &variables);
    ansible.write(&evaluation)?;
    Ok(ansible)
}

/// The services that `-l` selects, read as far as roles are concerned.
pub(crate) fn selected(context: &Context<'_>) -> Result<(Services, HiveWide)> {
    let site = &context.folder.site;
    let evaluation = outside::evaluation(site, &context.variables)?;
    let hive = hive_wide::of(context, &evaluation)?;
    let mut all = site.services_for_roles(context.stage, &evaluation, &hive)?;
    let limit: Vec<&str> = context.options.limit.iter().map(String::as_str).collect();
    for name in limit
        .iter()
        .filter(|name| !all.services.contains_key(**name))
    {
        output::warn(&format!(
            "stage {} has no service `{name}`",
            context.stage.name
        ));
    }
    all.services
        .retain(|name, _| limit.is_empty() || limit.contains(&name.as_str()));
    Ok((all, hive))
}
