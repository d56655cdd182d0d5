//! Whether a backup fits into its volume. Files that shared blocks in the volume do not share them after a restore.

use std::collections::{BTreeMap, HashSet};
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use hive_system::Program;
use serde::Deserialize;

use crate::backup::shell::stream;
use crate::backup::storage::record::Snapshot;
use crate::backup::volume;
use crate::error::{Result, fail};
use crate::report::Stage;

const MIB: u64 = 1 << 20;
const BLOCK: u64 = 4096;
/// An inode and a directory entry.
const ENTRY: u64 = 560;
/// restic cuts zeros into chunks of this size, and restores those as holes.
const ZERO_CHUNK: u64 = MIB / 2;

/// The bytes that the volume's empty file system has for files; `None` if no host reports it.
pub fn capacity(stage: &Stage, name: &str) -> Option<u64> {
    let reports = Vec::from_iter(volume::reports(stage, name).map(|(_, report)| report));
    let size = reports.iter().map(|report| report.size).max()?;
    let is_xfs = reports.iter().any(|report| report.file_system == "xfs");
    // The log, and ext4's inode tables.
    let estimate = size.saturating_sub(match is_xfs {
        true => (64 * MIB).max(size / 2048),
        false => size / 50 + (size / 10).min(128 * MIB),
    });
    let mounted = reports.iter().find_map(|report| report.mounted.as_ref());
    let total = mounted.map_or(estimate, |mounted| mounted.bytes);
    // Both keep blocks back for their own metadata.
    Some(total.saturating_sub(total / 50 + if is_xfs { 14 * MIB } else { 0 }))
}

/// `command` applies a new `size`.
pub fn check(file: &str, needed: u64, volumes: &str, capacity: u64, command: &str) -> Result {
    if needed > capacity {
        fail!(
            "{file} needs {} MiB, but volume {volumes} can hold {} MiB (cloned files are restored as copies); raise its `size` by at least {} MiB and run `{command}`, or choose another backup with --file",
            needed.div_ceil(MIB),
            capacity / MIB,
            ((needed - capacity) / 5 * 6).div_ceil(MIB) + 64
        );
    }
    Ok(())
}

/// Whether a failed write reports a full file system.
pub fn is_full(message: &str) -> bool {
    message.to_lowercase().contains("no space left") || message.contains("Wrote only")
}

/// The space that restoring snapshot `id` takes. Once the result is below `capacity`, it is only an upper bound.
pub fn needed(restic: &Program, id: &str, snapshot: &Snapshot, capacity: u64) -> Result<u64> {
    #[derive(Deserialize)]
    struct Node {
        path: Option<String>,
        #[serde(default)]
        size: u64,
        #[serde(default)]
        inode: u64,
    }
    let overhead = snapshot
        .entries
        .map(|count| count.saturating_mul(BLOCK + ENTRY));
    let bound = overhead.map(|overhead| overhead.saturating_add(snapshot.bytes));
    if let Some(bound) = bound.filter(|bound| *bound <= capacity) {
        return Ok(bound);
    }
    // The listing may be larger than the memory.
    let list = restic.clone().args(["--no-lock", "ls", "--json", id]);
    let child = list
        .command()
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn();
    let mut child = child.map_err(|error| list.start_error(error))?;
    let (mut needed, mut inodes) = (0, HashSet::new());
    // By directory and inode, the files that may have holes.
    let mut large = BTreeMap::<String, BTreeMap<u64, u64>>::new();
    for line in child
        .stdout
        .take()
        .into_iter()
        .flat_map(|out| BufReader::new(out).lines())
    {
        let Node { path, size, inode } = serde_json::from_str(&line?)?;
        let Some(path) = path.filter(|_| inode == 0 || inodes.insert(inode)) else {
            continue;
        };
        needed += size.next_multiple_of(BLOCK) + ENTRY;
        if let Some((directory, _)) = path.rsplit_once('/').filter(|_| size >= ZERO_CHUNK) {
            large
                .entry(directory.into())
                .or_default()
                .insert(inode, size);
        }
    }
    if !child.wait()?.success() {
        fail!("restic cannot list snapshot {id:.8}");
    }
    let mut large = Vec::from_iter(large);
    large.sort_by_cached_key(|(_, files)| files.values().sum::<u64>());
    while needed > capacity
        && let Some((directory, files)) = large.pop()
    {
        // A name that is not UTF-8 cannot be looked up, so its files count in full.
        needed -= holes(restic, id, &directory, files)
            .unwrap_or(0)
            .min(needed);
    }
    Ok(needed)
}

/// The bytes of these inodes of a directory that are restored as holes.
fn holes(
    restic: &Program,
    id: &str,
    directory: &str,
    mut files: BTreeMap<u64, u64>,
) -> Result<u64> {
    #[derive(Deserialize)]
    struct Tree {
        nodes: Vec<Node>,
    }
    #[derive(Deserialize)]
    struct Node {
        #[serde(default)]
        inode: u64,
        content: Option<Vec<String>>,
    }
    let zeros = |sink: stream::Sink<'_>| sink(&vec![0; ZERO_CHUNK as usize]);
    let zero_chunk = stream::hashed(zeros, &mut |_| Ok(()))?;
    let tree = ["--no-lock", "cat", "tree", &format!("{id}:{directory}")];
    let tree: Tree = serde_json::from_str(&restic.clone().args(tree).text()?)?;
    let nodes = (tree.nodes.iter()).filter(|node| files.remove(&node.inode).is_some());
    let chunks = nodes.flat_map(|node| node.content.iter().flatten());
    Ok(chunks.filter(|chunk| **chunk == zero_chunk).count() as u64 * ZERO_CHUNK)
}
