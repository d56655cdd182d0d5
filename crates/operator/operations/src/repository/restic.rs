//! Validates `hive_backup_restic` before the first backup run would.

use hive_repository::config::Restic;

use super::mapping;
use crate::error::Result;
use crate::site::hive_variables::Variables;

/// The variable's name.
pub const NAME: &str = "hive_backup_restic";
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

/// Reads the variable.
pub(super) fn read(variables: &Variables<'_>) -> Result<Option<Restic>> {
    let Some(restic) =
        mapping::read::<Restic>(variables, NAME, |value| Ok(serde_json::from_value(value)?))?
    else {
        return Ok(None);
    };
    const EMPTY: &str = "is empty; if it comes from an environment variable, set that";
    let (key, cause) = match split(&restic.repository) {
        (_, location) if location.trim().is_empty() => ("repository", EMPTY.to_owned()),
        (backend, _) if !BACKENDS.contains(&backend) => (
            "repository",
            format!("has an unknown back end; start it with one of {}:", BACKENDS.join(":, ")),
        ),
        ("local", path) if !path.starts_with('/') => (
            "repository",
            "would be a relative path on the repository host; start it with a back end such as s3: or sftp:".into(),
        ),
        _ if restic.password.is_empty() => ("password", EMPTY.to_owned()),
        _ => return Ok(Some(restic)),
    };
    Err(variables.invalid(NAME, &[key], &format!("`{key}` {cause}")))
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
