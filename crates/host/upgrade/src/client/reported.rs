//! Keeps a wait from printing the same error at every poll.

use std::collections::BTreeSet;
use std::net::IpAddr;

/// The causes that a wait has printed.
#[derive(Debug, Default)]
pub struct Reported(BTreeSet<(String, String)>);

impl Reported {
    /// Removes the causes that were already reported from `SUBJECT: CAUSE; CAUSE`, and returns the rest, if any.
    /// Causes that differ only in counts, times and IDs are the same.
    pub fn filter(&mut self, message: &str) -> Option<String> {
        let (subject, causes) = message.split_at(message.find(": ").map_or(0, |at| at + 2));
        let is_new = |cause: &&str| self.0.insert((stable(subject), stable(cause)));
        let new: Vec<_> = causes.split("; ").filter(is_new).collect();
        (!new.is_empty()).then(|| format!("{subject}{}", new.join("; ")))
    }
}

/// The text without the words that change between attempts.
fn stable(text: &str) -> String {
    // Docker shortens container IDs to 12 hexadecimal digits, and Swarm's IDs have 25 characters.
    let is_id = |part: &str| {
        part.len() >= 25 || part.len() >= 12 && part.bytes().all(|b| b.is_ascii_hexdigit())
    };
    let is_punctuation = |c: char| !c.is_alphanumeric();
    let varies = |word: &str| {
        let is_number = word.starts_with(|c: char| c.is_ascii_digit());
        is_number && word.parse::<IpAddr>().is_err() || word.split(is_punctuation).any(is_id)
    };
    let words = text.split(' ').map(|w| w.trim_matches(is_punctuation));
    Vec::from_iter(words.filter(|word| !varies(word))).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(messages: &[&str]) -> Vec<String> {
        let mut reported = Reported::default();
        messages.iter().filter_map(|m| reported.filter(m)).collect()
    }

    #[test]
    fn a_cause_is_printed_once_whatever_surrounds_it() {
        let messages = [
            "a: no quorum",
            "a: Docker is down; no quorum",
            "a: no quorum",
            "a: no quorum; no DRBD; Docker is down",
        ];
        assert_eq!(
            printed(&messages),
            ["a: no quorum", "a: Docker is down", "a: no DRBD"]
        );
    }

    #[test]
    fn times_and_ids_do_not_make_a_cause_new() {
        let messages = [
            "a: container 0123456789ab exited at 10:00:01 (3 s ago)",
            "a: container ba9876543210 exited at 10:00:09 (11 s ago)",
        ];
        assert_eq!(printed(&messages), messages[..1]);
    }

    #[test]
    fn other_hosts_and_addresses_do() {
        let messages = [
            "node-1: cannot reach 192.0.2.1",
            "node-2: cannot reach 192.0.2.1",
            "node-2: cannot reach 192.0.2.3",
            "waiting for p-hive0",
            "waiting for p-hive1",
        ];
        assert_eq!(printed(&messages), messages);
    }
}
