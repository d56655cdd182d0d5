//! `cargo xtask bench import`. It needs twice the largest size in `/tmp`.

#![allow(clippy::unwrap_used)]

#[path = "repository/mock_volumes.rs"]
mod mock_volumes;
#[allow(dead_code, reason = "shared with the other test programs")]
#[path = "repository/site.rs"]
mod site;
#[allow(dead_code, reason = "shared with the other test programs")]
#[path = "repository/stage.rs"]
mod stage;

use std::process::Command;
use std::time::Instant;

use crate::site::Site;
use crate::stage::{available, stdout};

const SSH_CONFIG: &str = ".hive/private/ssh_config";
const SOURCE: &str = "p-hive0:/var/source/";
/// Writes `$bytes` that do not compress: nine tenths in files of 100 MB, and the rest in files of 64 kB.
const GENERATE: &str = "rm -rf /var/source; mkdir /var/source; cd /var/source
    data() { head -c $1 /dev/zero | openssl enc -aes-128-ctr -pbkdf2 -nosalt -k $1; }
    data $((bytes / 10 * 9)) | split -da6 -b100MB - large
    data $((bytes / 10)) | split -da6 -b64KB - small";

fn seconds(command: &mut Command) -> f64 {
    let start = Instant::now();
    stdout(command.output().unwrap());
    start.elapsed().as_secs_f64()
}

#[test]
#[ignore = "suite bench"]
fn import_beside_rsync_over_ssh() {
    if !available(&["sshd", "rsync", "python3", "openssl"]) {
        return;
    }
    let site = Site::new();
    let stage = site.start();
    mock_volumes::start(&stage, &["data"], 1 << 40);
    let copy = site.path("copy");
    let rsync = |ssh: &str, options: &str| {
        let script = format!(
            "rsync -e 'ssh -F {SSH_CONFIG} {ssh}' -aHAXS --numeric-ids --delete {options} {SOURCE} copy; sync -f copy"
        );
        seconds(
            Command::new("sh")
                .args(["-ec", &script])
                .current_dir(site.path(".")),
        )
    };
    let import = |options: &str| {
        seconds(&mut site.command(&format!(
            "volumes import data --from {SOURCE} --ssh-config {SSH_CONFIG} --no-undo {options}"
        )))
    };
    let clear = || {
        stage.worker.sh(&format!(
            "rm -rf {}; find /var/volumes/data -type f -delete; sync -f /var",
            copy.display()
        ));
    };
    let change = || {
        stage
            .manager
            .sh("for file in /var/source/*00; do echo >>$file; done")
    };
    let sizes = std::env::var("HIVE_GIGABYTES").unwrap_or("2,20".into());
    for size in sizes.split([',', ' ']) {
        let bytes = size.parse::<f64>().unwrap() * 1e9;
        clear();
        stage
            .manager
            .sh(&format!("bytes={bytes:.0}; {GENERATE}; sync -f ."));
        let aes = rsync("-c aes128-gcm@openssh.com", "");
        clear();
        let plain = rsync("", "");
        change();
        let plain_final = rsync("", "") + rsync("", "--checksum --dry-run");
        clear();
        let first = import("--yes");
        change();
        let last = import("--yes --final");
        println!("{:<56}    hive     rsync  ratio", format!("{size} GB"));
        for (label, hive, rsync) in [
            ("first pass", first, plain),
            ("first pass, rsync with hive's cipher (AES-GCM)", first, aes),
            (
                "final pass and checksums after 1% of the files changed",
                last,
                plain_final,
            ),
            ("both passes", first + last, plain + plain_final),
        ] {
            println!(
                "{label:<56}{hive:>6.1} s{rsync:>8.1} s{:>7.2}",
                hive / rsync
            );
        }
    }
}
