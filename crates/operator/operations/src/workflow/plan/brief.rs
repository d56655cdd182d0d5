//! The short forms of a plan, for a terminal.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Change, Kind, Plan};

/// New objects of these kinds disturb nothing, so their settings are details.
const DEFINITIONS: [Kind; 5] = [
    Kind::Volume,
    Kind::Network,
    Kind::Secret,
    Kind::Config,
    Kind::Service,
];

impl Plan {
    /// Every change, without the settings of new objects. Those of an update are always shown.
    pub fn brief(&self) -> String {
        let mut changes = self.changes.clone();
        let is_new = |change: &&mut Change| {
            change.action == Action::Create && DEFINITIONS.contains(&change.kind)
        };
        for change in changes.iter_mut().filter(is_new) {
            change.details.clear();
        }
        let hint = match changes == self.changes {
            true => "",
            false => "`hive plan` also shows the settings of new objects.\n",
        };
        let short = Self {
            stage: self.stage.clone(),
            changes,
            problems: self.problems.clone(),
            notes: self.notes.clone(),
            ..Self::default()
        };
        format!("{short}{hint}")
    }

    /// What a successful `hive apply` has changed, and the site's URLs. It installs a host image only with `upgrade`.
    pub fn outcome(&self, upgrade: bool) -> String {
        let applied =
            (self.changes.iter()).filter(|change| change.kind != Kind::HostImage || upgrade);
        let mut names = BTreeMap::<_, BTreeSet<_>>::new();
        for change in applied
            .clone()
            .filter(|change| [Kind::Volume, Kind::Service].contains(&change.kind))
        {
            let verb = match change.action {
                Action::Create => "created",
                Action::Update | Action::Recreate => "updated",
                Action::Remove => "removed",
                _ => continue,
            };
            names
                .entry((change.kind, verb))
                .or_default()
                .insert(change.name.as_str());
        }
        let mut lines = match applied.count() {
            0 => Vec::new(),
            1 => vec![format!("Applied 1 change to stage {}.", self.stage)],
            count => vec![format!("Applied {count} changes to stage {}.", self.stage)],
        };
        lines.extend(names.into_iter().map(|((kind, verb), names)| {
            let noun = if kind == Kind::Volume {
                "Volumes"
            } else {
                "Services"
            };
            format!("  {noun} {verb}: {}", Vec::from_iter(names).join(", "))
        }));
        lines.extend(
            self.facts
                .routes
                .iter()
                .map(|route| format!("  https://{route}")),
        );
        lines.iter().flat_map(|line| [line, "\n"]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_settings_of_new_objects_are_omitted() {
        let mut plan = Plan {
            stage: "production".into(),
            changes: vec![
                Change::new(Action::Upgrade, Kind::HostImage, "hive0"),
                Change::new(Action::Create, Kind::Service, "web").with(["replicas: 2"]),
                Change::new(Action::Update, Kind::Service, "db").with(["user: 0 -> 1"]),
            ],
            ..Plan::default()
        };
        plan.facts.routes.insert("example.com/shop".into());
        let brief = plan.brief();
        assert!(
            brief.contains("+ create service web\n~ update service db\n    user: 0 -> 1\n"),
            "{brief}"
        );
        assert_eq!(
            plan.outcome(false),
            "Applied 2 changes to stage production.\n  Services created: web\n  Services updated: db\n  https://example.com/shop\n"
        );
        assert!(plan.outcome(true).starts_with("Applied 3 changes"));
    }
}
