//! Encryption on disk and between hosts.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bench;
mod clock;
mod disks;
mod network;

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;

use rustix::fs::{SeekFrom, seek};

#[track_caller]
fn contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "no {expected:?} in:\n{text}");
}

/// The packages of both settings, so that the tests share one root whatever they set.
fn packages() -> String {
    let disks = hive_inventory::encryption::PACKAGES.join(", ");
    format!(
        "packages: [{disks}, {}]",
        hive_inventory::wireguard::PACKAGE
    )
}

/// The command in backticks that follows `lead`.
fn advice<'a>(text: &'a str, lead: &str) -> &'a str {
    let rest = text.split_once(lead).expect(text).1;
    rest.split('`').nth(1).unwrap()
}

/// Runs an advised `hive` command line in the site.
fn follow_advice(site: &Path, text: &str, lead: &str) {
    let program = hive_tests::hive_program();
    let command = advice(text, lead).replacen("hive", program.to_str().unwrap(), 1);
    let mut shell = Command::new("sh");
    assert!(
        shell
            .args(["-c", &command])
            .current_dir(site)
            .status()
            .unwrap()
            .success()
    );
}

/// The texts that occur in a sparse file.
fn found_in<'a>(path: &Path, texts: &'a [String]) -> Vec<&'a str> {
    const CHUNK: u64 = 16 << 20;
    let (file, mut offset, mut found) = (File::open(path).unwrap(), 0, Vec::new());
    // Chunks overlap by more than the longest text.
    let mut buffer = vec![0; CHUNK as usize + 4096];
    while let Ok(start) = seek(&file, SeekFrom::Data(offset)) {
        let length = file.read_at(&mut buffer, start).unwrap();
        let occurs =
            |text: &&str| memchr::memmem::find(&buffer[..length], text.as_bytes()).is_some();
        found.extend(texts.iter().map(String::as_str).filter(occurs));
        offset = start + CHUNK;
    }
    found
}
