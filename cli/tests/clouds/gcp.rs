//! Google Cloud.

use std::fs;

use hive_testkit::cloud::GCP;
use serde_json::json;

use crate::fixture::{assert_contains, with};

crate::common::provider_tests!(&GCP);

#[test]
fn the_site_key_precedes_application_default_credentials() {
    with(&GCP, |site| {
        const KEY: &str = "GOOGLE_APPLICATION_CREDENTIALS";
        let url = &site.cloud.environment["STORAGE_EMULATOR_HOST"];
        let run = |more: &[(&str, &str)]| {
            site.run(
                site.command("publish -C")
                    .env_remove(KEY)
                    .env("HOME", site.path(""))
                    .envs(more.to_vec()),
            )
        };
        let project = ("GOOGLE_CLOUD_PROJECT", "test-project");
        assert_contains(&run(&[]).unwrap_err(), "gcp_credential.json");
        run(&[
            project,
            ("GCE_METADATA_HOST", url.trim_start_matches("http://")),
        ])
        .unwrap();
        assert_contains(
            &run(&[project, ("CLOUDSDK_AUTH_ACCESS_TOKEN", "old")]).unwrap_err(),
            "renew the credentials",
        );

        let log_in = |token: &str| {
            let user = json!({
                "type": "authorized_user", "client_id": "id", "client_secret": "secret",
                "refresh_token": token, "token_uri": format!("{url}/token"),
            });
            site.write(
                ".config/gcloud/application_default_credentials.json",
                user.to_string(),
            );
        };
        log_in("valid");
        assert_contains(&run(&[]).unwrap_err(), project.0);
        run(&[project]).unwrap();
        log_in("revoked");
        assert_contains(&run(&[project]).unwrap_err(), "invalid_grant");

        let key = fs::read_to_string(&site.cloud.environment[KEY]).unwrap();
        site.write("gcp_credential.json", format!("\u{feff}{key}\r\n"));
        run(&[(project.0, "unrelated")]).unwrap();
        site.write("gcp_credential.json", &key[..200]);
        site.fails("publish", "line 1 column 200");
    });
}

#[test]
fn ssh_can_be_limited_to_source_ranges() {
    with(&GCP, |site| {
        site.write(
            "inventory/group_vars/all.yml",
            "hive_gcp_ssh_source_range: 192.0.2.0/24, 198.51.100.7\n",
        );
        site.ok("build-infra");
        assert_eq!(
            site.rules(),
            [
                "22-22/tcp from 192.0.2.0/24",
                "22-22/tcp from 198.51.100.7/32",
                "internal"
            ]
        );
    });
}

#[test]
fn a_damaged_archive_is_rebuilt_with_the_same_bytes() {
    with(&GCP, |site| {
        let archive = ".hive/private/images/hive.tar.gz";
        site.ok("publish");
        let first = fs::read(site.path(archive)).unwrap();
        assert_eq!(first[4..8], [0; 4], "the gzip header has a timestamp");
        site.write(archive, "damaged");
        site.bake(1);
        site.cloud.reset();
        site.ok("publish");
        assert!(fs::read(site.path(archive)).unwrap() == first);
    });
}
