//! What a host does about a silent peer: it resets DRBD's connection, and mounts the volume before a task asks.

use std::time::Duration;

use hive_volumes::eviction::{PROBE, may_mount_early};

use crate::lease::copy::Role;
use crate::lease::world::{Fault, NAMES, World};

/// The violation when no task wants a volume, and it is taken from a primary that still responds.
pub const NEEDLESS_TAKEOVER: &str = "needless takeover";
/// Short, so that many outages reach it.
const THRESHOLD: Duration = Duration::from_secs(2);
/// The probes for which an early mount holds the volume.
const HOLD: u32 = 30;

/// A mount that no task has asked for.
#[derive(Debug, Clone, Copy)]
pub struct EarlyMount {
    probes_left: u32,
    was_peer_silent: bool,
}

impl World {
    /// One probe of the peer's kernel, and what follows from it.
    pub fn eviction_step(&mut self, host: usize) {
        if !self.hosts[host].up || self.hosts[host].hived_hangs {
            return;
        }
        let responds = self.link && self.hosts[1 - host].up;
        let me = &mut self.hosts[host];
        // The sockets are closed a moment after the probe, when the peer may be back.
        let is_overdue = me.silence == THRESHOLD;
        me.silence = if responds {
            Duration::ZERO
        } else {
            me.silence + PROBE
        };
        if self.fault != Some(Fault::EndlessEarlyMount) {
            me.early = me.early.and_then(|early| {
                let probes_left = early.probes_left.checked_sub(1)?;
                Some(EarlyMount {
                    probes_left,
                    ..early
                })
            });
        }
        if is_overdue {
            self.close_sockets(host);
        }
        // The leader's notice can be late, or about an earlier outage.
        if self.view(host).holder_down && self.random.chance(200) {
            self.receive_notice(host);
        }
    }

    fn close_sockets(&mut self, host: usize) {
        if self.hosts[host].session.is_some() {
            self.note(|| format!("h{host} closes its sockets"));
            self.hosts[host].lose_sight();
            self.filling = None;
        }
    }

    fn receive_notice(&mut self, host: usize) {
        let Some(index) = self.read(host) else { return };
        let me = &self.hosts[host];
        let was_peer_silent = !me.silence.is_zero();
        let silence = match self.fault {
            Some(Fault::EarlyMountWithoutProbe) => THRESHOLD,
            _ => me.silence,
        };
        let state = &self.raft.history[index];
        let is_allowed = may_mount_early(state, NAMES[host], NAMES[1 - host], silence, THRESHOLD);
        if !is_allowed || me.early.is_some() || me.role == Role::Primary {
            return;
        }
        self.note(|| format!("h{host} mounts early at {index}"));
        self.close_sockets(host);
        self.hosts[host].early = Some(EarlyMount {
            probes_left: HOLD,
            was_peer_silent,
        });
        if self.fault == Some(Fault::EarlyMountWithoutLease) && self.hosts[host].disk.up_to_date {
            self.alone(host);
            self.is_primary(host);
        }
    }

    /// Called when `host` asks for the lease that its peer holds.
    pub fn check_takeover(&mut self, host: usize) {
        self.takeovers += 1;
        let me = &self.hosts[host];
        let Some(early) = me.early.filter(|_| !me.wanted) else {
            return;
        };
        self.early_takeovers += 1;
        if !early.was_peer_silent {
            self.violate(format!("{NEEDLESS_TAKEOVER} by h{host}"));
        }
    }
}
