//! A file system that dies under its service, and what reconciliation does about it.

use hive_volumes::Record;
use hive_volumes::health::Limit;
use hive_volumes::health::recovery::{self, Action, Facts, Next};
use hive_volumes::upkeep::{Mount, Seen};

use crate::lease::world::{Fault, NAMES, World};

/// The violation when a file system that keeps dying is never given up.
pub const REMOUNT_LOOP: &str = "remount loop";

impl World {
    pub fn kill_file_system(&mut self, host: usize) {
        if self.hosts[host].primary() {
            self.note(|| format!("the file system of h{host} dies"));
            self.hosts[host].file_system_dead = true;
        }
    }

    /// Returns whether it blocks the other steps of reconciliation.
    pub fn recover_file_system(&mut self, host: usize) -> bool {
        let me = &self.hosts[host];
        // A file system is not probed while its I/O is blocked.
        let is_probed = me.primary() && !me.frozen && !me.disk_hangs;
        let is_ignored = self.lasting && self.fault == Some(Fault::NoRemount);
        if !is_probed || !me.file_system_dead || is_ignored {
            return false;
        }
        let record = Record {
            state: self.raft.newest().clone(),
            identity: serde_json::from_str(include_str!("../../golden/record-1.json")).unwrap(),
            config: String::new(),
            version: 0,
        };
        let seen = Seen {
            mount: Some(Mount { grown_to: 1 }),
            ..Seen::default()
        };
        let facts = Facts {
            file_system_error: Some("Input/output error".into()),
            is_out_of_remounts: Limit::REMOUNTS.is_reached(&me.remounts, self.now)
                && self.fault != Some(Fault::EndlessRemounts),
            ..Facts::default()
        };
        match recovery::next(&record, NAMES[host], self.raft.epoch, &seen, &facts) {
            Some(Next::Do(Action::Remount)) => self.remount(host),
            Some(Next::Blocked(_)) => {}
            next => self.violate(format!(
                "h{host} has a dead file system, and decides {next:?}"
            )),
        }
        true
    }

    /// The unmount waits for open requests.
    fn remount(&mut self, host: usize) {
        let (me, now) = (&mut self.hosts[host], self.now);
        if !me.pending.is_empty() {
            return;
        }
        me.file_system_dead = false;
        me.remounts.push(now);
        if me.remounts.iter().filter(|time| **time == now).count() > 3 {
            self.violate(format!("{REMOUNT_LOOP} on h{host}"));
        }
    }
}
