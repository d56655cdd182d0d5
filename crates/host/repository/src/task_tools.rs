//! `dexec`, `dsh` and `dcp`: the Docker client, directed at the host on which a task runs.

use std::io::{self, IsTerminal as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};

use hive_system::Program;

use crate::agent;
use crate::error::{Error, Result, fail};
use crate::host::Host;
use crate::report::Stage;

const DEXEC: &str = "dexec [-1|-2|-3] [-n] SERVICE COMMAND...";
const DSH: &str = "dsh [-1|-2|-3] SERVICE";
const DCP: &str = "dcp [-1|-2|-3] [-a] [-L] SOURCE DESTINATION, one of which is SERVICE:PATH";
const BEST_SHELL: &str =
    "for shell in ash bash; do command -v $shell >/dev/null && exec $shell; done; exec sh";

struct Args<'a> {
    /// The task, counted from 0.
    index: usize,
    flags: String,
    operands: &'a [&'a str],
}

impl<'a> Args<'a> {
    fn parse(mut operands: &'a [&'a str], allowed: &str, usage: &'static str) -> Result<Self> {
        let (mut index, mut flags) = (0, String::new());
        while let [first, rest @ ..] = operands
            && let Some(option) = first.strip_prefix('-').filter(|option| !option.is_empty())
        {
            let (digits, letters): (String, String) =
                option.chars().partition(char::is_ascii_digit);
            if !letters.chars().all(|letter| allowed.contains(letter)) {
                return Err(Error::Usage(usage));
            }
            if !digits.is_empty() {
                let number = digits.parse::<usize>().ok();
                index = number
                    .and_then(|n| n.checked_sub(1))
                    .ok_or(Error::Usage(usage))?;
            }
            flags += &letters;
            operands = rest;
        }
        Ok(Self {
            index,
            flags,
            operands,
        })
    }

    fn locate(&self, host: &Host, service: &str) -> Result<(Program, String)> {
        let stage = Stage::gather(host);
        let (peer, container) = stage.task(service, self.index)?;
        if *peer != host.me && !agent::may_control(&host.me) {
            fail!(
                "the task runs on {}, and a worker can access only its own containers; use a manager or the repository host",
                peer.host
            );
        }
        Ok((host.docker(peer), container.to_owned()))
    }

    fn exec(&self, host: &Host, service: &str, command: &[&str]) -> Result {
        let (docker, container) = self.locate(host, service)?;
        let terminal =
            !self.flags.contains('n') && io::stdin().is_terminal() && io::stdout().is_terminal();
        replace_process(
            &docker
                .args(["exec", if terminal { "-it" } else { "-i" }, &container])
                .args(command),
        )
    }
}

fn replace_process(program: &Program) -> Result {
    Err(program.start_error(program.command().exec()).into())
}

pub fn dexec(host: &Host, args: &[&str]) -> Result {
    let args = Args::parse(args, "n", DEXEC)?;
    match args.operands {
        [service, command @ ..] if !command.is_empty() => args.exec(host, service, command),
        _ => Err(Error::Usage(DEXEC)),
    }
}

pub fn dsh(host: &Host, args: &[&str]) -> Result {
    let args = Args::parse(args, "", DSH)?;
    match args.operands {
        [service] => args.exec(host, service, &["sh", "-c", BEST_SHELL]),
        _ => Err(Error::Usage(DSH)),
    }
}

pub fn dcp(host: &Host, args: &[&str]) -> Result {
    let args = Args::parse(args, "aL", DCP)?;
    let &[source, destination] = args.operands else {
        return Err(Error::Usage(DCP));
    };
    let (service, path, download) = match (service_path(source), service_path(destination)) {
        (Some((service, path)), None) => (service, path, true),
        (None, Some((service, path))) => (service, path, false),
        _ => return Err(Error::Usage(DCP)),
    };
    let (docker, container) = args.locate(host, service)?;
    let copy = docker
        .arg("cp")
        .args(args.flags.chars().map(|flag| format!("-{flag}")))
        .arg("--");
    let remote = format!("{container}:{path}");
    if !download {
        return replace_process(&copy.args([source, &remote]));
    }
    let copy = copy.args([&remote, destination]);
    // The wrapper uses sudo to read the host's key, but a new file belongs to the caller.
    match (std::env::var("SUDO_USER"), new_path(path, destination)) {
        (Ok(user), Some(created)) if !args.flags.contains('a') => {
            copy.output()?;
            Program::new("chown")
                .args(["-hR", "--", &format!("{user}:")])
                .arg(created)
                .output()?;
            Ok(())
        }
        _ => replace_process(&copy),
    }
}

fn service_path(operand: &str) -> Option<(&str, &str)> {
    operand
        .split_once(':')
        .filter(|(service, _)| !service.contains('/'))
}

/// The file or directory that a download creates, unless it exists already.
fn new_path(source: &str, destination: &str) -> Option<PathBuf> {
    let mut path = PathBuf::from(destination);
    if path.is_dir() && !source.ends_with("/.") {
        path.push(Path::new(source).file_name()?);
    }
    (destination != "-" && path.symlink_metadata().is_err()).then_some(path)
}
