//! The cloud's side of `nfs` volumes. A stage has one server, with a directory or a share per volume.

use anyhow::{Context, anyhow};

use super::Cloud;
use super::execute::explain;
use super::resource::{Kind, Observed, Property, Resource};
use super::retry::{Class, allow};
use crate::error::{CommandError, Result};

/// How hosts mount a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NfsExport {
    /// A host name or an address.
    pub server: String,
    /// The exported path.
    pub path: String,
    /// The volume's directory in an export that all volumes share. A host has to create it.
    pub directory: Option<String>,
    /// Mount options, without `addr`.
    pub options: String,
}

impl NfsExport {
    /// The `device` option of Docker's local volume driver.
    pub fn device(&self) -> String {
        match &self.directory {
            Some(directory) => format!(":{}/{directory}", self.path.trim_end_matches('/')),
            None => format!(":{}", self.path),
        }
    }
}

/// A managed NFS service. Its resources are created and deleted through [`super::api::Api`].
pub trait NfsService {
    /// The server, and what else it needs.
    fn wanted(&self) -> Vec<Resource>;
    /// Adds those that exist to the stage's other resources. The server has an endpoint.
    fn list(&self, observed: &mut Observed) -> anyhow::Result<()>;
    fn export(&self, endpoint: &str, volume: &str) -> NfsExport;
    /// Creates or grows the volume's share. A service with a directory per volume has none.
    fn create_share(&self, _volume: &str, _bytes: Option<u64>) -> anyhow::Result<()> {
        Ok(())
    }
    fn delete_share(&self, _volume: &str) -> anyhow::Result<()> {
        Ok(())
    }
}

impl Cloud<'_> {
    /// Looks up how to mount a volume.
    ///
    /// # Errors
    /// The stage has no NFS server, or a request fails.
    pub fn nfs_export(&self, volume: &str) -> Result<NfsExport> {
        let (service, mut observed) = (self.nfs_service()?, Observed::default());
        service.list(&mut observed).map_err(explain)?;
        let endpoint = observed
            .all(Kind::NfsServer)
            .find_map(|server| server.get(Property::Endpoint));
        let endpoint = endpoint.ok_or_else(|| {
            CommandError::from(anyhow!("the stage has no NFS server for volume {volume}"))
                .hint("create it with `hive build-infra`")
        })?;
        Ok(service.export(endpoint, volume))
    }

    /// Creates or grows a volume's share, in a cloud that has one per volume.
    pub fn create_nfs_share(&self, volume: &str, bytes: Option<u64>) -> Result<()> {
        let result = self.nfs_service()?.create_share(volume, bytes);
        result
            .with_context(|| format!("cannot create the share of volume {volume}"))
            .map_err(explain)
    }

    /// Deletes a volume's share with its data, if there is one.
    pub fn delete_nfs_share(&self, volume: &str) -> Result<()> {
        let result = allow(Class::NotFound, self.nfs_service()?.delete_share(volume));
        result
            .map(drop)
            .with_context(|| format!("cannot delete the share of volume {volume}"))
            .map_err(explain)
    }

    fn nfs_service(&self) -> Result<&dyn NfsService> {
        self.api.nfs().ok_or_else(|| {
            let error = anyhow!(
                "provider {} creates no NFS server",
                self.spec.stage.provider
            );
            CommandError::from(error)
                .hint("name an existing server in the variable `hive_nfs_server`")
        })
    }

    pub(super) fn wanted_nfs(&self) -> Vec<Resource> {
        let service = self.api.nfs().filter(|_| self.spec.needs_nfs);
        service.map(|service| service.wanted()).unwrap_or_default()
    }

    pub(super) fn observe_nfs(&self, observed: &mut Observed) -> Result<()> {
        match self.api.nfs() {
            Some(service) if self.spec.needs_nfs => service.list(observed),
            // A stage without `nfs` volumes needs no permission for the service.
            Some(service) => allow(Class::Denied, service.list(observed)).map(drop),
            None => Ok(()),
        }
        .map_err(explain)
    }
}
