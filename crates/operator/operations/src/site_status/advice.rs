//! Keeps recovery advice out of progress output.
//!
//! A host cannot distinguish slow peers from lost ones, so its status names the commands for the second case. Followed
//! while the peers are only slow, they would discard swarm state.

/// Whether a status line advises an operator decision. Hosts of every release use these strings.
pub fn advises_recovery(line: &str) -> bool {
    let advice = [
        "`hive recover",
        "`hive rejoin",
        "`hive found",
        "docs/guide/recover/swarm.md",
    ];
    advice.iter().any(|advice| line.contains(advice))
}
