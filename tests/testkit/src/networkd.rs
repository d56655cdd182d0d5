//! systemd-networkd in a namespace without a route out.

use std::path::Path;

use crate::host::stdout;
use crate::{Namespace, missing, skip, wait};

const PROGRAM: &str = "/usr/lib/systemd/systemd-networkd";

/// A machine with these unconfigured cards. `None` if the test is skipped.
pub fn machine(cards: &[&str]) -> Option<Namespace> {
    let absent = (!Path::new(PROGRAM).exists()).then(|| "systemd-networkd is not installed".into());
    if let Some(reason) = missing(&[]).or(absent) {
        skip(reason);
        return None;
    }
    let machine = Namespace::start(&["-m", "-n", "-p", "--mount-proc"], &["sleep", "infinity"]);
    // With a read-only /sys, networkd does not wait for udev.
    let mut script = "mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /etc/systemd; mount -t sysfs -o ro sysfs /sys
        mkdir /run/systemd; ip link set lo up"
        .to_owned();
    for (index, card) in cards.iter().enumerate() {
        script += &format!(
            "\nip link add {card} address 02:00:00:00:00:0{index} type veth peer name cable{index}
            ip link set cable{index} up"
        );
    }
    stdout(machine.shell(&script));
    Some(machine)
}

/// Starts networkd with the files in `/etc/systemd` among these, and waits until it has configured the cards.
pub fn start(machine: &Namespace, files: impl IntoIterator<Item = (String, String)>) {
    for (path, text) in files
        .into_iter()
        .filter(|(path, _)| path.starts_with("systemd/"))
    {
        // A veth has no permanent address, and would wait for router advertisements.
        let mut text = text.replace("PermanentMACAddress", "MACAddress");
        if path.ends_with(".network") {
            text += "\n[Network]\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n";
        }
        let write = r#"mkdir -p "$(dirname "$0")" && printf %s "$1" >"$0""#;
        stdout(machine.within(&["sh", "-c", write, &format!("/etc/{path}"), &text]));
    }
    stdout(machine.shell(&format!("setsid -f {PROGRAM} >/run/networkd.log 2>&1")));
    let is_done = "cd /run/systemd/netif/links; grep -q =configured * && ! grep -qE '=(pending|initialized|configuring)' *";
    wait("networkd", || {
        machine.shell(is_done).status.success().then_some(())
    });
}

/// The route to an address, as `ip route get` prints it.
pub fn route(machine: &Namespace, address: &str) -> String {
    stdout(machine.shell(&format!("ip -oneline route get {address}")))
}
