//! Docker's own volumes on this host, and news of configs.

use std::collections::HashMap;
use std::time::Duration;

use bollard::Docker;
use bollard::models::{EventMessage, VolumeCreateRequest};
use bollard::query_parameters::{EventsOptions, ListVolumesOptions, RemoveVolumeOptions};
use futures_util::StreamExt;
use hive_volumes::upkeep::DockerVolume;

use super::{Engine, EngineError};

/// Name of hived's volume driver.
pub const DRIVER: &str = "drbd";
/// Docker asks the driver, which answers at once.
const PATIENCE: Duration = Duration::from_secs(15);

impl Engine {
    /// Docker activates a plugin on first use, and the node then reconnects to the managers with its new description.
    /// A task with a mirrored volume that is starting at that moment would never get its DNS name.
    pub(super) async fn activate_volume_plugins(&self, docker: &Docker) {
        let listing = docker.list_volumes(None::<ListVolumesOptions>);
        if let Err(error) = self.bounded("listing volumes", PATIENCE, listing).await {
            tracing::warn!("{error}");
        }
    }

    /// What docker has under a name on this host.
    pub async fn docker_volume(&self, name: &str) -> Result<DockerVolume, String> {
        let asked = async {
            let docker = self.connect()?;
            self.bounded("inspecting a volume", PATIENCE, docker.inspect_volume(name))
                .await
        };
        match asked.await {
            Ok(volume) if volume.driver == DRIVER => Ok(DockerVolume::Ours),
            Ok(volume) => Ok(DockerVolume::Foreign(volume.driver)),
            Err(EngineError::Refused { status: 404, .. }) => Ok(DockerVolume::Absent),
            Err(e) => Err(e.to_string()),
        }
    }

    /// Makes docker's volume of hived's driver.
    pub async fn create_docker_volume(&self, name: &str) -> Result<(), String> {
        let request = VolumeCreateRequest {
            name: Some(name.to_owned()),
            driver: Some(DRIVER.to_owned()),
            ..VolumeCreateRequest::default()
        };
        let made = async {
            let docker = self.connect()?;
            self.bounded("creating a volume", PATIENCE, docker.create_volume(request))
                .await
        };
        made.await.map(drop).map_err(|e: EngineError| e.to_string())
    }

    /// Removes docker's volume; one that is gone is no error.
    ///
    /// # Errors
    /// Docker does not answer, or a container still has it; in words.
    pub async fn remove_docker_volume(&self, name: &str) -> Result<(), String> {
        let removed = async {
            let docker = self.connect()?;
            let removing = docker.remove_volume(name, None::<RemoveVolumeOptions>);
            self.bounded("removing a volume", PATIENCE, removing).await
        };
        match removed.await {
            Ok(()) | Err(EngineError::Refused { status: 404, .. }) => Ok(()),
            Err(e) => Err(e.to_string()),
        }
    }

    /// Calls `news` when a config is made, changed or removed, until docker's stream of events ends. A
    /// worker's engine has no such events.
    pub async fn watch_configs(&self, news: impl Fn()) -> Result<(), String> {
        self.watch(&["config"], |_| news()).await
    }

    /// The same for Docker's events of any types.
    pub(crate) async fn watch(
        &self,
        types: &[&str],
        on_event: impl Fn(EventMessage),
    ) -> Result<(), String> {
        let docker = self.connect().map_err(|e| e.to_string())?;
        let types = types.iter().map(|name| (*name).to_owned());
        let kinds = HashMap::from([("type".to_owned(), types.collect())]);
        let mut events = Box::pin(docker.events(Some(EventsOptions {
            filters: Some(kinds),
            ..EventsOptions::default()
        })));
        while let Some(event) = events.next().await {
            on_event(event.map_err(|e| format!("following Docker's events: {e}"))?);
        }
        Ok(())
    }
}
