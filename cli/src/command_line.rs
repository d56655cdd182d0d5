//! The words of the command line. Help, completion and the reference come from here.

use clap::{Parser, Subcommand};
use hive_operations::access::guard;
use hive_operations::invocation::args::Global;

use crate::commands;

const QUICK_START: &str = "\
Quick start:
  hive init mysite && cd mysite
  hive apply              bake, boot and deploy the `private` stage in QEMU
  hive plan               after an edit, show what `hive apply` would change
  hive ssh -t p-hive0     log in

Which command deploys?
  hive apply              the whole site; use this one unless another fits
  hive deploy web=1.2     only a new image tag, as in a pipeline
  hive stack deploy FILE  a Compose file that is not part of the site
  hive all                hive-builder's phases, for existing scripts";

const AFTER_HELP: &str = "\
A site is a project directory; a stage is one of its environments.
Variables store defaults for options: `hive set stage staging`, `hive list`.
Commands with a preview take --plan, and those that ask for confirmation take -y.

Exit codes:
  0   success
  1   failure, or a check found a problem; the message gives the cause
  2   invalid usage, or no confirmation
  70  internal error (a bug in hive)
  77  `hive fault` does not apply to the host
  100 `hive plan`, `hive lock --outdated` or `hive audit` found changes, updates or vulnerabilities
  130 interrupted by Ctrl-C; any signal N gives 128 + N, such as 143 for SIGTERM
  141 standard output was closed, as by `| head`
  255 `hive ssh` could not connect
`hive ssh`, `hive exec`, `hive job run` and `hive docker` exit with the status of the command that they run.";

/// Build self-clustering Docker Swarm hosts and deploy services to them.
#[derive(Debug, Parser)]
#[command(name = "hive", version = concat!(env!("CARGO_PKG_VERSION"), " (", env!("HIVE_COMMIT"), ")"), before_help = QUICK_START, after_help = AFTER_HELP, propagate_version = false, arg = crate::help::all())]
pub struct Args {
    /// What all commands take.
    #[command(flatten)]
    pub global: Global,
    /// The stage lock and the check of the checkout.
    #[command(flatten)]
    pub guard: guard::Options,
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands; the struct of each lies beside its code.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a site for your servers and Compose file, or a sample
    Init(commands::init::Init),
    /// Validate the site offline
    Check(commands::check::Check),
    /// Show how the running stage differs from the site
    Plan(commands::plan::Plan),
    /// Make the running stage match the site
    Apply(commands::apply::Apply),
    /// Show who changed the stage, and what
    History(commands::history::History),
    /// Store, list or delete encrypted secret values
    #[command(subcommand)]
    Secret(commands::secret::Secret),
    /// List the people and pipelines of a stage, or update their access
    #[command(subcommand)]
    Operators(commands::operators::Operators),
    /// Pin packages and container images in hive.lock, or update them
    Lock(commands::lock::Lock),
    /// List known vulnerabilities of the stage's images
    Audit(commands::audit::Audit),
    /// Build the read-only host image of a stage
    Bake(commands::bake::Bake),
    /// Write signed host identities (seeds) to an image or drive
    Seed(commands::seed::Seed),
    /// Write the installer and seeds to a USB drive
    Flash(commands::flash::Flash),
    /// Boot hosts locally in QEMU
    Run(commands::run::Run),
    /// Upload the baked image to the stage's cloud
    Publish(commands::publish::Publish),
    /// Log in to a host or run a command on it
    Ssh(commands::ssh::Ssh),
    /// Show the state of the hosts and the swarm
    Status(commands::status::Status),
    /// Install the baked image on running hosts, with automatic rollback
    Upgrade(commands::upgrade::Upgrade),
    /// Collect the state and journals of the hosts into one archive
    Support(commands::support::Support),
    /// Drain and reboot hosts one at a time
    Reboot(commands::reboot::Reboot),
    /// Move everything off a host and remove it from the stage
    Retire(commands::retire::Retire),
    /// List or replace the keys of a stage
    #[command(subcommand)]
    Keys(commands::keys::Keys),
    /// Show which hosts hold virtual IPs and HIVE_MARK labels
    Vips(commands::vips::Vips),
    /// Print the generated configuration of the HTTPS proxy
    Caddyfile(commands::caddyfile::Caddyfile),
    /// List or revert the changes of addon roles to /etc
    #[command(subcommand)]
    Addons(commands::addons::Addons),
    /// Forward the operator's HTTP proxy to the hosts
    Proxy,
    /// Show mirrored volumes and the state of their replicas
    Volumes(commands::volumes::Volumes),
    /// Diagnose problems and show how to fix them
    Doctor(commands::doctor::Doctor),
    /// Run all remaining phases in order
    All(commands::all::All),
    /// Create or start the machines of a stage
    #[command(name = "build-infra")]
    BuildInfra(commands::build_infra::BuildInfra),
    /// Wait until all hosts are ready and form one swarm
    #[command(name = "setup-hosts")]
    SetupHosts(commands::setup_hosts::SetupHosts),
    /// Build the services' images and push them to the registry
    #[command(name = "build-images")]
    BuildImages(commands::build_images::BuildImages),
    /// Create or grow the services' volumes
    #[command(name = "build-volumes")]
    BuildVolumes(commands::build_volumes::BuildVolumes),
    /// Create the services' networks
    #[command(name = "build-networks")]
    BuildNetworks(commands::build_networks::BuildNetworks),
    /// Create or update services and wait until they run
    #[command(name = "deploy-services")]
    DeployServices(commands::deploy_services::DeployServices),
    /// Apply Ansible roles inside running services
    #[command(name = "initialize-services")]
    InitializeServices(commands::initialize_services::InitializeServices),
    /// Bootstrap the swarm without unreachable hosts
    Found(commands::decisions::Found),
    /// Restore a swarm that has lost quorum from one manager
    Recover(commands::decisions::Recover),
    /// Allow a removed host to join the swarm again
    Rejoin(commands::decisions::Rejoin),
    /// Change the image tag of running services
    Deploy(commands::deploy::Deploy),
    /// Deploy, list and remove Compose stacks
    Stack(commands::stack::Stack),
    /// Manage container images in the site registry
    Images(commands::images::Images),
    /// Carry packages and images to a disconnected machine
    Bundle(commands::bundle::Bundle),
    /// List service tasks and their errors
    Ps(commands::ps::Ps),
    /// Show the CPU and memory usage of hosts and services
    Top(commands::top::Top),
    /// Show the logs of a service
    Logs(commands::logs::Logs),
    /// Run, list, fetch and restore backups
    Backup(commands::backup::Backup),
    /// Test alerts, or print them as Prometheus rules
    #[command(subcommand)]
    Alerts(commands::alerts::Alerts),
    /// Run a command in a service's container
    Exec(commands::exec::Exec),
    /// Run one-off jobs and show the results of scheduled ones
    #[command(subcommand)]
    Job(commands::job::Job),
    /// Copy files to or from a service's container
    Cp(commands::cp::Cp),
    /// Open a port of a service's container on this machine
    Forward(commands::forward::Forward),
    /// Revert a service to its previous definition
    Rollback(commands::rollback::Rollback),
    /// Spread tasks evenly across hosts
    Rebalance(commands::rebalance::Rebalance),
    /// Run the local Docker CLI against the stage
    Docker(commands::docker::Docker),
    /// Serve a live web dashboard of the swarm
    Ui(commands::ui::Ui),
    /// Run the site's tests on a temporary copy of a stage in QEMU
    Test(commands::test::Test),
    /// Inject a failure into a local VM, or undo it
    #[command(subcommand)]
    Fault(commands::fault::Fault),
    /// Set a variable
    Set(commands::variables::Set),
    /// Print the value of a variable
    Get(commands::variables::Get),
    /// Remove the stored value of a variable
    Unset(commands::variables::Unset),
    /// List variables with their value, scope and source
    #[command(visible_alias = "ls")]
    List(commands::variables::List),
    /// Print the expanded inventory: groups, hosts and variables
    Inventory(commands::inventory::Inventory),
    /// Print the JSON Schema of an inventory file, for editors
    Schema(commands::schema::Schema),
    /// List the hosts of a stage
    #[command(name = "list-hosts")]
    ListHosts(commands::listing::Listing),
    /// List the services of a stage
    #[command(name = "list-services")]
    ListServices(commands::listing::Listing),
    /// List the volumes of a stage
    #[command(name = "list-volumes")]
    ListVolumes(commands::listing::Listing),
    /// Install the site's Ansible collections
    #[command(name = "install-collection")]
    InstallCollection(commands::install_collection::InstallCollection),
    /// List or prune the build cache
    Cache(commands::cache::Cache),
    /// Print a shell completion script
    Completion(commands::completion::Completion),
    /// Generate man pages
    Manual(commands::manual::Manual),
    /// Print the reference of all commands as Markdown
    #[command(hide = true)]
    Reference,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;
    use hive_context::error::Kind;

    use super::*;

    /// Lists where a command or its subcommands depart from the common names.
    fn inconsistencies(command: &clap::Command) -> Vec<String> {
        let mut found = Vec::new();
        let mut require = |is_met: bool, what: &str| {
            found.extend((!is_met).then(|| format!("{} needs {what}", command.get_name())));
        };
        let has = |short, long| {
            let mut arguments = command.get_arguments();
            arguments.any(|arg| (arg.get_short(), arg.get_long()) == (Some(short), Some(long)))
        };
        for argument in command.get_arguments() {
            let long = argument.get_long().unwrap_or_default();
            let help = argument.get_help().unwrap_or_default().to_string();
            if ["plan", "check-mode", "dry-run", "preview"].contains(&long)
                || help.starts_with("Show what would")
                || help.starts_with("Show the plan")
            {
                require(has('C', "plan"), "-C, --plan");
            }
            if long == "yes" || help.contains("confirmation") {
                require(has('y', "yes"), "-y, --yes");
            }
        }
        for synonyms in [["ls", "list"], ["rm", "delete"]] {
            let [first, second] = synonyms.map(|name| command.find_subcommand(name));
            require(
                first.map(clap::Command::get_name) == second.map(clap::Command::get_name),
                &synonyms.join(" and "),
            );
        }
        found.extend(command.get_subcommands().flat_map(inconsistencies));
        found
    }

    #[test]
    fn all_commands_use_the_same_names() {
        assert_eq!(inconsistencies(&Args::command()), [""; 0]);
    }

    #[test]
    fn other_names_are_detected() {
        let flag = |name| clap::Arg::new(name).long(name);
        let remove = clap::Command::new("rm").args([flag("dry-run"), flag("yes")]);
        assert_eq!(
            inconsistencies(&clap::Command::new("new").subcommand(remove)),
            [
                "new needs rm and delete",
                "rm needs -C, --plan",
                "rm needs -y, --yes"
            ]
        );
    }

    #[test]
    fn earlier_names_still_parse() {
        for line in [
            "hive build-infra --check-mode",
            "hive setup-hosts --check_mode",
            "hive publish -C",
            "hive cache ls",
            "hive volumes snapshot delete db old --yes",
        ] {
            assert!(Args::try_parse_from(line.split(' ')).is_ok(), "{line}");
        }
    }

    #[test]
    fn help_lists_the_status_of_each_kind_of_error() {
        for kind in [Kind::Yours, Kind::Usage, Kind::Bug, Kind::Interrupted(2)] {
            assert!(AFTER_HELP.contains(&format!("\n  {} ", kind.code())));
        }
    }

    #[test]
    fn the_long_option_of_stack_still_sets_the_context_directory() {
        for line in [
            "hive stack deploy --context-dir d -c f s",
            "hive -c d stack deploy -c f s",
        ] {
            let args = Args::parse_from(line.split(' '));
            assert_eq!(args.global.context_dir, Some("d".into()), "{line}");
        }
    }
}
