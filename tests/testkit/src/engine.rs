//! Real Docker engines that leave nothing behind on the machine.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use bollard::{API_DEFAULT_VERSION, Docker};

use crate::host::with_dockerd;
use crate::namespace::Namespace;
use crate::prerequisites::missing;
use crate::wait::wait;

const SINGLE_HOST: &str = r#"
mount -t tmpfs tmpfs /run
ip link add eth0 type veth peer name eth1
configure_network h1 10.77.0.1
ip link set eth1 up
exec_dockerd "$1" "$1/run"
"#;

/// One engine, host name `h1`, at 10.77.0.1 in a network namespace with no route out. It is killed on drop.
#[derive(Debug)]
pub struct Engine {
    namespace: Namespace,
    directory: PathBuf,
}

impl Engine {
    /// The reason, if any, why an engine cannot run here.
    pub fn missing() -> Option<String> {
        missing(&["dockerd", "docker"])
    }

    /// Starts an engine below `directory` and waits until it responds.
    pub fn start(directory: &Path) -> Self {
        let script = with_dockerd(SINGLE_HOST);
        let program = ["sh", "-c", &script, "engine", directory.to_str().unwrap()];
        let mut engine = Self {
            namespace: Namespace::start(&["-m", "-n", "-u", "-p", "--mount-proc"], &program),
            directory: directory.to_owned(),
        };
        wait("dockerd", || {
            let log = || fs::read_to_string(directory.join("dockerd.log")).unwrap_or_default();
            assert!(!engine.namespace.has_exited(), "dockerd exited:\n{}", log());
            (engine.socket().exists() && engine.output(&["version"]).status.success()).then_some(())
        });
        engine
    }

    /// Starts an engine and initializes a single-node swarm on it.
    pub fn swarm(directory: &Path) -> Self {
        let engine = Self::start(directory);
        engine.docker(&["swarm", "init", "--advertise-addr", "10.77.0.1"]);
        engine
    }

    /// The namespaces of the engine, for running servers beside it.
    pub fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// The path of the API socket.
    pub fn socket(&self) -> PathBuf {
        self.directory.join("run/docker.sock")
    }

    /// An API client.
    pub fn connect(&self) -> Docker {
        Docker::connect_with_unix(self.socket().to_str().unwrap(), 60, API_DEFAULT_VERSION).unwrap()
    }

    /// Runs the Docker CLI against this engine.
    pub fn output(&self, args: &[&str]) -> Output {
        let host = format!("unix://{}", self.socket().display());
        Command::new("docker")
            .args(["-H", &host])
            .args(args)
            .output()
            .unwrap()
    }

    /// Runs the Docker CLI, asserts success and returns its trimmed standard output.
    pub fn docker(&self, args: &[&str]) -> String {
        let output = self.output(args);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "docker {args:?}: {errors}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    /// Imports an image that contains only `sleep`, its libraries, and the file `/mark` with the given content.
    pub fn load(&self, tag: &str, mark: &str) {
        let root = self.directory.join("image");
        fs::create_dir_all(&root).unwrap();
        fs::write(root.join("mark"), mark).unwrap();
        let libraries = Command::new("ldd").arg("/usr/bin/sleep").output().unwrap();
        let libraries = String::from_utf8(libraries.stdout).unwrap();
        let files = libraries
            .split_whitespace()
            .filter(|word| word.starts_with('/'));
        let tar = self.directory.join("image.tar");
        let packed = Command::new("tar")
            .arg("-chf")
            .arg(&tar)
            .arg("-C")
            .arg(&root)
            .args(["mark", "-C", "/", "usr/bin/sleep"])
            .args(files.map(|file| file.trim_start_matches('/')))
            .status()
            .unwrap();
        assert!(packed.success());
        let path = "ENV PATH=/usr/bin";
        self.docker(&["import", "-c", path, &tar.display().to_string(), tag]);
    }
}
