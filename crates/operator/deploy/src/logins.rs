//! Which registry login an image uses, and how a changed one reaches the swarm.

use std::collections::BTreeMap;

use bollard::auth::DockerCredentials;
use ring::hmac;

use crate::desired::DesiredService;

/// A service label. The swarm does not reveal a stored login, so plans compare this digest of it.
pub const LABEL: &str = "hive.registry-login";

/// Logins by `REGISTRY` or `REGISTRY/PATH`.
pub type Logins = BTreeMap<String, DockerCredentials>;

/// The login with the longest path that contains the image.
pub fn for_image<'a>(logins: &'a Logins, reference: &str) -> Option<&'a DockerCredentials> {
    let (registry, path) = hive_inventory::image_name::split_registry(reference);
    let repository = path.split([':', '@']).next()?;
    let name = format!("{registry}/{repository}");
    let parents = std::iter::successors(Some(name.as_str()), |name| Some(name.rsplit_once('/')?.0));
    parents.into_iter().find_map(|name| logins.get(name))
}

/// The logins as Docker's builders take them: one for each registry.
pub fn for_builds(logins: &Logins) -> impl Iterator<Item = (String, &DockerCredentials)> {
    let whole = logins.iter().filter(|(key, _)| !key.contains('/'));
    whole.map(|(registry, login)| (hive_inventory::image_name::login_key(registry), login))
}

/// The login that the swarm has to keep current. A job has none, because an update would run it again.
pub fn for_service<'a>(
    logins: &'a Logins,
    service: &DesiredService,
) -> Option<&'a DockerCredentials> {
    let mode = service.spec.mode.as_ref();
    let is_job = mode.is_some_and(|m| m.replicated_job.is_some() || m.global_job.is_some());
    for_image(logins, service.image()).filter(|_| !is_job)
}

/// Labels each service with a keyed digest of its login. An update of only these restarts no task.
pub fn label(services: &mut [DesiredService], logins: &Logins, key: &[u8]) {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    for service in services {
        let Some(login) = for_service(logins, service) else {
            continue;
        };
        let [user, password] = [&login.username, &login.password].map(|part| part.as_deref());
        let [user, password] = [user, password].map(Option::unwrap_or_default);
        let digest = hmac::sign(&key, format!("{LABEL}\0{user}\0{password}").as_bytes());
        let digest = hex::encode(&digest.as_ref()[..8]);
        let labels = service.spec.labels.get_or_insert_default();
        labels.insert(LABEL.into(), digest);
    }
}

#[cfg(test)]
mod tests {
    use hive_inventory::image_name::DEFAULT_REGISTRY;

    use super::*;

    #[test]
    fn the_longest_matching_path_wins() {
        let logins = [
            "r.test:5000",
            "r.test:5000/a",
            "r.test:5000/a/b",
            "docker.io/a",
        ]
        .map(|key| {
            let login = DockerCredentials {
                username: Some(key.into()),
                ..Default::default()
            };
            (key.to_owned(), login)
        });
        let logins = Logins::from(logins);
        for (image, expected) in [
            ("r.test:5000/a/web:1", Some("r.test:5000/a")),
            ("r.test:5000/a/b:1@sha256:00", Some("r.test:5000/a/b")),
            ("r.test:5000/a/b/web", Some("r.test:5000/a/b")),
            ("r.test:5000/ab/web", Some("r.test:5000")),
            ("a/web", Some("docker.io/a")),
            ("docker.io/a/web", Some("docker.io/a")),
            ("r.test/a/web", None),
        ] {
            let found = for_image(&logins, image).and_then(|login| login.username.as_deref());
            assert_eq!(found, expected, "{image}");
        }
    }

    #[test]
    fn a_build_finds_the_login_of_the_default_registry() {
        let keys = [DEFAULT_REGISTRY, "r.test", "r.test/a"];
        let logins = Logins::from(keys.map(|key| (key.into(), DockerCredentials::default())));
        let keys = Vec::from_iter(for_builds(&logins).map(|(key, _)| key));
        assert_eq!(
            keys,
            [
                format!("https://index.{DEFAULT_REGISTRY}/v1/"),
                "r.test".into()
            ]
        );
    }
}
