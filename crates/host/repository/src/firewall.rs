//! Fills the sets of `firewall.d/50-monitoring.nft` whose elements are known only at run time.

use std::fmt::Display;

use hive_system::Program;

use crate::error::Result;
use crate::files;
use crate::host::Host;

/// Makes `element` the only element of `set`, now and after a reload of the firewall.
pub fn fill(host: &Host, set: &str, element: impl Display) -> Result {
    let directory = host.path("/etc/hive/firewall.d");
    if !directory.join("50-monitoring.nft").exists() {
        return Ok(());
    }
    let path = directory.join(format!("51-{set}.nft"));
    let rules = format!("flush set inet hive {set}\nadd element inet hive {set} {{ {element} }}\n");
    files::write(&path, 0o644, rules.as_bytes())?;
    Program::new("nft").arg("--file").arg(path).output()?;
    Ok(())
}
