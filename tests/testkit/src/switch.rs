//! An isolated network between namespaces.

use crate::namespace::Namespace;

/// The bridge `br0` in a network namespace with no route out.
#[derive(Debug)]
pub struct Switch(Namespace);

impl Switch {
    /// Creates the bridge.
    pub fn new() -> Self {
        let switch = Self(Namespace::start(&["-n", "-p"], &["sleep", "infinity"]));
        switch.ip(&["link", "add", "br0", "type", "bridge"]);
        switch.ip(&["link", "set", "br0", "up"]);
        switch
    }

    /// Assigns an address to the bridge, so that it responds like a router.
    pub fn gateway(&self, address: &str) {
        self.ip(&["address", "add", address, "dev", "br0"]);
    }

    /// Creates `eth0` in `host` and connects it to the bridge port named `port`.
    pub fn connect(&self, port: &str, host: &Namespace) {
        // The kernel removes the veth pair of a killed namespace asynchronously.
        self.0.within(&["ip", "link", "delete", port]);
        let pid = host.pid().to_string();
        self.ip(&[
            "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", &pid,
        ]);
        self.ip(&["link", "set", port, "master", "br0", "up"]);
    }

    /// Runs ip(8) in the network namespace of the bridge.
    pub fn ip(&self, args: &[&str]) {
        // Not in its PID namespace: `netns PID` takes host PIDs.
        let output = std::process::Command::new("nsenter")
            .args(["-t", &self.0.pid().to_string(), "-n", "ip"])
            .args(args)
            .output()
            .unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "ip {args:?}: {errors}");
    }
}

impl Default for Switch {
    fn default() -> Self {
        Self::new()
    }
}
