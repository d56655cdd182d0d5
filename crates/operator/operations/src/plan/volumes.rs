//! What planning and applying need from the `build-volumes` phase.

use hive_deploy::actual::Actual;

use crate::deployment::connected::Connected;
use crate::desired::Wanted;
use crate::error::Result;
use crate::phase_context::Context;

/// The `build-volumes` phase.
pub trait Volumes {
    /// Gives `nfs` volumes their driver options. Changes nothing on the server.
    fn locate_shares(context: &Context<'_>, wanted: &mut Wanted) -> Result<()>;

    /// The plan of the mirrored volumes, and the names of those that the site no longer defines.
    fn plan_mirrored(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        actual: &Actual,
        wanted: &Wanted,
    ) -> impl Future<Output = Result<(hive_volumes::plan::Plan, Vec<String>)>>;

    /// Runs the phase.
    fn build(context: &Context<'_>) -> Result<()>;
}
