//! Test programs that cargo built, some of them at once. cargo itself runs one after the other.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Instant;

use serde_json::Value;

use crate::outcome::Outcome;
use crate::step::{self, Result};

/// A program with tests.
#[derive(Debug)]
pub struct Program {
    /// The base name of its package's directory.
    pub package: String,
    /// The target: the library, a binary or a file of tests.
    pub target: String,
    directory: PathBuf,
    file: PathBuf,
}

/// Builds test programs by a `cargo test --no-run` that tells in JSON what it made (The Cargo Book, "External Tools").
pub fn built(build: &mut Command) -> Result<Vec<Program>> {
    eprintln!("$ {}", step::shown(build));
    let told = step::read(build)?;
    Ok(told.lines().filter_map(program).collect())
}

/// The program with this [`Program::name`].
pub fn find<'a>(programs: &'a [Program], name: &str) -> Result<&'a Program> {
    let found = programs.iter().find(|program| program.name() == name);
    found.ok_or_else(|| format!("cargo built no test program `{name}`"))
}

fn program(line: &str) -> Option<Program> {
    let message: Value = serde_json::from_str(line).ok()?;
    if message["profile"]["test"] != true {
        return None;
    }
    let manifest = Path::new(message["manifest_path"].as_str()?);
    let directory = manifest.parent()?;
    Some(Program {
        package: directory.file_name()?.to_string_lossy().into_owned(),
        directory: directory.to_owned(),
        target: message["target"]["name"].as_str()?.to_owned(),
        file: message["executable"].as_str()?.into(),
    })
}

/// Runs them in their order, so many `at_once`, and says how each went; all run, whatever fails.
pub fn run(programs: Vec<&Program>, at_once: usize, outcome: &mut Outcome) -> Result {
    let outcome = Mutex::new(outcome);
    let waiting = Mutex::new(VecDeque::from(programs));
    let failed = Mutex::new(Vec::new());
    // A function of its own: what a loop's condition locks stays locked while the loop's body runs.
    let next = || locked(&waiting).pop_front();
    let work = || {
        while let Some(program) = next() {
            let since = Instant::now();
            let (succeeded, output) = program.run();
            let name = program.name();
            let verdict = match (succeeded, locked(&outcome).add(&name, &output)) {
                (false, _) => "FAILED",
                (true, 0) if output.contains("running 0 tests") => continue,
                (true, 0) => "skipped",
                (true, _) => "ok",
            };
            let seconds = since.elapsed().as_secs_f64();
            println!("{verdict:<7} {seconds:>7.1} s  {name}");
            if !succeeded {
                let failures = output.find("\nfailures:\n").unwrap_or(0);
                println!("{}", &output[failures..]);
                locked(&failed).push(name);
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..at_once {
            scope.spawn(work);
        }
    });
    let failed = failed.into_inner().unwrap_or_else(PoisonError::into_inner);
    match failed.is_empty() {
        true => Ok(()),
        false => Err(format!("tests failed: {}", failed.join(", "))),
    }
}

impl Program {
    /// The package directory and the target.
    pub fn name(&self) -> String {
        format!("{} {}", self.package, self.target)
    }

    /// As cargo runs it: in the folder of its package.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.file);
        let path = std::env::var("PATH").unwrap_or_default();
        command
            .current_dir(&self.directory)
            // File system tools are not in an ordinary user's PATH.
            .env(
                "PATH",
                format!("{}:{path}:/usr/sbin:/sbin", crate::engine::path()),
            )
            .env("HIVE", step::target().join("debug/hive"))
            // Tests behave the same on every machine unless KVM is requested.
            .env(
                "HIVE_ACCEL",
                std::env::var("HIVE_ACCEL").as_deref().unwrap_or("tcg"),
            )
            // Multi-host suites scale the clock of the whole test instead, so that its timeouts match.
            .env("HIVE_CLOCK_SPEED", "1")
            .env("CARGO_MANIFEST_DIR", &self.directory);
        command
    }

    /// Returns whether it succeeded, and its output.
    fn run(&self) -> (bool, String) {
        match self.command().arg("--show-output").output() {
            Ok(output) => {
                let [out, err] =
                    [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
                (
                    output.status.success(),
                    format!("{out}{err}{}", output.status),
                )
            }
            Err(error) => (
                false,
                format!("cannot start {}: {error}", self.file.display()),
            ),
        }
    }
}

/// Runs a command, showing, logging and collecting its standard output and standard error.
pub fn tee(mut command: Command, mut log: impl io::Write) -> io::Result<(ExitStatus, String)> {
    eprintln!("$ {}", step::shown(&command));
    let (reader, mut writer) = io::pipe()?;
    command
        .stdout(writer.try_clone()?)
        .stderr(writer.try_clone()?);
    let mut child = command.spawn()?;
    // A leftover background process may keep the pipe open, so a marker ends the output.
    const END: &str = "\0end of output";
    let status = thread::spawn(move || {
        let status = child.wait();
        io::Write::write_all(&mut writer, format!("\n{END}\n").as_bytes()).and(status)
    });
    let mut output = String::new();
    for line in BufReader::new(reader).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        if line == END {
            break;
        }
        println!("{line}");
        writeln!(log, "{line}")?;
        output.extend([&line, "\n"]);
    }
    let status = status
        .join()
        .map_err(|_| io::Error::other("waiting for the command panicked"))?;
    Ok((status?, output))
}

/// Locks it, also after another thread has panicked.
pub fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn programs_run_at_once() {
        let folder = std::env::temp_dir().join(format!("xtask-{}", std::process::id()));
        fs::create_dir(&folder).unwrap();
        let at = folder.display();
        let programs = [("one", "other"), ("other", "one")].map(|(own, other)| {
            let wait = format!("for _ in $(seq 100); do [ -e {other} ] && exit; sleep 0.1; done");
            let file = folder.join(format!("{own}.sh"));
            fs::write(
                &file,
                format!("#!/bin/sh\ncd {at}; touch {own}; {wait}; exit 1\n"),
            )
            .unwrap();
            fs::set_permissions(&file, PermissionsExt::from_mode(0o755)).unwrap();
            Program {
                package: "xtask".to_owned(),
                target: own.to_owned(),
                directory: folder.clone(),
                file,
            }
        });
        let result = run(programs.iter().collect(), 2, &mut Outcome::default());
        fs::remove_dir_all(&folder).unwrap();
        result.unwrap();
    }

    #[test]
    fn programs_with_tests_are_told_from_other_messages() {
        let test = r#"{"reason":"compiler-artifact","manifest_path":"/w/cli/Cargo.toml","target":{"name":"ssh"},"profile":{"test":true},"executable":"/t/ssh-1"}"#;
        let found = program(test).unwrap();
        assert_eq!(
            (found.package.as_str(), found.target.as_str()),
            ("cli", "ssh")
        );
        assert_eq!(found.file, Path::new("/t/ssh-1"));
        // Binaries that tests start are built without tests; libraries have no program.
        assert!(program(&test.replace("true", "false")).is_none());
        assert!(program(&test.replace("\"/t/ssh-1\"", "null")).is_none());
        assert!(program(r#"{"reason":"build-finished","success":true}"#).is_none());
    }
}
