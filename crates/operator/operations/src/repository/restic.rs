//! Validates `hive_backup_restic` before the first backup run would.

use hive_repository::config::Restic;

use super::mapping;
use crate::error::Result;
use crate::site::hive_variables::Variables;
use crate::site::phase_context::Context;

/// The variable's name.
pub const NAME: &str = "hive_backup_restic";
const EMPTY: &str = "is empty; if it comes from an environment variable, set that";
const BACKENDS: [&str; 9] = [
    "azure", "b2", "gs", "local", "rclone", "rest", "s3", "sftp", "swift",
];

/// The back end and the location within it. Addresses may hold passwords, so no message quotes them.
fn split(address: &str) -> (&str, &str) {
    address
        .split_once(':')
        .filter(|_| !address.starts_with(['/', '.']))
        .unwrap_or(("local", address))
}

/// Whether the repository is a directory of the repository host.
pub(super) fn is_local(address: &str) -> bool {
    split(address).0 == "local"
}

/// Why restic would reject an address, or take it for another than the one that is meant.
pub(super) fn address_problem(address: &str) -> Option<String> {
    let (backend, location) = split(address);
    if location.trim().is_empty() {
        return Some(EMPTY.into());
    } else if address.trim() != address || address.contains(char::is_control) {
        return Some("has a line break, or a space at one end".into());
    }
    let is_name = |name: &str| !name.is_empty() && !name.contains('/');
    let pair = location.split_once(':');
    let url = (location.strip_prefix("http://")).or(location.strip_prefix("https://"));
    let has_path = |text: &str| {
        (text.split_once('/')).is_some_and(|(host, path)| !host.is_empty() && !path.is_empty())
    };
    let (is_valid, form) = match backend {
        "local" => return None,
        "rest" => (
            url.is_some_and(|url| !url.is_empty()) || location.starts_with("http+unix://"),
            "rest:https://SERVER/PATH",
        ),
        "s3" => (
            has_path(url.or(location.strip_prefix("//")).unwrap_or(location))
                // That is `s3://BUCKET`, which has a warning.
                || location.strip_prefix("//").is_some_and(|name| is_name(name) && !name.contains(['.', ':'])),
            "s3:s3.amazonaws.com/BUCKET or s3:https://SERVER/BUCKET",
        ),
        "sftp" => {
            let starts_with_port = |path: &str| {
                (path.split_once(':')).is_some_and(|(port, _)| port.parse::<u16>().is_ok())
            };
            let is_valid = match location.strip_prefix("//") {
                Some(url) => has_path(url) && !url.contains("/~"),
                None => pair.is_some_and(|(host, path)| {
                    is_name(host) && !path.starts_with('~') && !starts_with_port(path)
                }),
            };
            (
                is_valid,
                "sftp:USER@HOST:PATH or sftp://USER@HOST:PORT//PATH, without `~`",
            )
        }
        "b2" => (
            is_name(pair.map_or(location, |(bucket, _)| bucket)),
            "b2:BUCKET:PATH",
        ),
        "gs" => (
            pair.is_some_and(|(bucket, _)| is_name(bucket)),
            "gs:BUCKET:/PATH",
        ),
        "azure" => (
            pair.is_some_and(|(container, _)| is_name(container)),
            "azure:CONTAINER:/PATH",
        ),
        "swift" => (
            pair.is_some_and(|(container, path)| is_name(container) && path.starts_with('/')),
            "swift:CONTAINER:/PATH",
        ),
        // Without a remote, rclone uses a directory of the host.
        "rclone" => (
            pair.is_some() || location.starts_with('/'),
            "rclone:REMOTE:PATH",
        ),
        _ => {
            let known = BACKENDS.join(":, ");
            return Some(format!(
                "has an unknown back end; start it with one of {known}:"
            ));
        }
    };
    (!is_valid).then(|| format!("must have the form {form}"))
}

/// Why restic would not get this variable, or would ignore one of hive's settings.
fn variable_problem(name: &str, value: &str) -> Option<&'static str> {
    const PREFIXES: [&str; 6] = ["AWS_", "AZURE_", "B2_", "GOOGLE_", "OS_", "RESTIC_"];
    let upper = name.to_uppercase();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    Some(match name {
        "RESTIC_REPOSITORY" | "RESTIC_REPOSITORY_FILE" => "would override `repository`; remove it",
        // The recovery secret's key would never be added.
        "RESTIC_PASSWORD_FILE" | "RESTIC_PASSWORD_COMMAND" | "RESTIC_PASSWORD" => {
            "would override `password`; put the password there instead"
        }
        _ if name.is_empty() || name.starts_with('-') || !name.chars().all(is_plain) => {
            "is not the name of an environment variable"
        }
        _ if upper != name && PREFIXES.iter().any(|prefix| upper.starts_with(prefix)) => {
            "must be in upper case"
        }
        _ if value.contains('\0') => "has a null character",
        _ => return None,
    })
}

/// Reads the variable.
pub(super) fn read(variables: &Variables<'_>) -> Result<Option<Restic>> {
    let Some(restic) =
        mapping::read::<Restic>(variables, NAME, |value| Ok(serde_json::from_value(value)?))?
    else {
        return Ok(None);
    };
    let invalid = |keys: &[&str], cause: &str| {
        Err(variables.invalid(NAME, keys, &format!("`{}` {cause}", keys[0])))
    };
    if let Some(cause) = address_problem(&restic.repository) {
        return invalid(&["repository"], &cause);
    }
    if matches!(split(&restic.repository), ("local", path) if !path.starts_with('/')) {
        let cause = "would be a relative path on the repository host; start it with a back end such as s3: or sftp:";
        return invalid(&["repository"], cause);
    }
    if restic.password.is_empty() {
        return invalid(&["password"], EMPTY);
    }
    for (name, value) in &restic.environment {
        // A typo can turn a part of a secret into a name, so the message has only its place.
        if let Some(cause) = variable_problem(name, value) {
            return invalid(
                &["environment", name],
                &format!("has a variable that {cause}"),
            );
        }
    }
    Ok(Some(restic))
}

/// Refuses `sftp:HOST:2222/PATH`, in which restic takes the number for a directory, unless the stage already uses it.
pub(super) fn refuse_port_in_path(
    context: &Context<'_>,
    variables: &Variables<'_>,
    restic: Option<&Restic>,
) -> Result<()> {
    let Some((address, ("sftp", location))) =
        restic.map(|restic| (&restic.repository, split(&restic.repository)))
    else {
        return Ok(());
    };
    let path = (location.split_once(':')).filter(|_| !location.starts_with("//"));
    let first = path.and_then(|(_, path)| path.split('/').next());
    if first.is_none_or(|first| first.parse::<u16>().is_err()) {
        return Ok(());
    }
    let deployed = super::config::deployed(context).ok().flatten();
    let deployed = deployed.and_then(|config| config.restic);
    if deployed.is_some_and(|deployed| deployed.repository == *address) {
        return Ok(());
    }
    let cause = "`repository` has a number after the host, which restic takes for a directory; write sftp://USER@HOST:PORT//PATH for a port, or sftp:USER@HOST:./PATH for such a directory";
    Err(variables.invalid(NAME, &["repository"], cause))
}

/// The keys of values that are probably not as intended, each with the cause and the next step.
pub(crate) fn value_warnings(restic: &Restic) -> Vec<(Vec<&str>, &'static str, &'static str)> {
    let variables = restic.environment.iter();
    let variables = variables.map(|(name, value)| (vec!["environment", name.as_str()], value));
    let values = variables.chain([(vec!["password"], &restic.password)]);
    values
        .filter_map(|(keys, value)| match value.as_str() {
            "" => Some((keys, "has an empty value", "if it comes from an environment variable, set that")),
            // A key file's content has line breaks throughout.
            text if text.ends_with(['\n', '\r']) && !text.trim_end().contains('\n') => Some((
                keys,
                "has a value that ends with a line break, which restic takes as a part of it",
                "remove it with `| trim`; for the password of an existing repository, first run `restic key add`",
            )),
            _ => None,
        })
        .collect()
}

/// Why a valid address probably does not work as intended, and the next step.
pub fn warning(restic: &Restic, packages: &[String]) -> Option<(&'static str, &'static str)> {
    match split(&restic.repository) {
        ("local", _) => Some((
            "is a directory on the repository host, and is lost with that host",
            "use remote storage, unless that directory is a network mount",
        )),
        ("s3", location)
            if location.starts_with("//")
                && !location[2..].split('/').next()?.contains(['.', ':']) =>
        {
            Some((
                "starts with s3://BUCKET, which restic takes for a host name",
                "write s3:s3.amazonaws.com/BUCKET or s3:https://SERVER/BUCKET",
            ))
        }
        ("rclone", _) if !packages.iter().any(|name| name == "rclone") => Some((
            "needs rclone, which the host image lacks",
            "add rclone to `image.packages`",
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_the_forms_that_restic_parses() {
        let valid = "/srv/a ../a local:/a:b rest:https://u:p@h:8000/a/ rest:http://h rest:http+unix:///run/s:/a s3:h/b \
            s3:https://h:9000/b/p s3://h.example/b s3://bucket sftp:u@h:/a sftp:h:a sftp:h: sftp://u@h:22//a \
            sftp://u@[::1]:22/a b2:b b2:b:p/q gs:b:/ azure:c:/p swift:c:/p rclone:r:p rclone::sftp:p";
        for address in valid.split(' ') {
            assert_eq!(address_problem(address), None, "{address}");
        }
        let invalid = "rest: https://h/a u@h:/a S3:h/b rest:h:8000/a rest://h/a s3:bucket s3:https://h s3:https://h/ \
            sftp:u@h/a sftp:h:~/a sftp:h:2222:/a sftp://h sftp://h/~/a b2://b b2:b/p gs://b/p gs:b azure:c azure://c/p \
            swift:c swift:c:p rclone:remote b2:b\n";
        for address in invalid.split(' ').chain([" /a", "/a "]) {
            assert!(address_problem(address).is_some(), "{address}");
        }
    }
}
