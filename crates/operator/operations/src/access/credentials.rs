//! Logins at registries: those of `hive_ext_repositories`, and that of the site's own registry.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;

use anyhow::Context as _;
use bollard::auth::DockerCredentials;
use hive_deploy::images::{can_be_carried, registry_of};
use hive_site::Evaluation;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::error::{CommandError, Result};
use crate::hive_variables::Variables;
use crate::output;
use crate::phase_context::Context;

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

/// Logins by registry, as references name it.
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
        for login in list {
            let registry = registry(login.repository.as_deref());
            let credentials = DockerCredentials {
                username: Some(login.login_user),
                password: Some(login.password),
                email: login.email,
                serveraddress: Some(registry.clone()),
                ..Default::default()
            };
            all.insert(registry, credentials);
        }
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
///
/// # Errors
/// As [`of`].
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

/// The registry as references name it.
fn registry(repository: Option<&str>) -> String {
    let Some(named) = repository.filter(|named| !named.is_empty()) else {
        return "docker.io".into();
    };
    let bare = named.trim_start_matches("https://");
    let bare = bare.trim_start_matches("http://").trim_end_matches('/');
    match registry_of(&format!("{bare}/x")).as_str() {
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
    fn a_password_of_digits_is_a_text_and_wrong_ones_are_not_repeated() {
        let read = |text: &str| serde_json::from_str::<Login>(text);
        let login = read(r#"{"login_user": "me", "password": 12345678}"#).unwrap();
        assert_eq!(login.password, "12345678");
        let wrong = read(r#"{"login_user": "me", "password": ["geheim"]}"#);
        assert!(!wrong.err().unwrap().to_string().contains("geheim"));
    }
}
