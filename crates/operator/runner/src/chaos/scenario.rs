//! The named rounds: ordinary work without a fault, and faults that coincide.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::{fmt, slice};

use super::schedule::{Roles, Step};
use crate::fault::Kind;

/// A value of `hive test --chaos --scenario`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the guide describes them")]
pub enum Scenario {
    Busy,
    PauseDocker,
    Election,
    Build,
    Backup,
    Verify,
    Deploy,
    RotateKeys,
    BothDisksFail,
    BothDisksHang,
    AllDockersHang,
    FaultWhileOff,
    FaultDuringRollout,
}

/// What a round does.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Plan {
    /// Runs `ordinary.sh` with these arguments. Nothing may be disturbed.
    Ordinary(Vec<String>),
    Faults(Faults),
    /// The stage has nothing to which the round applies, for this reason.
    Inapplicable(&'static str),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Faults {
    pub steps: Vec<Step>,
    /// Whether services have to return before the restore, if the kinds of the faults do not decide that.
    pub must_recover: Option<bool>,
    /// Whether the faults begin during a rolling reboot.
    pub during_rollout: bool,
}

impl Faults {
    /// The probes that a scenario's required recovery excludes: those of volumes whose replicas are all on its hosts.
    pub fn lost_volumes(&self, replicas: &BTreeMap<String, Vec<String>>) -> Vec<String> {
        let is_hit = |host: &String| self.steps.iter().any(|step| step.host == *host);
        replicas
            .iter()
            .filter(|(_, hosts)| self.must_recover == Some(true) && hosts.iter().all(is_hit))
            .map(|(name, _)| format!("volume {name}"))
            .collect()
    }
}

impl Scenario {
    pub(super) const ALL: [Self; 13] = [
        Self::Busy,
        Self::PauseDocker,
        Self::Election,
        Self::Build,
        Self::Backup,
        Self::Verify,
        Self::Deploy,
        Self::RotateKeys,
        Self::BothDisksFail,
        Self::BothDisksHang,
        Self::AllDockersHang,
        Self::FaultWhileOff,
        Self::FaultDuringRollout,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Busy => "busy",
            Self::PauseDocker => "pause-docker",
            Self::Election => "election",
            Self::Build => "build",
            Self::Backup => "backup",
            Self::Verify => "verify",
            Self::Deploy => "deploy",
            Self::RotateKeys => "rotate-keys",
            Self::BothDisksFail => "both-disks-fail",
            Self::BothDisksHang => "both-disks-hang",
            Self::AllDockersHang => "all-dockers-hang",
            Self::FaultWhileOff => "fault-while-off",
            Self::FaultDuringRollout => "fault-during-rollout",
        }
    }

    /// Whether it has no fault.
    pub(super) fn is_ordinary(self) -> bool {
        self <= Self::RotateKeys
    }

    pub(super) fn plan(self, roles: &Roles) -> Plan {
        let replicas = roles.replicas.first().map_or(&[][..], Vec::as_slice);
        let leader = roles.leader.as_ref().unwrap_or(&roles.managers[0]);
        let primary = replicas.first().unwrap_or(leader);
        let third = roles.managers.iter().find(|host| !replicas.contains(host));
        let (steps, must_recover) = match (self, third) {
            _ if self.is_ordinary() => {
                return Plan::Ordinary(vec![self.to_string(), primary.clone(), leader.clone()]);
            }
            (Self::AllDockersHang, _) => (vec![step(Kind::HangDocker, &roles.managers, 0)], false),
            (Self::FaultDuringRollout, _) => (
                vec![step(Kind::PowerCut, slice::from_ref(primary), 0)],
                false,
            ),
            _ if replicas.is_empty() => return Plan::Inapplicable("no mirrored volume is mounted"),
            (Self::BothDisksFail, _) => (vec![step(Kind::FailDisk, replicas, 0)], false),
            (Self::BothDisksHang, _) => (vec![step(Kind::HangDisk, replicas, 0)], false),
            (_, None) => return Plan::Inapplicable("every manager has a replica"),
            // Swarm has marked the third host down by then. The replicas' hosts still have quorum.
            (_, Some(third)) => {
                let off = step(Kind::PowerCut, slice::from_ref(third), 0);
                (vec![off, step(Kind::HangDisk, &replicas[..1], 60)], true)
            }
        };
        Plan::Faults(Faults {
            steps,
            must_recover: Some(must_recover),
            during_rollout: self == Self::FaultDuringRollout,
        })
    }
}

/// One command that injects a fault into all `hosts`.
fn step(kind: Kind, hosts: &[String], delay: u8) -> Step {
    Step {
        kind,
        host: hosts[0].clone(),
        peer: None,
        arguments: [&["fault".into(), kind.to_string()], hosts].concat(),
        delay,
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Scenario {
    type Err = anyhow::Error;

    fn from_str(name: &str) -> anyhow::Result<Self> {
        let found = Self::ALL
            .into_iter()
            .find(|scenario| scenario.name() == name);
        found.ok_or_else(|| {
            anyhow::anyhow!("the scenarios are {}", Self::ALL.map(Self::name).join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_on_the_host_that_is_off_and_the_hung_one_need_not_return() {
        let volumes = [
            ("db", ["a", "b"]),
            ("proxy", ["a", "c"]),
            ("web", ["c", "b"]),
        ];
        let replicas = BTreeMap::from(
            volumes.map(|(name, hosts)| (name.to_owned(), hosts.map(str::to_owned).to_vec())),
        );
        let roles = Roles {
            managers: ["a", "b", "c"].map(str::to_owned).to_vec(),
            leader: None,
            replicas: replicas.values().cloned().collect(),
        };
        let Plan::Faults(mut faults) = Scenario::FaultWhileOff.plan(&roles) else {
            panic!("the scenario applies");
        };
        assert_eq!(faults.lost_volumes(&replicas), ["volume proxy"]);
        // Random faults on two hosts require a recovery only if hive ends them by itself.
        faults.must_recover = None;
        assert_eq!(faults.lost_volumes(&replicas), [""; 0]);
    }

    #[test]
    fn scenarios_follow_the_roles_and_are_documented() {
        let hosts = ["a", "b", "c"].map(str::to_owned);
        let mut roles = Roles {
            managers: hosts.to_vec(),
            leader: Some("a".into()),
            replicas: vec![vec!["c".into(), "b".into()]],
        };
        let describe = |scenario: Scenario, roles: &Roles| match scenario.plan(roles) {
            Plan::Ordinary(arguments) => arguments.join(" "),
            Plan::Faults(faults) => Vec::from_iter(
                faults
                    .steps
                    .iter()
                    .map(|step| step.arguments[1..].join(" ")),
            )
            .join(", "),
            Plan::Inapplicable(reason) => reason.into(),
        };
        assert_eq!(describe(Scenario::Election, &roles), "election c a");
        assert_eq!(describe(Scenario::BothDisksFail, &roles), "fail-disk c b");
        assert_eq!(
            describe(Scenario::FaultWhileOff, &roles),
            "power-cut a, hang-disk c"
        );
        roles.replicas.clear();
        assert_eq!(
            describe(Scenario::BothDisksHang, &roles),
            "no mirrored volume is mounted"
        );
        assert_eq!(
            describe(Scenario::FaultDuringRollout, &roles),
            "power-cut a"
        );
        let guide = include_str!("../../../../../docs/guide/deploy/chaos.md");
        for scenario in Scenario::ALL {
            assert_eq!(scenario.name().parse::<Scenario>().unwrap(), scenario);
            assert!(guide.contains(&format!("`{scenario}`")), "{scenario}");
            let has_case = include_str!("ordinary.sh").contains(&format!("\n{scenario})"));
            assert_eq!(has_case, scenario.is_ordinary(), "{scenario}");
        }
    }
}
