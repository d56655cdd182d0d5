//! One item of `domain`.

use std::fmt;
use std::net::IpAddr;

use idna::AsciiDenyList;

/// Names that are not delegated on the internet.
const PRIVATE_SUFFIXES: [&str; 8] = [
    "example",
    "home.arpa",
    "internal",
    "invalid",
    "lan",
    "local",
    "localhost",
    "test",
];
/// Caddy gives these names a certificate of its own CA, if the site's is a public one.
const LOCAL_SUFFIXES: [&str; 4] = ["home.arpa", "internal", "local", "localhost"];
/// Below a country's domain, these are usually public suffixes, as in `co.uk`.
const SECOND_LEVELS: [&str; 11] = [
    "ac", "co", "com", "edu", "go", "gov", "gr", "ne", "net", "or", "org",
];

/// A host name and a path prefix. Both are lowercase ASCII, and contain nothing that the Caddyfile interprets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub host: String,
    /// Empty, or with a leading and no trailing slash.
    pub path: String,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Invalid {
    #[error("it has the invisible character U+{:04X}", u32::from(*.0))]
    Invisible(char),
    #[error("it has several names")]
    Several,
    #[error("it has a scheme")]
    Scheme,
    #[error("it has a port")]
    Port,
    #[error("an IP address is not supported")]
    Address,
    #[error("a host name cannot contain `_`, and CAs issue no certificate for one that does")]
    Underscore,
    #[error("`*` can only be the whole first label, before at least two others")]
    Wildcard,
    #[error("it is not a valid international name")]
    International,
    #[error("a label has more than 63 characters, or the name more than 253")]
    Length,
    #[error("it does not start with a host name")]
    Host,
    #[error("a path's segments may have only letters, digits and `-._~@`")]
    Path,
}

impl Invalid {
    pub fn help(&self) -> &'static str {
        match self {
            Self::Invisible(_) => "type the name again instead of pasting it",
            Self::Several => "write a YAML list: `domain: [a.example.com, b.example.com]`",
            Self::Scheme => "remove it; the proxy serves HTTPS, and redirects HTTP",
            Self::Port => {
                "remove it; the proxy listens on 443, and `http_port` is the port of the service"
            }
            Self::Address => "use a name, or publish the service with `ports`",
            Self::Underscore => "use `-` instead",
            Self::Wildcard => "write a name such as `\"*.example.com\"`",
            Self::International => {
                "write it in its own script; hive converts it to the `xn--` form"
            }
            Self::Length => "use a shorter name",
            Self::Host | Self::Path => {
                "write `www.example.com`, `example.com/api`, or a list of such names"
            }
        }
    }
}

impl Route {
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let text = text.trim();
        if let Some(character) = text.chars().find(|character| is_invisible(*character)) {
            return Err(Invalid::Invisible(character));
        }
        if text.contains([',', ';']) || text.contains(char::is_whitespace) {
            return Err(Invalid::Several);
        }
        if text.contains("://") {
            return Err(Invalid::Scheme);
        }
        let text = text.trim_end_matches('/');
        let (host, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        let host = parse_host(host)?;
        let is_segment =
            |segment: &str| !["", ".", ".."].contains(&segment) && has_only(segment, b"-._~@");
        if !path.split('/').skip(1).all(is_segment) {
            return Err(Invalid::Path);
        }
        let path = path.to_ascii_lowercase();
        Ok(Self { host, path })
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.host, self.path)
    }
}

fn parse_host(text: &str) -> Result<String, Invalid> {
    if text.trim_matches(['[', ']']).parse::<IpAddr>().is_ok() {
        return Err(Invalid::Address);
    }
    if text.contains(':') {
        return Err(Invalid::Port);
    }
    let ascii = idna::domain_to_ascii_cow(text.as_bytes(), AsciiDenyList::EMPTY)
        .map_err(|_| Invalid::International)?;
    let host = ascii.strip_suffix('.').unwrap_or(&ascii);
    let name = host
        .strip_prefix("*.")
        .filter(|rest| rest.contains('.'))
        .unwrap_or(host);
    let is_label = |label: &str| {
        !label.is_empty() && has_only(label, b"-") && label.trim_matches('-') == label
    };
    if name.contains('_') {
        Err(Invalid::Underscore)
    } else if name.contains('*') {
        Err(Invalid::Wildcard)
    } else if host.len() > 253 || name.split('.').any(|label| label.len() > 63) {
        Err(Invalid::Length)
    } else if !name.split('.').all(is_label) || !name.contains(char::is_alphabetic) {
        Err(Invalid::Host)
    } else {
        Ok(host.into())
    }
}

fn has_only(text: &str, others: &[u8]) -> bool {
    text.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
}

/// The joiners U+200C and U+200D are left to IDNA, because some scripts need them.
fn is_invisible(character: char) -> bool {
    matches!(
        character,
        '\u{a0}' | '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202f}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
    )
}

/// The wildcard that would cover a host name.
pub(super) fn wildcard_of(host: &str) -> Option<String> {
    Some(format!("*.{}", host.split_once('.')?.1))
}

fn has_suffix(host: &str, suffixes: &[&str]) -> bool {
    suffixes
        .iter()
        .filter_map(|suffix| host.strip_suffix(suffix))
        .any(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// Whether a public CA could issue a certificate for it.
pub(super) fn is_public(host: &str) -> bool {
    host.contains('.') && !has_suffix(host, &PRIVATE_SUFFIXES)
}

/// Whether Caddy may use its own CA for it, although the stage uses ACME.
pub(super) fn is_local(host: &str) -> bool {
    has_suffix(host, &LOCAL_SUFFIXES)
}

/// Whether the name leads each machine to itself.
pub(super) fn is_loopback(host: &str) -> bool {
    has_suffix(host, &["localhost"])
}

/// The part of a name that was probably bought from a registrar.
pub(super) fn registered(host: &str) -> String {
    let labels = Vec::from_iter(host.split('.'));
    let count = match labels[..] {
        [.., second, country] if country.len() == 2 && SECOND_LEVELS.contains(&second) => 3,
        _ => 2,
    };
    labels[labels.len().saturating_sub(count)..].join(".")
}
