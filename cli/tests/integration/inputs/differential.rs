//! Gives the same files to hive and to the tool that they belong to. The scripts are in `cli/tests/inputs`.

use std::path::Path;

use super::isolated;
use crate::site::Site;

/// Runs a script with Python, in an environment with these requirements.
fn compare(script: &str, programs: &[&str], requirements: &[&str]) {
    let python = match hive_testkit::missing(&[programs, &["python3"]].concat()) {
        Some(reason) => Err(reason),
        None if requirements.is_empty() => Ok("python3".into()),
        None => hive_testkit::venv(requirements).map(|venv| venv.join("bin/python")),
    };
    let python = match python {
        Ok(python) => python,
        Err(reason) => return hive_testkit::skip(reason),
    };
    let script = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/inputs")
        .join(script);
    let (success, output) = isolated(
        &Site::empty(),
        &[python.to_str().unwrap(), "-B", script.to_str().unwrap()],
    );
    assert!(success, "{output}");
}

#[test]
#[ignore = "suite inputs"]
fn clouds_yaml_gives_the_same_login_as_with_openstacksdk() {
    compare(
        "with_openstacksdk.py",
        &["openssl"],
        &["openstacksdk==4.27.0"],
    );
}

#[cfg(feature = "aws")]
#[test]
#[ignore = "suite inputs"]
fn profiles_and_ca_bundles_select_the_same_as_with_botocore() {
    compare("with_botocore.py", &["openssl"], &["botocore==1.45.8"]);
}

#[test]
#[ignore = "suite inputs"]
fn the_same_vault_passwords_work_as_with_ansible_vault() {
    compare("with_ansible_vault.py", &[], &["ansible==12.0.0"]);
}

#[test]
fn curl_takes_the_same_route_with_the_variables_that_services_get() {
    compare("with_curl.py", &["curl"], &[]);
}

/// Needs version 5 of the standalone `docker-compose`, such as conda-forge's package.
#[test]
#[ignore = "suite inputs"]
fn includes_extends_profiles_and_env_files_resolve_as_with_docker_compose() {
    compare("with_compose.py", &["docker-compose"], &[]);
}

#[test]
#[ignore = "suite inputs"]
fn every_key_of_the_compose_schema_is_converted_reported_or_irrelevant() {
    compare("with_compose_schema.py", &["docker-compose"], &[]);
}
