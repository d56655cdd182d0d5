//! The subcommands of `hived repository`.

use std::io::{self, ErrorKind, Write as _};
use std::path::Path;
use std::process::ExitCode;

use crate::backup::restoring::{apply, restore};
use crate::backup::{self, RestoreOptions, Selection};
use crate::error::{Context as _, Error, Result, log};
use crate::host::Host;
use crate::request::Request;
use crate::{agent, logs, metrics, task_tools};

const USAGE: &str = "hived repository COMMAND
  agent            serve the other hosts and the metrics (hive-agent.service)
  logs             receive and rotate service logs (hive-logs.service)
  registry         serve the container registry (hive-registry.service)
  check-peers      test the keys of this host and the named ones
  backup           back up or restore (hive-backup.sh)
  metrics          print the stage's metrics
  dexec, dsh, dcp  access the container of a service
  receive          write the data of `hive volumes import` from standard input
  packages         store locked packages for the off-site copy from standard input
  request          serve a request of the CLI from standard input";
const BACKUP_USAGE: &str = "hive-backup.sh [-r] [-l TARGET,...]
  -r  restore the latest backups, without confirmation
  -l  limit to these services, stacks, volume:NAME, hive-registry or hive-zabbix";

/// Runs a subcommand with all paths below `root`, which is `/` on a host.
pub fn run(root: &Path, args: &[&str]) -> ExitCode {
    match dispatch(root, args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Error::Io(error)) if error.kind() == ErrorKind::BrokenPipe => ExitCode::FAILURE,
        Err(error) => {
            log(&error);
            ExitCode::from(if matches!(error, Error::Usage(_)) {
                2
            } else {
                1
            })
        }
    }
}

fn dispatch(root: &Path, args: &[&str]) -> Result {
    let host = || Host::open(root);
    match args {
        ["agent"] => agent::serve(host()?),
        ["logs"] => logs::serve(&host()?),
        ["backup", "--scheduled"] => backup::run_scheduled(&host()?),
        ["backup", args @ ..] => backup_script(&host()?, args),
        ["registry"] => crate::registry::serve(root),
        ["check-peers", names @ ..] => agent::client::check_peers(&host()?, names),
        ["metrics"] => Ok(io::stdout().write_all(metrics::collect(&host()?).as_bytes())?),
        ["dexec", args @ ..] => task_tools::dexec(&host()?, args),
        ["dsh", args @ ..] => task_tools::dsh(&host()?, args),
        ["dcp", args @ ..] => task_tools::dcp(&host()?, args),
        ["receive", id, args @ ..] => backup::restoring::receiver::exec(&host()?, id, args),
        ["packages"] => {
            backup::storage::rebuild::receive_packages(&host()?, &mut io::stdin().lock())
        }
        ["request"] => {
            let request = serde_json::from_str::<Request>(&io::read_to_string(io::stdin())?);
            request.context("reading the request")?.serve(&host()?)
        }
        _ => Err(Error::Usage(USAGE)),
    }
}

fn backup_script(host: &Host, args: &[&str]) -> Result {
    let (restoring, targets) = backup_flags(args).ok_or(Error::Usage(BACKUP_USAGE))?;
    host.require_repository()?;
    match restoring {
        true => {
            let steps = restore::plan(
                host,
                &Selection {
                    targets,
                    file: None,
                },
                backup::sets::Scope::WholeSets,
            )?;
            apply::apply(host, &steps, RestoreOptions::default())
        }
        false => backup::run(host, &targets),
    }
}

/// Parses `-r` and `-l` as `getopts` does.
fn backup_flags(args: &[&str]) -> Option<(bool, Vec<String>)> {
    let (mut restoring, mut targets) = (false, Vec::new());
    let mut args = args.iter().copied();
    while let Some(arg) = args.next() {
        let mut flags = arg.strip_prefix('-')?;
        if let Some(rest) = flags.strip_prefix('r') {
            (restoring, flags) = (true, rest);
            if flags.is_empty() {
                continue;
            }
        }
        let list = match flags.strip_prefix('l')? {
            "" => args.next()?,
            attached => attached,
        };
        targets.extend(list.split(',').map(str::to_owned));
    }
    Some((restoring, targets))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_flags_follow_getopts() {
        for args in [&["-r", "-l", "a,b"][..], &["-rl", "a,b"], &["-la,b", "-r"]] {
            assert_eq!(
                backup_flags(args),
                Some((true, vec!["a".into(), "b".into()]))
            );
        }
        for args in [&["-r", "db"][..], &["-r", "-l"], &["-x"], &["-"]] {
            assert_eq!(backup_flags(args), None);
        }
    }
}
