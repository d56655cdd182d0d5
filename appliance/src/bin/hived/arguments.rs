//! The command line of `hived`. Units, DRBD and released CLIs send these arguments, and an unknown one exits with status 2.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

/// The node's daemon (hived.service), if no command is given
#[derive(Debug, Parser)]
#[command(name = "hived", args_override_self = true)]
pub struct Arguments {
    /// For tests: all paths are below this directory, so that several daemons run on one machine
    #[arg(long, hide = true, default_value = "/")]
    pub below: PathBuf,
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[derive(Debug, PartialEq, Subcommand)]
pub enum Command {
    /// Show the status of this host
    Status {
        /// Print it as JSON
        #[arg(long)]
        json: bool,
        /// Print a line of JSON for each change, until standard input is closed
        #[arg(long, conflicts_with = "json")]
        follow: bool,
    },
    /// Print the CPU and memory usage of this host and its services as JSON
    Usage,
    /// Bootstrap the swarm although some nodes are unreachable
    Found {
        /// The unreachable nodes
        #[arg(long, required = true, num_args = 1.., value_delimiter = ',', value_name = "HOST")]
        without: Vec<String>,
        /// Continue even if one of them may have bootstrapped a swarm
        #[arg(long)]
        even_if_granted: bool,
    },
    /// Recreate the swarm with this host as its only manager
    Recover,
    /// Join the swarm again
    Rejoin,
    /// List, record or revert the layers `addon`, `settings` and `network` of /etc: list | begin NAME | commit NAME [REVISION] | reset NAME
    Layer(Forwarded),
    /// Prepare the disk for mirrored volumes (hive-disks.service); `disks wipe DEVICE [--force]` empties a disk
    Disks {
        #[command(subcommand)]
        command: Option<Disks>,
    },
    /// Print a line, read the operator's Unix time, and set a new host's clock to it
    Clock,
    /// Write the network's MTU into Docker's configuration
    DockerMtu,
    /// The same, and keep the image store that is in use (docker.service)
    DockerPrepare,
    /// Kill containers that exhaust the host (hive-guard.service); `guard kills` prints the last day's kills as JSON
    Guard {
        #[arg(value_parser = ["kills"])]
        kills: Option<String>,
    },
    /// Wait for the WireGuard tunnels, and print those that stay down
    WireguardWait,
    /// Start, stop and change mirrored volumes
    #[command(subcommand)]
    Volumes(Volumes),
    /// Boot the previous image from the next reboot on (rollback), or run a check that a new image must pass (probe container | overlay). The CLI uses serve, supervise, revert-seed, supports VERSION, prune-images, keys, add-seed-key KEY and keep-seed-key KEY
    Upgrade(Forwarded),
    /// Drain this node for a reboot, or reactivate it (hive-handover.service)
    Handover { step: Handover },
    /// Respond to a load balancer's health checks, or fail them (hive-health.service)
    Health { step: Health },
    /// Succeed, to show that this image runs scheduled jobs
    Jobs {
        #[arg(value_parser = ["supported"])]
        supported: String,
    },
    /// The forced ssh command of viewers and deployers
    Access(Forwarded),
    /// Run backups, log collection and monitoring
    Repository(Forwarded),
    /// Fence the other replica (DRBD's fence-peer handler)
    FencePeer,
}

/// Arguments that another crate parses.
#[derive(Debug, PartialEq, Args)]
#[command(disable_help_flag = true)]
pub struct Forwarded {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

impl Forwarded {
    pub fn words(&self) -> Vec<&str> {
        self.arguments.iter().map(String::as_str).collect()
    }
}

#[derive(Debug, PartialEq, Subcommand)]
pub enum Disks {
    /// Remove another system's partitions and signatures from a disk
    Wipe {
        device: String,
        /// Also if it has hive's data
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, PartialEq, Subcommand)]
pub enum Volumes {
    /// Start the mirrored volumes at boot (hive-volumes.service)
    Up,
    /// Unmount and stop them at shutdown
    Down,
    /// The host's side of `hive volumes` and its subcommands
    Request { json: String },
    /// Take a snapshot of a resync's target (DRBD's handler)
    BeforeResync {
        group: String,
        volume: String,
        minor: String,
    },
    /// Disconnect and flag a replica whose disk has failed (DRBD's handler)
    DiskFailed {
        volume: String,
        instance: String,
        minor: String,
    },
}

#[derive(Debug, Clone, PartialEq, clap::ValueEnum)]
pub enum Handover {
    Begin,
    End,
}

#[derive(Debug, Clone, PartialEq, clap::ValueEnum)]
pub enum Health {
    Serve,
    Stop,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Option<Command>, i32> {
        let parsed = Arguments::try_parse_from(format!("hived {line}").split_whitespace());
        parsed.map(|it| it.command).map_err(|it| it.exit_code())
    }

    #[test]
    fn the_command_lines_of_0_5_0_are_accepted() {
        let lines = "|--below /a|--below /a status|status --json|status --follow|usage|recover|rejoin|layer list|disks|\
            disks wipe /dev/a --force|clock|docker-mtu|docker-prepare|guard|guard kills|wireguard-wait|volumes up|\
            volumes down|volumes request {}|volumes before-resync g v 1|volumes disk-failed v 0a 1|upgrade serve|\
            handover begin|handover end|health serve|health stop|jobs supported|access|fence-peer";
        for line in lines.split('|') {
            assert!(parse(line).is_ok(), "{line}");
        }
        let found = Command::Found {
            without: ["a", "b.s", "c"].map(String::from).into(),
            even_if_granted: true,
        };
        assert_eq!(
            parse("found --even-if-granted --without a,b.s --without c"),
            Ok(Some(found))
        );
        for line in ["freeze a -- sh -c -- --below", "-r -l a", "--help", "help"] {
            let Ok(Some(Command::Repository(rest))) = parse(&format!("repository {line}")) else {
                panic!("{line}");
            };
            assert_eq!(rest.words().join(" "), line);
        }
        assert_eq!(
            ["help", "--help", "-h"].map(parse),
            [Err(0), Err(0), Err(0)]
        );
    }

    #[test]
    fn unknown_arguments_exit_with_status_2() {
        let lines = "nothing|volumes|guard all|recover now|found|found --without|found h1|found --without h1 --force|\
            found --without --even-if-granted h1";
        for line in lines.split('|') {
            assert_eq!(parse(line), Err(2), "{line}");
        }
    }
}
