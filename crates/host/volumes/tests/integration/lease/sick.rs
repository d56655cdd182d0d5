//! Hosts that are sick but running: the faults, and what the handler and `hived` do about them.

use hive_volumes::health::takeover::{self, Handover, Local, Step};

use crate::lease::copy::{Disk, Role};
use crate::lease::world::{Fault, NAMES, World};

/// The violation when a healthy host has a current replica, and the service does not return.
pub const NO_SERVICE: &str = "no service";
/// The steps within which it must return.
const RECOVERY: u64 = 3000;

impl World {
    /// Starts and ends faults at random.
    pub fn sicken(&mut self, host: usize) {
        if !self.sickens || !self.hosts[host].up {
            return;
        }
        match self.random.index(1000) {
            // The failure of the only current replica, or one after a recovery, needs the operator.
            0..6 if self.has_spare(host) => self.fail_disk(host),
            6..9 => self.hosts[host].disk_hangs = self.hosts[host].primary(),
            9..12 => self.hosts[host].docker_hangs = true,
            12..14 => self.hosts[host].hived_hangs = true,
            14..20 => self.hosts[host].handler = None,
            20..40 => self.heal(host),
            40..45 => self.kill_file_system(host),
            45..47 => self.starve(host),
            _ => {}
        }
    }

    /// Memory runs out despite the guard: only the kernel still works, and it kills the fence handler.
    fn starve(&mut self, host: usize) {
        self.note(|| format!("h{host} runs out of memory"));
        let me = &mut self.hosts[host];
        (me.docker_hangs, me.hived_hangs, me.handler) = (true, true, None);
    }

    fn has_spare(&self, host: usize) -> bool {
        let lease = &self.raft.newest().lease;
        lease.current.contains(NAMES[1 - host]) && lease.epoch == self.raft.epoch
    }

    pub fn heal(&mut self, host: usize) {
        let me = &mut self.hosts[host];
        (me.disk_hangs, me.docker_hangs, me.hived_hangs) = (false, false, false);
        me.closing = false;
    }

    /// One disk fails at a time, and not while it is the only one with a whole file system. The simulation in
    /// `hive-storage` covers the other cases, and the commands that they need.
    fn fail_disk(&mut self, host: usize) {
        let is_busy = (self.hosts.iter()).any(|h| h.flagged || h.must_flag || h.must_disconnect);
        if is_busy || self.failed.is_some() || !self.hosts[1 - host].disk.up_to_date {
            return;
        }
        self.note(|| format!("the disk of h{host} fails"));
        self.failed = Some(host);
        let me = &mut self.hosts[host];
        me.must_flag = !me.peer_outdated && self.fault != Some(Fault::Unflagged);
        me.must_disconnect = true;
        me.frozen |= me.primary() && me.session.is_none();
    }

    pub fn disconnect(&mut self, host: usize) {
        self.note(|| format!("h{host} disconnects"));
        self.hosts[host].standalone = true;
        if self.hosts[host].session.is_some() {
            self.hosts[host].lose_sight();
            self.filling = None;
        }
    }

    pub fn local(&self, host: usize) -> Local {
        let me = &self.hosts[host];
        Local {
            is_primary: me.primary(),
            is_suspended: me.frozen,
            is_fence_overdue: self.fault != Some(Fault::NoResume),
            is_standalone: me.refused || me.standalone,
            is_stalled: me.disk_hangs,
            has_failed: me.flagged,
            is_diskless: self.failed == Some(host) || me.must_flag,
            is_down: me.docker_hangs,
            is_peer_diskless: false,
            is_peer_live: !self.view(host).holder_down,
        }
    }

    /// One step of the `local-io-error` handler, or of the watcher in `hived`.
    pub fn health_step(&mut self, host: usize) {
        let stays_connected = self.fault == Some(Fault::StaysConnected);
        let me = &mut self.hosts[host];
        if me.must_flag && self.random.chance(300) {
            (me.must_flag, me.flagged) = (false, true);
            return;
        }
        if me.must_disconnect && self.random.chance(300) {
            me.must_disconnect = false;
            if !stays_connected {
                self.disconnect(host);
            }
            return;
        }
        if !me.up || me.hived_hangs {
            return;
        }
        let (view, local) = (self.view(host), self.local(host));
        let peer = &self.hosts[1 - host];
        let handover = match peer.up && !peer.disk_hangs && self.failed != Some(1 - host) {
            true => Handover::Due,
            false => Handover::Wait,
        };
        let urgent = takeover::urgent(self.raft.newest(), &view, &local);
        let (index, step) = match (urgent.filter(|_| !stays_connected), self.read(host)) {
            (Some(step), _) => (0, Some(step)),
            (None, Some(index)) => (
                index,
                takeover::decide(&self.raft.history[index], &view, &local, handover),
            ),
            (None, None) => return,
        };
        match step {
            None => {}
            Some(Step::Disconnect) => {
                self.disconnect(host);
                // If the metadata can still be written, `hived` disconnects as usual.
                if local.is_stalled && !local.has_failed && self.random.chance(800) {
                    (self.hosts[host].standalone, self.hosts[host].closing) = (false, true);
                }
            }
            Some(Step::Withdraw(_)) if self.fault == Some(Fault::NoWithdrawal) => {}
            Some(Step::Withdraw(state)) => drop(self.ask(host, index, *state, false)),
            Some(Step::Resume(state)) => {
                self.hosts[host].resuming = Some(self.ask(host, index, *state, false));
            }
            Some(Step::Surrender) if self.random.chance(500) => self.power_off(host),
            Some(Step::Surrender | Step::Abort) => self.abort(host),
        }
    }

    fn abort(&mut self, host: usize) {
        if self.hosts[host].disk_hangs {
            return;
        }
        self.note(|| format!("h{host} aborts"));
        let me = &mut self.hosts[host];
        let pending = std::mem::take(&mut me.pending);
        if self.fault == Some(Fault::AbortWithoutKill) {
            self.acked.extend(pending);
        }
        (me.role, me.frozen, me.handler, me.wanted) = (Role::Secondary, false, None, false);
        (me.standalone, me.disk.crashed_primary) = (true, true);
    }

    /// Reconciliation of a disk and a connection. Returns whether it blocks the other steps.
    pub fn recover_replica(&mut self, host: usize) -> bool {
        let me = &self.hosts[host];
        if me.disk_hangs || me.must_flag || me.must_disconnect {
            return true;
        }
        if self.failed == Some(host) {
            if self.lasting || me.session.is_some() || self.random.chance(500) {
                return true;
            }
            self.note(|| format!("the disk of h{host} works again"));
            self.failed = None;
            let me = &mut self.hosts[host];
            me.frozen &= !me.peer_outdated;
        }
        let (me, peer) = (&self.hosts[host], &self.hosts[1 - host]);
        let has_source = peer.up && peer.disk.up_to_date && self.link;
        if me.flagged && self.fault != Some(Fault::Reattached) {
            if me.primary() || !self.void(host) || !has_source {
                return true;
            }
            self.note(|| format!("h{host} recreates its replica"));
            self.hosts[host].disk = Disk {
                generations: vec![0],
                ..Disk::default()
            };
        }
        let me = &mut self.hosts[host];
        (me.flagged, me.standalone) = (false, false);
        false
    }

    /// Whether a flagged replica cannot be withdrawn: it is the only current one, or the swarm was recovered.
    pub fn needs_operator(&self) -> bool {
        let lease = &self.raft.newest().lease;
        let is_stuck = |host: usize| {
            let is_alone = lease.current.iter().eq([NAMES[host]]);
            self.hosts[host].flagged && (is_alone || lease.epoch != self.raft.epoch)
        };
        is_stuck(0) || is_stuck(1)
    }

    /// Gives a healthy pair faults that never end, and checks that a healthy host acknowledges writes again.
    pub fn lasting_fault(&mut self) {
        self.lasting = true;
        // A late fence would leave the other host without a current replica.
        self.raft.queue.clear();
        self.hosts.iter_mut().for_each(|host| host.handler = None);
        let kinds = self.random.index(20);
        self.note(|| format!("lasting faults {kinds:b}"));
        if kinds == 0 || self.random.chance(300) {
            self.kill_file_system(0);
        }
        // The first 16 are all combinations of four faults of the primary. `hived` hangs only with Docker, when
        // memory runs out, since its watchdog restarts it otherwise.
        let survivor = usize::from(!matches!(kinds, 0 | 16..=18));
        match kinds {
            16 => self.fail_disk(1),
            17 | 18 => self.power_off(1),
            19 => (self.hosts[0].docker_hangs, self.link) = (true, false),
            _ => {
                let primary = &mut self.hosts[0];
                (primary.disk_hangs, primary.docker_hangs) = (kinds & 1 != 0, kinds & 4 != 0);
                if kinds & 8 != 0 {
                    self.starve(0);
                }
                if kinds & 2 != 0 {
                    self.fail_disk(0);
                }
            }
        }
        let mut start = self.numbers;
        for _ in 0..RECOVERY {
            self.step();
            if kinds == 18 {
                self.hosts[0].handler = None;
            }
            // Swarm starts a task on the other host when the node is down or loses its label.
            let lease = &self.raft.newest().lease;
            let has_label =
                lease.current.contains(NAMES[0]) || lease.holder.as_deref() == Some(NAMES[0]);
            self.hosts[survivor].wanted |= survivor == 0 || !has_label || self.view(1).holder_down;
            let host = &self.hosts[survivor];
            // Only writes after the takeover or the fence count.
            if !host.primary() || (survivor == 0 && kinds != 0 && !host.peer_outdated) {
                start = self.numbers;
            }
            let is_back = self.acked.last() > Some(&start);
            if is_back || self.violation.is_some() {
                return self.check(survivor, "has taken over");
            }
        }
        let lease = &self.raft.newest().lease;
        self.violate(format!(
            "{NO_SERVICE} with lasting faults {kinds:b}: {lease:?}"
        ));
    }
}
