//! Finds the containers that use a volume through their mount namespaces, which works without dockerd.

use std::collections::BTreeSet;
use std::fs;
use std::io;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

/// Whether a directory of the file system on `device` (`MAJOR:MINOR`) is mounted anywhere. Mounts of the whole file
/// system are `hived`'s own, or propagated from it.
pub fn have(device: &str) -> io::Result<bool> {
    let mut seen = BTreeSet::new();
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        let is_process = |name: &str| name.parse::<u32>().is_ok();
        if !entry.file_name().to_str().is_some_and(is_process) {
            continue;
        }
        let process = entry.path();
        // Most processes share a namespace and root. These links may be unreadable for a more privileged process.
        let from = |what| fs::read_link(process.join(what)).ok();
        let view = from("ns/mnt").zip(from("root"));
        if view.as_ref().is_some_and(|same| seen.contains(same)) {
            continue;
        }
        match fs::read_to_string(process.join("mountinfo")) {
            Ok(mounts) if has_directory(&mounts, device) => return Ok(true),
            Ok(_) => seen.extend(view),
            Err(e) if has_ended(&e) => {}
            Err(e) => return Err(e),
        }
    }
    Ok(false)
}

/// Kills the processes of the containers that [`have`] `device`, and returns how many are left from before.
pub(super) fn kill(device: &str) -> io::Result<usize> {
    let mut count = 0;
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        let pid = (entry.file_name().to_str()).and_then(|name| Pid::from_raw(name.parse().ok()?));
        let read = |file| fs::read_to_string(entry.path().join(file)).unwrap_or_default();
        // A bind mount in the host's namespace must not kill the host's own processes.
        if let Some(pid) = pid
            && is_container(&read("cgroup"))
            && has_directory(&read("mountinfo"), device)
        {
            count += usize::from(kill_process(pid, Signal::KILL).is_ok());
        }
    }
    Ok(count)
}

/// By the control groups of Docker's `systemd` and `cgroupfs` drivers.
fn is_container(cgroup: &str) -> bool {
    let is_scope = |name: &str| name.starts_with("docker-") && name.ends_with(".scope");
    (cgroup.trim().split('/')).any(|name| name == "docker" || is_scope(name))
}

/// In the text of a `mountinfo` (proc_pid_mountinfo(5)).
fn has_directory(mountinfo: &str, device: &str) -> bool {
    mountinfo.lines().any(|line| {
        let mut words = line.split(' ').skip(2);
        words.next() == Some(device) && words.next().is_some_and(|root| root != "/")
    })
}

/// A zombie is still listed, but has no namespaces.
fn has_ended(error: &io::Error) -> bool {
    let gone = Errno::from_io_error(error);
    gone.is_some_and(|gone| [Errno::NOENT, Errno::SRCH, Errno::INVAL].contains(&gone))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt as _;
    use std::path::Path;
    use std::process::{Child, Command, Stdio};
    use std::thread::sleep;
    use std::time::Duration;

    #[test]
    fn only_a_bind_mount_of_a_directory_counts() {
        let whole = "90 30 147:1 / /var/lib/hive/volumes/web rw shared:9 - xfs /dev/drbd1 rw\n";
        let folder = "91 30 147:11 /data /srv rw - xfs /dev/drbd11 rw\n";
        let both = format!("{whole}{folder}nonsense\n");
        assert!(has_directory(&both, "147:11"));
        assert!(!has_directory(&both, "147:1"));
    }

    #[test]
    fn docker_itself_is_not_a_container() {
        assert!(is_container(
            "0::/containers.slice/docker-0a.scope/init.scope\n"
        ));
        assert!(!is_container("0::/system.slice/docker.service\n"));
        assert!(!is_container("0::/system.slice/docker-registry.service\n"));
    }

    /// Mounts a directory in a new namespace, as a container would.
    fn container(at: &Path) -> Child {
        let mount = "mount -t tmpfs none \"$1\" && mkdir \"$1\"/data && mount --bind \"$1\"/data /mnt && echo && exec sleep 1000";
        Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "unshare", "-m", "sh", "-c", mount])
            .args(["sh".as_ref(), at.as_os_str()])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    }

    #[test]
    fn a_mount_is_found_until_its_container_exits() {
        if !rustix::process::geteuid().is_root() {
            hive_testkit::skip("not root");
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let mut child = container(dir.path());
        let mut said = [0];
        let told = io::Read::read(child.stdout.as_mut().unwrap(), &mut said);
        if told.unwrap() == 0 {
            child.wait().unwrap();
            hive_testkit::skip("no namespaces");
            return;
        }
        let inside = format!("/proc/{}/root{}", child.id(), dir.path().display());
        let number = fs::metadata(inside).unwrap().dev();
        let (major, minor) = (rustix::fs::major(number), rustix::fs::minor(number));
        let device = format!("{major}:{minor}");
        assert!(have(&device).unwrap());
        assert!(!have("147:300").unwrap());
        child.kill().unwrap();
        child.wait().unwrap();
        while have(&device).unwrap() {
            sleep(Duration::from_millis(20));
        }
    }
}
