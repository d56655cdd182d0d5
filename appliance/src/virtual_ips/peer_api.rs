//! `POST /v1/follow`, which `hived` serves to the `follow-swarm-service` of its peers: this node's ID and, on a manager,
//! the swarm's state. A peer gets that state only for the node that its certificate names.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use hive_inventory::node::{SwarmRole, SwarmStatus};
use hyper::body::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::batch::Batcher;
use super::engine::Engine;
use super::view::SwarmView;
use crate::membership::View;
use crate::paths::Paths;
use crate::peers::Answers;

/// The version of the request and the response.
const VERSION: u32 = 1;

/// The age at which the cached view is refreshed.
const RENEW: Duration = Duration::from_millis(800);
/// The timeout of a refresh, which never ends without a leader. This and twice [`RENEW`] are well below a proof's age.
const RENEWAL: Duration = Duration::from_millis(1500);

/// A request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    version: u32,
    /// The sender's node ID.
    pub node: Option<String>,
    /// Whether to read the swarm now, instead of returning the cached view.
    pub fresh: bool,
    /// Always true. A sender without it would not respect address leases, and gets no response.
    leases: bool,
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    version: u32,
    /// The responder's node ID; `None` outside a swarm.
    pub node: Option<String>,
    /// The swarm's state, if this host has it.
    pub view: Option<SwarmView>,
    /// For a cached view: how many milliseconds ago the last finished refresh began.
    pub tried: Option<u64>,
}

impl Question {
    /// Serializes a request.
    pub fn to_json(node: Option<String>, fresh: bool) -> Bytes {
        let question = Self {
            version: VERSION,
            node,
            fresh,
            leases: true,
        };
        // Our own types always become JSON.
        Bytes::from(serde_json::to_vec(&question).unwrap_or_default())
    }
}

impl Answer {
    /// Parses a response.
    pub fn from_json(text: &[u8]) -> Result<Self, String> {
        let answer: Self = serde_json::from_slice(text).map_err(|e| format!("{e}"))?;
        match answer.version {
            VERSION => Ok(answer),
            other => Err(format!(
                "it has version {other}, and this host reads {VERSION}"
            )),
        }
    }
}

/// The cached view.
#[derive(Default)]
struct Last(Mutex<Known>);

#[derive(Default)]
struct Known {
    view: Option<SwarmView>,
    /// The last status in which Docker reported this node.
    member: Option<SwarmStatus>,
    /// When the last finished refresh began, successful or not.
    tried: Option<Instant>,
    asking: bool,
    /// Whether a request arrived during the current refresh.
    is_awaited: bool,
}

impl Last {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(|e| e.into_inner())
    }

    /// The status to respond with. While Docker hangs or restarts, this host still votes on leases, so it
    /// reports the last known one.
    fn membership(&self, status: Option<SwarmStatus>) -> Option<SwarmStatus> {
        let mut known = self.lock();
        match &status {
            Some(status) if status.node.is_none() && status.role == SwarmRole::Joining => {
                if known.member.is_some() {
                    return known.member.clone();
                }
            }
            _ => known.member.clone_from(&status),
        }
        status
    }

    /// Refreshes the view in the background, unless that is in progress or recent.
    fn renew(self: &Arc<Self>, engine: Engine) {
        let mut known = self.lock();
        known.is_awaited = known.asking;
        if known.asking || known.tried.is_some_and(|at| at.elapsed() < RENEW) {
            return;
        }
        known.asking = true;
        let (last, began) = (Arc::clone(self), Instant::now());
        tokio::spawn(async move {
            let view = timeout(RENEWAL, engine.read_swarm()).await;
            let mut known = last.lock();
            (known.asking, known.tried) = (false, Some(began));
            if let Ok(Ok(view)) = view {
                known.view = Some(view);
            } else if known.is_awaited {
                // Waiting for the next request would use up most of a proof during an election.
                drop(known);
                last.renew(engine);
            }
        });
    }
}

/// Returns the handler. `seen` is `hived`'s own view of its membership.
pub fn answers(paths: &Paths, seen: watch::Receiver<View>) -> Answers {
    let engine = Engine::new(paths);
    let (batcher, last) = (Arc::new(Batcher::new()), Arc::new(Last::default()));
    Arc::new(move |name, question| {
        let (engine, seen) = (engine.clone(), seen.clone());
        let (batcher, last) = (Arc::clone(&batcher), Arc::clone(&last));
        Box::pin(async move {
            let question: Question = serde_json::from_slice(&question).ok()?;
            if question.version != VERSION {
                return None;
            }
            let swarm = last.membership(seen.borrow().swarm.clone());
            let role = swarm.as_ref().map(|swarm| swarm.role);
            let manager = matches!(role, Some(SwarmRole::Manager | SwarmRole::Lost));
            let mut tried = None;
            let view = match question.node {
                Some(node) if manager => {
                    let view = if question.fresh {
                        batcher.run(async { engine.read_swarm().await.ok() }).await
                    } else {
                        last.renew(engine);
                        let known = last.lock();
                        tried = known.tried.map(|at| at.elapsed().as_millis());
                        known.view.clone()
                    };
                    view.filter(|view| is(view, &node, &name))
                }
                _ => None,
            };
            let answer = Answer {
                version: VERSION,
                node: swarm.and_then(|swarm| swarm.node),
                view,
                tried: tried.map(|ms| u64::try_from(ms).unwrap_or(u64::MAX)),
            };
            serde_json::to_vec(&answer).ok()
        })
    })
}

/// Whether the node is the host of this full name.
fn is(view: &SwarmView, node: &str, host: &str) -> bool {
    let short = host.split('.').next();
    view.node(node)
        .is_some_and(|node| Some(node.host.as_str()) == short)
}

#[cfg(test)]
mod tests {
    use super::super::sample::view;
    use super::*;

    #[test]
    fn a_host_queries_only_as_its_own_node() {
        let view = view(Vec::new());
        assert!(is(&view, "1", "h1.example"));
        assert!(!is(&view, "1", "h2.example"));
        assert!(!is(&view, "9", "h1.example"));
    }

    #[test]
    fn a_manager_whose_docker_hangs_still_counts_for_leases() {
        let status = |role, node: Option<&str>| {
            Some(SwarmStatus {
                role,
                node: node.map(str::to_owned),
                known: None,
                quorum: None,
                managers: None,
                managers_reachable: None,
            })
        };
        let (manager, hung) = (
            status(SwarmRole::Manager, Some("1")),
            status(SwarmRole::Joining, None),
        );
        let last = Last::default();
        assert_eq!(last.membership(manager.clone()), manager);
        assert_eq!(last.membership(hung.clone()), manager);
        last.membership(status(SwarmRole::Removed, None));
        assert_eq!(last.membership(hung.clone()).unwrap().node, None);
    }

    #[tokio::test]
    async fn a_host_outside_the_swarm_reports_that_and_other_versions_are_ignored() {
        let (_told, seen) = watch::channel(View::default());
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let answers = answers(&paths, seen);
        let asked = Question::to_json(Some("1".into()), true);
        let answer = answers("h1.example".into(), asked).await.unwrap();
        let answer = Answer::from_json(&answer).unwrap();
        assert_eq!((answer.node, answer.view), (None, None));
        let older = Bytes::from_static(br#"{"version":1,"node":"1","fresh":false}"#);
        assert_eq!(answers("h1.example".into(), older).await, None);
        let newer = Bytes::from_static(br#"{"version":2,"node":null,"fresh":true,"leases":true}"#);
        assert_eq!(answers("h1.example".into(), newer).await, None);
        assert!(
            Answer::from_json(br#"{"version":2,"node":null,"view":null,"tried":null}"#).is_err()
        );
    }
}
