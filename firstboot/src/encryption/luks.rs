//! Runs cryptsetup and systemd's TPM tools from the verified root. Keys travel on standard input.

use std::io::Write;
use std::path::Path;
use std::process::{Output, Stdio};

use hive_inventory::encryption::{KEY_SLOT_OPTIONS, STATE_MAPPING};
use rustix::mount::{UnmountFlags, mount_bind, unmount};
use serde_json::Value;

use crate::failure::{Explain, Failure};
use crate::mounts::SYSROOT;
use crate::root_program::{RootPrograms, said};

const TPM: &str = "/dev/tpmrm0";
const CRYPTSETUP: &str = "/usr/sbin/cryptsetup";
const CRYPTENROLL: &str = "/usr/bin/systemd-cryptenroll";
const MODPROBE: &str = "/usr/sbin/modprobe";
/// PCR 7 is the Secure Boot state. PCR 12 has what the image's stub takes from outside the signed file, such as kernel
/// arguments in SMBIOS strings. PCR 15 is zero until [`Luks::extend_pcr`].
pub(super) const SECURE_BOOT_PCRS: &[u8] = &[7, 12, 15];

/// The kernel has the drivers of firmware-described TPMs built in, and probes them before it starts init.
pub(crate) fn has_tpm() -> bool {
    Path::new(TPM).exists()
}

/// The state partition. While this lives, the root's programs have a writable `/run` for their locks.
pub(super) struct Luks<'a> {
    programs: &'a RootPrograms,
    partition: String,
}

impl<'a> Luks<'a> {
    pub fn new(programs: &'a RootPrograms, partition: &Path) -> Result<Self, Failure> {
        mount_bind("/run", format!("{SYSROOT}/run"))
            .explain("cannot mount /run in the root", "bake the image again")?;
        Ok(Self {
            programs,
            partition: partition.display().to_string(),
        })
    }

    fn run(&self, program: &str, arguments: &[&str], input: &str) -> Result<Output, String> {
        let mut command = self.programs.command(program, arguments);
        command
            .env("DM_DISABLE_UDEV", "1")
            .env("SYSTEMD_LOG_TARGET", "console")
            .env("SYSTEMD_LOG_LEVEL", "notice")
            .env("TSS2_LOG", "all+none")
            // Otherwise a failing TPM is asked twice.
            .env("SYSTEMD_CRYPTSETUP_USE_TOKEN_MODULE", "0")
            .env("SYSTEMD_FORCE_MEASURE", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let output = command.spawn().and_then(|mut child| {
            if let Some(mut stdin) = child.stdin.take() {
                // A program that exits without reading reports its own error.
                drop(stdin.write_all(input.as_bytes()));
            }
            child.wait_with_output()
        });
        match output {
            Ok(output) if output.status.success() => Ok(output),
            Ok(output) => Err(format!("{program}: {}", said(&output))),
            Err(error) => Err(format!("{program}: {error}")),
        }
    }

    /// The kernel cannot load modules on demand before the root is switched.
    fn load_modules(&self) -> Result<(), String> {
        // This fails on a CPU without AES instructions.
        drop(self.run(MODPROBE, &["aesni-intel"], ""));
        self.run(MODPROBE, &["-a", "dm-crypt", "xts"], "").map(drop)
    }

    pub fn format(&self, key: &str, label: &str) -> Result<(), String> {
        self.load_modules()?;
        let mut arguments = vec!["luksFormat", "--batch-mode", "--type=luks2"];
        arguments.extend(KEY_SLOT_OPTIONS);
        // cryptsetup chooses the disk's physical sector size. The partition ends on a MiB, also after it has grown.
        arguments.extend(["--key-file=-", "--label", label]);
        arguments.push(&self.partition);
        self.run(CRYPTSETUP, &arguments, key).map(drop)
    }

    /// Adds a key slot for the TPM, and then removes its earlier one.
    pub fn enroll(&self, key: &str, pcrs: &[u8]) -> Result<(), String> {
        let pcrs = Vec::from_iter(pcrs.iter().map(u8::to_string)).join("+");
        let arguments = [
            "--unlock-key-file=/proc/self/fd/0",
            &format!("--tpm2-device={TPM}"),
            &format!("--tpm2-pcrs={pcrs}"),
            "--wipe-slot=tpm2",
            &self.partition,
        ];
        self.run(CRYPTENROLL, &arguments, key).map(drop)
    }

    pub fn remove_tpm_slot(&self) -> Result<(), String> {
        let arguments = ["--wipe-slot=tpm2", &self.partition];
        self.run(CRYPTENROLL, &arguments, "").map(drop)
    }

    /// Whether all the TPM's key slots depend on exactly these PCRs.
    pub fn is_bound_to(&self, pcrs: &[u8]) -> Result<bool, String> {
        let arguments = ["luksDump", "--dump-json-metadata", &self.partition];
        let output = self.run(CRYPTSETUP, &arguments, "")?;
        let header: Value = serde_json::from_slice(&output.stdout).map_err(|e| e.to_string())?;
        let tokens = header["tokens"].as_object().into_iter().flatten();
        let mut lists = tokens.filter_map(|(_, token)| token["tpm2-pcrs"].as_array());
        Ok(lists.all(|list| list == pcrs))
    }

    pub fn extend_pcr(&self) -> Result<(), String> {
        let arguments = [&format!("--tpm2-device={TPM}"), "--pcr=15", STATE_MAPPING];
        self.run("/usr/lib/systemd/systemd-pcrextend", &arguments, "")
            .map(drop)
    }

    pub fn open_with_tpm(&self) -> Result<(), String> {
        self.load_modules()?;
        let options = format!("luks,tpm2-device={TPM},headless=true,discard");
        let arguments = ["attach", STATE_MAPPING, &self.partition, "-", &options];
        self.run("/usr/bin/systemd-cryptsetup", &arguments, "")
            .map(drop)
    }

    pub fn open_with_key(&self, key: &str) -> Result<(), String> {
        self.load_modules()?;
        let mut arguments = vec!["open", "--key-file=-", "--allow-discards"];
        arguments.extend(["--disable-external-tokens", &self.partition, STATE_MAPPING]);
        self.run(CRYPTSETUP, &arguments, key).map(drop)
    }

    /// Consoles are often logged, so a typed key must not be echoed.
    pub fn set_echo<'n>(&self, consoles: impl Iterator<Item = &'n str>, is_on: bool) {
        let setting = if is_on { "echo" } else { "-echo" };
        for console in consoles {
            let device = format!("--file=/dev/{console}");
            drop(self.run("/usr/bin/stty", &[&device, setting], ""));
        }
    }
}

impl Drop for Luks<'_> {
    fn drop(&mut self) {
        let _ = unmount(format!("{SYSROOT}/run"), UnmountFlags::DETACH);
    }
}
