//! Values that plans do not show: plans go into logs that others read, and passwords stand in them.

use hive_deploy::apply::Ended;
use hive_deploy::plan::{Action, Change, Plan, Step};

/// What stands in place of a value.
const HIDDEN: &str = "(hidden)";
/// Where passwords are written: a whole path, or its beginning when it ends with a dot.
const PRIVATE: [&str; 8] = [
    "environment.",
    "command",
    "entrypoint",
    "healthcheck.test",
    "driver_opts.",
    "labels.",
    "container_labels.",
    "log.options.",
];

/// The attributes among them that hive sets itself or interprets, in the same notation, or with `*` for any rest.
const DERIVED: [&str; 30] = [
    "labels.hive.depends-on",
    "labels.hive.depends-on-start",
    "labels.hive.local-data",
    "labels.hive.unsupported",
    "labels.hive.one-shot",
    "labels.hive.domain",
    "labels.hive.jobs",
    "labels.hive.job.",
    "labels.hive.owner",
    "labels.com.docker.stack.",
    "container_labels.com.docker.stack.",
    "labels.HIVE_STANDALONE",
    "labels.HIVE_MARK",
    "labels.HIVE_VIP*",
    "labels.HIVE_ROUTER*",
    "labels.HIVE_DNAT_PORTS*",
    "labels.HIVE_ENABLE_VIP_SNAT*",
    "log.options.syslog-*",
    "log.options.tag",
    "log.options.mode",
    "log.options.max-buffer-size",
    "environment.HTTP_PROXY",
    "environment.HTTPS_PROXY",
    "environment.NO_PROXY",
    "environment.http_proxy",
    "environment.https_proxy",
    "environment.no_proxy",
    "environment.PIP_TRUSTED_HOST",
    "driver_opts.type",
    "driver_opts.device",
];

/// Option of commands that show what changes of services.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct Reveal {
    /// Show the values of environment variables, labels, command lines and driver options
    #[arg(long)]
    pub reveal: bool,
}

impl Reveal {
    /// The plan as it may be shown.
    pub fn plan(self, plan: &Plan) -> Plan {
        let mut plan = plan.clone();
        plan.steps.iter_mut().for_each(|step| self.conceal(step));
        plan
    }

    /// What was done, as it may be shown.
    pub fn steps(self, mut steps: Vec<Ended>) -> Vec<Ended> {
        steps
            .iter_mut()
            .for_each(|ended| self.conceal(&mut ended.step));
        steps
    }

    fn conceal(self, step: &mut Step) {
        if self.reveal {
            return;
        }
        if let Action::Create { changes }
        | Action::Update { changes, .. }
        | Action::Recreate { changes }
        | Action::Blocked { changes, .. } = &mut step.action
        {
            for change in changes {
                let (is_private, is_derived) =
                    (is_private(change), matches(&DERIVED, &change.path));
                let values = [&mut change.old, &mut change.new];
                for value in values.into_iter().flatten() {
                    // A URL may contain a login.
                    *value = match is_private && (!is_derived || value.contains('@')) {
                        true => HIDDEN.to_owned(),
                        false => hive_site::redact::values(value),
                    };
                }
            }
        }
    }
}

fn is_private(change: &Change) -> bool {
    let path = change.path.as_str();
    // Options of a mounted volume's driver stand below the mount.
    path.contains(".driver_opts.") || matches(&PRIVATE, path)
}

fn matches(patterns: &[&str], path: &str) -> bool {
    patterns
        .iter()
        .any(|pattern| match pattern.ends_with(['.', '*']) {
            true => path.starts_with(pattern.trim_end_matches('*')),
            false => path == *pattern,
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workloads::deployment::plan_text::text;
    use serde_json::json;

    #[test]
    fn derived_values_are_shown_unless_they_contain_a_login() {
        let new = |path: &str, value: &str| json!({"path": path, "old": null, "new": value});
        let plan: Plan = serde_json::from_value(json!({"version": 1, "leftovers": [], "steps": [
            {"kind": "service", "name": "db", "action": "create", "changes": [
                new("labels.hive.owner", "site"), new("labels.HIVE_VIP1", "192.0.2.9"), new("labels.HIVE_TOKEN", "x"),
                new("log.options.syslog-address", "udp://r:10514"),
                new("environment.HTTP_PROXY", "http://p:3128"), new("environment.HTTPS_PROXY", "http://u:x@p:3128")]},
        ]}))
        .unwrap();
        assert_eq!(
            text(&plan),
            "+ create service db\n    labels.hive.owner: site\n    labels.HIVE_VIP1: 192.0.2.9\n    labels.HIVE_TOKEN: (hidden)\n    \
             log.options.syslog-address: udp://r:10514\n    environment.HTTP_PROXY: http://p:3128\n    environment.HTTPS_PROXY: (hidden)\n"
        );
    }

    #[test]
    fn passwords_are_in_neither_text_nor_json_unless_asked_for() {
        let secret = |path: &str| json!({"path": path, "old": "S3CRET1", "new": "S3CRET2"});
        let plan: Plan = serde_json::from_value(json!({"version": 1, "leftovers": [], "steps": [
            {"kind": "service", "name": "db", "action": "update", "changes": [
                secret("command"), secret("entrypoint"), secret("environment.PASSWORD"),
                secret("healthcheck.test"), secret("log.options.splunk-token"), secret("labels.auth"),
                secret("volumes./data.driver_opts.o"),
                {"path": "replicas", "old": "1", "new": "2"}]},
            {"kind": "volume", "name": "data", "action": "create", "changes": [
                {"path": "driver_opts.o", "old": null, "new": "S3CRET3"}]},
        ]}))
        .unwrap();
        let shown = Reveal::default().plan(&plan);
        let json = serde_json::to_string(&shown).unwrap();
        assert!(!json.contains("S3CRET"), "{json}");
        let told = text(&shown);
        assert!(
            told.contains("    environment.PASSWORD: changed (hidden)\n"),
            "{told}"
        );
        assert!(told.contains("    driver_opts.o: (hidden)\n"), "{told}");
        assert!(told.contains("    replicas: 1 → 2\n"), "{told}");
        assert_eq!(Reveal { reveal: true }.plan(&plan), plan);
    }
}
