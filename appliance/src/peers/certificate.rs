//! What a certificate says of itself: who signed it, and from when to when it holds (X.509, DER).
//!
//! Certificates of unknown peers are read here before they are verified.

use x509_parser::time::ASN1Time;
use x509_parser::x509::AttributeTypeAndValue;

/// Longest name that is repeated to a person, in characters.
const LONGEST_NAME: usize = 80;

/// What is told of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// Common name of the signer; empty when it has none.
    pub issuer: String,
    /// Common name of the owner; empty when it has none. Docker puts the node's id there.
    pub name: String,
    /// Organization of the owner; empty when it has none. Docker puts the swarm's id there.
    pub organization: String,
    /// First second of its time, since 1970.
    pub not_before: u64,
    /// Last second of its time, since 1970.
    pub not_after: u64,
}

/// Reads a certificate; `None` when it is none.
pub fn facts(der: &[u8]) -> Option<Facts> {
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    let seconds = |time: ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0);
    Some(Facts {
        issuer: printable(certificate.issuer().iter_common_name().next()),
        name: printable(certificate.subject().iter_common_name().next()),
        organization: printable(certificate.subject().iter_organization().next()),
        not_before: seconds(certificate.validity().not_before),
        not_after: seconds(certificate.validity().not_after),
    })
}

/// An attribute's text, shortened and without control characters.
fn printable(attribute: Option<&AttributeTypeAndValue<'_>>) -> String {
    let text = String::from_utf8_lossy(attribute.map_or(&[], |attribute| attribute.as_slice()));
    text.chars()
        .filter(|c| !c.is_control())
        .take(LONGEST_NAME)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calendar;
    use crate::peers::sample::Authority;

    #[test]
    fn a_certificate_tells_who_signed_it_and_when_it_holds() {
        let authority = Authority::new("hive Beispiel CA");
        let identity = authority.identity_between("h0.example", (2026, 1, 2), (2060, 3, 4));
        let facts = facts(&identity.der).unwrap();
        assert_eq!(facts.issuer, "hive Beispiel CA");
        assert_eq!(calendar::rfc3339(facts.not_before), "2026-01-02T00:00:00Z");
        assert_eq!(calendar::rfc3339(facts.not_after), "2060-03-04T00:00:00Z");
    }

    #[test]
    fn a_cut_or_changed_certificate_is_refused_or_read_but_never_a_crash() {
        let der = Authority::new("CA").identity("h0.example").der;
        for end in 0..der.len() {
            let _ = facts(&der[..end]);
        }
        for at in 0..der.len().min(200) {
            for value in [0, 0x7f, 0x80, 0x84, 0xff] {
                let mut changed = der.clone();
                changed[at] = value;
                let _ = facts(&changed);
            }
        }
        assert_eq!(facts(&[]), None);
        assert_eq!(facts(b"-----BEGIN"), None);
    }

    #[test]
    fn a_name_gives_a_terminal_no_orders() {
        let der = Authority::new("evil\u{1b}[2J\n").identity("h0").der;
        assert_eq!(facts(&der).unwrap().issuer, "evil[2J");
    }
}
