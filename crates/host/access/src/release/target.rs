//! The argument of `hive deploy`.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::operators::is_name;
use hive_docker::{Error, Result};

/// `SERVICE=TAG`. The tag may end with `@sha256:DIGEST`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Target {
    service: String,
    pub(super) tag: String,
}

impl Target {
    /// The service's name.
    pub fn service(&self) -> &str {
        &self.service
    }
}

impl FromStr for Target {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        // A value that was read from a file may end with a line break.
        let Some((service, version)) = text.trim().split_once('=') else {
            return Err(Error::Refused(
                "expected SERVICE=TAG, such as web=1.4.2".into(),
            ));
        };
        match mistake(service, version) {
            Some(cause) => Err(Error::Refused(cause)),
            None => Ok(Self {
                service: service.to_owned(),
                // Docker accepts digests only in lower case.
                tag: match version.split_once('@') {
                    Some((tag, digest)) => format!("{tag}@{}", digest.to_lowercase()),
                    None => version.to_owned(),
                },
            }),
        }
    }
}

/// Why `service=version` is not a target.
fn mistake(service: &str, version: &str) -> Option<String> {
    let (tag, digest) = match version.split_once('@') {
        Some((tag, digest)) => (tag, Some(digest)),
        None => (version, None),
    };
    let is_digest = |digest: &str| {
        digest
            .strip_prefix("sha256:")
            .is_some_and(|hex| hex.len() == 64 && hex.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    let invalid = tag
        .chars()
        .find(|c| !c.is_ascii_alphanumeric() && !"._-".contains(*c));
    let cause = if !is_name(service) {
        "the part before `=` is not the name of a service"
    } else if version.is_empty() {
        "the tag is empty; if it comes from a variable, that variable is not set"
    } else if tag.is_empty() || tag.starts_with("sha256:") {
        "a digest needs a tag before it: SERVICE=TAG@sha256:DIGEST"
    } else if tag.starts_with("refs/") {
        "this is a git reference; pass only the image's tag, such as v1.4.2"
    } else if tag.contains('=') {
        "separate several services with spaces: web=1.4.2 worker=1.4.2"
    } else if tag.contains([':', '/']) {
        "a tag cannot contain `:` or `/`; pass only the tag, since the image's name cannot be changed"
    } else if let Some(invalid) = invalid {
        return Some(format!(
            "a tag cannot contain {invalid:?}, only letters, digits and `._-`"
        ));
    } else if tag.starts_with(['.', '-']) {
        "a tag cannot start with `.` or `-`"
    } else if tag.len() > 128 {
        "a tag has at most 128 characters"
    } else if !digest.is_none_or(is_digest) {
        "a digest is `sha256:` and 64 hexadecimal digits"
    } else {
        return None;
    };
    Some(cause.to_owned())
}

impl TryFrom<String> for Target {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        text.parse()
    }
}

impl From<Target> for String {
    fn from(target: Target) -> Self {
        format!("{}={}", target.service, target.tag)
    }
}

/// An image reference without its tag and digest.
pub fn repository(image: &str) -> &str {
    let name = image.split('@').next().unwrap_or(image);
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => repository,
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_can_name_nothing_but_a_tag() {
        let digest = format!("web=1@sha256:{}", "a".repeat(64));
        for text in ["web=v1.2_3-rc", "shop_web=_", &digest] {
            assert_eq!(String::from(text.parse::<Target>().unwrap()), text);
        }
        let typed = format!("web=1@sha256:{}\r\n", "A".repeat(64));
        assert_eq!(String::from(typed.parse::<Target>().unwrap()), digest);
        for (text, cause) in [
            ("web", "expected SERVICE=TAG"),
            ("web:1.4", "expected SERVICE=TAG"),
            ("web=", "is empty"),
            ("=1", "name of a service"),
            ("a/b=1", "name of a service"),
            ("web=5000/other:1", "image's name"),
            ("web=a/b", "image's name"),
            ("web=refs/tags/v1", "git reference"),
            ("web=1,worker=1", "with spaces"),
            ("web=-1", "cannot start"),
            ("web=1.0+build", "'+'"),
            ("web=1 2", "' '"),
            ("web=1@sha256:a", "64 hexadecimal"),
            (&digest.replace("1@", ""), "needs a tag"),
            (&digest.replace("1@", "@"), "needs a tag"),
            (&format!("web={}", "1".repeat(129)), "at most 128"),
        ] {
            let error = text.parse::<Target>().unwrap_err().to_string();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }

    #[test]
    fn a_registry_port_is_not_a_tag() {
        for image in [
            "host:5000/web",
            "host:5000/web:1",
            "host:5000/web:1@sha256:aa",
            "host:5000/web@sha256:aa",
        ] {
            assert_eq!(repository(image), "host:5000/web");
        }
    }
}
