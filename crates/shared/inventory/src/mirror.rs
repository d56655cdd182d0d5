//! A Debian mirror with its options.

use std::fmt;

const NO_EXPIRY: &str = " check-valid-until=no";
const NO_UPDATES: &str = " updates=no";

/// A mirror. [`crate::image::ImageSettings`] stores it as one string: the URL, then any options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mirror<'a> {
    /// Base URL, without spaces.
    pub url: &'a str,
    /// Whether an expired Release file is rejected. Snapshots need `false`.
    pub check_valid_until: bool,
    /// Whether the mirror has the `-updates` suite.
    pub updates: bool,
}

impl<'a> Mirror<'a> {
    /// Parses the stored form. A bare URL has both options enabled.
    pub fn parse(text: &'a str) -> Self {
        Self {
            url: text.split_once(' ').map_or(text, |(url, _)| url),
            check_valid_until: !text.contains(NO_EXPIRY),
            updates: !text.contains(NO_UPDATES),
        }
    }
}

impl fmt::Display for Mirror<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let expiry = if self.check_valid_until {
            ""
        } else {
            NO_EXPIRY
        };
        let updates = if self.updates { "" } else { NO_UPDATES };
        write!(f, "{}{expiry}{updates}", self.url)
    }
}
