//! Unusual characters in the path of the site.

use std::process::Command;

use crate::inputs::site::Site;
use crate::inputs::write;

const INVENTORY: &str = "plugin: hive_inventory\nname: example\n\
    stages: {private: {provider: prepared, cidr: 192.0.2.0/24, owns_cidr: true, number_of_hosts: 1, separate_repository: false}}";

#[test]
fn ssh_reads_the_paths_back_or_the_directory_is_refused() {
    let site = Site::empty();
    for (name, works) in [
        ("19\"rack", true),
        ("a\\\"b\\\\ 'c' #d", true),
        ("${HOME}", false),
        ("a\nb", false),
    ] {
        write(&site, &format!("{name}/inventory/hive.yml"), INVENTORY);
        let output = site.hive(&["-r", name, "seed", "--all"]);
        if !works {
            assert!(
                output.starts_with("exit 1") && output.contains("rename the directory"),
                "{output}"
            );
            continue;
        }
        let context = site.path(name).join(".hive/private");
        let ssh = Command::new("ssh")
            .args(["-G", "p-hive0", "-F"])
            .arg(context.join("ssh_config"))
            .output()
            .unwrap();
        let expected = format!("\nidentityfile {}/", context.display());
        assert!(
            String::from_utf8_lossy(&ssh.stdout).contains(&expected),
            "{output} {ssh:?}"
        );
    }
}
