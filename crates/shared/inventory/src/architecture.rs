//! CPU architectures, and the names that depend on them.
//!
//! Build scripts and `cargo xtask` include this file, so it uses only the standard library.

use std::fmt;

/// The CPU architecture of a stage's hosts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Architecture {
    /// x86-64.
    #[default]
    Amd64,
    /// 64-bit Arm.
    Arm64,
}

impl Architecture {
    /// The supported architectures.
    pub const ALL: [Self; 2] = [Self::Amd64, Self::Arm64];
    /// The architecture of this program.
    pub const NATIVE: Self = if cfg!(target_arch = "aarch64") {
        Self::Arm64
    } else {
        Self::Amd64
    };

    /// Accepts [`Self::name`], [`Self::machine`] and [`Self::instruction_set`], in any case.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| {
            [it.name(), it.machine(), it.instruction_set()]
                .iter()
                .any(|name| name.eq_ignore_ascii_case(text))
        })
    }

    /// The architecture at the end of a Debian kernel's release or package name.
    pub fn of_kernel(name: &str) -> Option<Self> {
        Self::parse(name.rsplit('-').next()?)
    }

    /// The architecture of an ELF file.
    pub fn of_elf(file: &[u8]) -> Option<Self> {
        let machine = file.strip_prefix(b"\x7fELF")?.get(14..16)?;
        Self::ALL
            .into_iter()
            .find(|it| it.elf_machine().to_le_bytes() == machine)
    }

    /// `e_machine` in an ELF header.
    pub const fn elf_machine(self) -> u16 {
        self.select(0x3e, 0xb7)
    }

    /// `Machine` in the header of an EFI program.
    pub const fn pe_machine(self) -> u16 {
        self.select(0x8664, 0xaa64)
    }

    /// The name in Debian, in container images and in the inventory.
    pub const fn name(self) -> &'static str {
        self.select("amd64", "arm64")
    }

    /// The name in `uname -m`, in QEMU and in compiler triplets.
    pub const fn machine(self) -> &'static str {
        self.select("x86_64", "aarch64")
    }

    /// The name in messages about hardware.
    pub const fn instruction_set(self) -> &'static str {
        self.select("x86-64", "arm64")
    }

    /// The Rust target.
    pub const fn rust_target(self) -> &'static str {
        self.select("x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu")
    }

    /// Debian's multiarch triplet, which also prefixes the cross compiler.
    pub const fn triplet(self) -> &'static str {
        self.select("x86_64-linux-gnu", "aarch64-linux-gnu")
    }

    /// The suffix of systemd's EFI programs.
    pub const fn efi(self) -> &'static str {
        self.select("x64", "aa64")
    }

    /// The file that firmware starts from a disk without a boot entry.
    pub const fn boot_loader(self) -> &'static str {
        self.select("EFI/BOOT/BOOTX64.EFI", "EFI/BOOT/BOOTAA64.EFI")
    }

    /// The type of root partitions in the Discoverable Partitions Specification.
    pub const fn root_partition_type(self) -> &'static str {
        self.select(
            "4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709",
            "B921B045-1DF0-41C3-AF44-4C6F280D3FAE",
        )
    }

    /// Kernel arguments for the serial console. AWS Graviton has a 16550 UART, and most other arm64 machines a PL011.
    pub const fn serial_consoles(self) -> &'static str {
        self.select(
            "console=ttyS0,115200",
            "console=ttyS0,115200 console=ttyAMA0,115200",
        )
    }

    /// QEMU's system emulator.
    pub const fn qemu(self) -> &'static str {
        self.select("qemu-system-x86_64", "qemu-system-aarch64")
    }

    /// The Debian package of [`Self::qemu`].
    pub const fn qemu_package(self) -> &'static str {
        self.select("qemu-system-x86", "qemu-system-arm")
    }

    /// The Debian package with UEFI firmware for QEMU.
    pub const fn firmware_package(self) -> &'static str {
        self.select("ovmf", "qemu-efi-aarch64")
    }

    /// The name in EC2.
    pub const fn aws(self) -> &'static str {
        self.select("x86_64", "arm64")
    }

    /// The name in Compute Engine.
    pub const fn gcp(self) -> &'static str {
        self.select("X86_64", "ARM64")
    }

    /// The name in Azure.
    pub const fn azure(self) -> &'static str {
        self.select("x64", "Arm64")
    }

    /// Returns the argument for this architecture.
    pub const fn select<T: Copy>(self, amd64: T, arm64: T) -> T {
        match self {
            Self::Amd64 => amd64,
            Self::Arm64 => arm64,
        }
    }
}

impl fmt::Display for Architecture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
