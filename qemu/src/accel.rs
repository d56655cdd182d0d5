//! Which accelerator runs a machine, and which QEMU.
//!
//! Only [`Accelerator::detect`] chooses an accelerator: one that is silently another than yesterday's makes tests
//! that pass on one computer fail on the next for reasons nobody sees.

use std::fmt;
use std::fs::OpenOptions;

use hive_inventory::architecture::Architecture;
use hive_system::Program;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};

/// What executes the guest's instructions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Accelerator {
    /// Emulation in software, one thread per virtual CPU. Works everywhere.
    #[default]
    Tcg,
    /// The kernel's virtualisation; needs a working `/dev/kvm`.
    Kvm,
}

impl Accelerator {
    /// The value of QEMU's `-accel`.
    pub fn option(self) -> &'static str {
        match self {
            Self::Tcg => "tcg,thread=multi",
            Self::Kvm => "kvm",
        }
    }

    /// The value of QEMU's `-cpu` that goes with it.
    ///
    /// Before QEMU 8, `cx16` under emulation makes Linux double-fault early in its boot. Processors that promise fast
    /// string instructions (`erms` and its like) have Linux clear and copy memory with them, and emulation does that
    /// byte by byte: a tenth of a boot went by in clearing pages. Not all versions know all of the names.
    /// Without five-level paging (`la57`) and nested virtualization (`svm`), a boot takes another tenth less.
    pub fn cpu(self, version: Version) -> &'static str {
        match self {
            Self::Tcg if version.major < 8 => "max,cx16=off,erms=off,fsrm=off,la57=off,svm=off",
            Self::Tcg if version.major < 9 => "max,erms=off,fsrm=off,la57=off,svm=off",
            Self::Tcg => "max,erms=off,fsrm=off,fsrs=off,la57=off,svm=off",
            Self::Kvm => "host",
        }
    }

    /// The accelerator that runs a guest of this architecture here. KVM runs only the machine's own.
    pub fn for_guest(self, architecture: Architecture) -> Self {
        match architecture == Architecture::NATIVE {
            true => self,
            false => Self::Tcg,
        }
    }

    /// KVM if it passes [`Accelerator::probe`], otherwise emulation. The probe runs once per process, and so `report`
    /// gets the cause of a fallback only once.
    pub fn detect(report: impl FnOnce(Error)) -> Self {
        static DETECTED: std::sync::OnceLock<Accelerator> = std::sync::OnceLock::new();
        *DETECTED.get_or_init(|| {
            Self::Kvm
                .probe()
                .map_err(report)
                .map_or(Self::Tcg, |()| Self::Kvm)
        })
    }

    /// Boots a minimal guest. Under nested virtualization `/dev/kvm` may open although guests hang.
    ///
    /// # Errors
    /// The accelerator is unavailable, or the guest failed or timed out.
    pub fn probe(self) -> Result<()> {
        self.check()?;
        // The test guest is x86 code.
        if Architecture::NATIVE != Architecture::Amd64 {
            return Ok(());
        }
        match crate::speed::boots(Architecture::Amd64.qemu(), self)? {
            true => Ok(()),
            false => Err(Error::Accelerator {
                accelerator: self.option(),
                problem: "a test guest timed out".to_owned(),
            }),
        }
    }

    /// Checks that it can work here at all.
    ///
    /// # Errors
    /// KVM was asked for, and `/dev/kvm` can't be opened.
    pub fn check(self) -> Result<()> {
        if self == Self::Tcg {
            return Ok(());
        }
        let opened = OpenOptions::new().read(true).write(true).open("/dev/kvm");
        opened.map(drop).map_err(|e| Error::Accelerator {
            accelerator: "kvm",
            problem: format!("/dev/kvm: {e}; use tcg, or join the group `kvm`"),
        })
    }
}

/// A version of QEMU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version {
    /// As the 7 in 7.2.22.
    pub major: u32,
    /// As the 2 in 7.2.22.
    pub minor: u32,
    /// As the 22 in 7.2.22.
    pub micro: u32,
}

impl Version {
    /// The oldest that has `-netdev stream`, which switches are made of.
    pub const OLDEST: Self = Self::new(7, 2, 0);

    /// A version by its three numbers.
    pub const fn new(major: u32, minor: u32, micro: u32) -> Self {
        Self {
            major,
            minor,
            micro,
        }
    }

    /// Reads what `qemu-system-x86_64 --version` prints.
    pub fn parse(text: &str) -> Option<Self> {
        let after = text.split("version ").nth(1)?;
        let number = after.split([' ', '\n', '(', '-']).next()?;
        let mut parts = number.split('.').map(|p| p.parse().ok());
        Some(Self {
            major: parts.next()??,
            minor: parts.next()??,
            micro: parts.next().flatten().unwrap_or(0),
        })
    }

    /// Asks a QEMU for its version.
    ///
    /// # Errors
    /// It is missing, fails, prints no version, or is older than [`Version::OLDEST`].
    pub fn query(program: &str) -> Result<Self> {
        let text = qemu(program).arg("--version").text()?;
        let too_old = |found: &str| Error::TooOld {
            program: program.to_owned(),
            found: found.to_owned(),
        };
        let version = Self::parse(&text).ok_or_else(|| too_old(text.trim()))?;
        if version < Self::OLDEST {
            return Err(too_old(&version.to_string()));
        }
        Ok(version)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.micro)
    }
}

/// The QEMU program, with the Debian package that has it.
pub(crate) fn qemu(program: &str) -> Program {
    Program::new(program).package(architecture_of(program).qemu_package())
}

/// The architecture of the guests of a QEMU program.
pub(crate) fn architecture_of(program: &str) -> Architecture {
    Architecture::ALL
        .into_iter()
        .find(|it| program.ends_with(it.machine()))
        .unwrap_or_default()
}

/// An installed system emulator, amd64's if possible.
pub(crate) fn installed() -> Result<Architecture> {
    match Architecture::ALL
        .into_iter()
        .find(|it| Version::query(it.qemu()).is_ok())
    {
        Some(found) => Ok(found),
        None => Version::query(Architecture::NATIVE.qemu()).map(|_| Architecture::NATIVE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read_from_what_qemu_prints() {
        let debian =
            "QEMU emulator version 7.2.22 (Debian 1:7.2+dfsg-7+deb12u18+b3)\nCopyright (c)";
        assert_eq!(Version::parse(debian), Some(Version::new(7, 2, 22)));
        let candidate = "QEMU emulator version 10.0.0-rc2\n";
        assert_eq!(Version::parse(candidate), Some(Version::new(10, 0, 0)));
        assert_eq!(Version::parse("bash: qemu: not found"), None);
    }

    #[test]
    fn cx16_is_off_only_where_it_must_be() {
        let (old, new) = (Version::new(7, 2, 0), Version::new(8, 0, 0));
        assert!(Accelerator::Tcg.cpu(old).contains("cx16=off"));
        assert!(!Accelerator::Tcg.cpu(new).contains("cx16"));
        assert_eq!(Accelerator::Kvm.cpu(old), "host");
    }

    #[test]
    fn a_missing_qemu_names_its_package() {
        let error = Version::query("qemu-that-is-not-there").unwrap_err();
        assert!(
            error
                .to_string()
                .contains("apt-get install qemu-system-x86"),
            "{error}"
        );
    }
}
