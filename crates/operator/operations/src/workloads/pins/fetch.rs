//! Pulls the images of a deployment: tags where they decide, and digests otherwise.

use std::collections::BTreeSet;

use anyhow::anyhow;
use hive_deploy::images::{Pull, PullState};
use hive_deploy::logins::Logins;

use super::choice::{Choice, Origin};
use super::{Selection, copies, host_images};
use crate::error::{CommandError, Result};
use crate::site::phase_context::Context;
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::pulls;

/// Which tags a deployment resolves, besides those of services that have no image yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tags {
    /// Those of images that the site has rebuilt.
    Locked,
    /// Those of all running services too.
    Newest,
}

impl Selection {
    /// Pulls the images of the `selected` services, of which those in `rebuilt` have a new one.
    pub async fn fetch(
        &mut self,
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        logins: &Logins,
        (selected, rebuilt): (&BTreeSet<String>, &BTreeSet<String>),
        tags: Tags,
    ) -> Result<Vec<Pull>> {
        let resolves = |name: &&String| {
            let service = &self.services[*name];
            match (&service.choice, tags) {
                (Choice::Written, _) => false,
                (Choice::Newest, _) => true,
                // A service that is created again, as after a total loss, has to match its data.
                (_, Tags::Newest) => self.running.contains_key(*name),
                (_, Tags::Locked) => rebuilt.contains(*name),
            }
        };
        let resolved = Vec::from_iter(selected.iter().filter(resolves));
        let references = resolved
            .iter()
            .map(|it| self.services[*it].reference.clone());
        let engines = connected.service_engines();
        let references = references.collect();
        copies::supply(context, &engines, logins, &references).await?;
        let mut pulled = pulls::attempt(context, connected, references, logins).await?;
        self.accept_tags(&resolved, &mut pulled);

        let mut digests = BTreeSet::from_iter(selected.iter().filter_map(|it| self.fixed(it)));
        digests.retain(|image| image.contains('@'));
        let present = digests.extract_if(.., |image| self.hosts.is_everywhere(image));
        let present = Vec::from_iter(present);
        copies::supply(context, &engines, logins, &digests).await?;
        pulled.extend(pulls::attempt(context, connected, digests, logins).await?);
        let copied = copies::rescue(context, &engines, &self.lock, &pulled).await?;
        if !copied.is_empty() || !resolved.is_empty() {
            self.hosts = host_images(connected).await?;
        }
        pulled.retain(|pull| !copied.contains_key(&pull.image));
        self.require_on_running_hosts(selected, &pulled)?;
        pulls::judge(&pulled)?;
        // Their platform is still checked.
        let present = present.into_iter().zip(engines.keys().cycle());
        pulled.extend(present.map(|(image, host)| Pull {
            host: host.clone(),
            image,
            state: PullState::Pulled,
            digest: None,
        }));
        Ok(pulled)
    }

    /// Lets the tag decide for these services, unless no host could pull it and the service has a pinned image. The
    /// hosts' own tag may be older than that.
    fn accept_tags(&mut self, services: &[&String], pulled: &mut [Pull]) {
        for name in services {
            let service = &self.services[*name];
            let is_pulled =
                |pull: &Pull| pull.image == service.reference && pull.state == PullState::Pulled;
            if pulled.iter().any(is_pulled)
                || service.origin != Origin::Registry
                || self.hosts.is_loaded(&service.key.reference)
                || !self.has_digest(name)
            {
                self.refreshed.insert((*name).clone());
            }
        }
        let needed = self.refreshed.iter().map(|it| &self.services[it].reference);
        let needed = BTreeSet::from_iter(needed);
        for pull in pulled.iter_mut().filter(|it| !needed.contains(&it.image)) {
            if let PullState::Failed { why } = pull.state.clone() {
                pull.state = PullState::Kept { why };
            }
        }
    }

    /// An update would stop a task on such a host, and its successor could not start there.
    fn require_on_running_hosts(&self, services: &BTreeSet<String>, pulled: &[Pull]) -> Result<()> {
        for name in services {
            let service = &self.services[name];
            if !matches!(service.choice, Choice::Digest(_)) || service.running_digest.is_none() {
                continue;
            }
            let (image, running) = (self.fixed(name), self.hosts.running(name));
            for Pull { host, state, .. } in (pulled.iter())
                .filter(|it| Some(&it.image) == image.as_ref() && running.contains(&*it.host))
            {
                if let PullState::Failed { why } = state {
                    let error = anyhow!("{why}").context(format!(
                        "{host} runs service {name}, and cannot pull its new image; nothing was deployed"
                    ));
                    return Err(CommandError::from(error).hint(
                        "make the registry reachable from that host, and run the command again",
                    ));
                }
            }
        }
        Ok(())
    }
}
