//! `hive fault`: failures of local VMs.

use std::process::ExitCode;

use anyhow::anyhow;
use clap::value_parser;
use hive_operations::invocation::args::Global;
use hive_operations::provisioning::machines;
use hive_operations::site::names;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::cluster::session;
use hive_providers::qemu::Qemu;
use hive_providers::qemu::machine::How;
use hive_runner::fault::{self, Injection, Kind, Parameter};
use hive_site::{Host, Stage};

use crate::error::{CommandError, Result, Usage};
use crate::output;

const INTERRUPTED: &str = "interrupted; `hive fault restore` undoes what is in effect";
/// In seconds.
const DECADE: i64 = 3650 * 24 * 3600;

/// The faults.
#[derive(Debug, clap::Subcommand)]
pub enum Fault {
    /// Turn hosts off without a shutdown
    PowerCut(Hosts),
    /// Disconnect hosts from all others; ssh still reaches them
    Partition(Hosts),
    /// Pause hosts together with their clocks
    Freeze(Hosts),
    /// Fill /var, including its reserved space
    FillVar(Hosts),
    /// Stop dockerd with SIGSTOP
    HangDocker(Hosts),
    /// Kill dockerd
    KillDocker(Hosts),
    /// Stop hived with SIGSTOP
    HangHived(Hosts),
    /// Kill hived
    KillHived(Hosts),
    /// Take the link to the other hosts down for 5 of every 15 seconds
    FlapLink(Hosts),
    /// Suspend the I/O of the hosts' replicas
    HangDisk(Hosts),
    /// Fail the I/O of the hosts' replicas
    FailDisk(Hosts),
    /// Fill the thin pool
    FillPool(Hosts),
    /// Shut down the file systems of mounted mirrored volumes
    KillFilesystem(Hosts),
    /// Run a container that leaks memory
    HogMemory(Hosts),
    /// Run a container that keeps all CPUs busy
    HogCpu(Hosts),
    /// Drop the packets between hosts and one peer
    BreakLink {
        #[command(flatten)]
        hosts: Hosts,
        /// The other end of the link
        #[arg(long, value_name = "HOST", add = names::hosts())]
        peer: String,
        /// Drop only the packets from the peer
        #[arg(long)]
        one_way: bool,
    },
    /// Drop a share of the packets from the other hosts
    LosePackets {
        #[command(flatten)]
        hosts: Hosts,
        /// The share
        #[arg(long, default_value_t = 10, value_parser = value_parser!(i64).range(1..100))]
        percent: i64,
    },
    /// Step the system clock
    JumpClock {
        #[command(flatten)]
        hosts: Hosts,
        /// The step; a negative one sets the clock back
        #[arg(long, default_value_t = 3600, allow_negative_numbers = true, value_parser = value_parser!(i64).range(-DECADE..=DECADE))]
        seconds: i64,
    },
    /// Undo all faults of hosts, and wait until they are ready
    Restore {
        #[command(flatten)]
        hosts: Hosts,
        /// Do not wait for the hosts
        #[arg(long)]
        no_wait: bool,
    },
}

/// The hosts of a fault.
#[derive(Debug, clap::Args)]
pub struct Hosts {
    /// Hosts by full or short name
    #[arg(value_name = "HOST", required = true, add = names::hosts())]
    names: Vec<String>,
}

impl Fault {
    /// Injects or undoes the fault.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let (stage, context) = (folder.stage(global)?, &folder.context());
        let (kind, hosts) = self.target();
        let mut hosts = machines::chosen(stage, &hosts.names)?;
        hosts.sort_by_key(|host| host.index);
        hosts.dedup();
        let mut names = hosts.iter().map(|host| host.short_name());
        let is_local =
            |name: &str| machines::are_here(context, stage) && context.machine(name).exists();
        if let Some(name) = names.find(|name| !is_local(name)) {
            let error = CommandError::from(anyhow!("{name} is not a local VM"));
            return Err(error.hint("faults apply only to the VMs of `hive test` and `hive run`"));
        }
        session::exit_on_signal_between_parts(INTERRUPTED)?;
        let interrupted = || INTERRUPTED.to_owned();
        let (parameter, mut status) = (self.parameter(stage, &hosts)?, ExitCode::SUCCESS);
        for host in &hosts {
            let name = host.short_name();
            let Some(kind) = kind else {
                fault::reconnect(context, name)?;
                continue;
            };
            match (
                session::run_part(fault::inject(context, host, kind, parameter), interrupted)?,
                kind,
            ) {
                (Injection::Inapplicable(reason), _) => {
                    output::warn(&format!("{kind} does not apply to {name}: {reason}"));
                    status = fault::INAPPLICABLE.into();
                }
                (_, Kind::PowerCut) => output::say(&format!("{name} is off")),
                (_, Kind::Partition) => output::say(&format!("{name} is partitioned")),
                _ => output::say(&format!("{name}: injected {kind}")),
            }
        }
        if let Self::Restore { no_wait, .. } = self {
            let how = How {
                fresh: false,
                accelerator: machines::default_accelerator()?,
            };
            let running = Qemu {
                context,
                stage,
                how,
            }
            .start(&hosts)?;
            for host in &hosts {
                session::run_part(fault::undo(context, host), interrupted)?;
            }
            if !no_wait {
                return machines::wait_until_ready(context, stage, running, false);
            }
        }
        Ok(status)
    }

    /// The kind is `None` for `restore`.
    fn target(&self) -> (Option<Kind>, &Hosts) {
        match self {
            Self::PowerCut(hosts) => (Some(Kind::PowerCut), hosts),
            Self::Partition(hosts) => (Some(Kind::Partition), hosts),
            Self::Freeze(hosts) => (Some(Kind::Freeze), hosts),
            Self::FillVar(hosts) => (Some(Kind::FillVar), hosts),
            Self::HangDocker(hosts) => (Some(Kind::HangDocker), hosts),
            Self::KillDocker(hosts) => (Some(Kind::KillDocker), hosts),
            Self::HangHived(hosts) => (Some(Kind::HangHived), hosts),
            Self::KillHived(hosts) => (Some(Kind::KillHived), hosts),
            Self::BreakLink { hosts, .. } => (Some(Kind::BreakLink), hosts),
            Self::LosePackets { hosts, .. } => (Some(Kind::LosePackets), hosts),
            Self::FlapLink(hosts) => (Some(Kind::FlapLink), hosts),
            Self::HangDisk(hosts) => (Some(Kind::HangDisk), hosts),
            Self::FailDisk(hosts) => (Some(Kind::FailDisk), hosts),
            Self::FillPool(hosts) => (Some(Kind::FillPool), hosts),
            Self::KillFilesystem(hosts) => (Some(Kind::KillFilesystem), hosts),
            Self::HogMemory(hosts) => (Some(Kind::HogMemory), hosts),
            Self::HogCpu(hosts) => (Some(Kind::HogCpu), hosts),
            Self::JumpClock { hosts, .. } => (Some(Kind::JumpClock), hosts),
            Self::Restore { hosts, .. } => (None, hosts),
        }
    }

    fn parameter(&self, stage: &Stage, hosts: &[&Host]) -> Result<Parameter> {
        Ok(match self {
            Self::LosePackets {
                percent: amount, ..
            }
            | Self::JumpClock {
                seconds: amount, ..
            } => Parameter::Amount(*amount),
            Self::BreakLink { peer, one_way, .. } => {
                match machines::chosen(stage, std::slice::from_ref(peer))?[..] {
                    [peer] if !hosts.contains(&peer) => Parameter::Peer(peer.private_ip, *one_way),
                    _ => return Err(Usage("--peer must name another host".into()).into()),
                }
            }
            _ => Parameter::None,
        })
    }
}
