//! Finding the boot server by DHCP and downloading from it, with BusyBox.

use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use hive_inventory::install::INITRD_BUSYBOX;

use super::media::Media;
use crate::state::write_lasting;

/// Command line: the URL of the media, for when DHCP names another boot file, such as iPXE.
pub const ARG_MEDIA: &str = "hive.media";
const SCRIPT: &str = "/hive/udhcpc";
/// Vendor class and architecture option (RFC 4578) of x86-64 firmware for PXE and HTTP boot.
/// Servers select the boot file by them.
const CLIENTS: [(&str, &str); 2] = [
    ("PXEClient:Arch:00007:UNDI:003001", "0x5d:0007"),
    ("HTTPClient:Arch:00016:UNDI:003001", "0x5d:0010"),
];

pub fn busybox(arguments: &[&str]) -> Command {
    let mut command = Command::new(INITRD_BUSYBOX);
    command.args(arguments).stdin(Stdio::null());
    command
}

/// Tries each connected interface until one leads to media with this manifest.
pub fn find(manifest: &[u8], url: Option<&str>) -> io::Result<Media> {
    write_lasting(Path::new(SCRIPT), 0o755, include_bytes!("udhcpc.sh"))?;
    let mut error = io::Error::other("no DHCP server named a boot file");
    for interface in fs::read_dir("/sys/class/net")?
        .flatten()
        .filter(|entry| entry.path().join("device").exists())
    {
        let name = interface.file_name().to_string_lossy().into_owned();
        busybox(&["ip", "link", "set", &name, "up"]).output()?;
        if !fs::read(interface.path().join("carrier")).is_ok_and(|carrier| carrier == b"1\n") {
            continue;
        }
        for (vendor, architecture) in CLIENTS {
            let lease = busybox(&["udhcpc", "-fnq", "-t3", "-T2", "-s", SCRIPT, "-i", &name])
                .args([
                    "-V",
                    vendor,
                    "-x",
                    architecture,
                    "-O",
                    "tftp",
                    "-O",
                    "bootfile",
                ])
                .output()?;
            let url = url
                .map(str::to_owned)
                .or_else(|| directory(&String::from_utf8_lossy(&lease.stdout)));
            match url
                .filter(|_| lease.status.success())
                .map(|url| Media::remote(&url, manifest))
            {
                Some(Ok(media)) => return Ok(media),
                Some(Err(cause)) => error = cause,
                None => {}
            }
            busybox(&["ip", "-4", "address", "flush", "dev", &name]).output()?;
        }
    }
    Err(error)
}

/// The URL of the boot file's directory, from the script's output.
pub fn directory(lease: &str) -> Option<String> {
    let (server, file) = lease.lines().last()?.trim().split_once(' ')?;
    let url = if file.contains("://") {
        file.to_owned()
    } else {
        format!("tftp://{server}/{}", file.replace('\\', "/"))
    };
    Some(url.rsplit_once('/')?.0.to_owned())
}

/// A file being downloaded. It is streamed, so its size is not limited by memory.
pub struct Download {
    url: String,
    child: Child,
}

impl Download {
    pub fn start(url: String) -> io::Result<Self> {
        let mut command = match url
            .strip_prefix("tftp://")
            .and_then(|rest| rest.split_once('/'))
        {
            // The block size fits one Ethernet frame.
            Some((server, path)) => busybox(&[
                "tftp", "-g", "-b", "1428", "-l", "-", "-r", path, "--", server,
            ]),
            None if url.starts_with("http://") => busybox(&["wget", "-q", "-O", "-", &url]),
            None => {
                return Err(io::Error::other(format!(
                    "{url:?} is not an http:// or tftp:// URL"
                )));
            }
        };
        let child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self { url, child })
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self
            .child
            .stdout
            .as_mut()
            .map_or(Ok(0), |pipe| pipe.read(buffer))?;
        if read == 0 && !buffer.is_empty() && !self.child.wait()?.success() {
            return Err(io::Error::other(format!("cannot download {}", self.url)));
        }
        Ok(read)
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
