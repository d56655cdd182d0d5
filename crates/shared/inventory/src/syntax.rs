//! Syntax of values that are validated both in the site and when a host's files are generated.

use std::net::IpAddr;

use crate::seed::is_host_name;

/// Whether `text` is a hardware address such as `52:54:00:12:34:56`.
pub fn is_mac(text: &str) -> bool {
    text.split(':').count() == 6
        && text
            .split(':')
            .all(|part| part.len() == 2 && part.bytes().all(|b| b.is_ascii_hexdigit()))
}

/// Whether `name` fits IFNAMSIZ and has no character that is special to systemd-networkd.
pub fn is_interface_name(name: &str) -> bool {
    (1..=15).contains(&name.len())
        && !matches!(name, "." | ".." | "lo")
        && name
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-_.@".contains(&b))
}

/// Whether `text` is a host name or address, optionally followed by options of chrony's `server` directive.
pub fn is_ntp_server(text: &str) -> bool {
    let mut words = text.split(' ').filter(|word| !word.is_empty());
    let mut valid = words
        .next()
        .is_some_and(|host| is_host_name(host) || host.parse::<IpAddr>().is_ok());
    while let Some(option) = words.next() {
        valid &= match option {
            "burst" | "iburst" | "noselect" | "nts" | "prefer" | "require" | "trust" | "xleave" => {
                true
            }
            "maxpoll" | "minpoll" | "port" | "version" => words
                .next()
                .is_some_and(|number| number.parse::<i32>().is_ok()),
            _ => false,
        };
    }
    valid
}
