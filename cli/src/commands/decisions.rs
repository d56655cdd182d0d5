//! `hive found`, `hive recover`, `hive rejoin`: what hosts leave to a person, because the wrong
//! decision makes two swarms of one.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::site_status;
use hive_operations::swarm::cluster::session;
use hive_operations::swarm::confirmation;
use hive_site::{Host, Stage};

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result, Usage};
use crate::{output, remote, ssh_files};

/// Arguments of `hive found`.
#[derive(Debug, clap::Args)]
pub struct Found {
    /// Unreachable host that has never joined the swarm and will not return with its current disk
    #[arg(long, value_name = "HOST", required = true, num_args = 1..)]
    without: Vec<String>,
    /// Proceed even if the unreachable host was already elected to bootstrap and may have done so
    #[arg(long)]
    even_if_granted: bool,
    /// Host to send the request to [default: the first reachable one]
    #[arg(long, value_name = "HOST")]
    on: Option<String>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `hive recover`.
#[derive(Debug, clap::Args)]
pub struct Recover {
    /// Manager whose swarm state to keep
    #[arg(value_name = "HOST")]
    host: String,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `hive rejoin`.
#[derive(Debug, clap::Args)]
pub struct Rejoin {
    /// Host that was removed from the swarm
    #[arg(value_name = "HOST")]
    host: String,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl Found {
    /// Founds the swarm without hosts that are silent.
    ///
    /// # Errors
    /// A host is unknown, the person does not confirm, or the hosts refuse.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let context = folder.context();
        let name = |word: &String| match hive(stage, word) {
            // The founding may have been granted to a host that the inventory no longer has.
            Err(_) if self.even_if_granted => Ok(word.clone()),
            found => found.map(|host| host.name.clone()),
        };
        let without: Vec<String> = self.without.iter().map(name).collect::<Result<_>>()?;
        let on = match &self.on {
            Some(word) => hive(stage, word)?.name.clone(),
            None => first_that_answers(&context, stage, &without)?,
        };
        let list = without.join(", ");
        let consequence = format!(
            "The swarm of stage {} of {} will be bootstrapped without {list}.\nIf {list} already \
             belongs to a swarm of this site, there will be two swarms, and the new one will \
             lack the other's services and data. Continue only if {list} never joined the swarm \
             or its disk is permanently lost.",
            stage.name, stage.site
        );
        confirmation::ask(global, &consequence, &without[0], self.yes)?;
        let mut words = vec!["found"];
        for name in &without {
            words.extend(["--without", name]);
        }
        if self.even_if_granted {
            words.push("--even-if-granted");
        }
        tell(&context, &on, &words)
    }
}

impl Recover {
    /// Makes a survivor the site's swarm.
    ///
    /// # Errors
    /// The host is unknown, the person does not confirm, or the host refuses.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let context = folder.context();
        let host = hive(stage, &self.host)?;
        let consequence = format!(
            "The swarm state on {} becomes the swarm of stage {} of {}, with {} as its only \
             manager.\nAll other hosts leave their current swarm and join this one as soon as \
             they are reachable. Changes to services, networks and secrets made after {} lost \
             contact are discarded. If {} has no swarm state, the new swarm is empty and every \
             service must be deployed again.",
            host.name, stage.name, stage.site, host.name, host.name, host.name
        );
        confirmation::ask(global, &consequence, host.short_name(), self.yes)?;
        let status = tell(&context, &host.name, &["recover"])?;
        if status == ExitCode::SUCCESS {
            output::say(
                "Next, run `hive doctor volumes`: a mirrored volume that lost a host waits for your decision.",
            );
        }
        Ok(status)
    }
}

impl Rejoin {
    /// Lets a host into the swarm again.
    ///
    /// # Errors
    /// The host is unknown, the person does not confirm, or the host refuses.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let context = folder.context();
        let host = hive(stage, &self.host)?;
        let consequence = format!(
            "{} will rejoin the swarm of stage {} of {} and can be assigned tasks.",
            host.name, stage.name, stage.site
        );
        confirmation::ask(global, &consequence, host.short_name(), self.yes)?;
        tell(&context, &host.name, &["rejoin"])
    }
}

/// The hive with this name.
fn hive<'a>(stage: &'a Stage, word: &str) -> Result<&'a Host> {
    let found = stage.host(word).filter(|host| host.is_hive());
    found.ok_or_else(|| {
        let hives = stage.hosts().iter().filter(|host| host.is_hive());
        let names: Vec<&str> = hives.map(Host::short_name).collect();
        Usage(format!(
            "stage {} has no swarm node `{word}`; it has {}",
            stage.name,
            names.join(", ")
        ))
        .into()
    })
}

fn first_that_answers(
    context: &ContextFolder,
    stage: &Stage,
    without: &[String],
) -> Result<String> {
    let hosts = site_status::ask(context, stage)?;
    let living = hosts.into_iter().find(|host| {
        let hive = stage.host(&host.host).is_some_and(Host::is_hive);
        hive && host.status.is_some() && !without.contains(&host.host)
    });
    living.map(|host| host.host).ok_or_else(|| {
        CommandError::from(anyhow::anyhow!("no reachable host can bootstrap the swarm"))
            .hint("`hive status` shows why")
    })
}

fn tell(context: &ContextFolder, host: &str, words: &[&str]) -> Result<ExitCode> {
    let unknown = "the host may have received the request; check `hive status` before retrying";
    let config = ssh_files::config_file(context);
    let work = async {
        let answer = remote::decide(&config, host, words).await;
        let answer = answer.map_err(|error| {
            // The daemon's word, and that of a port where nobody listens.
            let refused = format!("{error:#}").contains("refused");
            CommandError::from(error).hint(match refused {
                true => "nothing was changed",
                false => unknown,
            })
        })?;
        output::say(answer.trim_end());
        Ok(ExitCode::SUCCESS)
    };
    session::run_with(work, || Some(format!("interrupted; {unknown}")))
}
