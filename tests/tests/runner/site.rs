//! A site for `hive test`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use hive_tests::Site;
use serde_json::Value;

pub const COPY: &str = ".hive/test/private/site";

/// Stops the copy's VMs on drop. After a failure, the directory stays for `hive test --reuse`.
pub struct Tested(pub Site);

impl Tested {
    pub fn new() -> Self {
        let site = Site::new();
        println!("site: {}", site.path("").display());
        site.ok(&["set", "zabbix", "false"]);
        Self(site)
    }

    pub fn script(&self, name: &str, text: &str) {
        let path = self.0.path("tests").join(name);
        fs::write(&path, format!("#!/bin/sh -eux\n{text}\n")).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Runs `hive test`, checks its exit status and returns its report.
    pub fn test(&self, options: &[&str], status: i32) -> Value {
        let mut command = self.0.command(&["test", "-v", "--json"]);
        let output = command
            .args(options)
            .stderr(Stdio::inherit())
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(status));
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["test"].take()
    }
}

impl Drop for Tested {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.hive(&["-r", COPY, "run", "--stop"]);
            std::mem::forget(std::mem::take(&mut self.0));
        } else {
            self.0.ok(&["test", "--clean"]);
        }
    }
}
