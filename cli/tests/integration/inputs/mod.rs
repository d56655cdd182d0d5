//! Files and settings that belong to other tools.

#![allow(clippy::unwrap_used)]

mod apt;
mod differential;
mod paths;
mod private_ca;
use crate::site;

use std::fs;
use std::process::Command;

use site::Site;

fn write(site: &Site, name: &str, content: &str) {
    fs::create_dir_all(site.path(name).parent().unwrap()).unwrap();
    fs::write(site.path(name), content).unwrap();
}

/// Runs a program in the site, in a network namespace with only loopback and with `$HIVE` set.
fn isolated(site: &Site, argv: &[&str]) -> (bool, String) {
    let output = Command::new("unshare")
        .args([
            "--map-root-user",
            "--net",
            "--pid",
            "--fork",
            "--mount-proc",
        ])
        .args(argv)
        .current_dir(site.path(""))
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .env("HOME", site.path(""))
        .env("HIVE", env!("CARGO_BIN_EXE_hive"))
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.success(), text)
}
