//! Removes the keys of operators who left while this host was unreachable. Peers pass on the signed list of their
//! seeds; the keys of those who joined arrive only with a new seed.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hive_access::operators::{List, authorized_keys_file};
use hive_inventory::disk::{ETC_SEED_KEY, HIVED_PORT};
use hive_inventory::seed::{Seed, VerifyingKey};
use hyper::body::Bytes;

use crate::paths::Paths;
use crate::peers::{Answers, OPERATORS_PATH, Questioner};
use crate::{calendar, durable};

/// The newest list of a peer. `/etc` is rebuilt from the seed at each boot.
const LEARNED: &str = "var/lib/hive/operators.json";
/// The pause between queries doubles up to this, since the network may not be up for the first.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The seed's list, if the stage has operators.
pub(crate) fn list(seed: &Seed) -> Option<List> {
    List::find(&seed.admin_keys.join("\n"))
}

/// Serves [`OPERATORS_PATH`].
pub(crate) fn answers(list: &List) -> Answers {
    let response = serde_json::to_vec(list).ok();
    Arc::new(move |_, _| Box::pin(std::future::ready(response.clone())))
}

/// Follows the peers' lists until the process ends.
pub(crate) async fn run(paths: Paths, seed: Seed) {
    let root = paths.root();
    let follow = |text: &[u8]| {
        if let Err(error) = follow(root, text) {
            eprintln!("hived: removing the keys of former operators: {error}");
        }
    };
    follow(&fs::read(root.join(LEARNED)).unwrap_or_default());
    let connect = |identity| {
        Questioner::new(&seed.host, &seed.peers, identity, HIVED_PORT, calendar::now).ok()
    };
    let Some(peers) = seed.identity.as_ref().and_then(connect) else {
        return;
    };
    let mut pause = Duration::from_secs(1);
    loop {
        let nodes = seed
            .peers
            .iter()
            .filter(|peer| peer.member.is_some() && peer.host != seed.host);
        let mut responses = FuturesUnordered::new();
        for node in nodes {
            responses.push(peers.ask(&node.host, OPERATORS_PATH, Bytes::from_static(b"null")));
        }
        while let Some(response) = responses.next().await {
            follow(&response.unwrap_or_default());
        }
        tokio::time::sleep(pause).await;
        pause = MAX_PAUSE.min(pause * 2);
    }
}

/// Applies `text` if it is a newer list with a valid signature.
fn follow(root: &Path, text: &[u8]) -> io::Result<()> {
    let Ok(list) = serde_json::from_slice::<List>(text) else {
        return Ok(());
    };
    let key = VerifyingKey::from_text(&fs::read_to_string(root.join("etc").join(ETC_SEED_KEY))?);
    if !key.is_ok_and(|key| list.is_signed_by(&key)) {
        return Ok(());
    }
    let file = authorized_keys_file(root)?;
    if let Some(pruned) = list.prune(&fs::read_to_string(&file)?) {
        durable::replace(&file, pruned.as_bytes())?;
        eprintln!(
            "hived: removed the keys of operators who are not in revision {}",
            list.revision
        );
        durable::store(&root.join(LEARNED), text)?;
    }
    Ok(())
}
