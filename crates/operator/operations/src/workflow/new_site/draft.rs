//! The stack's entry while it is being decided, with the summary of each decision.

use std::collections::{BTreeMap, BTreeSet};

use hive_compose::project::proposal::{Service, Survey};
use hive_site::stacks::Storage;

use crate::error::Result;

/// Something that the files do not say.
#[derive(Debug)]
pub struct Question {
    /// Without a question mark at its end.
    pub text: String,
    /// The valid responses. Without any, the response is a port number.
    pub choices: Vec<String>,
}

impl Question {
    pub(super) fn new(text: String, choices: &[&str]) -> Self {
        let choices = choices.iter().map(|&choice| choice.to_owned()).collect();
        Self { text, choices }
    }

    /// Whether `response` is valid.
    pub fn accepts(&self, response: &str) -> bool {
        match self.choices.is_empty() {
            true => response.parse::<std::num::NonZeroU16>().is_ok(),
            false => self.choices.iter().any(|choice| choice == response),
        }
    }
}

/// Returns a response that the question accepts, or `None` to leave it open.
pub type Ask<'a> = &'a dyn Fn(&Question) -> Result<Option<String>>;

/// A part of the summary, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The Compose files.
    Files,
    /// What runs, and how often.
    Services,
    /// The domain.
    Route,
    /// The ports that the files publish.
    Ports,
    /// Volumes and bind mounts.
    Mounts,
    /// Database dumps.
    Dumps,
    /// Encrypted files and passwords.
    Secrets,
    /// Variables that name `localhost`.
    Addresses,
}

/// What the site sets for a service.
#[derive(Default)]
pub(super) struct Attributes {
    pub domain: Option<String>,
    pub http_port: Option<u16>,
    /// Replaces the file's list.
    pub ports: Option<Vec<String>>,
    /// A port that is no longer published.
    pub closed_port: Option<u16>,
    pub environment: BTreeMap<String, String>,
    pub always_restarts: bool,
}

pub(super) struct Draft<'a> {
    pub survey: &'a Survey,
    ask: Ask<'a>,
    pub volumes: BTreeMap<String, Storage>,
    pub ignore: Vec<String>,
    pub one_shot: Vec<String>,
    pub undecided: Vec<String>,
    pub attributes: BTreeMap<&'a str, Attributes>,
    /// The published ports that the firewall would close.
    pub allowed_ports: BTreeSet<String>,
    /// The mounted files that the site needs.
    pub shipped: BTreeSet<String>,
    /// The directories whose content is data.
    pub data: BTreeSet<String>,
    pub summary: BTreeMap<Topic, Vec<String>>,
}

impl<'a> Draft<'a> {
    pub fn new(survey: &'a Survey, ask: Ask<'a>) -> Self {
        Self {
            survey,
            ask,
            volumes: BTreeMap::new(),
            ignore: Vec::new(),
            one_shot: Vec::new(),
            undecided: Vec::new(),
            attributes: BTreeMap::new(),
            allowed_ports: BTreeSet::new(),
            shipped: BTreeSet::new(),
            data: BTreeSet::new(),
            summary: BTreeMap::new(),
        }
    }

    /// The services that are deployed.
    pub fn services(&self) -> impl Iterator<Item = (&'a str, &'a Service)> + use<'a> {
        let (survey, ignore) = (self.survey, self.ignore.clone());
        let kept = survey
            .services
            .iter()
            .filter(move |(name, _)| !ignore.contains(name));
        kept.map(|(name, service)| (name.as_str(), service))
    }

    pub fn set(&mut self, service: &'a str) -> &mut Attributes {
        self.attributes.entry(service).or_default()
    }

    pub fn note(&mut self, topic: Topic, line: String) {
        let lines = self.summary.entry(topic).or_default();
        if !lines.contains(&line) {
            lines.push(line);
        }
    }

    /// Asks about something that `hive check` reports for as long as it is open.
    pub fn ask(&self, text: String, choices: &[&str]) -> Result<Option<String>> {
        (self.ask)(&Question::new(text, choices))
    }

    /// Asks about something that `hive check` cannot see. If it stays open, the entry keeps it with `advice`.
    pub fn require(
        &mut self,
        text: String,
        choices: &[&str],
        advice: &str,
    ) -> Result<Option<String>> {
        let response = self.ask(text.clone(), choices)?;
        self.undecided
            .extend(response.is_none().then(|| format!("{text}? {advice}")));
        Ok(response)
    }
}
