//! `hived`: the node daemon and its subcommands.

mod arguments;

use std::fmt::Display;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::ExitCode;

use clap::Parser as _;
use clap::error::ErrorKind;
use hive_appliance::boot::{clock, layers, mirrored_disk};
use hive_appliance::membership::handover;
use hive_appliance::membership::requests::{self, AskError, Request};
use hive_appliance::network::{health, wireguard};
use hive_appliance::paths::Paths;
use hive_appliance::status::{console, stream, usage};
use hive_appliance::volumes::{fence, io_error, power, resync};
use hive_appliance::{daemon, docker, guard, logging};
use hive_upgrade::agent::Agent;

use arguments::{Arguments, Command, Disks, Handover, Health, Volumes};

fn main() -> ExitCode {
    let Arguments { below, command } = Arguments::parse();
    // The guard's unit has an identifier of its own.
    let is_guard = command == Some(Command::Guard { kills: None });
    logging::init(if is_guard { "" } else { "hived: " });
    let paths = Paths::below(&below);
    let order = |request| show(requests::ask(&paths.socket, &request));
    let result = match command {
        None => daemon::run(paths).map_err(|e| e.to_string()),
        Some(command) => match command {
            Command::Repository(rest) => {
                return hive_repository::command::run(&below, &rest.words());
            }
            Command::Access(rest) => return hive_access::gate::run(&below, &rest.words()),
            Command::FencePeer => return fence::run(&paths.socket),
            Command::Status { follow: true, .. } => follow(&paths.status),
            Command::Status { json, .. } => status(&paths.status, json),
            Command::Usage => print(usage::latest(&paths)),
            Command::Found {
                without,
                even_if_granted,
            } => {
                let hives = Vec::from_iter(without.into_iter().filter(|name| !name.is_empty()));
                if hives.is_empty() {
                    clap::Error::raw(ErrorKind::InvalidValue, "--without names no host\n").exit();
                }
                order(Request::FoundWithout {
                    hives,
                    even_if_granted,
                })
            }
            Command::Recover => order(Request::Recover),
            Command::Rejoin => order(Request::Rejoin),
            Command::Layer(rest) => print(layers::run(&paths, &rest.words())),
            Command::Upgrade(rest) => {
                (Agent::new(&below).run(&rest.words())).map_err(|e| format!("{e:#}"))
            }
            Command::Handover { step } => match step {
                Handover::Begin => handover::begin(&paths),
                Handover::End => handover::end(&paths),
            },
            Command::Health { step } => match step {
                Health::Serve => health::serve(&paths),
                Health::Stop => health::stop(&paths),
            },
            Command::Guard { kills: None } => guard::run(&paths).map_err(|e| e.to_string()),
            Command::Guard { .. } => print(guard::kills(&paths)),
            Command::Jobs { .. } => Ok(()),
            Command::Disks { command } => match command {
                None => mirrored_disk::run(&paths),
                Some(Disks::Wipe { device, force }) => print(
                    mirrored_disk::wipe(&paths, &device, force)
                        .map(|()| format!("{device} is empty\n")),
                ),
            },
            Command::Clock => clock::adopt(&paths).map_err(|e| e.to_string()),
            Command::WireguardWait => print(wireguard::wait(&paths)),
            Command::DockerMtu => docker::network::configure_mtu(&paths),
            Command::DockerPrepare => docker::storage::keep_store(&paths)
                .and(guard::set_cgroup_parent(&paths))
                .map_err(|e| format!("updating /etc/docker/daemon.json: {e}"))
                .and(docker::network::configure_mtu(&paths)),
            Command::Volumes(Volumes::Up) => power::up(&paths),
            Command::Volumes(Volumes::Down) => power::down(&paths),
            Command::Volumes(Volumes::Request { json }) => {
                show(requests::volumes(&paths.socket, &json))
            }
            Command::Volumes(Volumes::BeforeResync {
                group,
                volume,
                minor,
            }) => {
                let lock = paths.run("hive-resync.lock");
                let is_protected = resync::protect_in_turn(&lock, &group, &volume, &minor);
                return ExitCode::from(u8::from(!is_protected));
            }
            Command::Volumes(Volumes::DiskFailed {
                volume,
                instance,
                minor,
            }) => {
                io_error::handle(&paths, &volume, &instance, &minor);
                Ok(())
            }
        },
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("hived: {e}");
            ExitCode::FAILURE
        }
    }
}

/// Reads what the daemon wrote last, so that it works without the daemon too.
fn status(path: &Path, json: bool) -> Result<(), String> {
    let status = daemon::read(path).map_err(|e| unread(path, &e))?;
    let status = status.with_age(hive_system::heartbeat::age(path));
    let text = if json {
        serde_json::to_string_pretty(&status).map_err(|e| e.to_string())? + "\n"
    } else {
        console::text(&status)
    };
    say(&text)
}

fn follow(path: &Path) -> Result<(), String> {
    match stream::run(path, io::stdin().lock(), io::stdout().lock()) {
        Err(e) if e.kind() != io::ErrorKind::BrokenPipe => Err(unread(path, &e)),
        _ => Ok(()),
    }
}

fn unread(path: &Path, error: &io::Error) -> String {
    format!(
        "reading {}: {error}; is the daemon running? (`systemctl status hived`)",
        path.display()
    )
}

/// Prints the daemon's response.
fn show(request: impl Future<Output = Result<String, AskError>>) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| e.to_string())?;
    let text = runtime.block_on(request);
    say(&(text.map_err(|e| e.to_string())? + "\n"))
}

fn print(result: Result<String, impl Display>) -> Result<(), String> {
    say(&result.map_err(|e| e.to_string())?)
}

/// Prints; a reader that has seen enough (`| head`) is no error.
fn say(text: &str) -> Result<(), String> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(e) if e.kind() != io::ErrorKind::BrokenPipe => {
            Err(format!("writing to standard output: {e}"))
        }
        _ => Ok(()),
    }
}
