//! Follows the changes of ssh keys that this host missed while it was unreachable. Peers pass on the signed list of
//! their seeds.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hive_access::key_list::{self, List};
use hive_inventory::disk::HIVED_PORT;
use hive_inventory::seed::Seed;
use tracing::info;

use crate::paths::Paths;
use crate::peers::{Answers, key_query};

/// The pause between queries doubles up to this, since the network may not be up for the first.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The seed's list, if the stage has operators.
pub(crate) fn list(seed: &Seed) -> Option<List> {
    List::of_seed(seed)
}

/// Serves [`crate::peers::OPERATORS_PATH`].
pub(crate) fn answers(list: &List) -> Answers {
    let response = serde_json::to_vec(list).ok();
    Arc::new(move |_, _| Box::pin(std::future::ready(response.clone())))
}

/// Follows the peers' lists until the process ends.
pub(crate) async fn run(paths: Paths, seed: Seed) {
    let follow = |offered: Option<&[u8]>| match key_list::follow(paths.root(), offered) {
        Ok(None) => {}
        Ok(Some(revision)) => info!("the ssh keys now follow key revision {revision}"),
        Err(error) => info!("updating the ssh keys from a peer's list: {error}"),
    };
    let Some(me) = seed.me() else {
        return;
    };
    let mut pause = Duration::from_secs(1);
    loop {
        follow(None);
        let nodes = seed
            .peers
            .iter()
            .filter(|peer| peer.member.is_some() && peer.host != seed.host);
        let mut responses = FuturesUnordered::new();
        for node in nodes {
            let address = (node.address, HIVED_PORT).into();
            responses.push(key_query::send(me.address, address));
        }
        while let Some(response) = responses.next().await {
            if let Ok(text) = response {
                follow(Some(&text));
            }
        }
        tokio::time::sleep(pause).await;
        pause = MAX_PAUSE.min(pause * 2);
    }
}
