//! How a command uses the stage lock.

/// What a command does to the stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Effect {
    /// Nothing, or a recovery, which must work without the lock.
    Unlocked,
    /// It compares the site with the stage.
    Preview,
    /// It stops machines, and perhaps the swarm that has the lock, so it only waits for the lock.
    Shutdown,
    /// It changes the stage.
    Change,
    /// It changes the stage, and asks for the lock itself once its input is valid.
    DeferredChange,
    /// It makes the stage follow the site, so an outdated checkout would undo changes.
    Apply,
    /// It replaces data, and must work without the lock, but is recorded in the history.
    Recovery,
}

/// The options of the stage lock.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Global options")]
pub struct Options {
    /// Wait this long for another command that is changing the stage
    #[arg(
        long,
        env = "HIVE_LOCK_TIMEOUT",
        value_name = "SECONDS",
        default_value_t = 600,
        global = true
    )]
    pub lock_timeout: u64,
    /// Change the stage even if the checkout lacks what was applied last
    #[arg(long, global = true)]
    pub(crate) allow_stale_checkout: bool,
    /// Take the stage lock from the command that has it, which then stops
    #[arg(long, global = true)]
    pub(crate) break_lock: bool,
}

/// `USER@MACHINE`.
pub(crate) fn local_user() -> String {
    let user = std::env::var("USER")
        .unwrap_or_else(|_| format!("uid {}", rustix::process::getuid().as_raw()));
    format!(
        "{user}@{}",
        rustix::system::uname().nodename().to_string_lossy()
    )
}
