//! Follows the code blocks of a Markdown page in order.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use hive_tests::{hive_program, said};

/// These use the package mirror, so they run outside the test's network namespace.
const ONLINE: [&str; 2] = ["hive lock", "hive bake"];

#[derive(Debug)]
enum Step {
    /// A line of an `sh` block, or one that starts with `$` in a `console` block.
    Command(String),
    /// A `yaml` block, whose first line names the file that it is added to.
    Addition { file: String, text: String },
}

/// The steps that remain, and the shell that runs them.
pub struct Page {
    steps: VecDeque<Step>,
    /// Text of the page, and what the test uses in its place.
    substitutions: Vec<(&'static str, String)>,
    directory: PathBuf,
    /// The directory with `.curlrc`.
    curl_home: PathBuf,
    outer_network: File,
}

impl Page {
    /// Starts in `directory`. Call it before entering a network namespace.
    pub fn new(text: &str, directory: &Path, curl_home: &Path) -> Self {
        let mut steps = VecDeque::new();
        for block in text.split("```").skip(1).step_by(2) {
            match block.split_once('\n').unwrap() {
                ("console", body) => {
                    let commands = body.lines().filter_map(|line| line.strip_prefix("$ "));
                    steps.extend(commands.map(|line| Step::Command(line.into())));
                }
                ("sh", body) => steps.extend(body.lines().map(|line| Step::Command(line.into()))),
                ("yaml", body) => {
                    let (file, text) = body.strip_prefix("# ").unwrap().split_once('\n').unwrap();
                    let (file, text) = (file.into(), text.into());
                    steps.push_back(Step::Addition { file, text });
                }
                (language, _) => assert_eq!(language, "text"),
            }
        }
        Self {
            steps,
            substitutions: Vec::new(),
            directory: directory.into(),
            curl_home: curl_home.into(),
            outer_network: File::open("/proc/thread-self/ns/net").unwrap(),
        }
    }

    pub fn substitute(&mut self, text: &'static str, replacement: impl Into<String>) {
        self.substitutions.push((text, replacement.into()));
    }

    fn substituted(&self, text: &str) -> String {
        let substitutions = self.substitutions.iter();
        substitutions.fold(text.into(), |text, (from, to)| text.replace(from, to))
    }

    /// Performs the next step, which must be an addition to a file.
    pub fn add_to(&mut self, expected: &str) {
        match self.steps.pop_front() {
            Some(Step::Addition { file, text }) if file == expected => {
                let path = self.directory.join(file);
                let mut file = OpenOptions::new().append(true).open(path).unwrap();
                file.write_all(self.substituted(&text).as_bytes()).unwrap();
            }
            step => panic!("expected an addition to {expected}, but the page has {step:?}"),
        }
    }

    /// Runs the next step, which must be a command that starts with `start` and succeeds. Returns its output.
    pub fn run(&mut self, start: &str) -> String {
        self.run_with_status(start, 0)
    }

    pub fn run_with_status(&mut self, start: &str, status: i32) -> String {
        let line = match self.steps.pop_front() {
            Some(Step::Command(line)) if line.starts_with(start) => line,
            step => panic!("expected `{start}`, but the page has {step:?}"),
        };
        println!("$ {line}");
        let line = self.substituted(&line);
        if let Some(directory) = line.strip_prefix("cd ") {
            self.directory = self.directory.join(directory);
            return String::new();
        }
        let output = self.shell(&line);
        print!("{}", said(&output));
        assert_eq!(output.status.code(), Some(status), "{line}");
        said(&output)
    }

    /// Runs a command that is not on the page, and returns its standard output.
    pub fn also(&self, line: &str) -> String {
        let output = self.shell(line);
        assert!(output.status.success(), "{line}: {}", said(&output));
        String::from_utf8(output.stdout).unwrap().trim().into()
    }

    pub fn shell(&self, line: &str) -> Output {
        let mut command = Command::new("env");
        if ONLINE.iter().any(|start| line.starts_with(start)) {
            let (pid, fd) = (std::process::id(), self.outer_network.as_raw_fd());
            command.args(["nsenter", &format!("--net=/proc/{pid}/fd/{fd}")]);
        }
        let programs = hive_program().with_file_name("");
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        command.args(["sh", "-ec", line]);
        command.current_dir(&self.directory);
        command.env("PATH", path).env("USER", "root");
        command.env("CURL_HOME", &self.curl_home).output().unwrap()
    }

    pub fn assert_finished(&self) {
        assert!(self.steps.is_empty(), "not run: {:?}", self.steps);
    }
}
