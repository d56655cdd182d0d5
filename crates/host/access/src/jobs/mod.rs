//! Jobs: commands that run once with the image, networks, secrets and volumes of a service.
//!
//! A [`Job`] is defined in the labels of its service. Its [`runner`] is a second service, which keeps the registry
//! login and the results. One versioned update of the runner both claims and starts a run, so no run starts twice.
//! The leader's [`scheduler`] starts scheduled runs, and an [`Execution`] starts and follows all others.
//!
//! A runner is a replicated service with the restart condition `none`. Swarm's `replicated-job` mode is unsuitable:
//! each new leader starts a failed job again, whatever its restart condition.

mod cron;
mod definition;
mod execution;
mod logs;
mod mounts;
mod objects;
mod overview;
pub mod puller;
pub mod runner;
mod schedule;
pub mod scheduler;
mod state;
mod template;

pub use definition::{COMMAND_PREFIX, Job, PRE_DEPLOY, SETTINGS_PREFIX, needed_by_migration};
pub use execution::{Event, Execution, POLL, Progress};
pub use overview::{Overview, overview};
pub use schedule::{Schedule, ScheduleError};
pub use state::{MissCause, Missed, Outcome, Run};

pub(crate) use objects::labels;
