//! The names of container images, as Docker normalizes them.

/// The registry of names that have none.
pub const DEFAULT_REGISTRY: &str = "docker.io";

/// The registry of a reference, and the rest of it. The default registry has one spelling.
pub fn split_registry(reference: &str) -> (&str, &str) {
    match reference.split_once('/') {
        Some((first, rest)) if first.strip_prefix("index.") == Some(DEFAULT_REGISTRY) => {
            (DEFAULT_REGISTRY, rest)
        }
        Some((first, rest)) if first.contains(['.', ':']) || first == "localhost" => (first, rest),
        _ => (DEFAULT_REGISTRY, reference),
    }
}

/// The reference as `docker images` lists it.
pub fn familiar(reference: &str) -> &str {
    match split_registry(reference) {
        (DEFAULT_REGISTRY, rest) => (rest
            .strip_prefix("library/")
            .filter(|name| !name.contains('/')))
        .unwrap_or(rest),
        _ => reference,
    }
}

/// The key under which Docker's builders look for the login of a registry.
pub fn login_key(registry: &str) -> String {
    match registry {
        DEFAULT_REGISTRY => format!("https://index.{DEFAULT_REGISTRY}/v1/"),
        _ => registry.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_name_in_the_default_registry_is_the_same() {
        for prefix in [
            String::new(),
            format!("{DEFAULT_REGISTRY}/"),
            format!("index.{DEFAULT_REGISTRY}/"),
        ] {
            for (written, listed) in [
                ("db:1", "db:1"),
                ("library/db:1", "db:1"),
                ("a/db", "a/db"),
                ("library/a/b", "library/a/b"),
            ] {
                let reference = format!("{prefix}{written}");
                assert_eq!(
                    (split_registry(&reference).0, familiar(&reference)),
                    (DEFAULT_REGISTRY, listed)
                );
            }
        }
        for other in ["localhost/library/db", "r.test:5000/library/db"] {
            assert_eq!(
                (familiar(other), split_registry(other).1),
                (other, "library/db")
            );
        }
    }
}
