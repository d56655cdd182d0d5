//! Judges the proxy's status file: lines `domain NAME` and `own`, lines `error`, `other` and `wait` with JSON, and
//! certificates as PEM.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;

/// Caddy renews when a third of the lifetime is left, so less than a quarter means that renewals fail.
const OVERDUE_FRACTION: i64 = 4;
/// A long-lived certificate is not reported sooner than this.
const MAX_NOTICE_SECONDS: i64 = 30 * 24 * 3600;
const MAX_ERROR_CHARACTERS: usize = 400;

/// What is wrong with the certificate of a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Problem {
    /// The site's CA has issued none.
    Missing,
    /// It should have been renewed.
    Overdue,
    /// The operator's own certificate is for other names.
    Uncovered,
    /// The operator's own certificate expires soon.
    Expiring,
    /// Clients reject it.
    Expired,
}

/// The certificate with which the proxy serves a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Certificate {
    /// The host name or wildcard.
    pub name: String,
    /// `None` if there is no certificate.
    pub expires: Option<Timestamp>,
    /// `None` if all is well.
    pub problem: Option<Problem>,
    /// The CA's last error, if there is a problem.
    pub error: Option<String>,
    /// Whether the operator supplies it.
    pub is_own: bool,
    /// The CA of the certificate that stands in for a missing one. A new [`Problem`] would be unknown to older hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_ca: Option<String>,
    /// Why a deployment would not request it now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<String>,
}

/// The problem and the next step.
impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        let time = self.expires.unwrap_or_default().strftime("%F %R UTC");
        match self.problem {
            None => return write!(f, "the certificate of {name} is valid until {time}"),
            Some(Problem::Missing) => match &self.other_ca {
                Some(ca) => write!(
                    f,
                    "{name} has a certificate from another CA than the site's ({ca})"
                )?,
                None => write!(f, "{name} has no certificate yet")?,
            },
            Some(Problem::Overdue) => write!(
                f,
                "the certificate of {name} is overdue for renewal, and expires {time}"
            )?,
            Some(Problem::Uncovered) => {
                write!(f, "the secret https_certificate does not cover {name}")?
            }
            Some(Problem::Expiring) => write!(f, "the certificate of {name} expires {time}")?,
            Some(Problem::Expired) => write!(f, "the certificate of {name} expired {time}")?,
        }
        let advice = match (&self.wait, &self.error) {
            _ if self.is_own => {
                "replace https_certificate and https_key with `hive secret set`, then run `hive apply`"
            }
            (Some(reason), _) => reason,
            (None, Some(_)) => "`hive apply` tries again",
            (None, None) => "see `hive logs hive-issuer`",
        };
        write!(f, "; {advice}")?;
        self.error
            .iter()
            .try_for_each(|error| write!(f, ". The CA's last error: {error}"))
    }
}

struct Issued {
    names: Vec<String>,
    start: i64,
    end: i64,
}

impl Issued {
    fn parse(pem: &Pem) -> Option<Self> {
        let certificate = pem.parse_x509().ok()?;
        let alternatives = certificate.subject_alternative_name().ok().flatten();
        let names = alternatives
            .iter()
            .flat_map(|names| &names.value.general_names);
        let names = names.filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            GeneralName::IPAddress(bytes) => {
                Some(std::net::Ipv4Addr::from(<[u8; 4]>::try_from(*bytes).ok()?).to_string())
            }
            _ => None,
        });
        Some(Self {
            names: names.collect(),
            start: certificate.validity().not_before.timestamp(),
            end: certificate.validity().not_after.timestamp(),
        })
    }

    fn covers(&self, name: &str) -> bool {
        let parent = name.split_once('.').map(|(_, parent)| parent);
        self.names
            .iter()
            .any(|own| own == name || (parent.is_some() && own.strip_prefix("*.") == parent))
    }
}

/// The JSON of a line about one name.
#[derive(Deserialize)]
struct Note {
    identifier: String,
    #[serde(alias = "issuer", alias = "reason")]
    text: String,
}

/// A line `error`. Release 0.4.0 copied it from Caddy's log, where it also has the key `issuer`.
#[derive(Deserialize)]
struct Failure {
    identifier: String,
    error: String,
}

/// The state of each name in a status file, in the order of the names.
pub fn assess(status: &str, now: Timestamp) -> Vec<Certificate> {
    let values = |key: &'static str| {
        status
            .lines()
            .filter_map(move |line| line.strip_prefix(key))
    };
    let is_own = status.lines().any(|line| line == "own");
    let failures = values("error ").filter_map(|json| serde_json::from_str::<Failure>(json).ok());
    let errors = BTreeMap::from_iter(failures.map(|failure| (failure.identifier, failure.error)));
    let [others, waits] = ["other ", "wait "].map(|key| {
        let notes = values(key).filter_map(|json| serde_json::from_str::<Note>(json).ok());
        BTreeMap::from_iter(notes.map(|note| (note.identifier, printable(&note.text))))
    });
    let names = BTreeSet::from_iter(values("domain ").chain(errors.keys().map(String::as_str)));
    let pems = Pem::iter_from_buffer(status.as_bytes()).map_while(Result::ok);
    let all = Vec::from_iter(pems.filter_map(|pem| Issued::parse(&pem)));
    let judge = |name: &str| {
        let issued = all
            .iter()
            .filter(|issued| issued.covers(name))
            // The proxy prefers a name's own certificate to a wildcard.
            .max_by_key(|issued| (issued.names.iter().any(|own| own == name), issued.end));
        let problem = problem(issued, is_own, now.as_second());
        Certificate {
            name: printable(name),
            expires: issued.and_then(|issued| Timestamp::from_second(issued.end).ok()),
            problem,
            error: problem.and(errors.get(name)).map(|error| printable(error)),
            is_own,
            other_ca: problem.and(others.get(name)).cloned(),
            wait: problem.and(waits.get(name)).cloned(),
        }
    };
    names.into_iter().map(judge).collect()
}

fn problem(issued: Option<&Issued>, is_own: bool, now: i64) -> Option<Problem> {
    let Some(Issued { start, end, .. }) = issued else {
        return Some(if is_own {
            Problem::Uncovered
        } else {
            Problem::Missing
        });
    };
    let notice = ((end - start) / OVERDUE_FRACTION).min(MAX_NOTICE_SECONDS);
    match end - now {
        ..0 => Some(Problem::Expired),
        left if left >= notice => None,
        _ if is_own => Some(Problem::Expiring),
        _ => Some(Problem::Overdue),
    }
}

/// The text may come from a remote server, and goes to terminals and mail.
fn printable(text: &str) -> String {
    let visible = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    visible.take(MAX_ERROR_CHARACTERS).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A certificate for the first 90 days of 2030, and its key.
    pub fn issue(name: &str) -> (String, String) {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut parameters = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
        parameters.not_before = rcgen::date_time_ymd(2030, 1, 1);
        parameters.not_after = rcgen::date_time_ymd(2030, 4, 1);
        (
            parameters.self_signed(&key).unwrap().pem(),
            key.serialize_pem(),
        )
    }

    pub fn day(date: &str) -> Timestamp {
        format!("2030-{date}T00:00:00Z").parse().unwrap()
    }

    #[test]
    fn a_certificate_becomes_overdue_only_after_its_renewal_was_due() {
        let error = r#"error {"identifier":"a.example.com","error":"HTTP 429\u001b[2J"}"#;
        let status = format!(
            "domain a.example.com\n{}{error}\n",
            issue("a.example.com").0
        );
        for (date, problem) in [
            ("03-05", None),
            ("03-10", Some(Problem::Overdue)),
            ("04-02", Some(Problem::Expired)),
        ] {
            let [certificate] = assess(&status, day(date)).try_into().unwrap();
            assert_eq!(certificate.problem, problem);
            assert_eq!(certificate.expires, Some(day("04-01")));
            assert_eq!(
                certificate.to_string().ends_with("HTTP 429 [2J"),
                problem.is_some()
            );
        }
    }

    #[test]
    fn another_ca_and_the_reason_to_wait_are_reported() {
        let status = r#"domain a.internal
other {"identifier":"a.internal","issuer":"Caddy\u001b"}
error {"identifier":"a.internal","issuer":"ca-dir","error":"refused"}
wait {"identifier":"a.internal","reason":"DNS has no address for it"}"#;
        let [certificate] = assess(status, day("01-02")).try_into().unwrap();
        assert_eq!(
            certificate.to_string(),
            "a.internal has a certificate from another CA than the site's (Caddy ); DNS has no address for it. \
             The CA's last error: refused"
        );
        // What a host of release 0.4.0 reports.
        let json = r#"{"name":"a","expires":null,"problem":"missing","error":null,"is_own":false}"#;
        let old: Certificate = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&old).unwrap(), json);
    }

    #[test]
    fn a_wildcard_covers_one_label_and_a_failed_name_is_watched() {
        let status = format!(
            "domain example.com\ndomain a.example.com\ndomain a.b.example.com\ndomain *.example.com\n{}\
             error {{\"identifier\":\"site.example.org\",\"error\":\"refused\"}}\nerror {{\"cut off",
            issue("*.example.com").0
        );
        let missing = assess(&status, day("01-02"))
            .into_iter()
            .filter(|one| one.problem == Some(Problem::Missing));
        assert_eq!(
            Vec::from_iter(missing.map(|one| one.name)),
            ["a.b.example.com", "example.com", "site.example.org"]
        );
    }
}
