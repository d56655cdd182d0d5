//! What hived and the handler do on a host, a step at a time, so that everything can happen in between.

use hive_volumes::health::takeover::{may_fence, seize};
use hive_volumes::lease::{Link, acquire, admit, discount, fence, release};

use crate::lease::copy::{Role, Task};
use crate::lease::world::{Fault, NAMES, World};

impl World {
    /// Reads the record: sometimes from a manager that lags behind.
    pub fn read(&mut self, host: usize) -> Option<usize> {
        let me = &self.hosts[host];
        if !me.reaches_raft || !me.up || me.hived_hangs {
            return None;
        }
        let newest = self.raft.history.len() - 1;
        let old = !self.calm && self.random.chance(100);
        let back = if old { self.random.index(3) } else { 0 };
        Some(newest.saturating_sub(back))
    }

    pub fn hived_step(&mut self, host: usize) {
        if !self.hosts[host].up || self.hosts[host].hived_hangs {
            return;
        }
        let task = self.hosts[host].task.clone();
        let next = match task {
            Task::Idle => self.idle(host),
            Task::Acquire(index) => self.acquire(host, index),
            Task::Admit(index) => self.admit(host, index),
            Task::SeenComplete => match self.read(host) {
                Some(index) => self.admit_blindly(host, index),
                None => Task::Idle,
            },
            Task::Release(index) => self.release(host, index),
            Task::Seized => {
                self.disconnect(host);
                self.read(host).map_or(Task::Idle, Task::Acquire)
            }
            // It gives up waiting; the change may take effect all the same.
            Task::Acquiring(_) | Task::Releasing(_) | Task::Admitting(_) | Task::Seizing(_) => {
                match self.random.chance(200) {
                    true => Task::Idle,
                    false => task,
                }
            }
        };
        self.hosts[host].task = next;
    }

    fn idle(&mut self, host: usize) -> Task {
        let me = &self.hosts[host];
        let (wanted, role, frozen) = (me.wanted || me.early.is_some(), me.role, me.frozen);
        if me.handler.is_some_and(|handler| handler.promotes) {
            return Task::Idle;
        }
        if role == Role::Primary && !wanted && !frozen && me.can_stop() {
            self.note(|| format!("h{host} demotes"));
            self.hosts[host].role = Role::Secondary;
            return Task::Idle;
        }
        let Some(index) = self.read(host) else {
            return Task::Idle;
        };
        if self.recover_file_system(host) || self.recover_replica(host) {
            return Task::Idle;
        }
        let state = &self.raft.history[index];
        match (role, wanted) {
            (Role::Secondary, true) => return Task::Acquire(index),
            (Role::Secondary, false) if state.lease.holder.as_deref() == Some(NAMES[host]) => {
                return Task::Release(index);
            }
            // One that went on through a `recover`, or while another held it for a moment.
            (Role::Primary, _)
                if state.lease.epoch != self.raft.epoch || state.lease.holder.is_none() =>
            {
                return Task::Acquire(index);
            }
            _ => {}
        }
        match self.fault {
            Some(Fault::SeenBeforeRead | Fault::BlindAdmission)
                if self.view(host).link != Link::Cut && self.filling.is_none() =>
            {
                Task::SeenComplete
            }
            _ => Task::Admit(index),
        }
    }

    fn acquire(&mut self, host: usize, index: usize) -> Task {
        let view = self.view(host);
        let state = self.raft.history[index].clone();
        if self.hosts[host].role == Role::Secondary
            && view.holder_down
            && self.fault != Some(Fault::NoTakeover)
            && let Some(next) = seize(&state, &view)
        {
            self.note(|| format!("h{host} seizes the lease at {index}"));
            return Task::Seizing(self.ask(host, index, next, false));
        }
        let mut next = acquire(&state, &view);
        if self.fault == Some(Fault::StalePromoted) && next.is_err() {
            next = Ok(state.changed(|next| next.lease.holder = Some(NAMES[host].to_owned())));
        }
        match next {
            Ok(next) => {
                if state.lease.holder.as_deref() == Some(NAMES[1 - host]) {
                    self.check_takeover(host);
                }
                self.note(|| format!("h{host} asks for the volume at {index}"));
                Task::Acquiring(self.ask(host, index, next, false))
            }
            Err(_) => Task::Idle,
        }
    }

    fn admit(&mut self, host: usize, index: usize) -> Task {
        let view = self.view(host);
        let state = &self.raft.history[index];
        match admit(state, &view).or_else(|| discount(state, &view)) {
            Some(next) => {
                self.note(|| format!("h{host} judges its peer's copy at {index}"));
                Task::Admitting(self.ask(host, index, next, false))
            }
            None => Task::Idle,
        }
    }

    /// The admission of a broken hived: it saw both complete, some time ago.
    fn admit_blindly(&mut self, host: usize, index: usize) -> Task {
        let mut view = self.view(host);
        view.link = Link::Connected {
            primary: false,
            up_to_date: true,
        };
        view.peer_is_met = true;
        let blind = self.fault == Some(Fault::BlindAdmission);
        match admit(&self.raft.history[index], &view) {
            Some(next) => Task::Admitting(self.ask(host, index, next, blind)),
            None => Task::Idle,
        }
    }

    fn release(&mut self, host: usize, index: usize) -> Task {
        if self.hosts[host].role == Role::Primary {
            return Task::Idle;
        }
        match release(&self.raft.history[index], NAMES[host]) {
            Some(next) => Task::Releasing(self.ask(host, index, next, false)),
            None => Task::Idle,
        }
    }

    /// The handler outlives hived; it asks until there is an answer.
    pub fn handler_step(&mut self, host: usize) {
        let Some(handler) = self.hosts[host].handler else {
            return;
        };
        if self.fault == Some(Fault::FencedUnasked) {
            self.handler_says(host, true);
            return;
        }
        if handler.ticket.is_some() {
            if self.random.chance(200) {
                self.set_ticket(host, None);
            }
            return;
        }
        let Some(index) = self.read(host) else { return };
        let epoch = self.view(host).epoch;
        let state = self.raft.history[index].clone();
        let is_sick = !may_fence(&state, NAMES[host], &self.local(host));
        if is_sick && self.fault != Some(Fault::SickHostFences) {
            if handler.promotes {
                self.handler_says(host, false);
            }
            return;
        }
        match fence(&state, NAMES[host], epoch) {
            Ok(next) => {
                self.note(|| format!("h{host} fences at {index}"));
                let ticket = self.ask(host, index, next, false);
                self.set_ticket(host, Some(ticket));
            }
            Err(_) if handler.promotes => self.handler_says(host, false),
            Err(_) => {}
        }
    }

    fn set_ticket(&mut self, host: usize, ticket: Option<u64>) {
        if let Some(handler) = &mut self.hosts[host].handler {
            handler.ticket = ticket;
        }
    }

    fn handler_says(&mut self, host: usize, fenced: bool) {
        let Some(handler) = self.hosts[host].handler.take() else {
            return;
        };
        // DRBD's own check: an answer from before another connection counts for nothing.
        let same = self.hosts[host].connects == handler.connects;
        self.note(|| format!("handler on h{host}: fenced {fenced}, counts {same}"));
        if !fenced || !same {
            return;
        }
        if handler.promotes && self.failed != Some(host) {
            self.alone(host);
            self.is_primary(host);
        } else {
            self.resume(host);
        }
    }

    /// The fence is written. I/O stays suspended without a disk.
    fn resume(&mut self, host: usize) {
        let me = &self.hosts[host];
        if me.frozen && !me.must_flag && !me.flagged && self.failed != Some(host) {
            self.alone(host);
            for write in std::mem::take(&mut self.hosts[host].pending) {
                self.acknowledge(host, write);
            }
        }
    }

    /// A change arrives, in any order; its answer may be lost.
    pub fn raft_step(&mut self) {
        if self.raft.queue.is_empty() {
            return;
        }
        let change = self
            .raft
            .queue
            .swap_remove(self.random.index(self.raft.queue.len()));
        let applied = self.raft.apply(&change);
        let index = self.raft.history.len() - 1;
        self.note(|| {
            format!(
                "change of h{} at {}: {applied}, now {index} {:?}",
                change.host, change.expected, change.state.lease
            )
        });
        let host = change.host;
        let me = &self.hosts[host];
        if !me.up || !me.reaches_raft || (!self.calm && self.random.chance(100)) {
            return;
        }
        if me.handler.is_some_and(|h| h.ticket == Some(change.ticket)) {
            self.set_ticket(host, None);
            if applied {
                self.handler_says(host, true);
            }
            return;
        }
        if applied && me.resuming == Some(change.ticket) {
            self.hosts[host].handler = None;
            return self.resume(host);
        }
        if me.task == Task::Seizing(change.ticket) {
            self.hosts[host].task = if applied { Task::Seized } else { Task::Idle };
            return;
        }
        let mine = match me.task {
            Task::Acquiring(ticket) | Task::Releasing(ticket) | Task::Admitting(ticket) => {
                ticket == change.ticket
            }
            _ => false,
        };
        if !mine {
            return;
        }
        let promotes = matches!(self.hosts[host].task, Task::Acquiring(_));
        self.hosts[host].task = Task::Idle;
        if applied && promotes && self.hosts[host].role == Role::Secondary && !self.promote(host) {
            self.note(|| format!("h{host} can't be promoted"));
            self.hosts[host].wanted = false;
        }
    }
}
