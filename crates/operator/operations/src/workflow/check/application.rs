//! Checks an application's own files: its Dockerfile, and the passwords and addresses in its variables.

use std::collections::BTreeSet;
use std::path::Path;

use hive_compose::project::{self, local_urls, proposal};
use hive_roles::image::Dockerfile;
use hive_site::Surroundings;
use hive_site::service::ImageBase;
use hive_site::service::model::Service;
use hive_site::stacks::Stack;

use super::{Finding, checkout};
use crate::error::Result;
use crate::site::phase_context::Context;
use crate::site::{clear_text, encrypted};

/// Checks what the expansion of a stack does not.
pub fn stack(context: &Context<'_>, stack: &Stack, site: &dyn Surroundings) -> Vec<Finding> {
    let (root, stage) = (&context.folder.root, context.stage.name);
    let stored = |path: String| match site.is_encrypted(&path) {
        true => encrypted::location(stage, &path),
        false => path,
    };
    let files = project::expand(stack, site).files.into_iter().map(stored);
    let mut findings = checkout::ignored(root, &stack.name, &files.collect());
    for exposure in clear_text::exposures(root, stage, stack, site) {
        findings.push(
            Finding::warning(exposure.message)
                .help(exposure.help)
                .at(&exposure.path, 1),
        );
    }
    let survey = proposal::survey(stack, site).unwrap_or_default();
    let Some(file) = survey.compose_files.first() else {
        return findings;
    };
    let default = Path::new(file).with_file_name(".env").display().to_string();
    let variables = survey.env_files.last().unwrap_or(&default);
    let is_decided = |service: &str, name: &str| {
        (stack.overrides.get(service)).is_some_and(|it| it.environment.contains(name))
    };
    let stated =
        (survey.stated_passwords.iter()).filter(|(service, name)| !is_decided(service, name));
    let names = Vec::from_iter(BTreeSet::from_iter(stated.map(|(_, name)| name.as_str())));
    if !names.is_empty() {
        let message = format!(
            "stack `{}` uses a password that its Compose file has in clear text: {}",
            stack.name,
            names.join(", ")
        );
        let step = match site.is_encrypted(variables) || !site.exists(variables) {
            true => format!("for each stage with `hive -s STAGE secret edit {variables}`"),
            false => format!("in {variables} before you run `hive secret encrypt`"),
        };
        let help = format!(
            "write a variable such as `${{DB_PASSWORD}}` in its place, unless it has one, and set that {step}"
        );
        findings.push(Finding::warning(message).help(help).at(file, 1));
    }
    let mut routes = (stack.overrides.iter())
        .filter_map(|(name, it)| Some((survey.services.get(name)?, it.domain.as_ref()?)));
    let urls = routes
        .next()
        .map(|(routed, domain)| local_urls::find(&survey, routed, domain));
    for url in urls.unwrap_or_default() {
        let (service, name) = (url.service, url.name);
        if let Some(proposed) = url.proposed.filter(|_| !is_decided(service, name)) {
            let message = format!(
                "{name} of service `{service}` names {}, but the application has a domain",
                url.host
            );
            let help = format!(
                "under `services`, give `{service}` `environment: {{{name}: {proposed:?}}}`, or its present value to keep that"
            );
            findings.push(Finding::warning(message).help(help).at(file, 1));
        }
    }
    findings
}

/// Checks the Dockerfile of a service, if it has one.
pub fn dockerfile(context: &Context<'_>, service: &Service) -> Result<Vec<Finding>> {
    let (root, name) = (&context.folder.root, &service.name);
    let build = service.build_on(context.stage.name);
    let Some((ImageBase::Dockerfile(directory), options)) =
        build.map(|it| (it.base(), &it.dockerfile))
    else {
        return Ok(Vec::new());
    };
    let at_service = |finding: Finding| finding.at(&service.defined.0, service.defined.1);
    let architecture = context.stage.image.architecture;
    let Some(dockerfile) = Dockerfile::read(architecture, &root.join(&directory), options)? else {
        let file = options.file.as_deref().unwrap_or("Dockerfile");
        let finding = Finding::error(format!(
            "the directory `{directory}` of service `{name}` has no {file}"
        ))
        .help("create one, or correct the path, which is relative to the site directory");
        return Ok(vec![at_service(finding)]);
    };
    let error = match &options.target {
        _ if !dockerfile.syntax.has_base => Some(Finding::error("the Dockerfile has no `FROM`")),
        Some(target) if !dockerfile.syntax.has_target => Some(
            Finding::error(format!(
                "the Dockerfile has no stage `{target}`, the `target` of service `{name}`"
            ))
            .help("name a stage with `FROM IMAGE AS NAME`, or correct `target`"),
        ),
        _ => None,
    };
    let path = dockerfile
        .path
        .as_ref()
        .and_then(|path| path.strip_prefix(root).ok());
    let error = error.map(|error| match path {
        Some(path) => error.at(&path.to_string_lossy(), 1),
        None => at_service(error),
    });
    Ok(error
        .into_iter()
        .chain(checkout::scripts(root, &root.join(&directory)))
        .collect())
}
