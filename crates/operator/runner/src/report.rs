//! The results of a run, as text, JSON and JUnit XML.

use serde::Serialize;

use crate::failover::Outage;

/// How a step ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "result", content = "reason", rename_all = "lowercase")]
pub enum Outcome {
    /// It succeeded.
    Passed,
    /// It failed for this reason.
    Failed(String),
    /// It did not run for this reason.
    Skipped(String),
}

/// A phase, a script or a power cut.
#[derive(Debug, Clone, Serialize)]
pub struct Case {
    /// `phases`, `restore`, `tests`, `failover` or `chaos`.
    pub group: &'static str,
    /// The phase, file or host.
    pub name: String,
    /// How it ended.
    #[serde(flatten)]
    pub outcome: Outcome,
    /// How long it took.
    pub seconds: f64,
    /// The end of its output.
    #[serde(skip)]
    pub output: String,
}

impl Case {
    /// One line with the result.
    pub fn line(&self) -> String {
        let Self {
            group,
            name,
            seconds,
            ..
        } = self;
        match &self.outcome {
            Outcome::Passed => format!("PASS {group}/{name} ({seconds:.1} s)"),
            Outcome::Failed(reason) => format!("FAIL {group}/{name} ({seconds:.1} s): {reason}"),
            Outcome::Skipped(reason) => format!("SKIP {group}/{name}: {reason}"),
        }
    }

    fn junit(&self) -> String {
        let result = match &self.outcome {
            Outcome::Passed => String::new(),
            Outcome::Failed(reason) => format!("<failure message=\"{}\"/>", escape(reason)),
            Outcome::Skipped(reason) => format!("<skipped message=\"{}\"/>", escape(reason)),
        };
        format!(
            "<testcase classname=\"{}\" name=\"{}\" time=\"{:.3}\">{result}<system-out>{}</system-out></testcase>\n",
            self.group,
            escape(&self.name),
            self.seconds,
            escape(&self.output)
        )
    }
}

/// All results of a run.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The steps in order.
    pub cases: Vec<Case>,
    /// The power cuts of `--failover`.
    pub failover: Vec<Outage>,
}

impl Report {
    /// The number of failed cases.
    pub fn failed(&self) -> usize {
        self.cases
            .iter()
            .filter(|case| matches!(case.outcome, Outcome::Failed(_)))
            .count()
    }

    fn skipped(&self) -> usize {
        self.cases
            .iter()
            .filter(|case| matches!(case.outcome, Outcome::Skipped(_)))
            .count()
    }

    /// The outages, the failed cases and the totals.
    pub fn text(&self) -> String {
        let outages = self.failover.iter().map(Outage::text);
        let failures = self
            .cases
            .iter()
            .filter(|case| matches!(case.outcome, Outcome::Failed(_)));
        let details: String = outages
            .chain(failures.map(Case::line))
            .map(|text| text + "\n")
            .collect();
        let (failed, skipped) = (self.failed(), self.skipped());
        let passed = self.cases.len() - failed - skipped;
        format!("{details}{passed} passed, {failed} failed, {skipped} skipped\n")
    }

    /// A JUnit XML document with one suite.
    pub fn junit(&self, suite: &str) -> String {
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n\
             <testsuite name=\"{}\" tests=\"{}\" failures=\"{}\" errors=\"0\" skipped=\"{}\" time=\"{:.3}\">\n\
             {}</testsuite>\n</testsuites>\n",
            escape(suite),
            self.cases.len(),
            self.failed(),
            self.skipped(),
            self.cases.iter().map(|case| case.seconds).sum::<f64>(),
            self.cases.iter().map(Case::junit).collect::<String>()
        )
    }
}

/// Escapes markup, and replaces the characters that XML 1.0 cannot represent.
pub(crate) fn escape(text: &str) -> String {
    let is_invalid =
        |c: char| (c < ' ' && !"\t\n\r".contains(c)) || matches!(c, '\u{fffe}' | '\u{ffff}');
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
        .replace(is_invalid, "\u{fffd}")
}
