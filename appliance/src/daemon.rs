//! The loop: look, judge, write down, and once call the boot good. Membership and mirrored volumes run beside
//! it and never wait for it.

use std::cell::Cell;
use std::convert::Infallible;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use hive_access::jobs::scheduler;
use hive_inventory::node::NodeStatus;
use hive_volumes::health::findings::{self, Findings};
use tokio::runtime;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::info;

use crate::boot::esp;
use crate::docker::image_cleanup;
use crate::eviction;
use crate::guard::reservations;
use crate::membership::handover;
use crate::membership::requests::{self, Served};
use crate::membership::site::{Place, place};
use crate::membership::{self, View};
use crate::paths::Paths;
use crate::peers::{FOLLOW_PATH, Questioner, Questions, VOLUMES_PATH};
use crate::status::assess::{Assessment, Observed, assess};
use crate::status::console;
use crate::status::observe;
use crate::virtual_ips::{self, voter};
use crate::{durable, notify, swarm, volumes};

/// Pause between rounds until the node was ready once: somebody waits for it.
const PAUSE_STARTING: Duration = Duration::from_secs(1);
/// Pause between rounds from then on.
const PAUSE: Duration = Duration::from_secs(5);
/// A round that takes longer is stuck. It includes the timeouts of requests to Docker.
const MAX_ROUND: Duration = Duration::from_secs(60);
/// Pause before another try to call the boot good.
const PAUSE_BLESSING: Duration = Duration::from_secs(60);
/// News of the swarm that come together are told together.
const BUNDLE: Duration = Duration::from_millis(250);
/// A person decides one thing after the other.
const DECISIONS: usize = 4;

/// What the daemon remembers between rounds; all of it is found again after a restart.
#[derive(Default)]
struct Memory {
    ready_since: Option<f64>,
    blessed: bool,
    blessing_fault: Option<(Instant, String)>,
}

/// Runs until the process is ended.
///
/// # Errors
/// systemd's socket can't be reached, or the daemon's own can't be made: nobody would see it work.
pub fn run(paths: Paths) -> io::Result<()> {
    // One thread is enough for a handful of peers; what blocks goes to threads that end again.
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(work(paths))
}

async fn work(paths: Paths) -> io::Result<()> {
    let seed = observe::seed(&paths.seed);
    let (view, views) = watch::channel(membership::first_view(&seed));
    let (status, statuses) = watch::channel(None);
    let (decisions, decided) = mpsc::channel(DECISIONS);
    let known = seed.as_ref().ok().and_then(Option::as_ref);
    let host = volumes::host(known, &paths, views.clone()).unwrap_or_else(|fault| {
        info!("mirrored volumes: {fault}");
        None
    });
    requests::serve(
        &paths.socket,
        Served {
            decisions,
            status: statuses,
            volumes: host.clone(),
        },
    )?;
    if let Some(host) = &host {
        volumes::plugin::serve(&paths.volume_driver, host.clone())?;
    }
    let mut questions = Questions::new();
    if let (Place::Hive(hive), Some(host)) = (place(known), &host) {
        questions.extend(eviction::start(host, &hive).map_err(io::Error::other)?);
        questions.insert(reservations::PATH, reservations::answers(&paths));
        let peers = Questioner::of(&hive).map_err(io::Error::other)?;
        tokio::spawn(reservations::run(paths.clone(), peers));
        let engine = hive_docker::Engine::at(paths.docker.clone());
        std::thread::spawn(move || scheduler::run(&engine, |error| info!("{error}")));
        let voter = voter::Service::new(&paths);
        questions.insert(voter::PATH, voter.serve(&paths, hive.config.me)?);
        let answers = virtual_ips::peer_api::answers(&paths, views.clone());
        questions.insert(FOLLOW_PATH, answers);
    }
    // Docker waits for what follows, and the first look asks docker.
    swarm::advance_clock(&paths.docker_certificate);
    crate::boot::clock::remember_membership(&paths);
    notify::ready()?;
    let last_round = Cell::new(Instant::now());
    if let Some(host) = host.clone() {
        questions.insert(VOLUMES_PATH, volumes::answers(host.clone()));
        tokio::spawn(volumes::run(host));
    }
    questions.insert(handover::PATH, handover::answers(paths.docker.clone()));
    let service_images = image_cleanup::answers(paths.docker.clone());
    questions.insert(image_cleanup::PATH, service_images);
    tokio::spawn(image_cleanup::run(paths.clone()));
    if let Some((seed, list)) = known.zip(known.and_then(crate::peers::key_list::list)) {
        questions.insert(
            crate::peers::OPERATORS_PATH,
            crate::peers::key_list::answers(&list),
        );
        tokio::spawn(crate::peers::key_list::run(paths.clone(), seed.clone()));
    }
    crate::network::load_balancers::start(&paths);
    if paths.etc(hive_inventory::options::ETC_PHYSICAL).exists() {
        crate::network::hung_cards::start();
        if let Some(seed) = known {
            crate::network::cluster_address::start(&paths, seed);
        }
    }
    crate::status::usage::start(paths.clone());
    crate::boot::disk_growth::start(paths.clone());
    tokio::spawn(crate::network::host_ports::run(paths.clone()));
    let (isolation, isolations) = watch::channel(None);
    if let Place::Hive(hive) = place(known)
        && hive.hives.len() > 1
    {
        let engine = swarm::Engine::new(&paths, hive.options, hive.address, &hive.hives);
        tokio::spawn(swarm::gossip::run(
            engine,
            paths.clone(),
            views.clone(),
            isolation,
        ));
    }
    let member = membership::run(seed, paths.clone(), decided, view, questions);
    let membership = tokio::spawn(member);
    tokio::select! {
        ended = rounds(&paths, views, isolations, host.as_deref(), &status, &last_round) => ended,
        never = heartbeat(&paths, &last_round) => match never {},
        // It never ends by itself.
        ended = membership => ended.map_err(io::Error::other),
    }
}

/// Resets systemd's watchdog while the runtime works, and confirms the status while it is being updated.
async fn heartbeat(paths: &Paths, last_round: &Cell<Instant>) -> Infallible {
    loop {
        // Either failure has its effect: a restart, or a status that is shown as stale.
        let _ = notify::alive();
        if last_round.get().elapsed() < MAX_ROUND {
            let _ = hive_system::heartbeat::beat(&paths.status);
        }
        sleep(PAUSE).await;
    }
}

/// Writes the volumes' findings for the metrics, and returns whether it did.
fn publish(paths: &Paths, found: &Findings) -> bool {
    let path = paths.status.with_file_name(findings::FILE_NAME);
    serde_json::to_vec(found).is_ok_and(|json| durable::replace(&path, &json).is_ok())
}

async fn rounds(
    paths: &Paths,
    mut views: watch::Receiver<View>,
    isolation: watch::Receiver<Option<&'static str>>,
    host: Option<&volumes::Host>,
    told: &watch::Sender<Option<NodeStatus>>,
    last_round: &Cell<Instant>,
) -> io::Result<()> {
    let mut reports = host.map_or_else(|| watch::channel(None).1, volumes::Host::reports);
    let mut published = Findings::new();
    // An earlier process may have left other ones.
    publish(paths, &published);
    let mut memory = Memory {
        // The file lies in memory and is therefore of this boot.
        ready_since: read(&paths.status).ok().and_then(|s| s.ready_after_seconds),
        ..Memory::default()
    };
    let (mut shown, mut written) = (String::new(), true);
    let mut engine = None;
    let clock = crate::network::time_sync::start(paths.clone());
    let heartbeat = eviction::timers::watch_heartbeat(paths);
    let interfaces = crate::network::interfaces::start(paths.clone());
    let certificates = crate::network::https::certificates::start(paths.clone());
    crate::network::https::ipv6::start(paths.clone());
    let tunnels = crate::network::wireguard::start(paths.clone());
    let overlays = crate::network::overlay_addresses::start(paths);
    loop {
        let for_this = paths.clone();
        let seen = spawn_blocking(move || observe::observe(&for_this, engine)).await?;
        let for_layers = paths.clone();
        let layers = spawn_blocking(move || crate::boot::layers::notices(&for_layers)).await?;
        engine = seen.docker.as_ref().ok().cloned();
        let root = paths.root().to_owned();
        let backups = spawn_blocking(move || hive_repository::backup::notices(&root)).await?;
        let disks = hive_repository::smart_notices(paths.root());
        let guard = crate::guard::notice(paths, seen.uptime);
        let found = host.map(volumes::Host::findings).unwrap_or_default();
        if found != published && publish(paths, &found) {
            published.clone_from(&found);
        }
        let mut found = findings::notices(&found, host.map_or("", volumes::Host::me));
        found.extend(
            host.into_iter()
                .flat_map(volumes::report::other_pool_notices),
        );
        last_round.set(Instant::now());
        let next = Instant::now()
            + match memory.ready_since {
                Some(_) => PAUSE,
                None => PAUSE_STARTING,
            };
        // What was seen stays true until the next look; the swarm's news come in between.
        loop {
            let mut view = views.borrow_and_update().clone();
            view.waiting_for
                .extend(isolation.borrow().map(str::to_owned));
            let report = reports.borrow_and_update().clone();
            let mut status = round(&mut memory, &seen, &view).await?;
            let notices = report.iter().flat_map(volumes::report::notices);
            status.notices.extend(notices);
            status.notices.extend_from_slice(&found);
            status.notices.extend(clock.borrow().clone());
            status.notices.extend(heartbeat.borrow().clone());
            status.notices.extend_from_slice(&layers);
            status.notices.extend_from_slice(&backups);
            status.notices.extend_from_slice(&disks);
            status.notices.extend(certificates.borrow().clone());
            status.notices.extend(guard.map(str::to_owned));
            let network = interfaces.borrow().clone();
            status.notices.extend(network.notices);
            status.notices.extend(tunnels.borrow().clone());
            status.notices.extend(overlays.borrow().clone());
            status.volumes = report;
            let lines = console::issue_with_interfaces(&status, &network.lines);
            if lines != shown {
                if let Err(e) = console::show(&lines, paths) {
                    info!("showing the state at the console: {e}");
                }
                shown = lines;
            }
            if !written || told.borrow().as_ref() != Some(&status) {
                written = write(&paths.status, &status, written);
                told.send_replace(Some(status));
            }
            tokio::select! {
                () = sleep_until(next) => break,
                Ok(()) = views.changed() => sleep(BUNDLE).await,
                Ok(()) = reports.changed() => sleep(BUNDLE).await,
            }
        }
    }
}

/// Writes the status for those who ask. Without room, all else goes on; and no status is better than one of before.
fn write(path: &Path, status: &NodeStatus, told: bool) -> bool {
    let text = serde_json::to_vec_pretty(status).map_err(io::Error::from);
    let Err(e) = text.and_then(|text| durable::replace(path, &text)) else {
        return true;
    };
    if told {
        info!("writing the status: {e}; check `df /run`");
    }
    // It may be gone already.
    drop(fs::remove_file(path));
    false
}

async fn round(memory: &mut Memory, seen: &Observed, view: &View) -> io::Result<NodeStatus> {
    let Assessment {
        mut status,
        good_boot,
    } = assess(seen, view, memory.ready_since);
    memory.ready_since = status.ready_after_seconds;
    let due = memory
        .blessing_fault
        .as_ref()
        .is_none_or(|(at, _)| at.elapsed() >= PAUSE_BLESSING);
    if let Some(boot) = &mut status.boot {
        if good_boot && !memory.blessed && due {
            let report = boot.clone();
            match spawn_blocking(move || esp::bless_boot(&report)).await? {
                Ok(_) => {
                    memory.blessed = true;
                    memory.blessing_fault = None;
                }
                Err(e) => memory.blessing_fault = Some((Instant::now(), e.to_string())),
            }
        }
        if let Some((_, fault)) = &memory.blessing_fault {
            boot.notices.push(format!(
                "this boot could not be marked successful, so the boot loader will skip the \
                 entry after its last try: {fault}"
            ));
        }
    }
    Ok(status)
}

/// Reads a status that was written before.
pub fn read(path: &Path) -> io::Result<NodeStatus> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Docker can't start as a member of a swarm without its network, and asks hived for its volumes.
    #[test]
    fn systemd_never_gives_up_on_docker_and_hived() {
        for unit in [
            include_str!("../../images/node/tree/etc/systemd/system/docker.service.d/10-hive.conf"),
            include_str!("../../images/node/tree/etc/systemd/system/hived.service"),
        ] {
            let (section, _) = unit.split_once("[Service]").unwrap();
            assert!(section.contains("\nStartLimitIntervalSec=0\n"), "{unit}");
        }
    }

    #[test]
    fn a_half_written_status_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("status.json");
        fs::write(&path, "{\"version\":1,").unwrap();
        assert!(read(&path).is_err());
    }
}
