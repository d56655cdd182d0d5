//! Reports problems with the certificates of this node's HTTPS proxy.

use std::time::Duration;

use hive_repository::https;
use tokio::sync::watch;

use crate::paths::Paths;

const POLL: Duration = Duration::from_secs(15);

/// Starts a thread. The receiver holds the current notices, which stay while Docker does not respond.
pub(crate) fn start(paths: Paths) -> watch::Receiver<Vec<String>> {
    let (notices, receiver) = watch::channel(Vec::new());
    std::thread::spawn(move || {
        while !notices.is_closed() {
            std::thread::sleep(POLL);
            if let Ok(certificates) = https::certificates(&paths.docker, jiff::Timestamp::now()) {
                notices.send_replace(https::notices(&certificates));
            }
        }
    });
    receiver
}
