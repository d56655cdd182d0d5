//! Hardware that [`VmConfig`] does not describe.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use hive_qemu::VmConfig;

/// Appends arguments to the QEMU command line, through a wrapper in the machine's directory.
pub fn append(mut config: VmConfig, arguments: &[(&str, String)]) -> VmConfig {
    let mut script = format!("#!/bin/sh\nexec {} \"$@\"", config.program);
    for (option, value) in arguments {
        script += &format!(" {option} '{}'", value.replace('\'', r"'\''"));
    }
    let wrapper = config.dir.join("qemu");
    fs::create_dir_all(&config.dir).unwrap();
    fs::write(&wrapper, script + "\n").unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    config.program = wrapper.to_str().unwrap().to_owned();
    config
}
