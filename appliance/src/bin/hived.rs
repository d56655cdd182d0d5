//! `hived`: the node daemon and its subcommands.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use hive_appliance::boot::mirrored_disk;
use hive_appliance::daemon;
use hive_appliance::membership::handover;
use hive_appliance::membership::requests::{self, AskError};
use hive_appliance::paths::Paths;
use hive_appliance::status::console;
use hive_appliance::status::stream;
use hive_appliance::volumes::{fence, io_error, power, resync};
use hive_upgrade::agent::Agent;

const USAGE: &str = "\
hived                    run as the node's daemon (hived.service)
hived status             show the status of this host
hived status --json      print it as JSON
hived status --follow    print a line of JSON for each change, until standard input is closed
hived usage              print the CPU and memory usage of this host and its services as JSON
hived found --without HOST… [--even-if-granted]
                         bootstrap the swarm although these nodes are unreachable
hived recover            recreate the swarm with this host as its only manager
hived rejoin             join the swarm again
hived layer list         print the persistent layers of /etc as JSON
hived layer begin NAME | commit NAME [REVISION] | reset NAME
                         record or revert the layer `addon`, `settings` or `network`
hived disks              prepare the disk for mirrored volumes (hive-disks.service)
hived disks wipe DEVICE [--force]
                         remove another system's partitions and signatures from a disk
hived clock              print a line, read the operator's Unix time, and set a new host's clock to it
hived docker-mtu         write the network's MTU into Docker's configuration
hived docker-prepare     the same, and keep the image store that is in use (docker.service)
hived guard              kill containers that exhaust the host (hive-guard.service)
hived guard kills        print the last day's kills as JSON
hived wireguard-wait     wait for the WireGuard tunnels, and print those that stay down
hived volumes up         start the mirrored volumes at boot (hive-volumes.service)
hived volumes down       unmount and stop them at shutdown
hived volumes request JSON
                         the host's side of `hive volumes` and its subcommands
hived volumes before-resync GROUP VOLUME MINOR
                         take a snapshot of a resync's target (DRBD's handler)
hived volumes disk-failed VOLUME INSTANCE MINOR
                         disconnect and flag a replica whose disk has failed (DRBD's handler)
hived upgrade rollback   boot the previous image from the next reboot on
hived upgrade probe container | overlay
                         run one of the checks that a new image must pass
hived upgrade serve | supervise | revert-seed | supports VERSION | prune-images
                         the host's side of upgrades and seed changes
hived upgrade keys | add-seed-key KEY | keep-seed-key KEY
                         the host's side of `hive keys rotate`
hived handover begin | end
                         drain this node for a reboot, or reactivate it (hive-handover.service)
hived health serve | stop
                         respond to a load balancer's health checks, or fail them (hive-health.service)
hived jobs supported     succeed, to show that this image runs scheduled jobs
hived access …           the forced ssh command of viewers and deployers
hived repository …       run backups, log collection and monitoring
hived fence-peer         fence the other replica (DRBD's fence-peer handler)
";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let mut words: Vec<&str> = args.iter().map(String::as_str).collect();
    // For tests: all paths lie below a folder, so several daemons run on one machine.
    let mut root = PathBuf::from("/");
    if let ["--below", folder, ..] = words.as_slice() {
        root = PathBuf::from(folder);
        words.drain(..2);
    }
    // The guard's unit has an identifier of its own.
    hive_appliance::logging::init(if words == ["guard"] { "" } else { "hived: " });
    if let ["repository", args @ ..] = words.as_slice() {
        return hive_repository::command::run(&root, args);
    }
    if let ["access", args @ ..] = words.as_slice() {
        return hive_access::gate::run(&root, args);
    }
    let paths = Paths::below(&root);
    if words.as_slice() == ["fence-peer"] {
        return fence::run(&paths.socket);
    }
    let result = match words.as_slice() {
        [] => daemon::run(paths).map_err(|e| e.to_string()),
        ["status"] => status(&paths.status, false),
        ["status", "--json"] => status(&paths.status, true),
        ["status", "--follow"] => follow(&paths.status),
        ["layer", arguments @ ..] => hive_appliance::boot::layers::run(&paths, arguments)
            .map_err(|e| e.to_string())
            .and_then(|text| say(&text)),
        ["upgrade", arguments @ ..] => Agent::new(&root)
            .run(arguments)
            .map_err(|e| format!("{e:#}")),
        ["handover", "begin"] => handover::begin(&paths),
        ["handover", "end"] => handover::end(&paths),
        ["health", "serve"] => hive_appliance::network::health::serve(&paths),
        ["health", "stop"] => hive_appliance::network::health::stop(&paths),
        ["guard"] => hive_appliance::guard::run(&paths).map_err(|e| e.to_string()),
        ["guard", "kills"] => hive_appliance::guard::kills(&paths)
            .map_err(|e| e.to_string())
            .and_then(|text| say(&text)),
        ["jobs", "supported"] => Ok(()),
        ["usage"] => hive_appliance::status::usage::latest(&paths)
            .map_err(|e| e.to_string())
            .and_then(|text| say(&text)),
        ["disks"] => mirrored_disk::run(&paths),
        ["disks", "wipe", device, force @ ..] if matches!(force, [] | ["--force"]) => {
            mirrored_disk::wipe(&paths, device, !force.is_empty())
                .map_err(|e| e.to_string())
                .and_then(|()| say(&format!("{device} is empty\n")))
        }
        ["clock"] => hive_appliance::boot::clock::adopt(&paths).map_err(|e| e.to_string()),
        ["wireguard-wait"] => {
            hive_appliance::network::wireguard::wait(&paths).and_then(|text| say(&text))
        }
        ["docker-mtu"] => hive_appliance::docker::network::configure_mtu(&paths),
        ["docker-prepare"] => hive_appliance::docker::storage::keep_store(&paths)
            .and(hive_appliance::guard::set_cgroup_parent(&paths))
            .map_err(|e| format!("updating /etc/docker/daemon.json: {e}"))
            .and(hive_appliance::docker::network::configure_mtu(&paths)),
        ["volumes", "up"] => power::up(&paths),
        ["volumes", "down"] => power::down(&paths),
        ["volumes", "request", json] => show(requests::volumes(&paths.socket, json)),
        ["volumes", "before-resync", group, volume, minor] => {
            let lock = paths.run("hive-resync.lock");
            return ExitCode::from(u8::from(!resync::protect_in_turn(
                &lock, group, volume, minor,
            )));
        }
        ["volumes", "disk-failed", volume, instance, minor] => {
            io_error::handle(&paths, volume, instance, minor);
            Ok(())
        }
        ["help" | "--help" | "-h"] => say(USAGE),
        words => match requests::parse(words) {
            Some(request) => show(requests::ask(&paths.socket, &request)),
            None => {
                eprint!("hived: unknown arguments {words:?}\n\n{USAGE}");
                return ExitCode::from(2);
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

/// Prints; a reader that has seen enough (`| head`) is no error.
fn say(text: &str) -> Result<(), String> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(e) if e.kind() != io::ErrorKind::BrokenPipe => {
            Err(format!("writing to standard output: {e}"))
        }
        _ => Ok(()),
    }
}
