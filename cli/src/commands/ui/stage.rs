//! Feeds the page with what the hosts report: volumes, virtual IPs, backups, images and usage.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use hive_operations::repository::Remote;
use hive_operations::site_status::{self, HostStatus, usage};
use hive_operations::storage::mirrored::reports;
use hive_repository::backup::Listing;
use hive_repository::request::Request;
use hive_site::Stage;
use hive_storage::status as volumes;
use hive_ui::stage::{self as page, Backup, HostImage, VirtualIp, Volume};
use hive_ui::watch::Board;

use crate::context_folder::ContextFolder;

const STATUS_INTERVAL: Duration = Duration::from_secs(2);
const BACKUP_INTERVAL: Duration = Duration::from_secs(30);

/// Updates the board from background threads until the process exits.
pub fn follow(context: ContextFolder, stage: Stage, board: Arc<Board>) {
    follow_usage(context.clone(), stage.clone(), board.clone());
    let (sender, listings) = mpsc::channel();
    let remote = Remote::repository(&context, &stage).map_err(|error| error.last_cause());
    thread::spawn(move || {
        let list = || {
            remote
                .as_ref()
                .map_err(String::clone)?
                .query::<Vec<Listing>>(&Request::List(Vec::new()))
                .map_err(|error| error.last_cause())
        };
        while sender.send(list()).is_ok() {
            thread::sleep(BACKUP_INTERVAL);
        }
    });
    thread::spawn(move || {
        let mut following = site_status::follow(&context, &stage);
        let mut backups = Err("Waiting for the repository host".to_owned());
        loop {
            let hosts = following.hosts();
            backups = listings.try_iter().last().unwrap_or(backups);
            let mirrored = volumes::volumes(&reports::of_statuses(&hosts, &stage), None);
            let vip = |vip: site_status::Vip| VirtualIp {
                address: vip.address.to_string(),
                service: vip.service,
                holders: vip.holders,
            };
            board.set_stage(page::Stage {
                volumes: mirrored.volumes.into_iter().map(volume).collect(),
                vips: site_status::vips(&hosts)
                    .addresses
                    .into_iter()
                    .map(vip)
                    .collect(),
                backups: backups.iter().flatten().map(backup).collect(),
                backups_error: backups.as_ref().err().cloned(),
                images: hosts.iter().map(image).collect(),
            });
            following.wait(STATUS_INTERVAL);
        }
    });
}

/// Each query costs a login on every host, so it is made only while a page is open.
fn follow_usage(context: ContextFolder, stage: Stage, board: Arc<Board>) {
    thread::spawn(move || {
        loop {
            let usage = board.watched().then(|| {
                usage::query(&context, &stage).unwrap_or_else(|error| {
                    stage
                        .hosts()
                        .iter()
                        .map(|host| (host.short_name().to_owned(), Err(error.last_cause())))
                        .collect()
                })
            });
            board.set_usage(usage);
            thread::sleep(usage::INTERVAL);
        }
    });
}

fn volume(volume: volumes::Volume) -> Volume {
    let mut faults = volume.down;
    if volume.up_to_date < volume.copies {
        faults.insert(
            0,
            format!(
                "{} of {} replicas are up to date",
                volume.up_to_date, volume.copies
            ),
        );
    }
    if volume.primary.len() > 1 {
        faults.push("It is primary on several hosts".into());
    }
    faults.extend(
        volume
            .trouble
            .iter()
            .map(|(host, error)| format!("{host}: {error}")),
    );
    Volume {
        name: volume.name,
        bytes: volume.size,
        used_bytes: volume.mounted.map(|mounted| mounted.used),
        primary: volume.primary,
        replicas: volume.copies,
        up_to_date: volume.up_to_date,
        faults,
    }
}

fn backup(listing: &Listing) -> Backup {
    Backup {
        name: listing.health.name.clone(),
        target: listing.target.clone(),
        last_success: listing
            .health
            .last_success
            .map(|time| time.as_millisecond()),
        files: listing.files.len(),
        bytes: listing.files.iter().map(|file| file.bytes).sum(),
        fault: listing.health.problem(),
    }
}

fn image(host: &HostStatus) -> HostImage {
    let status = host.status.as_ref();
    let boot = status.and_then(|status| status.boot.as_ref());
    HostImage {
        host: host.host.clone(),
        version: boot.map(|boot| boot.image.image_version.clone()),
        kernel: boot.map(|boot| boot.image.kernel.clone()),
        docker: status.and_then(|status| status.docker.clone()),
        drbd: status.and_then(|status| status.drbd.clone()),
    }
}
