//! The driver's interface to the host, which tests replace. Errors are the messages that Docker shows.

use std::path::PathBuf;

use hive_volumes::Record;
use hive_volumes::driver::users::Users;
use hive_volumes::driver::{self, Next, Step};

use crate::volumes::failover::takeover;
use crate::volumes::host::Host;
use crate::volumes::locks::Held;
use crate::volumes::reconcile::{observe, recovery, role};

/// A host with mirrored volumes.
pub trait Hands: Send + Sync + 'static {
    /// A volume's lock, while it is held.
    type Held: Send + Sync;

    /// Short name of the host.
    fn me(&self) -> &str;
    /// Reads a record from Raft.
    fn record(&self, name: &str) -> impl Future<Output = Result<Option<Record>, String>> + Send;
    /// The records as they were read last.
    fn known(&self) -> Vec<Record>;
    /// One of them.
    fn cached_record(&self, name: &str) -> Option<Record> {
        self.known()
            .into_iter()
            .find(|record| record.identity.name.as_str() == name)
    }
    /// Waits for a volume's lock.
    fn lock(&self, name: &str) -> impl Future<Output = Self::Held> + Send;
    /// What the lock's holder is doing, and for how long.
    fn doing(&self, name: &str) -> Option<String>;
    /// The next step until containers can use the volume.
    fn to_mount(
        &self,
        record: &Record,
        checked: bool,
    ) -> impl Future<Output = Result<Next, String>> + Send;
    /// The next step towards unmounting and demoting it.
    fn to_unmount(&self, record: &Record) -> impl Future<Output = Result<Next, String>> + Send;
    /// Executes a step.
    fn carry_out(
        &self,
        held: &Self::Held,
        record: &Record,
        step: Step,
    ) -> impl Future<Output = Result<(), String>> + Send;
    /// The containers that use a volume.
    fn users(&self, name: &str) -> Result<Users, String>;
    /// Replaces that list.
    fn set_users(&self, name: &str, users: &Users) -> Result<(), String>;
    /// Whether the kernel shows the volume in a container, regardless of what Docker knows.
    fn in_containers(&self, record: &Record) -> impl Future<Output = Result<bool, String>> + Send;
    /// The directory that containers mount.
    fn folder(&self, record: &Record) -> PathBuf;
    /// Requests a reconcile pass.
    fn look_again(&self, name: &str);
    /// Waits for a volume whose tasks are moving to this host.
    fn next_early_mount(&self) -> impl Future<Output = String> + Send {
        std::future::pending()
    }
}

impl Hands for Host {
    type Held = Held;

    fn me(&self) -> &str {
        self.me()
    }

    async fn record(&self, name: &str) -> Result<Option<Record>, String> {
        Ok(self.store.get(name).await?)
    }

    fn known(&self) -> Vec<Record> {
        self.store
            .cached()
            .records
            .volumes
            .values()
            .cloned()
            .collect()
    }

    fn cached_record(&self, name: &str) -> Option<Record> {
        self.store.cached_record(name)
    }

    async fn lock(&self, name: &str) -> Held {
        self.lock(name).await
    }

    fn doing(&self, name: &str) -> Option<String> {
        self.doing(name)
    }

    async fn to_mount(&self, record: &Record, checked: bool) -> Result<Next, String> {
        if self.is_stopping() {
            return Ok(Next::Refuse("this host's volumes go down".into()));
        }
        let seen = observe::quick(self, record).await?;
        let (name, me) = (&record.identity.name, self.me());
        if self.disk_failures.is_flagged(&record.identity.birthmark) {
            let why =
                format!("the disk of volume {name} on {me} has failed; see `hive doctor volumes`");
            return Ok(Next::Wait(why));
        }
        if let Some(error) = recovery::file_system_error(self, record, &seen).await {
            self.look_again(name.as_str());
            return Ok(Next::Wait(format!(
                "the file system of volume {name} on {me} has failed: {error}"
            )));
        }
        let here = observe::context(self, record, &seen).await?;
        Ok(
            match driver::to_mount(record, &here.borrow(), &seen, checked) {
                Next::Wait(_) if takeover::is_due(self, record, &here.borrow(), &seen) => {
                    Next::Do(Step::Promote)
                }
                next => next,
            },
        )
    }

    async fn to_unmount(&self, record: &Record) -> Result<Next, String> {
        Ok(driver::to_unmount(&observe::quick(self, record).await?))
    }

    async fn carry_out(&self, held: &Held, record: &Record, step: Step) -> Result<(), String> {
        held.says(step.to_string());
        match step {
            Step::Promote => {
                let seen = observe::quick(self, record).await?;
                if (seen.resource.as_ref()).is_some_and(|resource| resource.user().is_some()) {
                    takeover::seize(self, record).await?;
                }
                role::promote(self, record, &seen).await?;
            }
            Step::Check => self.file_systems.check(&record.identity).await?,
            Step::Mount => role::mount(self, record).await?,
            Step::Unmount => recovery::unmount_unused(self, record).await?,
            Step::Demote => role::demote(self, record).await?,
        }
        Ok(())
    }

    fn users(&self, name: &str) -> Result<Users, String> {
        Ok(self.users.read(name)?)
    }

    fn set_users(&self, name: &str, users: &Users) -> Result<(), String> {
        Ok(self.users.write(name, users)?)
    }

    async fn in_containers(&self, record: &Record) -> Result<bool, String> {
        Ok(self.file_systems.is_in_containers(&record.identity).await?)
    }

    fn folder(&self, record: &Record) -> PathBuf {
        let at = self.file_systems.mount_point(&record.identity.name);
        at.join(driver::FOLDER)
    }

    fn look_again(&self, name: &str) {
        self.look_again(name);
    }

    async fn next_early_mount(&self) -> String {
        let (mut requests, mut next) = (self.early_mounts.subscribe(), None);
        loop {
            self.early_mounts.send_if_modified(|names| {
                next = names.pop_first();
                false
            });
            match next.take() {
                Some(name) => return name,
                // The sender is in `self`.
                None => drop(requests.changed().await),
            }
        }
    }
}
