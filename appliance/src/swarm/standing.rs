//! What the engine is in: a working [member](super::Member), or else what it told in full last.
//!
//! For that answer Docker starts programs each time, which costs a small host more than all other questions
//! together. So while the word that comes with each sign of life stays what it was, the answer holds for a while.

use std::sync::MutexGuard;
use std::time::{Duration, Instant};

use bollard::Docker;
use bollard::models::{ClusterInfo, LocalNodeState, SwarmInfo};

use super::{Engine, EngineError, Member, sign};

/// A manager that has lost its majority keeps this question for 20 s before it says so.
const INFO: Duration = Duration::from_secs(25);
/// A manager without a majority is not asked for longer about what the managers agree on.
pub(super) const AGREED: Duration = Duration::from_secs(5);
/// Longest that an answer holds: a person may have left the swarm and joined it again between two looks.
const HOLDS: Duration = Duration::from_secs(60);

/// Whether the engine has a working part in a swarm.
///
/// Once it had to start its part anew (a manager that nobody reached in time when it was promoted), Docker calls the
/// state an error for good, also when the part works again (moby's `daemon/cluster/noderunner.go`: the mark of a
/// pending restart is never taken away). Then it has no words for an error, or those of a majority that is lost; and
/// a manager can be asked, which one whose part has ended can't.
pub fn takes_part(swarm: &SwarmInfo) -> bool {
    let wordless = swarm.error.as_ref().is_none_or(String::is_empty);
    let works = match swarm.local_node_state {
        Some(LocalNodeState::ACTIVE) => true,
        Some(LocalNodeState::ERROR) => swarm.control_available == Some(true) || wordless,
        _ => false,
    };
    works && swarm.node_id.as_ref().is_some_and(|id| !id.is_empty())
}

/// What the engine told, and what has happened since.
#[derive(Debug, Default)]
pub(super) struct Told {
    /// Counts our changes: an answer to a question of before one is not kept.
    changes: u64,
    known: Option<Known>,
    /// The token that workers join with, and when it was asked for.
    token: Option<(String, Instant)>,
    /// Where the others look for this host, since it joined.
    address: Option<String>,
}

#[derive(Debug)]
struct Known {
    swarm: SwarmInfo,
    /// The word that came with the sign of life before it.
    sign: String,
    asked: Instant,
}

impl Told {
    /// Nothing that was told before holds.
    pub(super) fn changed(&mut self) {
        self.changes += 1;
        (self.known, self.token, self.address) = (None, None, None);
    }

    fn token(&self, now: Instant) -> Option<String> {
        let (token, asked) = self.token.as_ref()?;
        (now.duration_since(*asked) < HOLDS).then(|| token.clone())
    }

    fn holds(&self, sign: &str, now: Instant) -> Option<SwarmInfo> {
        let known = self.known.as_ref()?;
        let holds = known.sign == sign && now.duration_since(known.asked) < HOLDS;
        holds.then(|| known.swarm.clone())
    }

    /// Keeps an answer to a question that was asked after `changes` of ours. Only what a member of a swarm says
    /// of itself is kept: all else is on its way to something.
    fn keep(&mut self, changes: u64, known: Known) {
        let swarm = &known.swarm;
        let id = swarm
            .cluster
            .as_ref()
            .and_then(|cluster| cluster.id.as_ref());
        let sworn = swarm.control_available != Some(true) || id.is_some_and(|id| !id.is_empty());
        self.known = (changes == self.changes && takes_part(swarm) && sworn).then_some(known);
    }
}

impl Engine {
    /// What the engine is in, at most [`HOLDS`] old.
    pub(super) async fn standing(&self, docker: &Docker) -> Result<SwarmInfo, EngineError> {
        let asked = Instant::now();
        let changes = self.told().changes;
        let (sign, member) = self.sign().await;
        if let Some(member) = member {
            return Ok(of(member));
        }
        if sign.as_deref() == Some("inactive") {
            return Ok(SwarmInfo {
                local_node_state: Some(LocalNodeState::INACTIVE),
                ..SwarmInfo::default()
            });
        }
        if let Some(sign) = &sign
            && let Some(swarm) = self.told().holds(sign, asked)
        {
            return Ok(swarm);
        }
        let info = self
            .bounded("reading the engine status", INFO, docker.info())
            .await?;
        let swarm = info.swarm.unwrap_or_default();
        if let Some(sign) = sign {
            let known = Known {
                swarm: swarm.clone(),
                sign,
                asked,
            };
            self.told().keep(changes, known);
        }
        Ok(swarm)
    }

    /// The token that workers join with, at most [`HOLDS`] old: each question goes to the leader.
    pub(super) async fn worker_token(&self, docker: &Docker) -> Result<String, EngineError> {
        let asked = Instant::now();
        let changes = {
            let told = self.told();
            if let Some(token) = told.token(asked) {
                return Ok(token);
            }
            told.changes
        };
        let doing = "inspecting the swarm";
        let swarm = self.bounded(doing, AGREED, docker.inspect_swarm()).await?;
        let token = swarm.join_tokens.and_then(|tokens| tokens.worker);
        let token = token.ok_or_else(|| EngineError::InvalidResponse {
            doing,
            what: "it has no token for workers".into(),
        })?;
        let mut told = self.told();
        if told.changes == changes {
            told.token = Some((token.clone(), asked));
        }
        Ok(token)
    }

    /// The address at which the others look for this host. It stays what it was when the engine joined.
    pub(super) async fn address(&self, docker: &Docker) -> Option<String> {
        let changes = {
            let told = self.told();
            if told.address.is_some() {
                return told.address.clone();
            }
            told.changes
        };
        let info = self
            .bounded("reading the engine status", INFO, docker.info())
            .await;
        let address = info.ok()?.swarm?.node_addr.filter(|a| !a.is_empty());
        let mut told = self.told();
        if told.changes == changes {
            told.address.clone_from(&address);
        }
        address
    }

    /// The state of the engine's swarm; one that works is active, whatever Docker calls it.
    pub(super) async fn state(&self, docker: &Docker) -> Result<LocalNodeState, EngineError> {
        if let (Some(sign), _) = self.sign().await
            && let Some(state) = state(&sign)
            && state != LocalNodeState::ERROR
        {
            return Ok(state);
        }
        let info = self.bounded("reading the engine status", INFO, docker.info());
        let swarm = info.await?.swarm.unwrap_or_default();
        if takes_part(&swarm) {
            return Ok(LocalNodeState::ACTIVE);
        }
        Ok(swarm.local_node_state.unwrap_or(LocalNodeState::EMPTY))
    }

    /// The word of the engine's sign of life, and what it is by that. Why it gives none is told by the question that
    /// follows.
    async fn sign(&self) -> (Option<String>, Option<Member>) {
        let looked = sign(self.socket.clone(), self.certificate.clone()).await;
        looked.unwrap_or_default()
    }

    pub(super) fn told(&self) -> MutexGuard<'_, Told> {
        self.told.lock().unwrap_or_else(|e| e.into_inner())
    }
}

/// A working member in Docker's words.
fn of(member: Member) -> SwarmInfo {
    SwarmInfo {
        node_id: Some(member.node),
        local_node_state: Some(LocalNodeState::ACTIVE),
        control_available: Some(member.manager),
        cluster: Some(ClusterInfo {
            id: Some(member.cluster),
            ..ClusterInfo::default()
        }),
        ..SwarmInfo::default()
    }
}

/// The part of the word that is not the node's role.
fn state(sign: &str) -> Option<LocalNodeState> {
    let word = sign.split('/').next()?;
    Some(match word {
        "inactive" => LocalNodeState::INACTIVE,
        "pending" => LocalNodeState::PENDING,
        "active" => LocalNodeState::ACTIVE,
        "error" => LocalNodeState::ERROR,
        "locked" => LocalNodeState::LOCKED,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIGN: &str = "active/manager";

    fn manager(cluster: &str) -> SwarmInfo {
        of(Member {
            node: "n1".into(),
            cluster: cluster.into(),
            manager: true,
        })
    }

    #[test]
    fn a_part_that_was_started_anew_and_works_is_told_from_one_that_has_ended() {
        let mut swarm = manager("c");
        swarm.local_node_state = Some(LocalNodeState::ERROR);
        swarm.error = Some("The swarm does not have a leader.".into());
        assert!(takes_part(&swarm), "a manager that lacks a majority only");
        swarm.control_available = Some(false);
        assert!(!takes_part(&swarm));
        swarm.error = Some(String::new());
        assert!(takes_part(&swarm), "a worker");
        swarm.node_id = Some(String::new());
        assert!(!takes_part(&swarm), "between two starts");
    }

    #[test]
    fn the_sign_begins_with_the_state() {
        assert_eq!(state(SIGN), Some(LocalNodeState::ACTIVE));
        assert_eq!(state("inactive"), Some(LocalNodeState::INACTIVE));
        assert_eq!(state(""), None);
    }

    fn known(swarm: SwarmInfo, asked: Instant) -> Known {
        let sign = SIGN.to_owned();
        Known { swarm, sign, asked }
    }

    #[test]
    fn an_answer_holds_while_the_sign_is_the_same_but_not_for_ever() {
        let (mut told, asked) = (Told::default(), Instant::now());
        told.keep(0, known(manager("c"), asked));
        let soon = asked + HOLDS / 2;
        assert_eq!(told.holds(SIGN, soon), Some(manager("c")));
        assert_eq!(told.holds("active/worker", soon), None);
        assert_eq!(told.holds(SIGN, asked + HOLDS), None);
    }

    #[test]
    fn a_change_of_ours_ends_it_and_an_answer_on_its_way_is_not_kept() {
        let (mut told, asked) = (Told::default(), Instant::now());
        told.keep(0, known(manager("c"), asked));
        told.changed();
        assert_eq!(told.holds(SIGN, asked), None);
        told.keep(0, known(manager("c"), asked));
        assert_eq!(told.holds(SIGN, asked), None);
        told.keep(1, known(manager("c"), asked));
        assert_eq!(told.holds(SIGN, asked), Some(manager("c")));
    }

    #[test]
    fn a_manager_that_knows_no_swarm_is_asked_again() {
        let (mut told, asked) = (Told::default(), Instant::now());
        told.keep(0, known(manager(""), asked));
        assert_eq!(told.holds(SIGN, asked), None);
        let mut pending = manager("c");
        pending.local_node_state = Some(LocalNodeState::PENDING);
        told.keep(0, known(pending, asked));
        assert_eq!(told.holds(SIGN, asked), None);
    }
}
