//! The clouds that hive supports.

use anyhow::anyhow;
use hive_site::Provider as Vendor;

use crate::cloud::api::Api;
use crate::cloud::{Cloud, Environment, Spec};
use crate::error::{CommandError, Result};

impl<'a> Cloud<'a> {
    /// Loads the credentials for the stage's cloud.
    ///
    /// # Errors
    /// There are none, or this build does not support the cloud.
    pub fn connect(spec: &'a Spec<'a>, local: Environment<'a>) -> Result<Self> {
        let api: Box<dyn Api> = match spec.stage.provider {
            #[cfg(feature = "aws")]
            Vendor::Aws => Box::new(crate::aws::Aws::connect(spec, local.variable)?),
            Vendor::Gcp => Box::new(crate::gcp::Gcp::connect(spec, local.site)?),
            Vendor::Azure => Box::new(crate::azure::Azure::connect(spec, local.variable)?),
            Vendor::Openstack => Box::new(crate::openstack::Openstack::connect(spec, local.site)?),
            other => {
                let error = anyhow!("this build of hive does not support {other}");
                return Err(
                    CommandError::from(error).hint("install hive with its default features")
                );
            }
        };
        Ok(Self { spec, local, api })
    }
}
