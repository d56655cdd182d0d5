//! Logins at registries: those of `hive_ext_repositories`, and that of the site's own registry.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;

use anyhow::Context as _;
use bollard::auth::DockerCredentials;
use hive_deploy::desired::DesiredService;
use hive_deploy::images::{can_be_carried, registry_of};
use hive_deploy::logins::{self, Logins};
use hive_inventory::image_name::split_registry;
use hive_site::Evaluation;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::error::{CommandError, Result};
use crate::output;
use crate::site::hive_variables::Variables;
use crate::site::phase_context::Context;
use crate::site::secrets;
use crate::site::vault::Vault;

/// The password of the site's own registry, in the stage's private folder.
const OWN: &str = "registry_password";
/// In the stage's directory: exists once the registry has accepted the pull-only login.
pub const HAS_PULL_LOGIN: &str = "registry_pull_login";
const LIST: &str = "hive_ext_repositories";

/// An entry of `hive_ext_repositories`.
#[derive(Deserialize)]
struct Login {
    repository: Option<String>,
    #[serde(deserialize_with = "scalar")]
    login_user: String,
    #[serde(deserialize_with = "scalar")]
    password: String,
    email: Option<String>,
}

/// A text, or a number as one, as Ansible takes it. Errors do not repeat the value, which may be a password.
fn scalar<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<String, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(text),
        Value::Number(number) => Ok(number.to_string()),
        _ => Err(D::Error::custom("login_user and password must be strings")),
    }
}

/// The stage's [`Logins`].
///
/// # Errors
/// The variable is something else, or the password can't be read.
pub fn of(
    context: &Context<'_>,
    evaluation: &Evaluation,
    own: &str,
) -> Result<BTreeMap<String, DockerCredentials>> {
    let variables = Variables::new(context, evaluation);
    let mut all = BTreeMap::new();
    if let Some(list) = variables.value(LIST)? {
        let list: Vec<Login> = serde_json::from_value(list)
.map_err(|error| anyhow::anyhow!(hive_site::redact::json_error(&error)))
            .with_context(|| format!("reading the variable {LIST}"))
            .map_err(|error| {
                CommandError::from(error).hint(
                    "it is a list of {repository, login_user, password, email}; without `repository` it is Docker Hub",
                )
            })?;
        all = by_path(list);
    }
    let path = context.private.path(OWN);
    match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        other => {
            let password = other.with_context(|| format!("reading {}", path.display()))?;
            let user = variables.text("hive_docker_login_user")?;
            let credentials = DockerCredentials {
                username: Some(user.unwrap_or_else(|| "hive".into())),
                password: Some(password.trim_end().to_owned()),
                serveraddress: Some(own.to_owned()),
                ..Default::default()
            };
            all.retain(|key, _| key.split('/').next() != Some(own));
            all.insert(own.to_owned(), credentials);
        }
    }
    for (registry, credentials) in &all {
        if !can_be_carried(credentials) {
            output::warn(&format!(
                "the password for {registry} contains characters that may not reach Docker \
                 intact; change it if pulls are denied"
            ));
        }
    }
    Ok(all)
}

/// The logins that go to hosts with a service. The site's own can only pull, if its registry supports that.
pub fn for_services(
    context: &Context<'_>,
    evaluation: &Evaluation,
    own: &str,
) -> Result<BTreeMap<String, DockerCredentials>> {
    let mut all = of(context, evaluation, own)?;
    let exists = |name| context.private.path(name).exists();
    if let Some(credentials) = all
        .get_mut(own)
        .filter(|_| exists(OWN) && exists(HAS_PULL_LOGIN))
    {
        let operator = hive_registry::Login {
            user: credentials.username.take().unwrap_or_default(),
            password: credentials.password.take().unwrap_or_default(),
        };
        let login = operator.pull_only();
        (credentials.username, credentials.password) = (Some(login.user), Some(login.password));
    }
    Ok(all)
}

/// Labels the services with their logins, so that a changed one is deployed. With `create`, a missing key is stored.
pub(crate) fn label(
    context: &Context<'_>,
    services: &mut [DesiredService],
    all: &Logins,
    create: bool,
) {
    if services
        .iter()
        .all(|s| logins::for_service(all, s).is_none())
    {
        return;
    }
    match Vault::open(&context.private, secrets::directory(context), create) {
        Ok(vault) => logins::label(services, all, &vault.name_key()),
        Err(error) => output::warn(&format!(
            "changed registry logins cannot be detected: {}",
            error.text()
        )),
    }
}

/// A registry without an entry of its own takes the last one that has a path in it.
fn by_path(list: Vec<Login>) -> Logins {
    let (mut all, mut defaults) = (Logins::new(), Logins::new());
    for login in list {
        let registry = registry(login.repository.as_deref());
        let written = bare(login.repository.as_deref().unwrap_or_default());
        let path = match written.split_once('/').unwrap_or((written, "")) {
            (first, path) if split_registry(&format!("{first}/x")).1 == "x" => path,
            _ => written,
        };
        let key = match path {
            // `docker login` writes the API version there.
            "" | "v1" | "v2" => registry.clone(),
            path => format!("{registry}/{path}"),
        };
        let credentials = DockerCredentials {
            username: Some(login.login_user),
            password: Some(login.password),
            email: login.email,
            serveraddress: Some(registry.clone()),
            ..Default::default()
        };
        defaults.insert(registry, credentials.clone());
        if all.get(&key).is_some_and(|old| *old != credentials) {
            output::warn(&format!(
                "{LIST} has several logins for {key}, and only the last is used; add each one's path to its `repository`"
            ));
        }
        all.insert(key, credentials);
    }
    defaults.extend(all);
    defaults
}

fn bare(repository: &str) -> &str {
    let bare = repository.trim_start_matches("https://");
    bare.trim_start_matches("http://").trim_end_matches('/')
}

/// The registry as references name it.
fn registry(repository: Option<&str>) -> String {
    let Some(named) = repository.filter(|named| !named.is_empty()) else {
        return "docker.io".into();
    };
    match registry_of(&format!("{}/x", bare(named))).as_str() {
        "index.docker.io" | "registry-1.docker.io" | "hub.docker.com" => "docker.io".into(),
        registry => registry.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registries_are_named_as_references_name_them() {
        for (written, meant) in [
            (None, "docker.io"),
            (Some(""), "docker.io"),
            (Some("https://index.docker.io/v1/"), "docker.io"),
            (Some("registry.example.com"), "registry.example.com"),
            (Some("https://r.example.com:5000/"), "r.example.com:5000"),
            (Some("registry.example.com/group"), "registry.example.com"),
        ] {
            assert_eq!(registry(written), meant, "{written:?}");
        }
    }

    #[test]
    fn each_path_of_a_registry_keeps_its_login() {
        let written = "r.test/a https://r.test/b/ https://index.docker.io/v1/ team";
        let all = by_path(Vec::from_iter(written.split(' ').map(|repository| Login {
            repository: Some(repository.into()),
            login_user: repository.into(),
            password: String::new(),
            email: None,
        })));
        for (image, user) in [
            ("r.test/a/web", "r.test/a"),
            ("r.test/b/web", "https://r.test/b/"),
            ("r.test/c/web", "https://r.test/b/"),
            ("team/web", "team"),
            ("nginx", "https://index.docker.io/v1/"),
        ] {
            let login = logins::for_image(&all, image).unwrap();
            assert_eq!(login.username.as_deref(), Some(user));
        }
    }

    #[test]
    fn a_password_of_digits_is_a_text_and_wrong_ones_are_not_repeated() {
        let read = |text: &str| serde_json::from_str::<Login>(text);
        let login = read(r#"{"login_user": "me", "password": 12345678}"#).unwrap();
        assert_eq!(login.password, "12345678");
        let wrong = read(r#"{"login_user": "me", "password": ["geheim"]}"#);
        assert!(!wrong.err().unwrap().to_string().contains("geheim"));
    }
}
