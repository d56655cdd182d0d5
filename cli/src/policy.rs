//! What each subcommand does to a stage, and what it needs for that.

use clap::ArgMatches;
use hive_access::operators::Role;
use hive_operations::access::guard::{Effect, Need};
use hive_operations::phases;

/// The subcommand that was given.
pub struct Subcommand {
    /// Its words, such as `stack deploy`.
    pub name: String,
    arguments: ArgMatches,
}

impl Subcommand {
    pub fn of(mut matches: &ArgMatches) -> Self {
        let mut words = Vec::new();
        while let Some((word, inner)) = matches.subcommand() {
            words.push(word);
            matches = inner;
        }
        Self {
            name: words.join(" "),
            arguments: matches.clone(),
        }
    }

    fn has(&self, flag: &str) -> bool {
        matches!(self.arguments.try_get_one::<bool>(flag), Ok(Some(true)))
    }

    pub fn phase_options(&self) -> phases::Options {
        let limit = self
            .arguments
            .try_get_many::<String>("names")
            .ok()
            .flatten();
        let limit = limit.into_iter().flatten().cloned().collect();
        phases::Options::new(
            self.has("plan") || self.has("check"),
            self.has("destroy"),
            limit,
        )
    }

    pub fn need(&self) -> Need {
        let first = self.name.split(' ').next().unwrap_or_default();
        match (first, self.name.as_str()) {
            (
                "init" | "check" | "lock" | "test" | "schema" | "cache" | "completion" | "manual"
                | "reference" | "install-collection" | "list-hosts" | "list-services"
                | "list-volumes",
                _,
            )
            | (
                _,
                "secret list" | "operators list" | "alerts rules" | "stack config"
                | "backup recover",
            ) => Need::Nothing,
            (
                "bake" | "bundle" | "caddyfile" | "inventory" | "set" | "get" | "unset" | "list",
                _,
            ) => Need::PublicState,
            (
                _,
                "status" | "ps" | "top" | "logs" | "ui" | "vips" | "volumes" | "history"
                | "backup list" | "job ls" | "job logs",
            ) => Need::Role(Role::Viewer),
            ("deploy", _) => Need::Role(Role::Deployer),
            (
                "ssh" | "docker" | "exec" | "cp" | "support" | "doctor" | "found" | "recover"
                | "rejoin" | "rollback" | "rebalance" | "volumes",
                _,
            ) => Need::Role(Role::Admin),
            _ => Need::Keys,
        }
    }

    pub fn effect(&self) -> Effect {
        let options = self.phase_options();
        match effect(&self.name) {
            Effect::Apply if options.check => Effect::Preview,
            Effect::Change | Effect::DeferredChange if options.check => Effect::Unlocked,
            _ if self.name == "build-infra" && (options.destroy || self.has("halt")) => {
                Effect::Shutdown
            }
            effect => effect,
        }
    }
}

fn effect(name: &str) -> Effect {
    match name {
        "plan" => Effect::Preview,
        "apply"
        | "all"
        | "build-infra"
        | "setup-hosts"
        | "build-images"
        | "build-volumes"
        | "build-networks"
        | "deploy-services"
        | "initialize-services"
        | "upgrade"
        | "retire"
        | "keys rotate"
        | "operators sync" => Effect::Apply,
        "deploy" | "reboot" | "rollback" | "rebalance" | "stack rm" | "addons reset"
        | "images gc" | "volumes move" => Effect::Change,
        "stack deploy" => Effect::DeferredChange,
        _ => Effect::Unlocked,
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::command_line::Args;

    fn parse(line: &str) -> Subcommand {
        Subcommand::of(&Args::command().get_matches_from(format!("hive {line}").split(' ')))
    }

    #[test]
    fn changes_take_the_lock_and_recovery_does_not() {
        for (line, effect) in [
            ("apply", Effect::Apply),
            ("keys rotate ca", Effect::Apply),
            ("stack rm shop", Effect::Change),
            ("stack deploy shop.yml", Effect::DeferredChange),
            ("stack deploy shop.yml -C", Effect::Unlocked),
            ("build-infra -H", Effect::Shutdown),
            ("recover p-hive0", Effect::Unlocked),
            ("backup restore", Effect::Unlocked),
        ] {
            assert_eq!(parse(line).effect(), effect, "{line}");
        }
        assert_eq!(
            parse("deploy-services -l a,b").phase_options().limit,
            ["a", "b"]
        );
    }

    #[test]
    fn every_preview_flag_is_recognized() {
        let mut commands = vec![Args::command()];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            for argument in command.get_arguments() {
                if matches!(argument.get_long(), Some("plan" | "check-mode" | "dry-run")) {
                    assert!(
                        ["plan", "check"].contains(&argument.get_id().as_str()),
                        "{command}"
                    );
                }
            }
        }
    }
}
