//! What a hive waits for, in sentences with the cause and the next step.

use std::time::Duration;

use hive_inventory::node::SwarmRole;

use super::Member;
use super::joining::short;
use crate::effect::Action;
use crate::swarm::Local;

/// `a, b and c`.
pub(super) fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    match names.split_last() {
        None => "nobody".to_owned(),
        Some((last, [])) => (*last).to_owned(),
        Some((last, rest)) => format!("{} and {last}", rest.join(", ")),
    }
}

/// What Docker can't use may be all that is left of the swarm. After a time in which all hives were off Docker's own
/// words advise each of them to leave, which deletes it.
pub(super) fn last_copy(why: &str) -> String {
    format!(
        "Docker cannot use its swarm state ({why}), and no manager with quorum is reachable. \
         This node may have the last copy of the swarm, so do not let it leave, whatever Docker \
         advises. Turn on the unreachable nodes; if certificates expired while all were off, see \
         docs/guide/recover/swarm.md"
    )
}

impl Member {
    pub(super) fn waiting_for(&self, now: Duration) -> Vec<String> {
        let mut out = Vec::new();
        match &self.local {
            Local::Unknown => out.push("waiting for Docker Engine to answer".to_owned()),
            Local::Pending => out.push("waiting for Docker Engine to join the swarm".to_owned()),
            _ => {}
        }
        match self.role(now) {
            SwarmRole::Blank | SwarmRole::Founding if self.record.known.is_none() => {
                self.wait_to_found(now, &mut out);
            }
            SwarmRole::Joining => self.wait_to_join(now, &mut out),
            SwarmRole::Removed => out.push(self.removed(now)),
            SwarmRole::Lost => self.lost(now, &mut out),
            SwarmRole::Founding => {
                let why = self
                    .failed(&Action::Init)
                    .or(self.failed(&Action::ForceNewCluster));
                let epoch = self.record.known.as_ref().map(|known| known.epoch);
                let cause = match self.record.founding == epoch {
                    true => "after a failed promotion",
                    false => "at the operator's request",
                };
                out.push(format!(
                    "recovering the swarm {cause}{}",
                    why.map(|why| format!("; it failed: {why}; trying again"))
                        .unwrap_or_default()
                ));
            }
            SwarmRole::Worker if matches!(self.local, Local::Worker { alone: true, .. }) => {
                let way = match (self.heard_quorum(now), self.heard_keeper(now)) {
                    (Some(peer), _) => format!(
                        "{} is one, so this node retries and then joins again by itself. If \
                         that does not happen, check the network, or run `hive rejoin {}`",
                        short(peer),
                        self.short_me()
                    ),
                    (None, keeper) => format!(
                        "If its managers will never come back: `hive recover {}`",
                        keeper.unwrap_or(self.short_me())
                    ),
                };
                out.push(format!(
                    "Docker Engine reaches no manager of the swarm (tcp 2377). {way}"
                ));
            }
            SwarmRole::Worker => {
                if let Local::Worker {
                    moved: Some(from), ..
                } = self.local
                {
                    out.push(format!(
                        "Docker still advertises {from}, this host's address when it joined the \
                         swarm, so its containers cannot reach other hosts: `hive rejoin {}`",
                        self.short_me()
                    ));
                }
            }
            SwarmRole::Blank => {}
            SwarmRole::Manager => {
                if matches!(self.local, Local::Manager { quorum: None, .. }) {
                    out.push("waiting for the managers to agree on a leader".to_owned());
                }
            }
        }
        out
    }

    fn wait_to_found(&self, now: Duration, out: &mut Vec<String>) {
        if self.deferred.is_some() {
            out.push(
                "the site has a swarm; this node will join once Docker reports its swarm state"
                    .to_owned(),
            );
            return;
        }
        if self.foreign() {
            out.push(format!(
                "Docker here is in an unknown swarm, which blocks bootstrap. If it is the site's \
                 swarm, rewrite the host's seed (`hive seed {me}`) to add its ID. Otherwise \
                 `docker swarm leave --force` on {me} deletes it",
                me = self.short_me()
            ));
        }
        if self.record.founding.is_some() {
            out.push(match self.failed(&Action::Init) {
                Some(why) => format!("Docker could not initialize the swarm: {why}; trying again"),
                None => "initializing the swarm: all nodes have agreed".to_owned(),
            });
            return;
        }
        let Some(candidate) = self.turn().cloned() else {
            out.push(
                "no node of this stage may be a manager, so the swarm cannot be \
             bootstrapped; set number_of_managers in the inventory and rewrite the seeds: `hive \
             seed HOST`"
                    .to_owned(),
            );
            return;
        };
        let before = out.len();
        let mut silent = Vec::new();
        for name in self.voters() {
            let host = short(name);
            match self.heard(now, name) {
                None => silent.push(host),
                Some(hello) if hello.hives != self.hive_names() => out.push(format!(
                    "waiting for {host}: its seed lists other nodes ({}); rewrite the outdated \
                     seed: `hive seed HOST`",
                    list(hello.hives.iter().map(|name| short(name)))
                )),
                // One that makes the site's own is in it a moment before it says so.
                Some(hello)
                    if hello.known.is_none()
                        && hello.node.is_some()
                        && hello.role != SwarmRole::Founding =>
                {
                    out.push(format!(
                        "waiting for {host}: its Docker is in a swarm that hive did not create: \
                         `docker swarm leave --force` there"
                    ));
                }
                Some(hello) => {
                    if let Some(to) = hello.granted.as_ref().filter(|to| **to != candidate) {
                        out.push(grant(host, short(to)));
                    }
                }
            }
        }
        if let Some(to) = self.record.granted.as_ref().filter(|to| **to != candidate) {
            out.push(grant(self.short_me(), short(to)));
        }
        if !silent.is_empty() {
            out.push(self.wait_for_silent(&silent));
        }
        if let Some(why) = self.failed(&Action::Init) {
            out.push(format!(
                "Docker could not initialize the swarm: {why}; trying again"
            ));
        }
        if out.len() == before {
            out.push(if candidate == self.config.me {
                "bootstrapping the swarm: all nodes are reachable, collecting votes".to_owned()
            } else {
                format!(
                    "waiting for {} to bootstrap the swarm: all nodes are reachable",
                    short(&candidate)
                )
            });
        }
    }

    fn wait_for_silent(&self, silent: &[&str]) -> String {
        let hosts = list(silent.iter().copied());
        let (may, on, its) = match silent {
            [_] => ("it", "it", "its disk"),
            _ => ("one of them", "them", "their disks"),
        };
        let out = self.record.decision.as_ref().map_or(0, |d| d.without.len());
        let left = self.config.hives.len() - out - silent.len();
        let else_found = if 2 * left > self.config.hives.len() {
            let without: Vec<String> = silent.iter().map(|h| format!("--without {h}")).collect();
            format!(
                " If {never} in a swarm and {its} will never come back: `hive found {}`",
                without.join(" "),
                never = if silent.len() == 1 {
                    "it never was"
                } else {
                    "they never were"
                },
            )
        } else {
            String::new()
        };
        format!(
            "waiting for {hosts}: unreachable; {may} may already hold the site's swarm, so \
             bootstrap is blocked. Turn {on} on.{else_found}"
        )
    }

    fn wait_to_join(&self, now: Duration, out: &mut Vec<String>) {
        let me = self.short_me();
        if self.foreign() {
            out.push(format!("Docker here manages another swarm than the site's: `hive rejoin {me}` takes it out of that one and into the site's"));
            return;
        }
        if self.local.node().is_some() && self.node().is_none() {
            let why = self.failed(&Action::Leave);
            out.push(format!(
                "leaving a swarm that is not the site's any more{}",
                why.map(|why| format!("; it failed: {why}; trying again"))
                    .unwrap_or_default()
            ));
            return;
        }
        // A member whose engine starts may be the manager that is missed: no advice to give it up.
        if self.record.joined.is_some() && matches!(self.local, Local::Unknown | Local::Pending) {
            return;
        }
        let join = self.postponed.get("join").map(|failed| failed.why.as_str());
        if let Some(peer) = self.heard_quorum(now) {
            out.push(match join {
                Some(why) => format!(
                    "joining through {} failed: {why}; trying again",
                    short(peer)
                ),
                None => format!("joining the swarm through {}", short(peer)),
            });
            return;
        }
        let silent: Vec<&str> = self
            .peers
            .iter()
            .filter(|(_, peer)| peer.fresh(now).is_none())
            .map(|(name, _)| short(name))
            .collect();
        let cluster = self
            .record
            .known
            .as_ref()
            .map_or("", |known| &known.cluster);
        let missing = match silent.as_slice() {
            [] => "all nodes are reachable and none of them is one".to_owned(),
            silent => format!(
                "turn on the unreachable nodes: {}",
                list(silent.iter().copied())
            ),
        };
        let way = match self.heard_keeper(now) {
            Some(keeper) => format!(
                "{keeper} has the swarm, but no quorum: if the other managers will never come \
                 back, `hive recover {keeper}`"
            ),
            None => format!(
                "If its managers will never come back, create a new swarm on this node: `hive recover {me}`"
            ),
        };
        out.push(format!(
            "waiting for a manager of the site's swarm ({cluster}) that has quorum: {missing}. {way}"
        ));
    }

    fn removed(&self, now: Duration) -> String {
        let me = self.short_me();
        match self.unusable() {
            Some(why) if self.heard_quorum(now).is_none() => last_copy(why),
            Some(why) => format!(
                "Docker cannot use its swarm state ({why}); to join again: `hive rejoin {me}`"
            ),
            None => format!(
                "this node was removed from the swarm; to bring it back: `hive rejoin {me}`"
            ),
        }
    }

    fn lost(&self, now: Duration, out: &mut Vec<String>) {
        let me = self.short_me();
        if let Some(peer) = self.heard_quorum(now) {
            out.push(format!(
                "this manager cannot reach the others, though {} has quorum: check the network \
                 (tcp 2377), or join again: `hive rejoin {me}`",
                short(peer)
            ));
            return;
        }
        let silent: Vec<&str> = self
            .peers
            .iter()
            .filter(|(name, peer)| self.may_manage(name) && peer.fresh(now).is_none())
            .map(|(name, _)| short(name))
            .collect();
        let other: Vec<String> = self
            .hellos(now)
            .filter(|(name, hello)| {
                self.may_manage(name)
                    && hello.role != SwarmRole::Lost
                    && hello.role != SwarmRole::Manager
            })
            .map(|(name, hello)| format!("{} {}", short(name), doing(hello.role)))
            .collect();
        out.push(format!(
            "the swarm has lost quorum; {}{}. Bring the managers back to restore it. If they are \
             permanently lost, `hive recover {me}` restores the swarm from this manager alone; \
             the others then discard their state and join it",
            if silent.is_empty() {
                "all eligible managers are reachable".to_owned()
            } else {
                format!("silent: {}", list(silent))
            },
            if other.is_empty() {
                String::new()
            } else {
                format!("; {}", other.join(", "))
            },
        ));
    }

    pub(super) fn two_swarms(&self) -> Option<String> {
        let (other, from) = self.rival.as_ref()?;
        let mine = self.record.known.as_ref()?;
        Some(format!(
            "TWO SWARMS: this node recorded {} as the site's, {} recorded {}; neither is \
             changed. Choose the one to keep: `hive recover HOST` on one of its managers",
            mine.cluster,
            short(from),
            other.cluster
        ))
    }
}

/// What a hive does that could help and does not, after its name.
fn doing(role: SwarmRole) -> &'static str {
    match role {
        SwarmRole::Blank => "knows of no swarm",
        SwarmRole::Founding => "is creating a new one",
        SwarmRole::Joining => "is not in it yet",
        SwarmRole::Worker => "is a worker",
        SwarmRole::Removed => "was removed from it",
        SwarmRole::Manager | SwarmRole::Lost => "is a manager",
    }
}

fn grant(by: &str, to: &str) -> String {
    format!(
        "waiting for {to}: {by} has voted for it to bootstrap; turn it on. If its disk is \
         permanently lost: `hive found --without {to} --even-if-granted --on {by}`"
    )
}

#[cfg(test)]
mod tests;
