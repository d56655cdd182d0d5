//! Blocking access to a swarm manager, for the lock and the history.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use hive_docker::Engine;
use hive_site::Stage;
use tokio::runtime::Runtime;
use tokio::sync::Notify;

use crate::context_folder::ContextFolder;
use crate::error::Result;
use crate::swarm::cluster::{Cluster, Link};

/// Longer than a login may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(75);

/// Connects on first use, and again after an error.
pub(crate) struct Manager {
    private: ContextFolder,
    stage: Stage,
    connection: Option<(Arc<Link>, Cluster)>,
    runtime: Runtime,
    /// Aborts an attempt to connect.
    pub cancel: Arc<Notify>,
}

impl Manager {
    pub fn new(private: &ContextFolder, stage: &Stage) -> Result<Self> {
        Ok(Self {
            private: private.clone(),
            stage: stage.clone(),
            connection: None,
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
            cancel: Arc::default(),
        })
    }

    fn connect(&mut self) -> Result<Arc<Link>> {
        if let Some((link, _)) = &self.connection {
            return Ok(link.clone());
        }
        let (link, cluster) = self.runtime.block_on(async {
            let connect = Cluster::connect(&self.private, &self.stage);
            let cluster = tokio::select! {
                result = tokio::time::timeout(CONNECT_TIMEOUT, connect) => result.context("no swarm manager responded")?,
                () = self.cancel.notified() => Err(anyhow!("cancelled").into()),
            }?;
            Result::<_>::Ok((cluster.manager().await, cluster))
        })?;
        self.connection = Some((link.clone(), cluster));
        Ok(link)
    }

    /// Runs `request`. If it fails on an earlier connection, runs it again on a new one.
    pub fn call<T>(
        &mut self,
        mut request: impl FnMut(&Engine) -> hive_docker::Result<T>,
    ) -> Result<T> {
        let mut may_retry = self.connection.is_some();
        loop {
            let error = match request(&Engine::at(self.connect()?.socket().to_owned())) {
                Ok(response) => return Ok(response),
                Err(error @ hive_docker::Error::Refused(_)) => return Err(error.into()),
                Err(error) => error,
            };
            self.connection = None;
            if !std::mem::take(&mut may_retry) {
                return Err(error.into());
            }
        }
    }

    /// Runs asynchronous `work` on the connection.
    pub fn block_on<T>(&mut self, work: impl AsyncFnOnce(&Link) -> Result<T>) -> Result<T> {
        let link = self.connect()?;
        self.runtime.block_on(work(&link))
    }
}
