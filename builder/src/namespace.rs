//! Work that needs to be root, without being root.
//!
//! A task runs in a child of this program (`hive in-namespace`) inside its own user, mount, pid,
//! network, ipc and uts namespaces: it sees user ids 0 to 65535 as on a real system, has no
//! network, and dies with the bake. Root gets a user namespace only for emulation, and the same bytes come
//! out. See user_namespaces(7), newuidmap(1), subuid(5).
//!
//! Protocol over the child's pipes: the child says `ready` when its user namespace exists, the
//! parent maps the ids and sends the [`Task`] as one line of JSON, the child sends [`Message`]s, a
//! line each, the last of them [`Message::Done`] or [`Message::Failed`].

pub(crate) mod emulation;
mod user_ids;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitCode, Stdio};

use anyhow::{Context, Result, anyhow, bail};
use hive_inventory::architecture::Architecture;
use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::process::{Signal, set_parent_process_death_signal};
use rustix::thread::{
    UnshareFlags, set_thread_gid, set_thread_groups, set_thread_uid, unshare_unsafe,
};
use serde::{Deserialize, Serialize};

use crate::chroot;
use crate::confinement::confine;
use crate::progress::Progress;
use crate::tree::{self, unpack::PackageFile};

/// The hidden subcommand that the `hive` command answers to with [`enter`].
pub const SUBCOMMAND: &str = "in-namespace";

/// What is to be done inside.
#[derive(Debug, Serialize, Deserialize)]
pub enum Task {
    /// Build the root file system.
    Root(Box<tree::RootTask>),
    /// Build kernel modules from their packages.
    Modules(Box<crate::modules::ModulesTask>),
    /// Run a program of the tool root.
    Tool(chroot::ToolTask),
}

impl Task {
    /// The architecture of the programs that it runs.
    fn architecture(&self) -> Architecture {
        let found = match self {
            Self::Root(task) => Some(task.image.architecture),
            Self::Modules(task) => task.packages.iter().find_map(|package| {
                Architecture::of_kernel(package.name.strip_prefix("linux-headers-")?)
            }),
            Self::Tool(task) => Architecture::ALL
                .into_iter()
                .find(|it| task.tools.join("usr/lib").join(it.triplet()).is_dir()),
        };
        found.unwrap_or(Architecture::NATIVE)
    }

    /// The folders that it works with; there are no others where it runs.
    fn folders(&self) -> BTreeSet<PathBuf> {
        let of = |packages: &[PackageFile]| -> Vec<PathBuf> {
            let folders = packages.iter().filter_map(|package| package.path.parent());
            folders.map(Path::to_owned).collect()
        };
        // Beside the scratch folder lies what killed bakes left.
        let beside = |scratch: &Path| scratch.parent().unwrap_or(scratch).to_owned();
        match self {
            Self::Root(task) => {
                let own = [beside(&task.scratch), task.tools.clone(), task.out.clone()];
                let packages = [&task.packages, &task.kernel].map(|packages| of(packages));
                let modules = task.modules.iter().cloned();
                packages
                    .into_iter()
                    .flatten()
                    .chain(own)
                    .chain(modules)
                    .collect()
            }
            Self::Modules(task) => {
                let own = [beside(&task.scratch), task.out.clone()];
                of(&task.packages).into_iter().chain(own).collect()
            }
            Self::Tool(task) => {
                let outside = task.binds.iter().map(|(folder, _)| folder.clone());
                outside.chain([task.tools.clone()]).collect()
            }
        }
    }
}

/// What the child accepts: a public [`Task`] or an internal one.
#[derive(Deserialize)]
#[serde(untagged)]
enum Job {
    Task(Task),
    Layer(crate::oci::layer::LayerTask),
}

/// What the child reports.
#[derive(Debug, Serialize, Deserialize)]
enum Message {
    Denied { errno: i32 },
    Ready,
    Progress { step: String, done: u64, total: u64 },
    Warning { text: String },
    Done,
    Failed { chain: Vec<String> },
}

/// Runs a task in fresh namespaces. `program` is the `hive` command.
///
/// # Errors
/// Namespaces are not to be had (the error says what to enable), or the task failed.
pub fn run(program: &Path, task: &Task, progress: &dyn Progress) -> Result<()> {
    run_job(program, task, task.architecture(), progress)
}

/// Runs anything that deserializes as a [`Job`].
pub(crate) fn run_job(
    program: &Path,
    task: &impl Serialize,
    architecture: Architecture,
    progress: &dyn Progress,
) -> Result<()> {
    let rule = emulation::rule(architecture)?;
    let mut child = Command::new(program)
        .arg(SUBCOMMAND)
        .env_remove(emulation::RULE)
        .envs(rule.iter().map(|rule| (emulation::RULE, rule)))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| format!("starting {} as the build sandbox", program.display()))?;
    let outcome = converse(&mut child, task, rule.is_some(), progress);
    // After an error the child may still wait for us.
    drop(child.stdin.take());
    if outcome.is_err() {
        drop(child.kill());
    }
    let status = child.wait().context("waiting for the build sandbox")?;
    outcome?;
    if !status.success() {
        bail!("the build sandbox failed with {status} after reporting success");
    }
    Ok(())
}

/// Checks that this user can create the namespaces and ID mappings of a bake.
///
/// # Errors
/// They are unavailable; the error names what to enable.
pub fn probe(program: &Path) -> Result<()> {
    let mut command = Command::new(program);
    command
        .arg(SUBCOMMAND)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command
        .spawn()
        .with_context(|| format!("starting {}", program.display()))?;
    let outcome = handshake(&mut child, false);
    drop(child.kill());
    child.wait()?;
    outcome.map(drop)
}

/// Waits until the child has entered its namespaces, maps its IDs and returns its output.
fn handshake(child: &mut Child, is_emulated: bool) -> Result<BufReader<ChildStdout>> {
    let mut lines = BufReader::new(
        child
            .stdout
            .take()
            .context("the child has no output pipe")?,
    );
    match receive(&mut lines)? {
        Message::Ready => {}
        Message::Denied { errno } => bail!(denied(io::Error::from_raw_os_error(errno))),
        other => bail!("the child began with {other:?}"),
    }
    if !rustix::process::geteuid().is_root() {
        user_ids::map(child.id())?;
    } else if is_emulated {
        user_ids::map_unchanged(child.id())?;
    }
    Ok(lines)
}

fn converse(
    child: &mut Child,
    task: &impl Serialize,
    is_emulated: bool,
    progress: &dyn Progress,
) -> Result<()> {
    let mut lines = handshake(child, is_emulated)?;
    let mut stdin = child.stdin.take().context("the child has no input pipe")?;
    let mut line = serde_json::to_vec(task).context("writing the task")?;
    line.push(b'\n');
    stdin.write_all(&line).context("handing the task over")?;
    loop {
        match receive(&mut lines)? {
            Message::Progress { step, done, total } => progress.advance(&step, done, total),
            Message::Warning { text } => progress.warn(&text),
            Message::Done => return Ok(()),
            Message::Failed { chain } => {
                let mut errors = chain.into_iter().rev();
                let first = errors.next().unwrap_or_else(|| "no reason given".into());
                return Err(errors.fold(anyhow!(first), |e, outer| e.context(outer)));
            }
            other => bail!("the child said {other:?} out of turn"),
        }
    }
}

fn receive(lines: &mut BufReader<ChildStdout>) -> Result<Message> {
    let mut line = String::new();
    lines
        .read_line(&mut line)
        .context("reading from the build sandbox")?;
    if line.is_empty() {
        bail!("the build sandbox was killed; check `dmesg` for an out-of-memory kill");
    }
    serde_json::from_str(&line)
        .with_context(|| format!("unexpected output from the build sandbox: {line:?}"))
}

fn denied(error: io::Error) -> String {
    let setting = |path: &str| {
        fs::read_to_string(path)
            .map(|t| t.trim().to_owned())
            .unwrap_or_default()
    };
    let mut steps = Vec::new();
    if setting("/proc/sys/kernel/unprivileged_userns_clone") == "0" {
        steps.push("sudo sysctl -w kernel.unprivileged_userns_clone=1");
    }
    if setting("/proc/sys/kernel/apparmor_restrict_unprivileged_userns") == "1" {
        steps.push("sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0");
    }
    if setting("/proc/sys/user/max_user_namespaces") == "0" {
        steps.push("sudo sysctl -w user.max_user_namespaces=15000");
    }
    if steps.is_empty() {
        steps.push("bake as root, or outside the container that forbids them");
    }
    format!(
        "unprivileged user namespaces are disabled ({error}), but the bake needs them to run \
         Debian's package scripts. To allow them:\n    {}",
        steps.join("\n    ")
    )
}

/// The child's side: enters the namespaces, does the task that arrives on standard input, and reports on standard output.
pub fn enter() -> ExitCode {
    match prepare_and_do() {
        Ok(code) => code,
        Err(error) => {
            send(&Message::Failed {
                chain: error.chain().map(ToString::to_string).collect(),
            });
            ExitCode::FAILURE
        }
    }
}

#[allow(unsafe_code)]
fn prepare_and_do() -> Result<ExitCode> {
    set_parent_process_death_signal(Some(Signal::KILL))
        .context("binding this process to its parent")?;
    let ordinary = !rustix::process::geteuid().is_root();
    let rule = std::env::var(emulation::RULE).ok();
    if ordinary || rule.is_some() {
        // SAFETY: this process has a single thread, and no file descriptor table is unshared.
        if let Err(error) = unsafe { unshare_unsafe(UnshareFlags::NEWUSER) } {
            send(&Message::Denied {
                errno: error.raw_os_error(),
            });
            return Ok(ExitCode::FAILURE);
        }
    }
    send(&Message::Ready);
    let mut line = String::new();
    io::stdin()
        .read_line(&mut line)
        .context("reading the task")?;
    if line.is_empty() {
        // The parent has said why.
        return Ok(ExitCode::FAILURE);
    }
    let task: Job = serde_json::from_str(&line).context("reading the task")?;
    if ordinary {
        // Ubuntu lets everybody have a namespace, but nobody be anything in it.
        let inside = set_thread_groups(&[])
            .and_then(|()| set_thread_gid(rustix::process::Gid::ROOT))
            .and_then(|()| set_thread_uid(rustix::process::Uid::ROOT));
        inside.map_err(|e| anyhow!(denied(e.into())))?;
    }
    let flags = UnshareFlags::NEWNS
        | UnshareFlags::NEWPID
        | UnshareFlags::NEWNET
        | UnshareFlags::NEWIPC
        | UnshareFlags::NEWUTS;
    // SAFETY: as above.
    unsafe { unshare_unsafe(flags) }.map_err(|e| match ordinary {
        true => anyhow!(denied(e.into())),
        false => anyhow!(
            "root cannot create namespaces here ({e}), but the bake needs them to run Debian's \
             package scripts; a container needs mount privileges, as with `docker run \
             --privileged`"
        ),
    })?;
    mount_change(
        "/",
        MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
    )
    .context("keeping mounts to ourselves")?;
    let _emulation = rule.as_deref().map(emulation::register).transpose()?;
    // SAFETY: this process has a single thread; the child runs ordinary code.
    match unsafe { libc::fork() } {
        -1 => {
            Err(io::Error::last_os_error()).context("starting the first process of the namespace")
        }
        0 => {
            let ok = first_process(&task);
            // The end of process 1 ends everything that package scripts may have left running.
            std::process::exit(i32::from(!ok));
        }
        pid => {
            let pid = rustix::process::Pid::from_raw(pid).context("the child has no process id")?;
            let status = rustix::process::waitpid(Some(pid), rustix::process::WaitOptions::empty())
                .context("waiting for the first process of the namespace")?;
            let ok = status.is_some_and(|(_, s)| s.exit_status() == Some(0));
            Ok(if ok {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            })
        }
    }
}

fn first_process(job: &Job) -> bool {
    let outcome = (|| {
        set_parent_process_death_signal(Some(Signal::KILL))
            .context("binding this process to its parent")?;
        rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
        rustix::system::sethostname(b"localhost").context("naming the namespace")?;
        let task = match job {
            Job::Task(task) => task,
            Job::Layer(task) => {
                let files = task.packages.iter().map(|package| &package.path);
                let parents = files
                    .chain([&task.scratch])
                    .filter_map(|path| path.parent());
                confine(
                    &parents
                        .map(Path::to_owned)
                        .chain([task.out.clone()])
                        .collect(),
                )?;
                return task.run();
            }
        };
        confine(&task.folders())?;
        match task {
            Task::Root(task) => tree::build(task, &Pipe),
            Task::Modules(task) => crate::modules::build(task, &Pipe),
            Task::Tool(task) => chroot::tool(task),
        }
    })();
    match outcome {
        Ok(()) => {
            send(&Message::Done);
            true
        }
        Err(error) => {
            send(&Message::Failed {
                chain: error.chain().map(ToString::to_string).collect(),
            });
            false
        }
    }
}

/// Progress that goes to the parent.
struct Pipe;

impl Progress for Pipe {
    fn begin(&self, _: &str, _: &str) {}
    fn cached(&self, _: &str) {}
    fn end(&self, _: &str) {}
    fn advance(&self, step: &str, done: u64, total: u64) {
        send(&Message::Progress {
            step: step.to_owned(),
            done,
            total,
        });
    }
    fn warn(&self, text: &str) {
        send(&Message::Warning {
            text: text.to_owned(),
        });
    }
}

fn send(message: &Message) {
    let Ok(mut line) = serde_json::to_vec(message) else {
        return;
    };
    line.push(b'\n');
    let mut stdout = io::stdout().lock();
    // A parent that is gone has killed us by now.
    drop(stdout.write_all(&line).and_then(|()| stdout.flush()));
}

/// The running `hive` command, which is also the program inside.
pub fn this_program() -> Result<PathBuf> {
    std::env::current_exe().context("finding the path of the running command")
}
