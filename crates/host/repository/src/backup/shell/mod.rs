//! Runs shell scripts where the data is, streaming their input and output.

pub(crate) mod stream;
pub(crate) mod tools;

use std::io::{self, Read, Write as _};
use std::process::Stdio;
use std::thread;

use hive_system::Program;

use self::stream::{END_MARKER, Sink, copy_until};
use super::job::Source;
use crate::error::{Result, fail};
use crate::host::Host;
use crate::report::Stage;

/// A command that hangs must not prevent all later backups.
const TIME_LIMIT: &str = "12h";
const TIMED_OUT: i32 = 124;
const STDERR_TAIL_BYTES: usize = 400;

/// The script and the arguments that run a command of `backup_scripts`, so that no pipeline hides a failure.
pub fn checked(command: &str) -> (&str, Vec<&str>) {
    let (mut quote, mut bars, mut characters) = (None, String::new(), command.chars());
    while let Some(character) = characters.next() {
        match (character, quote) {
            ('\'' | '"', None) => quote = Some(character),
            (_, Some(open)) if character == open => quote = None,
            ('\\', None | Some('"')) => drop(characters.next()),
            // Double quotes may contain a command substitution.
            (_, None | Some('"')) => bars.push(character),
            _ => {}
        }
    }
    match bars.replace("||", "").contains('|') {
        true => (include_str!("command.sh"), vec![command]),
        false => (command, Vec::new()),
    }
}

/// A command prefix, such as `docker exec -i CONTAINER`.
pub struct Shell {
    prefix: Program,
    container: Option<String>,
    time_limit: &'static str,
}

impl Shell {
    pub fn new(prefix: Program) -> Self {
        Self {
            prefix,
            container: None,
            time_limit: TIME_LIMIT,
        }
    }

    pub fn without_time_limit(mut self) -> Self {
        self.time_limit = "0";
        self
    }

    pub fn open(host: &Host, stage: &Stage, source: &Source) -> Result<Self> {
        let (peer, container) = match source {
            Source::Service(name) => stage.task(name, 0)?,
            Source::Zabbix => (&host.me, crate::zabbix::image::NAME),
            Source::Volume(name) => fail!("volume {name} has no task to run a command in"),
            Source::Registry => return Ok(Self::new(Program::new("env"))),
        };
        Ok(Self {
            prefix: host.docker(peer).args(["exec", "-i"]),
            container: Some(container.to_owned()),
            time_limit: TIME_LIMIT,
        })
    }

    /// A shell with GNU tools that sees the source's files, and the directory that is their root.
    pub fn for_files(host: &Host, stage: &Stage, source: &Source) -> Result<(Self, &'static str)> {
        let Source::Service(name) = source else {
            return Ok((Self::open(host, stage, source)?, ""));
        };
        let (peer, container) = stage.task(name, 0)?;
        Ok((tools::beside(host, peer, container)?, tools::TASK_ROOT))
    }

    /// The same shell with the file access of `docker cp`.
    pub fn as_root(&self) -> Self {
        let user = self.container.as_ref().map(|_| "--user=0");
        Self {
            prefix: self.prefix.clone().args(user),
            container: self.container.clone(),
            time_limit: self.time_limit,
        }
    }

    /// Runs a command of `backup_scripts`, whose output is progress information.
    pub fn command(&self, command: &str, input: Stdio) -> Result {
        let (script, args) = checked(command);
        self.run(script, &args, input)
    }

    /// Runs a script whose output is progress information.
    pub fn run(&self, script: &str, args: &[&str], input: Stdio) -> Result {
        self.stream(script, args, input, &mut |bytes| {
            drop(io::stderr().write_all(bytes));
            Ok(())
        })
    }

    pub fn stream(&self, script: &str, args: &[&str], input: Stdio, sink: Sink<'_>) -> Result {
        self.messages(script, args, input, sink).map(drop)
    }

    /// Like [`Self::stream`], and returns the end of the script's standard error.
    pub fn messages(
        &self,
        script: &str,
        args: &[&str],
        input: Stdio,
        sink: Sink<'_>,
    ) -> Result<String> {
        let prefix = self.prefix.command();
        let program = Program::new("timeout")
            .args(["--foreground", self.time_limit])
            .arg(prefix.get_program())
            .args(prefix.get_args())
            .args(&self.container)
            .args([
                "sh",
                "-c",
                &format!("sh -c \"$@\" && printf {END_MARKER}"),
                "sh",
                script,
                "sh",
            ])
            .args(args);
        let mut child = program
            .command()
            .envs(
                prefix
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| program.start_error(error))?;
        let (Some(mut stdout), Some(mut stderr)) = (child.stdout.take(), child.stderr.take())
        else {
            fail!("the command has no output pipes");
        };
        let stderr = thread::spawn(move || forward_stderr(&mut stderr));
        let complete = copy_until(&mut stdout, END_MARKER, sink);
        // If the sink failed, the closed pipe ends the command.
        drop(stdout);
        let status = child.wait()?;
        let complete = complete?;
        let stderr = stderr.join().unwrap_or_default();
        match status.code() {
            Some(0) if complete => Ok(stderr),
            Some(0) => fail!("the connection was lost before the command finished"),
            Some(TIMED_OUT) => fail!("the command timed out (the limit is {TIME_LIMIT}) {stderr}"),
            _ => fail!("the command failed ({status}) {stderr}"),
        }
    }
}

/// Copies to standard error, and returns the end as one line.
fn forward_stderr(input: &mut dyn Read) -> String {
    let mut tail = Vec::new();
    drop(copy_until(input, "", &mut |bytes| {
        drop(io::stderr().write_all(bytes));
        tail.extend_from_slice(bytes);
        tail.drain(..tail.len().saturating_sub(STDERR_TAIL_BYTES));
        Ok(())
    }));
    String::from_utf8_lossy(&tail)
        .trim()
        .replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipeline_fails_if_any_of_its_commands_does() {
        let shell = Shell::new(Program::new("env"));
        let succeeds = |command| shell.command(command, Stdio::null()).is_ok();
        assert!(succeeds("true | cat") && succeeds("false || true"));
        assert!(!succeeds("false | cat") && !succeeds(r#": "it's"; a="$(false | cat)""#));
        for command in ["grep -E 'a|b'", "a || b", r"echo \|"] {
            assert_eq!(checked(command).0, command);
        }
    }
}
