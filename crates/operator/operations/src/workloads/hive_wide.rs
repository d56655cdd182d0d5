//! Variables of the whole hive, as the first hive has them, and files of the stage's private folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Once;

use anyhow::Context as _;
use hive_site::Evaluation;
use hive_site::service::HiveWide;

use crate::error::Result;
use crate::output;
use crate::site::hive_variables::Variables;
use crate::site::phase_context::Context;

/// Image references, and what is taken in their place.
const TAG_MAPPING: &str = "tag-mapping.json";
/// Roles that come with hive-builder.
const BUILT_IN_ROLES: [&str; 9] = [
    "python-aptk",
    "hive-syslog",
    "hive-certificate",
    "hive-trust-ca",
    "hive-trust-ca-alpine",
    "hive-trust-ca-centos",
    "hive-trust-ca-ubuntu",
    "addon",
    "addon2",
];

/// What holds for all services of the stage.
///
/// # Errors
/// A variable has no value, or one that can't be used.
pub fn of(context: &Context<'_>, evaluation: &Evaluation) -> Result<HiveWide> {
    let variables = Variables::new(context, evaluation);
    let mut hive = HiveWide::of_stage(context.stage);
    if let Some(port) = variables.port("hive_registry_port")? {
        let (host, _) = hive.registry.rsplit_once(':').unwrap_or_default();
        hive.registry = format!("{host}:{port}");
    }
    if let Some(port) = variables.port("hive_syslog_port")? {
        hive.syslog_port = port;
    }
    let no_format = variables.truth("hive_no_format")? == Some(true);
    // A command reads the services several times.
    static WARNINGS: Once = Once::new();
    WARNINGS.call_once(|| {
        if context.stage.shared_repository.is_some() {
            output::warn(
                "shared_repository has no effect yet: the logs of services stay on their hosts (`hive logs`)",
            );
        }
        if no_format {
            output::warn(
                "the variable no_format has no effect: a volume is formatted only when it is created",
            );
        }
    });
    if variables.truth("hive_tls_logging")? == Some(true) {
        crate::repository::config::use_tls_logging(context, &mut hive)?;
    }
    if let Some(attachable) = variables.truth("hive_network_attachable")? {
        hive.network_attachable = attachable;
    }
    hive.proxies = package_indexes(&variables)?;
    hive.proxies
        .extend(crate::site::proxy::for_services(context, evaluation)?);
    hive.tag_mapping = tag_mapping(&context.private.path(TAG_MAPPING))?;
    hive.roles = roles(context);
    Ok(hive)
}

/// What containers are told of package indexes, as programs look for it.
fn package_indexes(variables: &Variables<'_>) -> Result<BTreeMap<String, String>> {
    let mut all = BTreeMap::new();
    for (variable, name) in [
        ("hive_pip_index_url", "PIP_INDEX_URL"),
        ("hive_pip_trusted_host", "PIP_TRUSTED_HOST"),
    ] {
        if let Some(value) = variables.text(variable)? {
            all.insert(name.to_owned(), value);
        }
    }
    Ok(all)
}

fn tag_mapping(path: &Path) -> Result<BTreeMap<String, String>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(BTreeMap::new()),
        other => other.with_context(|| format!("reading {}", path.display()))?,
    };
    let read = serde_json::from_str(&text);
    Ok(read.with_context(|| {
        let path = path.display();
        format!("reading {path}, which must be one object mapping image references to replacements")
    })?)
}

/// Names of the roles that there are; `None` where collections may bring more.
fn roles(context: &Context<'_>) -> Option<BTreeSet<String>> {
    let root = &context.folder.root;
    if root.join("collections").is_dir() || context.private.path("collections").is_dir() {
        return None;
    }
    let mut folders = vec![root.join("roles"), context.private.path("roles")];
    if let Some(more) = context.variables.text("roles_path") {
        folders.extend(
            more.split(':')
                .map(|folder| root.join(PathBuf::from(folder))),
        );
    }
    let found = folders
        .iter()
        .filter_map(|folder| fs::read_dir(folder).ok());
    let found = found.flatten().flatten();
    let names = found.filter_map(|entry| entry.file_name().into_string().ok());
    Some(names.chain(BUILT_IN_ROLES.map(str::to_owned)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invocation::args::Global;
    use crate::site::outside;
    use crate::site::phase_context::Options;
    use crate::site::site_folder::SiteFolder;
    use hive_site::{StageName, sample};

    const PERSISTED: &str = "tls_logging: {private: true}\nhttp_proxy: {private: 'proxy.test:3128'}\npip_index_url: {private: 'http://pip.test'}\n";

    #[test]
    fn services_are_not_told_of_what_no_host_has() {
        let dir = tempfile::tempdir().unwrap();
        let persisted = ".hive/persistents.yml";
        let files = sample::FILES.map(|file| (file.path, file.text));
        for (path, text) in files.into_iter().chain([(persisted, PERSISTED)]) {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let global = Global {
            root_dir: Some(dir.path().to_owned()),
            stage: Some(StageName::Private),
            ..Global::default()
        };
        let folder = SiteFolder::open(&global).unwrap();
        let context = Context {
            global: &global,
            stage: folder.stage(&global).unwrap(),
            private: folder.context(),
            variables: folder.variables.clone(),
            options: Options::default(),
            folder: &folder,
        };
        let evaluation = outside::evaluation(&folder.site, &context.variables).unwrap();
        let variables = Variables::new(&context, &evaluation);
        assert_eq!(variables.truth("hive_tls_logging").unwrap(), Some(true));
        let hive = of(&context, &evaluation).unwrap();
        assert_eq!(hive.tls_logging, None);
        assert_eq!(hive.proxies["PIP_INDEX_URL"], "http://pip.test");
        assert_eq!(hive.proxies["HTTP_PROXY"], "http://192.168.77.4:3128");
        assert_eq!(hive.proxies.len(), 7);
    }

    #[test]
    fn a_tag_mapping_is_one_object_and_may_be_missing() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(TAG_MAPPING);
        assert_eq!(tag_mapping(&path).unwrap(), BTreeMap::new());
        fs::write(&path, r#"{"nginx:latest": "nginx:1.27"}"#).unwrap();
        assert_eq!(tag_mapping(&path).unwrap()["nginx:latest"], "nginx:1.27");
        fs::write(&path, "[]").unwrap();
        let text = tag_mapping(&path).unwrap_err().text();
        assert!(
            text.contains("tag-mapping.json, which must be one object"),
            "{text}"
        );
    }
}
