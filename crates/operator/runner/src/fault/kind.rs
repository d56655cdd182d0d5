//! The kinds of faults.

use std::fmt;
use std::str::FromStr;

/// A subcommand of `hive fault`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
#[allow(missing_docs, reason = "`hive fault --help` describes them")]
pub enum Kind {
    PowerCut,
    Partition,
    Freeze,
    FillVar,
    HangDocker,
    KillDocker,
    HangHived,
    KillHived,
    BreakLink,
    LosePackets,
    FlapLink,
    HangDisk,
    FailDisk,
    FillPool,
    KillFilesystem,
    HogMemory,
    HogCpu,
    JumpClock,
}

impl Kind {
    /// In the order in which they are undone: later ones need Docker, LVM or free space for that.
    pub(crate) const ALL: [Self; 18] = [
        Self::PowerCut,
        Self::Partition,
        Self::Freeze,
        Self::FillVar,
        Self::HangDocker,
        Self::KillDocker,
        Self::HangHived,
        Self::KillHived,
        Self::BreakLink,
        Self::LosePackets,
        Self::FlapLink,
        Self::HangDisk,
        Self::FailDisk,
        Self::FillPool,
        Self::KillFilesystem,
        Self::HogMemory,
        Self::HogCpu,
        Self::JumpClock,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::PowerCut => "power-cut",
            Self::Partition => "partition",
            Self::Freeze => "freeze",
            Self::FillVar => "fill-var",
            Self::HangDocker => "hang-docker",
            Self::KillDocker => "kill-docker",
            Self::HangHived => "hang-hived",
            Self::KillHived => "kill-hived",
            Self::BreakLink => "break-link",
            Self::LosePackets => "lose-packets",
            Self::FlapLink => "flap-link",
            Self::HangDisk => "hang-disk",
            Self::FailDisk => "fail-disk",
            Self::FillPool => "fill-pool",
            Self::KillFilesystem => "kill-filesystem",
            Self::HogMemory => "hog-memory",
            Self::HogCpu => "hog-cpu",
            Self::JumpClock => "jump-clock",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Kind {
    type Err = anyhow::Error;

    fn from_str(name: &str) -> anyhow::Result<Self> {
        let found = Self::ALL.into_iter().find(|kind| kind.name() == name);
        found.ok_or_else(|| {
            anyhow::anyhow!("the faults are {}", Self::ALL.map(Self::name).join(", "))
        })
    }
}
