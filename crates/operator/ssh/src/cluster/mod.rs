//! The swarm of a stage, through the hosts' own docker sockets forwarded over ssh. No docker API is
//! open to the network, so whoever may log in is who may deploy.
//!
//! Start with [`Cluster::connect`]; [`link`] is the connection to one host, [`standing`] tells what a
//! host is in its swarm, `everyone` reaches all hosts or another manager, [`socket_folder`] is where the sockets lie, [`session`] runs a command so
//! that nothing of all this stays behind.

pub mod everyone;
mod forward;
pub mod frames;
mod hijack;
pub mod json;
mod link;
mod relay;
pub mod session;
pub(crate) mod socket_folder;
mod standing;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hive_inventory::seed::Member;
use hive_site::{Host, Stage};
use tokio::sync::Mutex;

pub use hijack::Hijacked;
pub use link::Link;

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result, Usage};
use crate::{remote, ssh_files};
use socket_folder::SocketFolder;
use standing::{Standing, no_manager};

/// A stage's swarm, asked through one of its managers.
#[derive(Debug)]
pub struct Cluster {
    config: PathBuf,
    /// The members of the swarm that ssh knows the way to: full and short name.
    hosts: Vec<(String, String)>,
    /// Full names of those among them that may be managers. No other one is believed to be: it would be told all secrets.
    managers: Vec<String>,
    witness: Option<String>,
    links: Mutex<BTreeMap<String, Arc<Link>>>,
    manager: Mutex<Arc<Link>>,
    /// Its swarm's id: should there be two, all that this command does is done to one.
    swarm: String,
    // Last, so that the links are gone when the folder goes.
    sockets: SocketFolder,
}

impl Cluster {
    /// Asks all hosts of a stage at once that may be managers, and takes the first that is one with a majority.
    ///
    /// # Errors
    /// There is none; the error says of each host why, and what to do.
    pub async fn connect(context: &ContextFolder, stage: &Stage) -> Result<Self> {
        let known = ssh_files::hosts(context)?;
        let members = stage.hosts().iter().filter(|host| host.member().is_some());
        let members: Vec<&Host> = members.filter(|host| known.contains(&host.name)).collect();
        let managers = members
            .iter()
            .filter(|host| host.member() == Some(Member::Manager));
        let managers: Vec<String> = managers.map(|host| host.name.clone()).collect();
        let hosts = members
            .iter()
            .map(|host| (host.name.clone(), host.short_name().to_owned()));
        let hosts: Vec<(String, String)> = hosts.collect();
        if hosts.is_empty() {
            let none = anyhow::anyhow!("stage {} has no host in its ssh_config", stage.name);
            return Err(CommandError::from(none).hint(
                "`hive run` boots the hosts of the stage here, and writes .hive/STAGE/ssh_config",
            ));
        }
        let config = ssh_files::config_file(context);
        let sockets = SocketFolder::make()?;
        let links = Mutex::default();
        let manager = first_manager(&config, &sockets, &managers, &links, None, None);
        let (manager, swarm) = manager.await?;
        Ok(Self {
            config,
            hosts,
            managers,
            witness: stage.witness().map(|host| host.short_name().to_owned()),
            links,
            manager: Mutex::new(manager),
            swarm,
            sockets,
        })
    }

    /// The short name of the stage's witness.
    pub fn witness(&self) -> Option<&str> {
        self.witness.as_deref()
    }

    /// The output of a shell command on a host.
    pub async fn run(&self, host: &str, command: &str) -> anyhow::Result<String> {
        let output = remote::told(remote::on_host(&self.config, host, 20, &[command])).await;
        output.with_context(|| format!("running a command on {host}"))
    }

    /// The manager that is asked now.
    pub async fn manager(&self) -> Arc<Link> {
        self.manager.lock().await.clone()
    }

    /// Goes over to another manager, after the one in use was lost.
    ///
    /// # Errors
    /// No other host is a manager with a majority.
    pub async fn next_manager(&self) -> Result<Arc<Link>> {
        let mut manager = self.manager.lock().await;
        let lost = manager.host().to_owned();
        self.links.lock().await.remove(&lost);
        let next = first_manager(
            &self.config,
            &self.sockets,
            &self.managers,
            &self.links,
            Some(&lost),
            Some(&self.swarm),
        );
        (*manager, _) = next.await?;
        Ok(manager.clone())
    }

    /// What a command prints on the host with this short name.
    ///
    /// # Errors
    /// The host is unknown, or the command fails or takes too long.
    pub async fn output(
        &self,
        host: &str,
        words: &[&str],
        timeout: Duration,
    ) -> anyhow::Result<String> {
        let known = self.hosts.iter().find(|(_, short)| short == host);
        let (full, _) =
            known.with_context(|| format!("host {host} is not in the stage's ssh_config"))?;
        let command = remote::on_host(&self.config, full, timeout.as_secs(), words);
        tokio::time::timeout(timeout, remote::told(command)).await?
    }

    /// A connection to a host by its full or short name, or by what its engine calls it.
    pub async fn host(&self, word: &str) -> Result<Arc<Link>> {
        let matches = |(full, short): &&(String, String)| full == word || short == word;
        let Some((full, _)) = self.hosts.iter().find(matches) else {
            let names: Vec<&str> = self.hosts.iter().map(|(_, s)| s.as_str()).collect();
            let unknown = format!(
                "host `{word}` is not in the stage's ssh_config; known hosts: {}",
                names.join(", ")
            );
            return Err(Usage(unknown).into());
        };
        if let Some(link) = self.links.lock().await.get(full)
            && link.is_up()
        {
            return Ok(link.clone());
        }
        let link = Link::open(&self.config, full, self.sockets.socket()).await;
        let link = Arc::new(link.with_context(|| format!("connecting to {full}"))?);
        let mut links = self.links.lock().await;
        links.insert(full.clone(), link.clone());
        Ok(link)
    }
}

/// Asks all hosts but one for a manager of `swarm`, or of any; the others' connections are given up as soon as one is found.
/// Returns its swarm's id, too.
async fn first_manager(
    config: &Path,
    sockets: &SocketFolder,
    hosts: &[String],
    links: &Mutex<BTreeMap<String, Arc<Link>>>,
    without: Option<&str>,
    swarm: Option<&str>,
) -> Result<(Arc<Link>, String)> {
    let swarm = swarm.filter(|swarm| !swarm.is_empty());
    let ask = |name: String, socket: PathBuf| async move {
        let mut opened = Link::open(config, &name, socket.clone()).await;
        // The first manager that responds ends the wait for the others.
        if opened
            .as_ref()
            .is_err_and(|error| remote::is_busy(&error.to_string()))
        {
            opened = Link::open_within(config, &name, socket, remote::CONNECT_TO_BUSY).await;
        }
        let link = match opened {
            Ok(link) => link,
            Err(error) => return (name, Err(Standing::Silent(format!("{error:#}")))),
        };
        match standing::of(&link).await {
            // A manager may not know the id for a moment.
            Standing::Manager(of)
                if swarm.is_some_and(|swarm| ![swarm, ""].contains(&of.as_str())) =>
            {
                (name, Err(Standing::Rival))
            }
            Standing::Manager(of) => (name, Ok((link, of))),
            other => (name, Err(other)),
        }
    };
    let mut asked: FuturesUnordered<_> = hosts
        .iter()
        .filter(|name| Some(name.as_str()) != without)
        .map(|name| ask(name.clone(), sockets.socket()))
        .collect();
    let mut answers = BTreeMap::new();
    if let Some(lost) = without {
        answers.insert(
            lost.to_owned(),
            Standing::Silent("the connection was lost".into()),
        );
    }
    while let Some((name, answer)) = asked.next().await {
        match answer {
            Ok((link, of)) => {
                let link = Arc::new(link);
                links.lock().await.insert(name, link.clone());
                return Ok((link, of));
            }
            Err(standing) => {
                answers.insert(name, standing);
            }
        }
    }
    Err(no_manager(&answers))
}
