//! What an operation works on: the site, the stage, its variables and the options of a phase.

use hive_site::Stage;

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::invocation::variables::{Given, Variables};
use crate::site::site_folder::SiteFolder;

/// What a phase works on.
#[derive(Debug)]
pub struct Context<'a> {
    /// Options of every command.
    pub global: &'a Global,
    /// The site.
    pub folder: &'a SiteFolder,
    /// The stage.
    pub stage: &'a Stage,
    /// The stage's private folder.
    pub private: ContextFolder,
    /// The variables, with the phase and its options among them.
    pub variables: Variables,
    /// What the phase was started with.
    pub options: Options,
}

impl<'a> Context<'a> {
    /// The context of a phase, whose name and options the inventory sees as variables.
    pub fn for_phase(
        global: &'a Global,
        folder: &'a SiteFolder,
        phase: impl AsRef<str>,
        options: Options,
    ) -> Result<Self> {
        Ok(Self {
            variables: folder.variables.with(&options.given(phase.as_ref()))?,
            options,
            ..Self::outside_phase(global, folder)?
        })
    }

    /// The context of a command that is not a phase.
    pub fn outside_phase(global: &'a Global, folder: &'a SiteFolder) -> Result<Self> {
        Ok(Self {
            global,
            folder,
            stage: folder.stage(global)?,
            private: folder.context(),
            variables: folder.variables.clone(),
            options: Options::default(),
        })
    }
}

/// What phases can be started with; each takes some of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Options {
    /// Only tell what would be done (-C).
    pub check: bool,
    /// Take away what the phase makes (-D).
    pub destroy: bool,
    /// Switch off what the phase makes (-H).
    pub halt: bool,
    /// Only these hosts or services (-l); all when empty.
    pub limit: Vec<String>,
    /// Only these steps (-T); all when empty.
    pub tags: Vec<String>,
    /// Deliver seeds even if the checkout appears outdated.
    pub overwrite_seeds: bool,
}

impl Options {
    /// The options of a phase that takes `--plan`, `-D` and `-l`.
    pub fn new(check: bool, destroy: bool, limit: Vec<String>) -> Self {
        Self {
            check,
            destroy,
            limit,
            ..Self::default()
        }
    }

    /// Whether all of the phase is done, so that the next one can follow.
    pub(crate) fn is_whole(&self) -> bool {
        !self.check && !self.halt && self.limit.is_empty() && self.tags.is_empty()
    }

    fn given(&self, phase: &str) -> Given {
        let mut given = Given::new().with("phase", phase);
        for (name, words) in [("limit_target", &self.limit), ("tags", &self.tags)] {
            if !words.is_empty() {
                given = given.with(name, words.join(","));
            }
        }
        for (name, set) in [
            ("destroy", self.destroy),
            ("halt", self.halt),
            ("check_mode", self.check),
        ] {
            if set {
                given = given.with(name, true);
            }
        }
        given
    }
}

/// An error of a phase that this program does not have, or not for this site.
pub fn not_here(what: String, instead: impl Into<String>) -> CommandError {
    CommandError::from(anyhow::anyhow!(what)).hint(instead)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_whole_runs_count() {
        assert!(Options::default().is_whole());
        assert!(
            Options {
                destroy: true,
                ..Options::default()
            }
            .is_whole()
        );
        let words = vec!["h1".to_owned()];
        for partial in [
            Options {
                check: true,
                ..Options::default()
            },
            Options {
                halt: true,
                ..Options::default()
            },
            Options {
                limit: words.clone(),
                ..Options::default()
            },
            Options {
                tags: words,
                ..Options::default()
            },
        ] {
            assert!(!partial.is_whole(), "{partial:?}");
        }
    }

    #[test]
    fn the_inventory_is_told_the_phase_and_its_options() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            limit: vec!["a".into(), "b".into()],
            destroy: true,
            ..Options::default()
        };
        let variables = Variables::load(dir.path(), hive_site::StageName::Private).unwrap();
        let told = variables
            .with(&options.given("build-infra"))
            .unwrap()
            .injected();
        assert_eq!(told["hive_phase"], json!("build-infra"));
        assert_eq!(
            (&told["hive_limit"], &told["hive_destroy"]),
            (&json!("a,b"), &json!(true))
        );
        assert!(!told.contains_key("hive_halt"));
    }
}
