//! The order in which a deployment changes services and runs `pre_deploy` jobs.
//!
//! Each event waits only for its own prerequisites, so a failure holds up nothing else.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event<'a> {
    /// The service's job succeeds.
    Job(&'a str),
    /// Its step of the plan is sent.
    Change(&'a str),
    /// Its tasks run, or have been waiting for their health check for a while.
    Started(&'a str),
    /// Its tasks run.
    Ready(&'a str),
}

/// A service of the plan.
#[derive(Debug, Default)]
pub(super) struct Service<'a> {
    /// `None` for the inventory.
    pub stack: Option<&'a str>,
    /// Each is [`Event::Started`] or [`Event::Ready`].
    pub depends_on: Vec<Event<'a>>,
    /// If its job runs, the services that this needs.
    pub needs: Option<Vec<&'a str>>,
    /// Only the dependents of a one-shot service wait for its job. Any other job precedes its whole stack.
    pub is_one_shot: bool,
    /// The services that release a port that it publishes.
    pub takes_ports_from: Vec<&'a str>,
}

/// The prerequisites of each event.
#[derive(Debug)]
pub(super) struct Order<'a>(BTreeMap<Event<'a>, Vec<Event<'a>>>);

impl<'a> Event<'a> {
    pub fn service(self) -> &'a str {
        let (Self::Job(name) | Self::Change(name) | Self::Started(name) | Self::Ready(name)) = self;
        name
    }
}

impl<'a> Order<'a> {
    /// Dependencies must have no cycle. Those that are not among `services` count as ready.
    pub fn new(services: &BTreeMap<&'a str, Service<'a>>) -> Self {
        let mut order = Self(BTreeMap::new());
        for (&name, service) in services {
            let needs = service
                .needs
                .iter()
                .flatten()
                .map(|name| Event::Ready(name));
            let mut before = Vec::from_iter(needs.chain(service.depends_on.iter().copied()));
            before.retain(|event| services.contains_key(event.service()));
            if service.needs.is_some() {
                order.0.insert(Event::Job(name), before);
                before = vec![Event::Job(name)];
            }
            order.0.insert(Event::Change(name), before);
            for event in [Event::Started(name), Event::Ready(name)] {
                order.0.insert(event, vec![Event::Change(name)]);
            }
        }
        let migrations = services
            .iter()
            .filter(|(_, service)| service.needs.is_some() && !service.is_one_shot);
        let migrations =
            Vec::from_iter(migrations.map(|(name, service)| (Event::Job(name), service.stack)));
        let needed = order.with_prerequisites(migrations.iter().map(|(job, _)| *job));
        for (index, &(job, stack)) in migrations.iter().enumerate() {
            // They run one at a time, and the first failure stops the others.
            for (earlier, _) in migrations[..index]
                .iter()
                .filter(|(_, other)| *other == stack)
            {
                order.prefer(*earlier, job);
            }
            let others = services
                .iter()
                .filter(|(_, service)| service.stack == stack);
            for change in others
                .map(|(name, _)| Event::Change(name))
                .filter(|change| !needed.contains(change))
            {
                order.0.entry(change).or_default().push(job);
            }
        }
        for (name, service) in services {
            for other in &service.takes_ports_from {
                order.prefer(Event::Change(other), Event::Change(name));
            }
        }
        order
    }

    /// Makes `second` wait for `first`, unless that would be a cycle.
    fn prefer(&mut self, first: Event<'a>, second: Event<'a>) {
        if !self.with_prerequisites([first]).contains(&second) {
            self.0.entry(second).or_default().push(first);
        }
    }

    /// The events, and all that must precede them.
    pub fn with_prerequisites(
        &self,
        events: impl IntoIterator<Item = Event<'a>>,
    ) -> BTreeSet<Event<'a>> {
        let (mut all, mut pending) = (BTreeSet::new(), Vec::from_iter(events));
        while let Some(event) = pending.pop() {
            if all.insert(event) {
                pending.extend(self.0.get(&event).into_iter().flatten());
            }
        }
        all
    }

    /// The events that are not `past`, but whose prerequisites are.
    pub fn due(&self, past: &BTreeSet<Event<'a>>) -> Vec<Event<'a>> {
        let due = self.0.iter().filter(|(event, before)| {
            !past.contains(event) && before.iter().all(|other| past.contains(other))
        });
        due.map(|(event, _)| *event).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What happens if `stuck` never does.
    fn run<'a>(order: &Order<'a>, stuck: Option<Event<'a>>) -> BTreeSet<Event<'a>> {
        let mut past = BTreeSet::new();
        while let Some(event) = order
            .due(&past)
            .into_iter()
            .find(|event| Some(*event) != stuck)
        {
            past.insert(event);
        }
        past
    }

    /// Every acyclic graph of four services, with every choice of jobs, of either kind.
    #[test]
    fn everything_happens_and_a_failure_holds_up_only_what_it_must() {
        let names = ["b", "d", "a", "c"];
        for bits in 0..1 << 11 {
            let mut flags = (0..11).map(|bit| bits & (1 << bit) != 0);
            let is_one_shot = flags.next().unwrap();
            let mut services = BTreeMap::from([("other", Service::default())]);
            for (index, name) in names.into_iter().enumerate() {
                let earlier = names[..index].iter().filter(|_| flags.next().unwrap());
                let service = Service {
                    stack: Some("stack"),
                    depends_on: earlier.map(|name| Event::Ready(name)).collect(),
                    needs: flags.next().unwrap().then(Vec::new),
                    is_one_shot,
                    takes_ports_from: Vec::new(),
                };
                services.insert(name, service);
            }
            let order = Order::new(&services);
            assert_eq!(run(&order, None).len(), order.0.len(), "{order:?}");
            for name in names {
                let has_job = services[name].needs.is_some();
                let stuck = if has_job {
                    Event::Job(name)
                } else {
                    Event::Ready(name)
                };
                let past = run(&order, Some(stuck));
                assert!(past.contains(&Event::Ready("other")));
                assert_eq!(past.contains(&Event::Change(name)), !has_job, "{order:?}");
                for other in names.into_iter().filter(|other| *other != name) {
                    let is_free = services[other]
                        .depends_on
                        .iter()
                        .all(|event| past.contains(event));
                    let has_begun =
                        past.contains(&Event::Change(other)) || past.contains(&Event::Job(other));
                    assert!(is_free || !has_begun, "{order:?}");
                    assert!(!is_one_shot || is_free == has_begun, "{order:?}");
                }
            }
        }
    }

    #[test]
    fn a_migration_precedes_all_but_what_it_needs_and_a_port_is_released_first() {
        let mut services =
            BTreeMap::from(["db", "old", "web", "worker"].map(|name| (name, Service::default())));
        services.get_mut("web").unwrap().needs = Some(vec!["db", "absent"]);
        let changed = |services: &BTreeMap<&'static str, Service<'static>>, stuck| {
            let past = run(&Order::new(services), Some(stuck)).into_iter();
            Vec::from_iter(
                past.filter(|event| matches!(event, Event::Change(_)))
                    .map(Event::service),
            )
        };
        assert_eq!(changed(&services, Event::Job("web")), ["db"]);
        services.get_mut("worker").unwrap().takes_ports_from = vec!["old"];
        assert_eq!(changed(&services, Event::Change("old")), ["db", "web"]);
    }
}
