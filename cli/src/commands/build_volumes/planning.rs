//! Lets `hive plan` and `hive apply` use this phase.

use hive_deploy::actual::Actual;

use super::{BuildVolumes, mirrored, nfs};
use crate::deployment::connected::Connected;
use crate::desired::Wanted;
use crate::error::Result;
use crate::phases::Context;
use crate::plan::Volumes;

impl Volumes for BuildVolumes {
    fn locate_shares(context: &Context<'_>, wanted: &mut Wanted) -> Result<()> {
        nfs::resolve(context, wanted).map(drop)
    }

    async fn plan_mirrored(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        actual: &Actual,
        wanted: &Wanted,
    ) -> Result<(hive_volumes::plan::Plan, Vec<String>)> {
        let mirrored = mirrored::Mirrored::plan(context, connected, actual, wanted, &[]).await?;
        Ok((mirrored.plan, mirrored.leftovers))
    }

    fn build(context: &Context<'_>) -> Result<()> {
        Self::phase(context)
    }
}
