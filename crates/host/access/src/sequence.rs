//! The one sequence by which a service changes: pull, plan, check, confirm, snapshot, write, wait, record.
//!
//! Definitions go through it on the operator's machine, and so does an administrator's release. A deployer's release goes
//! through it on a host.

/// A rule that every change of a service has to pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Safeguard {
    /// No task starts without the data that its predecessor had.
    LocalData,
    /// No variable changes a password that the database would keep.
    Passwords,
    /// No port is closed unless the site has decided that.
    Ports,
}

impl Safeguard {
    /// In the order in which they are checked.
    pub const ALL: [Self; 3] = [Self::LocalData, Self::Passwords, Self::Ports];
}

/// Whether the sequence continues after the confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The plan is applied.
    Apply,
    /// It was only to be shown.
    Preview,
}

/// What each step means for one kind of change.
#[allow(async_fn_in_trait, reason = "no sequence is sent to another thread")]
pub trait Steps {
    /// What is going to change.
    type Plan;
    /// Why it stopped.
    type Error;

    /// Gets the images to the hosts.
    async fn pull(&mut self) -> Result<(), Self::Error>;
    /// Compares what is wanted with the swarm.
    async fn plan(&mut self) -> Result<Self::Plan, Self::Error>;
    /// Applies one safeguard, which may amend the plan.
    async fn guard(
        &mut self,
        plan: &mut Self::Plan,
        safeguard: Safeguard,
    ) -> Result<(), Self::Error>;
    /// Refuses what else cannot work, and gets the operator's consent.
    async fn confirm(&mut self, plan: &Self::Plan) -> Result<Decision, Self::Error>;
    /// Saves the data. No service has changed when it returns.
    async fn snapshot(&mut self, plan: &Self::Plan) -> Result<(), Self::Error>;
    /// Runs the `pre_deploy` jobs, and changes the services.
    async fn write(&mut self, plan: &Self::Plan) -> Result<(), Self::Error>;
    /// Waits for their tasks.
    async fn wait(&mut self, plan: &Self::Plan) -> Result<(), Self::Error>;
    /// Records the result of the last two steps in the swarm, and returns it.
    async fn record(
        &mut self,
        plan: &Self::Plan,
        result: Result<(), Self::Error>,
    ) -> Result<(), Self::Error>;
}

/// Runs the sequence.
pub async fn run<S: Steps>(steps: &mut S) -> Result<(), S::Error> {
    steps.pull().await?;
    let mut plan = steps.plan().await?;
    for safeguard in Safeguard::ALL {
        steps.guard(&mut plan, safeguard).await?;
    }
    if steps.confirm(&plan).await? == Decision::Preview {
        return Ok(());
    }
    steps.snapshot(&plan).await?;
    let mut result = steps.write(&plan).await;
    if result.is_ok() {
        result = steps.wait(&plan).await;
    }
    steps.record(&plan, result).await
}
