//! One VM whose date moves, with a package archive and a tag that move, in a network namespace with no route out.

use std::cell::Cell;
use std::fs::{self, File};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::Command;

use hive_testkit::Namespace;
use hive_testkit::host::{stdout, write};
use hive_tests::{Site, hive_program, said};
use jiff::Timestamp;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::HOST;

const SERVICES: &str = include_str!("services.yml");
const PIPELINE: &str = include_str!("../../../examples/weekly-update.sh");
/// The VM's machine type has a real-time clock, but its image has no hwclock.
const SET_HARDWARE_CLOCK: &str = "import fcntl, struct, time; t = time.gmtime(); \
    fcntl.ioctl(open(\"/dev/rtc0\"), 0x4024700a, struct.pack(\"9i\", t[5], t[4], t[3], t[2], t[1] - 1, t[0] - 1900, 0, 0, 0))";

pub struct Stage {
    root: PathBuf,
    /// How far the VM and the operator's commands are ahead, in seconds.
    offset: Cell<i64>,
    /// `None` if another run owns them.
    _owned: Option<(Site, Namespace)>,
}

impl Stage {
    /// A site in Git whose host is set up, and has no services yet.
    pub fn start() -> Self {
        let site = Site::new();
        println!("site: {}", site.path("").display());
        site.edit("number_of_hosts: 3", "number_of_hosts: 1");
        for (path, text) in [
            (
                "inventory/services.yml",
                SERVICES.replace(", calendar-data", "").as_str(),
            ),
            (
                "inventory/group_vars/all.yml",
                include_str!("variables.yml"),
            ),
            (
                "inventory/host_vars/hive-proxy.yml",
                include_str!("proxy.yml"),
            ),
            (
                "inventory/host_vars/hive-issuer.yml",
                include_str!("proxy.yml"),
            ),
            ("publish.py", include_str!("publish.py")),
            ("weekly-update.sh", PIPELINE),
            (".gitignore", ".hive/\narchive/\n"),
        ] {
            write(&site.path(path), text);
        }
        site.ok(&["lock"]);
        let network = Namespace::start(&["-n", "-p"], &["sleep", "infinity"]);
        let namespace = File::open(format!("/proc/{}/ns/net", network.pid())).unwrap();
        let url = format!("file://{}", site.path("archive").display());
        site.image(&format!(
            "mirror: {{url: '{url}', updates: false}}\nsecurity_mirror: {url}/security\nkeyring: archive/key.gpg"
        ));
        fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
        let stage = Self {
            root: site.path(""),
            offset: Cell::new(0),
            _owned: Some((site, network)),
        };
        stage.ok("python3 publish.py mirror");
        // Every process that this thread starts inherits the namespace.
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
        stage.ok(
            "ip link set lo up; python3 publish.py archive 0; rm hive.lock; hive lock; hive bake",
        );
        stage.ok("git init; git config user.name test; git config user.email test@hive.example");
        stage.commit();
        stage.ok("hive build-infra");
        stage.start_receiver();
        stage.ok("hive setup-hosts");
        stage
    }

    /// The running stage of another run.
    pub fn attach(root: &str) -> Self {
        let stage = Self {
            root: root.into(),
            offset: Cell::new(0),
            _owned: None,
        };
        stage.follow_clock();
        stage
    }

    /// When the site was created.
    pub fn created(&self) -> Timestamp {
        let file = self.root.join("weekly-update.sh").metadata().unwrap();
        file.modified().unwrap().try_into().unwrap()
    }

    pub fn commit(&self) {
        self.ok("git add --all; git commit --allow-empty -m Change");
    }

    /// It does not survive a reboot.
    pub fn start_receiver(&self) {
        super::eventually("ssh", || self.try_sh("true"));
        let program = include_str!("receiver.py");
        self.sh(&format!("cat >/var/lib/calendar-receiver.py <<\"END\"\n{program}END\nsystemd-run python3 /var/lib/calendar-receiver.py"));
    }

    /// Runs a script in the site directory, at the stage's date. Returns its exit status and output.
    pub fn run(&self, script: &str) -> (i32, String) {
        let output = self.command(script).output().unwrap();
        (output.status.code().unwrap(), said(&output))
    }

    /// The same for a script that has to succeed. Returns its standard output.
    #[track_caller]
    pub fn ok(&self, script: &str) -> String {
        stdout(self.command(script).output().unwrap())
    }

    fn command(&self, script: &str) -> Command {
        println!("{} {script}", Timestamp::now().strftime("%T"));
        let mut shell = Command::new("sh");
        if self.offset.get() != 0 {
            shell = Command::new("faketime");
            shell.args([
                "-m",
                "--exclude-monotonic",
                "-f",
                &format!("{:+}", self.offset.get()),
                "sh",
            ]);
        }
        let directory = hive_program().with_file_name("");
        let path = format!("{}:{}", directory.display(), std::env::var("PATH").unwrap());
        shell
            .env("PATH", path)
            .env("NO_FAKE_STAT", "1")
            .env("AUDIT_DATA", "archive/tracker.json");
        shell.args(["-ec", script]).current_dir(&self.root);
        shell
    }

    /// Runs a script on the host, as root.
    pub fn try_sh(&self, script: &str) -> Result<String, String> {
        let quoted = format!("'{}'", script.replace('\'', r"'\''"));
        let mut ssh = Command::new(hive_program());
        ssh.args(["ssh", "-t", HOST, "--", "sudo", "sh", "-c", &quoted]);
        let output = ssh.current_dir(&self.root).output().unwrap();
        match output.status.success() {
            true => Ok(stdout(output)),
            false => Err(format!("{script}: {}", said(&output))),
        }
    }

    #[track_caller]
    pub fn sh(&self, script: &str) -> String {
        self.try_sh(script).unwrap()
    }

    /// Moves the host's clock, and that of later commands.
    pub fn jump_to(&self, time: Timestamp) {
        println!("== {time}");
        self.sh(&format!(
            "date -s @{} && python3 -c '{SET_HARDWARE_CLOCK}'",
            time.as_second()
        ));
        self.follow_clock();
    }

    fn follow_clock(&self) {
        let now: i64 = self.sh("date +%s").parse().unwrap();
        self.offset.set(now - Timestamp::now().as_second());
    }
}
