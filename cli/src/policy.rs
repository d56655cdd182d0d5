//! What each subcommand does to a stage, and what it needs for that.

use clap::ArgMatches;
use hive_access::operators::Role;
use hive_operations::access::guard::{Effect, Need};
use hive_operations::workflow::phases;

use crate::command_line::Command;
use crate::commands::addons::Addons;
use crate::commands::alerts::Alerts;
use crate::commands::doctor::DoctorCommand;
use crate::commands::job::Job;
use crate::commands::operators::Operators;
use crate::commands::secret::Secret;
use crate::commands::volume_changes::Snapshot;
use crate::commands::volumes::VolumesCommand;
use crate::commands::{backup, images, keys, stack};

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

    /// Whether it shares its logins, also with other commands. Commands that test logins, or that watch hosts fail, need new ones.
    pub fn shares_connections(&self, command: &Command) -> bool {
        use Command as C;
        let deploys = matches!(
            command,
            C::Plan(_)
                | C::Apply(_)
                | C::Deploy(_)
                | C::BuildImages(_)
                | C::BuildVolumes(_)
                | C::BuildNetworks(_)
                | C::DeployServices(_)
                | C::Stack(_)
        );
        deploys
            || matches!(command, C::Forward(_) | C::Ps(_) | C::History(_))
            || matches!(command, C::Status(_)) && !self.has("watch")
    }

    /// What `command` needs and does, given its options.
    pub fn policy(&self, command: &Command) -> (Need, Effect) {
        let (options, (need, effect)) = (self.phase_options(), policy(command));
        let stops_machines =
            matches!(command, Command::BuildInfra(_)) && (options.destroy || self.has("halt"));
        let effect = match effect {
            Effect::Apply if options.check => Effect::Preview,
            _ if options.check => Effect::Unlocked,
            _ if stops_machines => Effect::Shutdown,
            effect => effect,
        };
        (need, effect)
    }
}

/// No arm may be a wildcard, so that a new subcommand does not compile until it is listed here.
#[deny(clippy::wildcard_enum_match_arm)]
#[deny(clippy::match_wildcard_for_single_variants)]
fn policy(command: &Command) -> (Need, Effect) {
    use Command as C;
    use Effect::{Apply, Change, DeferredChange, Preview, Recovery, Unlocked};
    use Need::{Keys, Nothing, PublicState};
    const VIEWER: Need = Need::Role(Role::Viewer);
    const ADMIN: Need = Need::Role(Role::Admin);
    match command {
        C::Test(test) if test.restore => (Keys, Unlocked),
        C::Init(_)
        | C::Check(_)
        | C::Lock(_)
        | C::Test(_)
        | C::Schema(_)
        | C::Cache(_)
        | C::Completion(_)
        | C::Manual(_)
        | C::Reference
        | C::InstallCollection(_)
        | C::ListHosts(_)
        | C::ListServices(_)
        | C::ListVolumes(_)
        | C::Secret(Secret::List { .. })
        | C::Operators(Operators::List { .. })
        | C::Alerts(Alerts::Rules) => (Nothing, Unlocked),
        C::Bake(_)
        | C::Bundle(_)
        | C::Caddyfile(_)
        | C::Inventory(_)
        | C::Set(_)
        | C::Get(_)
        | C::Unset(_)
        | C::List(_) => (PublicState, Unlocked),
        C::Status(_)
        | C::Ps(_)
        | C::Top(_)
        | C::Logs(_)
        | C::Ui(_)
        | C::Vips(_)
        | C::History(_)
        | C::Job(Job::Ls { .. } | Job::Logs { .. }) => (VIEWER, Unlocked),
        C::Deploy(_) => (Need::Role(Role::Deployer), Change),
        C::Doctor(doctor) if matches!(doctor.command, Some(DoctorCommand::Failover(_))) => {
            (ADMIN, Change)
        }
        C::Ssh(_)
        | C::Docker(_)
        | C::Exec(_)
        | C::Cp(_)
        | C::Forward(_)
        | C::Support(_)
        | C::Doctor(_)
        | C::Found(_)
        | C::Recover(_)
        | C::Rejoin(_) => (ADMIN, Unlocked),
        C::Rollback(_) | C::Rebalance(_) => (ADMIN, Change),
        C::Audit(_)
        | C::Seed(_)
        | C::Flash(_)
        | C::Run(_)
        | C::Publish(_)
        | C::Proxy
        | C::Fault(_)
        | C::Secret(
            Secret::Set { .. }
            | Secret::Edit { .. }
            | Secret::Encrypt { .. }
            | Secret::Rotate { .. }
            | Secret::Rm { .. },
        )
        | C::Keys(keys::Keys::List { .. })
        | C::Addons(Addons::Ls { .. })
        | C::Alerts(Alerts::Test)
        | C::Job(Job::Run { .. }) => (Keys, Unlocked),
        C::Plan(_) => (Keys, Preview),
        C::Reboot(_) | C::Addons(Addons::Reset { .. }) => (Keys, Change),
        C::Apply(_)
        | C::All(_)
        | C::BuildInfra(_)
        | C::SetupHosts(_)
        | C::BuildImages(_)
        | C::BuildVolumes(_)
        | C::BuildNetworks(_)
        | C::DeployServices(_)
        | C::InitializeServices(_)
        | C::Upgrade(_)
        | C::Retire(_)
        | C::Keys(keys::Keys::Rotate { .. })
        | C::Operators(Operators::Sync(_)) => (Keys, Apply),
        C::Stack(stack) => {
            use stack::Command as S;
            match stack.command {
                S::Config(_) => (Nothing, Unlocked),
                S::Ls(_) | S::Ps(_) | S::Services(_) => (Keys, Unlocked),
                S::Deploy(_) => (Keys, DeferredChange),
                S::Rm(_) => (Keys, Change),
            }
        }
        C::Images(images) => {
            use images::Action as A;
            match images.action {
                A::Ls { .. } | A::Push { .. } | A::Preload { .. } => (Keys, Unlocked),
                A::Gc => (Keys, Change),
            }
        }
        C::Backup(backup) => {
            use backup::Action as A;
            match backup.action {
                A::Recover { .. } => (Nothing, Unlocked),
                A::List { offsite: true, .. } => (Keys, Unlocked),
                A::List { .. } => (VIEWER, Unlocked),
                A::Run(_) | A::Fetch { .. } | A::Accept { .. } | A::Secret => (Keys, Unlocked),
                A::Restore(_) => (Keys, Recovery),
            }
        }
        C::Volumes(volumes) => {
            use VolumesCommand as V;
            match &volumes.command {
                None => (VIEWER, Unlocked),
                Some(
                    V::Verify(_)
                    | V::Export(_)
                    | V::Snapshot(
                        Snapshot::Create { .. } | Snapshot::List { .. } | Snapshot::Delete(_),
                    ),
                ) => (ADMIN, Unlocked),
                Some(V::Move(_)) => (ADMIN, Change),
                Some(V::Convert(_)) => (Keys, Change),
                Some(V::Import(_)) => (Keys, Recovery),
                Some(V::Accept(_) | V::Adopt(_) | V::Snapshot(Snapshot::Restore(_))) => {
                    (ADMIN, Recovery)
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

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
            ("backup restore", Effect::Recovery),
            ("volumes import db --from old:db", Effect::Recovery),
            ("volumes import db --from old:db -C", Effect::Unlocked),
            ("volumes accept db", Effect::Recovery),
            ("volumes accept db -C", Effect::Unlocked),
        ] {
            let command = Args::parse_from(format!("hive {line}").split(' ')).command;
            assert_eq!(parse(line).policy(&command).1, effect, "{line}");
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
